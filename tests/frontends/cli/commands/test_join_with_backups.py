"""`capsa join` in a data directory that has backups: everything comes along, or nothing changes."""

from __future__ import annotations

import asyncio
import json
import random
import shutil
from contextlib import closing
from functools import partial

import pytest

import capsa
from capsa.api.home.folder import DataDirectory
from capsa.api.home.node_factory import make_temporary_node
from capsa.api.runtime import ThreadWorkers
from capsa.core.claims import ReleaseNote
from capsa.errors import CapsaError
from capsa.frontends.cli.exits import Exit
from tests.frontends.cli.commands.people import people
from tests.frontends.cli.commands.target_owner import days, files_of, objects_of
from tests.frontends.cli.terminals import AtTerminal

__all__ = ["days", "people"]
pytestmark = pytest.mark.full


@pytest.fixture
def ben(people):
    return people("Ben").init("--copies", "1").up()


@pytest.fixture
def ann(people):
    ann = people("Ann").init("--copies", "1")
    ann.back_up("--to", ann.usb)
    ann.back_up()
    return ann


@pytest.mark.safety
def test_backups_from_before_the_join_restore_from_the_friend_and_from_the_disk(ann, ben):
    blocks = {path: path.read_bytes() for path in objects_of(ann.usb)[:2]}

    joined = ann.join(ben).last

    assert (ann.network, joined["admitted"], joined["copies"]) == (ben.network, True, 1)
    assert [update["state"] for update in joined["targets"]] == ["current"]
    assert {path: path.read_bytes() for path in blocks} == blocks
    ann.back_up()
    ann.up().wait_for_copies()
    ann.check_is_green()
    ann.lose_computer()
    ann.recover_from(ben)
    ann.check_backups()
    ann.lose_computer()
    ben.stop()
    ann.recover("--from", ann.usb)
    assert ann.network == ben.network
    ann.check_backups()


def test_an_invite_from_before_a_change_of_the_network_secret_still_works(ann, ben):
    invite = ben.invite()
    ben("rotate")

    assert ann("join", "--yes", stdin=invite).last["admitted"]

    assert ann.network == ben.network
    assert not ben("status").last["waits_for"]


@pytest.mark.safety
def test_disk_that_stayed_in_a_drawer_restores_and_is_brought_up_to_date(ann, ben):
    before, plug_in = list(ann.backups), ann.unplug(ann.usb)
    assert [update["state"] for update in ann.join(ben).last["targets"]] == ["absent"]
    ann.back_up()
    plug_in()
    kept = ann.home.rename(ann.folder / "kept")

    ann.recover("--from", ann.usb)
    ann.check_backups(before)

    ann.lose_computer()
    kept.rename(ann.home)
    assert ann("target", "sync").last["update"]["state"] == "current"
    ann.lose_computer()
    ann.recover("--from", ann.usb)
    ann.check_backups()


@pytest.mark.safety
def test_computer_recovered_from_an_old_disk_does_not_overwrite_a_disk_of_the_new_network(ann, ben):
    ann("target", "add", second := ann.new_disk("second"))
    plug_in = ann.unplug(second)
    ann.join(ben)
    ann.back_up()
    plug_in()
    ann.lose_computer()
    ann.recover("--from", second)
    before = files_of(ann.usb)

    outcome = ann("target", "add", ann.usb, code=None)

    assert outcome.code
    assert "another network" in outcome.stderr
    assert files_of(ann.usb) == before


def test_computer_recovered_from_the_friend_updates_the_disk_from_the_drawer(ann, ben):
    plug_in = ann.unplug(ann.usb)
    ann.join(ben)
    ann.back_up()
    ann.up().wait_for_copies()
    ann.lose_computer()
    ann.recover_from(ben, "--replaces", "Ann")
    assert all(snapshot["complete"] for snapshot in ann("snapshots").documents)
    plug_in()

    ann("target", "add", ann.usb)

    ann.lose_computer()
    ben.stop()
    ann.recover("--from", ann.usb)
    ann.check_backups()


@pytest.mark.safety
@pytest.mark.parametrize("fate", ["replaced", "revoked"])
def test_somebody_who_once_lost_a_computer_joins_with_its_backups(ann, ben, fate):
    lost = ann("status").last["node"]
    ann.lose_computer()
    ann.recover("--from", ann.usb, "--replaces", lost if fate == "replaced" else "")
    ann.back_up("--adopt")
    if fate == "revoked":
        assert "capsa revoke NAME" in ann.refused("join", "--yes", stdin=ben.invite())
        ann("revoke", lost, "--yes")

    ann.join(ben)

    ann.up().wait_for_copies()
    ann.lose_computer()
    shutil.rmtree(ann.usb)
    ann.recover_from(ben)
    ann.check_backups()


