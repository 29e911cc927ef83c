"""What a replacement computer says about the targets of the lost one, and hints on the way there."""

from __future__ import annotations

import shutil
import time

import pytest

import capsa
from capsa.api.runtime import SystemClock
from capsa.core.copies.holder_status import HolderStatus
from capsa.node.copies.inheritance_search import InheritanceSearch
from capsa.node.targets.update import TargetUpdater
from tests.frontends.cli.commands.backing import read, write
from tests.frontends.cli.commands.removable_disks import ann
from tests.frontends.cli.commands.target_owner import DAY, files_of
from tests.frontends.cli.inprocess import run, run_well
from tests.frontends.cli.networks import start, until, until_alive
from tests.homes import stop_all

__all__ = ["ann"]


@pytest.fixture
def ben(ann):
    """Ben's running node, which holds Ann's copies. Her own node does not run."""
    home, nodes = ann.folder / "ben", []
    try:
        ann("copies", "1")
        nodes.append(start(ann.home))
        run_well(home, "join", "--name", "Ben", stdin=ann("invite").last["invite"].encode())
        nodes.append(start(home))
        until_alive(ann.home, 2)
        stop_all(nodes[:1])
        (ann.folder / "card").write_text(run_well(home, "card").last["card"])
        yield nodes[1]
    finally:
        stop_all(nodes)


@pytest.fixture
def eve(ann, ben):
    """A list of running nodes, at first only Eve's, which keeps nothing. She makes Ben's sleep no network outage."""
    home, nodes = ann.folder / "eve", [start(ann.home)]
    try:
        run_well(home, "join", "--name", "Eve", stdin=ann("invite").last["invite"].encode())
        nodes.append(start(home, capacity="0"))
        until_alive(home, 3)
        stop_all([nodes.pop(0)])
        yield nodes
    finally:
        stop_all(nodes)


def left_behind(ann):
    status = ann("status").last
    names = [one["name"] for one in status["targets_left_behind"]]
    assert ("no longer updated" in str(status["reasons"])) == bool(names)
    return names


def lose_with_two_disks(ann):
    """Recover from the first disk; the second one is left behind."""
    ann.backup("--to", ann.usb)
    ann.backup("--to", second := ann.disk("second"))
    ann.recover(ann.usb, "--replaces", "Ann", "--name", "laptop")
    return second


@pytest.mark.full
def test_a_replacement_does_not_ask_for_a_target_that_was_removed(ann):
    ann.backup("--to", ann.usb)
    ann.backup("--to", ann.disk("second"))
    ann("target", "remove", "second")
    assert ann("target", "list").last["current"]
    ann.recover(ann.usb, "--replaces", "Ann", "--name", "laptop")
    assert left_behind(ann) == []


@pytest.mark.full
@pytest.mark.parametrize("how", ["backup", "target add"])
def test_a_recovery_from_the_network_names_the_disk_until_it_is_used_again(ann, ben, how):
    if how == "backup":
        ann.backup("--to", ann.usb)
    else:
        ann.backup()
        ann("target", "add", ann.usb)
    shutil.rmtree(ann.home)
    before = files_of(ann.usb)
    recover = ("recover", ann.folder / "card", "--phrase-file", ann.folder / "words", "--no-passphrase")
    assert [one["state"] for one in ann(*recover, "--name", "laptop").last["backups"]["targets"]] == ["elsewhere"]
    [target] = ann("recover", "--replaces", "Ann").last["backups"]["targets"]
    assert target["state"] == "paused" and f"capsa target add '{ann.usb}'" in target["advice"]
    ann("resume", "docs", "--folder", ann.docs)
    assert left_behind(ann) == [ann.usb.name] and ann("status").last["health"] == "degraded"
    assert files_of(ann.usb) == before
    assert ann("target", "add", ann.usb).last["update"]["id"] == target["id"]
    assert left_behind(ann) == []


@pytest.mark.full
def test_resume_points_to_restore_while_no_member_is_online(ann, ben):
    ann.backup("--to", ann.usb)
    stop_all([ben])
    ann.recover(ann.usb, "--replaces", "Ann", code=6)
    assert "capsa restore docs -o DIR" in ann("resume", "docs", "--restore", code=7).stderr
    assert ann.restored() == read(ann.docs)


