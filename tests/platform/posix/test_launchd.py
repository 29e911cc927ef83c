"""A launchd that does not answer is not mistaken for one that has stopped the service."""

from __future__ import annotations

import subprocess
from unittest import mock

import pytest

from capsa.errors import CapsaError
from capsa.platform.services.managers import Launchd
from capsa.platform.services.unit_files import Service


def test_stopping_a_service_fails_if_launchd_does_not_answer(tmp_path):
    manager = Launchd(Service("capsa", tmp_path, ("capsa", "up")), tmp_path)
    timeout = subprocess.TimeoutExpired("launchctl", 1)
    with mock.patch("subprocess.run", side_effect=timeout), pytest.raises(CapsaError, match="took longer"):
        manager.stop()
