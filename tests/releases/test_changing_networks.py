"""Backups of release 0.5.0 move to a new network, and that release asks for an upgrade where it cannot follow."""

from __future__ import annotations

import pytest

from capsa.frontends.cli.exits import Exit
from tests.frontends.cli.commands.people import people
from tests.frontends.cli.commands.target_owner import files_of
from tests.releases.capsas import PREVIOUS, TODAY, released

__all__ = ["people"]
pytestmark = pytest.mark.full
RELEASE = "0.5.0"


def test_backups_of_the_release_move_to_a_friend_who_runs_the_previous_release(people):
    old = released(RELEASE)
    ann, ben = (
        people("Ann", capsa=old).init("--copies", "1"),
        people("Ben", capsa=released(PREVIOUS)).init("--copies", "1").up(),
    )
    ann.back_up("--to", ann.usb)
    ann.lose_computer()
    ann.recover("--from", ann.usb, "--replaces", "Ann")
    ann.back_up()
    ann.capsa = TODAY

    ann.join(ben)

    ann.back_up()
    ann.up().wait_for_copies()
    ben.back_up()
    ann.stop()
    ann.capsa, disk = old, files_of(ann.usb)
    assert "Update capsa" in ann("status", code=Exit.HOME).stderr
    ann.lose_computer()
    assert "Update capsa" in ann.recover("--from", ann.usb, code=Exit.HOME).stderr
    assert files_of(ann.usb) == disk
    for ann.capsa in (released(PREVIOUS), TODAY):
        ann.recover_from(ben)
        ann.check_backups()
        ann.lose_computer()


def test_the_previous_release_moves_its_backups_to_a_friend_who_has_upgraded(people):
    ann = people("Ann", capsa=released(PREVIOUS)).init("--copies", "1")
    ben = people("Ben").init("--copies", "1").up()
    ann.back_up("--to", ann.usb)

    ann.join(ben)

    assert not ben("status").last["waits_for"]
    ann.up().wait_for_copies()
    ann.lose_computer()
    ann.recover_from(ben)
    ann.check_backups()


def test_release_restores_from_a_disk_that_stayed_in_the_drawer(people):
    ann, ben = people("Ann").init("--copies", "1"), people("Ben").init("--copies", "1").up()
    ann.back_up("--to", ann.usb)
    plug_in = ann.unplug(ann.usb)
    ann.join(ben)
    plug_in()
    ann.lose_computer()

    ann.capsa = released(RELEASE)
    ann.recover("--from", ann.usb)

    ann.check_backups()
