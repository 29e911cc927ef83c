"""The guide to operating a node, typed as it stands."""

from __future__ import annotations

import json

import pytest

from capsa.api.home.settings import SETTINGS_FILE, read_settings
from tests.node.network import noise
from tests.walks.households import YES, found_network, type_lines
from tests.walks.lan import lan
from tests.walks.pages import example, walk
from tests.walks.walking import walking


@pytest.mark.big
def test_ann_looks_after_a_network_that_two_members_leave(tmp_path):
    names = ("ann", "ben", "cleo", "eve")
    with lan(tmp_path) as street, walking({name: street.machine(name, YES) for name in names}) as walker:
        found_network(walker, *names)
        (photos := walker.machines["ann"].folder / "photos").mkdir()
        for number in range(12):
            (photos / f"{number}.jpg").write_bytes(noise(200_000 + number))
        type_lines(walker, "ann", "capsa backup ~/photos --daily 03:00")
        walker.walk(walk("operate"))
        type_lines(walker, "ann", "capsa wait", "capsa verify", "capsa --json succession > succession.json")
        members = type_lines(walker, "ann", "capsa members")
    assert json.loads((photos.parent / "succession.json").read_text())["follower"]["name"] == "Ben"
    assert "Eve" not in members and "- Cleo" not in members and "- Ben" in members


def test_the_settings_for_alerts_are_understood(tmp_path):
    (tmp_path / SETTINGS_FILE).write_text(example("alerts"))
    settings = read_settings(tmp_path)
    assert settings.ntfy_url and settings.healthcheck_url and settings.on_problem
