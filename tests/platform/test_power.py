"""The contract of the sensors and of staying awake, on every operating system."""

from __future__ import annotations

import asyncio
from types import SimpleNamespace
from unittest import mock

import pytest

from capsa.platform.machine.power import MacOrWindowsSensors, stay_awake, system_sensors


def test_the_sensors_answer():
    sensors = system_sensors()
    percent = asyncio.run(sensors.battery_percent())
    assert percent is None or percent >= 0
    assert asyncio.run(sensors.is_metered()) in (True, False)


def test_requests_to_stay_awake_overlap_and_hide_no_error():
    with pytest.raises(FileNotFoundError), stay_awake("One test."), stay_awake("Another test."):
        raise FileNotFoundError


@pytest.mark.parametrize(
    ("answer", "percent"),
    [
        (SimpleNamespace(percent=12, power_plugged=False), 12),
        (SimpleNamespace(percent=12, power_plugged=True), None),
        (SimpleNamespace(percent=255, power_plugged=False), None),
        (None, None),
        (RuntimeError("The system does not answer."), None),
    ],
)
def test_macos_and_windows_have_a_level_only_on_battery(monkeypatch, answer, percent):
    monkeypatch.setattr("psutil.sensors_battery", mock.Mock(side_effect=[answer]))
    assert asyncio.run(MacOrWindowsSensors().battery_percent()) == percent