@pytest.mark.safety
def test_backups_without_a_local_copy_reach_the_friend_from_the_disk(people, ben):
    ann = people("Ann").init("--copies", "1")
    ann.back_up("--to", ann.usb, "--local-copy", "no")
    ann.back_up()

    ann.join(ben)

    ann.up().wait_for_copies()
    ann.lose_computer()
    shutil.rmtree(ann.usb)
    ann.recover_from(ben)
    ann.check_backups()


def test_schedules_caps_retention_and_the_bin_come_along(ann, ben):
    ann.back_up("--daily", "03:00", "--retain", "90d")
    cap = ann("share", "docs/films/1").last["cap"]
    ann("put", "-", "--as", "letter", stdin="Dear Ben", code=None)
    ann("rm", "letter")
    schedules, snapshots = ann("backup", "--list").documents, ann("snapshots").documents
    retained = ann("info", "docs/note").last["retain_until"]
    assert retained

    ann.join(ben)

    assert ann("backup", "--list").documents == schedules
    assert ann("snapshots").documents == snapshots
    assert ann("info", "docs/note").last["retain_until"] == retained
    ann("bin", "restore", "letter")
    ann("get", "letter", "-o", ann.folder / "letter")
    assert (ann.folder / "letter").read_text() == "Dear Ben"
    ann.up().wait_for_copies()
    ben("get", "-", "-o", ben.folder / "film", stdin=cap)
    assert (ben.folder / "film").read_text() == (ann.docs / "films/1").read_text()


def test_space_of_a_snapshot_from_before_the_join_is_freed_here_and_on_the_disk(ann, ben, days):
    def size_of(folder):
        return sum(path.stat().st_size for path in folder.rglob("*") if path.parent.name == "segments")

    (ann.docs / "large").write_bytes(random.Random(1).randbytes(5_000_000))
    ann("backup", ann.docs)
    (ann.docs / "large").unlink()
    ann("backup", ann.docs)
    ann.join(ben)
    assert size_of(ann.usb) > 5_000_000

    ann("free", "deleted", ann.docs, "--target", "usb", "--yes")
    ann("bin", "empty", "--yes")

    assert size_of(ann.usb) < 2_000_000
    assert ann("status").last["bytes"] < 2_000_000


@pytest.mark.parametrize(("before", "friends"), [("2", "2"), ("0", "1"), ("0", "0"), ("1", "3")])
def test_number_of_copies_becomes_one_that_the_network_can_give(people, before, friends):
    ann, ben = people("Ann").init("--copies", before), people("Ben").init("--copies", friends).up()
    ann.back_up("--to", ann.usb)

    assert ann.join(ben).last["copies"] == 1

    ann.back_up()
    ann.up().wait_for_copies()
    ann.lose_computer()
    ann.recover_from(ben)
    ann.check_backups()


def test_running_node_is_restarted_in_the_new_network_and_a_program_from_before_is_refused(ann, ben):
    ann.up()
    with capsa.Client(ann.home) as program:
        ann.join(ben)

        assert ann("status").last["running"]
        ann.wait_for_copies()
        with pytest.raises(CapsaError, match="another network"):
            program.write("late", b"signed for the former network")
    ann.check_backups()


def test_terminal_asks_before_joining_and_offers_copies(people, ben):
    ann = people("Ann").init("--copies", "2")
    ann.back_up("--to", ann.usb)
    (invite := ann.folder / "invite").write_text(ben.invite())

    with AtTerminal(ann.home, "join", str(invite)) as terminal:
        terminal.expect("Join with your backups? [y/N]")
        terminal.type("")
        assert terminal.end() == Exit.REFUSED
    assert ann.network != ben.network

    with AtTerminal(ann.home, "join", str(invite)) as terminal:
        terminal.expect("Join with your backups? [y/N]")
        terminal.type("y")
        terminal.expect("new recovery kit")
        terminal.expect("[Y/n]")
        terminal.type("")
        assert terminal.end() == 0
    assert (ann.network, ann("copies").last["copies"]) == (ben.network, 1)


@pytest.mark.safety
def test_spent_invite_or_absent_inviter_changes_nothing(ann, ben, people):
    spent, unused, disk = ben.invite(), ben.invite(), files_of(ann.usb)
    people("Cleo")("join", stdin=spent)

    assert "--yes" in ann.refused("join", stdin=unused)
    assert "used before" in ann.refused("join", "--yes", stdin=spent)
    ben.stop()
    ann.refused("join", "--yes", stdin=unused, code=Exit.UNREACHABLE)

    assert json.loads((ann.home / "home.json").read_text())["format"] == 1
    assert files_of(ann.usb) == disk
    ann.check_backups()


def test_member_of_a_network_with_others_is_told_what_to_do_instead(ann, ben, people):
    cleo = people("Cleo").join_as_new_member(ben)

    assert "capsa leave --alone" in cleo.refused("join", "--yes", stdin=ann.up().invite())
    assert "capsa join --again" in cleo.refused("join", "--yes", stdin=ben.invite())