@pytest.mark.full
def test_a_disk_that_was_left_behind_is_continued_but_its_empty_mount_point_is_not(ann):
    second = lose_with_two_disks(ann)
    assert left_behind(ann) == ["second"]
    assert "The target second of Ann is no longer updated" in ann("target", "list").stderr
    plug_in = ann.unplug(second)
    assert "no disk is mounted there now" in ann("target", "add", second, code=7).stderr
    ann.backup("--adopt", "--to", second, code=7)
    assert not list(second.iterdir())
    plug_in()
    moved = second.rename(second.with_name("moved"))
    assert ann("target", "add", moved).last["update"]["copied"] < 100_000
    assert left_behind(ann) == []
    ann("target", "remove", "second")
    assert left_behind(ann) == [] and ann("resume").last["targets"] == []
    ann("target", "sync")
    assert ann("resume").last["targets"] == []


@pytest.mark.full
def test_a_forgotten_disk_stays_forgotten_on_the_next_replacement(ann):
    second = lose_with_two_disks(ann)
    before, [target] = files_of(second), ann("status").last["targets_left_behind"]
    assert f"capsa target remove {target['id'][:8]}'" in target["advice"]
    ann("target", "remove", target["id"][:8])
    assert left_behind(ann) == [] and files_of(second) == before
    write(ann.docs, {"note": "later"})
    ann.backup("--adopt")
    assert ann.recover(ann.usb, "--replaces", "laptop").last["backups"]["targets"] == []


@pytest.mark.gate
def test_the_old_disk_is_refused_after_new_keys_with_both_ways_to_go_on(ann):
    ann.backup("--to", ann.usb)
    shutil.rmtree(ann.home)
    capsa.create_home(ann.home, name="Ann")
    refusal = " ".join(ann.backup("--to", ann.usb, code=7).stderr.split())
    assert "make a new folder on it" in refusal and "'capsa recover --home DIR --from DISK'" in refusal
    (ann.usb / "new").mkdir()
    ann.backup("--to", ann.usb / "new")


@pytest.mark.full
def test_a_disk_is_not_called_complete_before_a_member_has_accepted_the_computer(ann):
    joiner = ann.folder / "joiner"
    assert not run_well(joiner, "join", "--name", "Ben", stdin=ann("invite").last["invite"].encode()).last["admitted"]
    outcome = run(joiner, "backup", str(ann.docs), "--to", str(ann.usb))
    [update] = outcome.documents[-2]["backup"]["targets"]
    assert (outcome.code, update["state"]) == (1, "failed")
    assert "while you are not a member" in outcome.stderr


@pytest.mark.gate
def test_a_disk_is_not_called_complete_while_the_files_of_a_lost_computer_are_collected(ann, monkeypatch):
    ann.backup("--to", ann.usb)
    with monkeypatch.context() as patch:
        patch.setattr("capsa.node.targets.update._INHERITANCE_SECONDS", 0)
        patch.setattr("capsa.node.copies.inheritance_search.InheritanceSearch.under_way", True)
        assert "must wait until the members have listed" in ann("target", "sync", code=1).stderr
    ann("target", "sync")


@pytest.mark.gate
def test_a_disk_is_not_called_complete_if_a_computer_is_revoked_during_its_update(ann, monkeypatch):
    copy_all = TargetUpdater._copy_all

    async def copy_and_hear_of_revocation(self, *arguments):
        monkeypatch.setattr(self._members, "revoked_devices", lambda: frozenset([bytes(32)]))
        return await copy_all(self, *arguments)

    ann.backup("--to", ann.usb)
    monkeypatch.setattr(TargetUpdater, "_copy_all", copy_and_hear_of_revocation)
    assert "must wait until the members have listed" in ann("target", "sync", code=1).stderr


def replace_while_ben_sleeps(ann, ben):
    """Ann's files are only at Ben's, so her new computer cannot learn of them."""
    ann.backup()
    shutil.rmtree(ann.home)
    ann("recover", ann.folder / "card", "--phrase-file", ann.folder / "words", "--no-passphrase", "--name", "laptop")
    stop_all([ben])
    ann("recover", "--replaces", "Ann")


