"""A real process dies in the middle of `capsa join`: the computer is wholly in one network, and nothing is lost."""

from __future__ import annotations

import json
import subprocess
import sys

import pytest

from tests.frontends.cli.commands.people import people

__all__ = ["people"]
pytestmark = pytest.mark.full
_DIED = 99
_DYING = f"""
import os, sys
from unittest import mock
from capsa.__main__ import main

place, count = sys.argv.pop(1), int(sys.argv.pop(1))
real, _ = mock.patch(place).get_original()
calls = []

def dying(*arguments, **named):
    calls.append(None)
    if len(calls) == count:
        os._exit({_DIED})
    return real(*arguments, **named)

mock.patch(place, dying).start()
sys.exit(main())
"""
_CONVERSION = "capsa.api.network_change.conversion"
_FILE = "capsa.stores.ownership.write_file"


@pytest.mark.parametrize(
    ("place", "count", "has_moved"),
    [
        pytest.param("capsa.api.home.folder.DataDirectory.begin_network_change", 1, False, id="admitted"),
        pytest.param(f"{_CONVERSION}.make_part", 3, False, id="among the claim parts"),
        pytest.param(f"{_CONVERSION}.change_network", 1, False, id="before the commit", marks=pytest.mark.safety),
        pytest.param("capsa.node.state.network_change._begin_catalog", 1, False, id="within the commit"),
        pytest.param(_FILE, 2, True, id="after the commit", marks=pytest.mark.safety),
        pytest.param(_FILE, 3, True, id="between the files"),
        pytest.param(_FILE, 4, True, id="before the last file"),
        pytest.param("capsa.node.targets.connection.replace_descriptor", 1, True, id="before the descriptor"),
        pytest.param(
            "capsa.node.targets.update.seal_state", 1, True, id="after the descriptor", marks=pytest.mark.safety
        ),
    ],
)
def test_death_during_a_join_leaves_one_network_and_all_backups(people, place, count, has_moved):
    ann, ben = people("Ann").init("--copies", "1"), people("Ben").init("--copies", "1").up()
    ann.back_up("--to", ann.usb)
    ann.back_up()
    former, invite = ann.network, ben.invite()
    command = [sys.executable, "-c", _DYING, place, str(count), "--home", ann.home, "join", "--yes"]

    died = subprocess.run(command, input=invite, text=True, capture_output=True, check=False)

    assert died.returncode == _DIED, died
    assert ann.network == (ben.network if has_moved else former)
    ann.check_backups()
    ann.check_backups_on(ann.usb)
    ann.back_up()
    if not has_moved:
        ann("join", "--yes", stdin=invite)
    assert "changing networks" not in json.loads((ann.home / "home.json").read_text())
    ann.check_backups_on(ann.usb)
    ann.up().wait_for_copies()
    ann.lose_computer()
    ann.recover_from(ben)
    ann.check_backups()