def test_owner_with_a_second_computer_is_refused(ann, ben, people):
    laptop = people("Laptop")
    laptop.words = ann.words
    laptop.recover_from(ann.up(), "--name", "laptop")

    assert "another computer in this one: laptop" in ann.refused("join", "--yes", stdin=ben.invite())


@pytest.mark.safety
def test_backups_of_a_computer_that_shares_only_the_disk_are_not_left_behind(ann, ben, people):
    laptop = people("Laptop")
    laptop.words = ann.words
    laptop.recover("--from", ann.usb, "--name", "laptop")
    laptop("backup", ann.docs, "--as", "work")
    ann("target", "sync")

    assert "another computer" in ann.refused("join", "--yes", stdin=ben.invite())


@pytest.mark.safety
def test_data_directory_that_was_put_back_from_an_image_brings_the_later_backups_along(ann, ben):
    image = shutil.copytree(ann.home, ann.folder / "image")
    ann.back_up()
    ann.lose_computer()
    image.rename(ann.home)
    ann.back_up()
    ann.back_up()
    ann.check_is_green()

    ann.join(ben)

    ann.back_up()
    ann.check_backups_on(ann.usb)
    ann.up().wait_for_copies()
    ann.lose_computer()
    ann.recover_from(ben)
    ann.check_backups()


@pytest.mark.safety
def test_image_from_before_the_join_does_not_hide_the_later_backups_on_the_disk(ann, ben):
    image = shutil.copytree(ann.home, ann.folder / "image")
    ann.join(ben)
    ann.back_up()
    ann.lose_computer()
    image.rename(ann.home)

    assert "another network" in ann("backup", ann.docs, code=Exit.FEWER_COPIES).stderr

    ann.check_backups_on(ann.usb)


def test_file_that_was_freed_before_the_join_stays_released_in_the_new_network(ann, ben):
    (ann.docs / "large").write_bytes(random.Random(1).randbytes(5_000_000))
    ann("backup", ann.docs)
    (ann.docs / "large").unlink()
    ann("backup", ann.docs)
    ann("free", "deleted", ann.docs, "--yes")
    released = asyncio.run(read_released_claims(ann.home))

    ann.join(ben)

    assert asyncio.run(read_released_claims(ann.home)) >= released > set()
    ann.up().wait_for_copies()
    assert 0 < ben("status").last["bytes"] < 2_000_000


async def read_released_claims(root):
    """Return the claims for which a stopped node could show a release to the members of its present network."""
    home = DataDirectory.open(root)
    with home.locked(), closing(ThreadWorkers()) as workers:
        async with make_temporary_node(home, workers, read_only=False).open_storage() as storage:
            list_released = partial(storage.segments.released_claims, home.owner, b"", 1000)
            claims = [*await list_released(has_part=True), *await list_released(has_part=False)]
            releases = await storage.segments.releases(home.owner, claims, 1000)
    return {claim for signed in releases for claim in ReleaseNote.parse(signed, home.network).claims}


@pytest.mark.safety
@pytest.mark.parametrize("replaces", ["Ann", ""], ids=["a replacement without the data", "a second computer"])
def test_computer_that_lacks_the_backups_on_the_disk_from_the_drawer_does_not_hide_them(ann, people, replaces):
    ben = people("Ben").init("--copies", "1").up("--capacity", "0" if replaces else "1GB")
    before, plug_in = list(ann.backups), ann.unplug(ann.usb)
    ann.back_up()
    ann.join(ben)
    if not replaces:
        ann.up().wait_for_copies()
    ann.lose_computer()
    ann.recover("-", "--replaces", replaces, stdin=ben("card").last["card"], code=None)
    plug_in()

    assert "another network" in ann("target", "add", ann.usb, code=Exit.FAILED).stderr

    ann.lose_computer()
    ann.recover("--from", ann.usb)
    ann.check_backups(before)


def test_data_of_a_replaced_computer_gets_its_copies_while_a_member_is_offline(ann, ben, people):
    people("Cleo").join_as_new_member(ben).up().stop()
    ann.lose_computer()
    ann.recover("--from", ann.usb, "--replaces", "Ann")

    [update] = ann.join(ben).last["targets"]

    assert not update["may_lack_inherited"]
    ann.up().wait_for_copies()


def test_computer_that_is_refused_after_its_admission_does_not_stay_a_member(ann, ben):
    plug_in = ann.unplug(ann.usb)
    moved = ann.join(ben).last["node"]
    ann.lose_computer()
    plug_in()
    ann.recover("--from", ann.usb, "--replaces", "Ann")

    assert "a member of that network already" in ann.refused("join", "--yes", stdin=ben.invite())

    [member] = [member for member in ben("members").last["members"] if member["name"] == "Ann"]
    assert [device["node"] for device in member["devices"] if device["state"] != "revoked"] == [moved]