def wake_ben_and_ann(ann, nodes):
    nodes.append(start(ann.folder / "ben"))
    until_alive(ann.folder / "ben", 2)
    nodes.append(start(ann.home))


@pytest.mark.full
def test_a_disk_is_not_called_complete_while_a_sleeping_member_may_have_files_of_a_lost_computer(ann, ben, eve):
    replace_while_ben_sleeps(ann, ben)
    update = ann("target", "add", ann.usb, code=1).documents[1]["update"]
    assert update["state"] == "failed" and "may lack files of your revoked computers: Ben has" in update["failure"]
    assert not ann("target", "list").last["current"]
    early = shutil.copytree(ann.usb, ann.folder / "disks" / "early")
    wake_ben_and_ann(ann, eve)
    until(lambda: run(ann.home, "target", "sync").code == 0)
    assert ann("target", "list").last["sentence"].startswith("has everything")
    stop_all(eve)
    ann.recover(ann.usb)
    assert ann.restored() == read(ann.docs)
    assert "It lacks" in run(ann.folder / "other", *recovery_from(ann, early)).stderr


def recovery_from(ann, disk):
    return "recover", "--from", str(disk), "--phrase-file", str(ann.folder / "words"), "--no-passphrase"


@pytest.mark.full
def test_a_sleeping_member_is_not_awaited_for_the_catalog_that_a_disk_has_given_back(ann, ben, eve):
    ann.backup("--to", ann.usb)
    stop_all([ben])
    ann.recover(ann.usb, "--replaces", "Ann", "--name", "laptop")
    for _ in range(2):
        assert ann("target", "sync").last["update"]["state"] == "current"
    assert_reservation_stays(ann)  # he may have a later catalog
    assert ann("target", "add", ann.disk("second")).last["update"]["state"] == "current"


@pytest.mark.full
def test_a_lost_member_is_not_awaited_but_the_disk_gets_his_files_when_he_returns(ann, ben, eve, monkeypatch):
    replace_while_ben_sleeps(ann, ben)
    with monkeypatch.context() as patch:
        patch.setattr(
            "capsa.node.peers.liveness.status_of_holder",
            lambda alive, **_: HolderStatus.PRESENT if alive else HolderStatus.LOST,
        )
        assert ann("target", "add", ann.usb).last["update"]["state"] == "current"
        assert ann("target", "list").last["current"]
    wake_ben_and_ann(ann, eve)
    until(lambda: ann("target", "list").last["size"] > 200_000)


@pytest.mark.full
def test_updates_succeed_with_a_reservation_if_no_member_ever_answers_again(ann, ben, eve, monkeypatch):
    replace_while_ben_sleeps(ann, ben)
    stop_all(eve)
    ann("target", "add", ann.usb, code=1)
    monkeypatch.setattr(SystemClock, "now", lambda self: time.time() + DAY)
    for _ in range(2):
        assert ann("target", "sync").last["update"]["may_lack_inherited"]
        listed = ann("target", "list").last
        assert listed["may_lack_inherited"] and "an offline member may have more" in listed["sentence"]


def update_with_a_reservation(ann, ben, monkeypatch):
    replace_while_ben_sleeps(ann, ben)
    monkeypatch.setattr(InheritanceSearch, "awaited", lambda self: [])
    assert ann("target", "add", ann.usb).last["update"]["may_lack_inherited"]


def assert_reservation_stays(ann):
    """A command also fails if the lost computer's catalog cannot be read, so only its result is looked at."""
    for _ in range(2):
        listed = run(ann.home, "target", "list").documents[0]
        assert listed["may_lack_inherited"] and "has everything" not in listed["sentence"]
        assert run(ann.home, "target", "sync").documents[0]["update"]["may_lack_inherited"]


@pytest.mark.full
def test_the_reservation_survives_a_recovery_from_the_disk_alone(ann, ben, eve, monkeypatch):
    update_with_a_reservation(ann, ben, monkeypatch)
    stop_all(eve)
    ann.recover(ann.usb, code=5)
    assert_reservation_stays(ann)
    run(ann.home, "target", "remove", str(ann.usb), "--force")
    for disk in (ann.disk("second"), ann.usb):
        assert run(ann.home, "target", "add", str(disk)).documents[1]["update"]["may_lack_inherited"]


@pytest.mark.full
def test_a_disk_with_a_reservation_is_not_complete_just_because_the_member_answers_a_recovery(
    ann, ben, eve, monkeypatch
):
    update_with_a_reservation(ann, ben, monkeypatch)
    eve.append(start(ann.folder / "ben"))
    until_alive(ann.folder / "ben", 2)
    ann.recover(ann.usb)
    ann.unplug(ann.usb)
    assert not ann("target", "list").last["current"]


@pytest.mark.full
def test_a_disk_whose_update_waited_for_a_member_has_a_reservation_after_a_recovery(ann, ben, eve):
    replace_while_ben_sleeps(ann, ben)
    ann("target", "add", ann.usb, code=1)
    stop_all(eve)
    ann.recover(ann.usb, code=5)
    assert_reservation_stays(ann)


@pytest.mark.full
def test_the_reservation_of_a_second_replacement_ends_when_the_member_answers(ann, ben, eve, monkeypatch):
    update_with_a_reservation(ann, ben, monkeypatch)
    ann.recover(ann.usb, "--replaces", "laptop", code=5)
    assert_reservation_stays(ann)
    wake_ben_and_ann(ann, eve)
    until(lambda: run(ann.home, "target", "sync").code == 0)
    assert ann("target", "list").last["sentence"].startswith("has everything")
    stop_all(eve)
    ann.recover(ann.usb)
    assert ann.restored() == read(ann.docs)


@pytest.mark.full
def test_files_that_only_the_disk_of_a_replaced_computer_had_get_their_copies(ann, ben):
    ann("target", "add", ann.usb)
    stop_all([ben])
    ann.backup(code=4)
    shutil.rmtree(ann.home)
    awake = start(home := ann.folder / "ben")
    try:
        (card := ann.folder / "card").write_text(run_well(home, "card").last["card"])
        ann("recover", card, "--phrase-file", ann.folder / "words", "--no-passphrase", "--replaces", "Ann")
        ann("target", "add", ann.usb)
        ann("repair")
        assert "Your 2 files are safe at Ben's" in ann("status").last["files"]["sentence"]
    finally:
        stop_all([awake])


@pytest.mark.full
def test_commands_name_a_lost_catalog_until_it_is_acknowledged(ann, ben):
    warning = "Files from your revoked computer Ann may be missing"
    ann.backup()
    stop_all([ben])
    shutil.rmtree(ann.home)
    shutil.rmtree(ann.folder / "ben" / "store")
    node = start(ann.folder / "ben")
    try:
        (card := ann.folder / "card").write_text(run_well(ann.folder / "ben", "card").last["card"])
        words = "--phrase-file", ann.folder / "words", "--no-passphrase"
        assert warning in str(run(ann.home, *map(str, ("recover", card, *words, "--name", "new", "--replaces", "Ann"))))
        ann("put", ann.docs / "note")
        assert ann("target", "add", ann.usb).last["update"]["may_lack_inherited"]
        assert warning in str(ann("status").last["reasons"])
        assert ann("verify", code=5).last["lost_catalogs"] == ["Ann"]
        ann("verify", "note")
        assert ann("drill", code=5).last["lost_catalogs"] == ["Ann"]
        ann("acknowledge", "docs", "--lost-catalogs", code=2)
        assert ann("acknowledge", "--lost-catalogs").last == {"lost_catalogs": ["Ann"]}
        assert "lost_catalogs" not in ann("verify").last | ann("drill").last
        assert warning not in str(ann("status").last["reasons"])
        assert "has everything" in ann("target", "list").last["sentence"]
        ann("target", "sync")
    finally:
        stop_all([node])
    assert warning not in str(ann.recover(ann.usb))
    ann("restore", "note", "-o", ann.folder / "back")
