"""Nothing is deleted from a target while that is unsafe, and `bin empty --target` says what it has really done."""

from __future__ import annotations

import errno
import random
import shutil
from unittest import mock

import pytest

from capsa.errors import NoSpaceError
from capsa.frontends.cli import main
from capsa.frontends.cli.exits import Exit
from capsa.frontends.cli.keys import prompts
from capsa.node.targets.collection import TargetCollector
from capsa.node.targets.update import TargetUpdater
from capsa.stores.bucket.spool import SpoolDisk
from tests.frontends.cli.commands.small_target import EMPTY, MB, ann, read
from tests.frontends.cli.commands.target_owner import objects_of
from tests.frontends.cli.inprocess import run
from tests.stores.targets.parity_files import remove_parity
from tests.stores.targets.read_errors import make_unreadable

__all__ = ["ann"]
pytestmark = pytest.mark.full


def states_of(ann):
    return sorted(ann.usb.glob("capsa-target/*/states/*"))


def overfill(ann, room=1000):
    """Back up a file for which the disk has no space."""
    ann.capacity = ann.used + room
    ann.make("new", 4 * MB)
    return ann.backup(code=Exit.FEWER_COPIES)


@pytest.mark.safety
def test_a_full_target_deletes_nothing_when_the_clock_jumps_ahead_once(ann):
    ann.fill_disk()
    ann("target", "sync", "--drop-removed", code=1)
    for day in (100, 100, 99.9, 2):
        ann.on(day, "target", "sync", code=1)
    assert ann.stored > 6 * MB


def remove_large_and_write_a_state(ann):
    """Leave a disk on which the next day's collection deletes a file; return its newest state, without a spare."""
    ann.remove_large()
    ann("target", "sync", "--check")
    ann.on(32, "target", "sync")
    ann.make("thesis", 1000)
    ann.backup()
    remove_parity(newest := states_of(ann)[-1])
    return newest


@pytest.mark.parametrize("damage", ["unreadable", "zeroed"])
def test_a_collection_on_a_full_disk_does_not_hide_a_newer_state(ann, monkeypatch, damage):
    newest = remove_large_and_write_a_state(ann)
    if damage == "unreadable":
        make_unreadable(monkeypatch, newest)
    else:
        newest.write_bytes(bytes(newest.stat().st_size))
    ann.make("huge", 12 * MB)
    overfill(ann, room=MB)
    ann.on(33, "target", "sync", code=1)
    assert states_of(ann)[-1] == newest
    assert ann.stored > 6 * MB or damage == "zeroed"


def test_a_full_disk_with_an_unreadable_state_is_freed_by_following_the_advice(ann, monkeypatch):
    newest = remove_large_and_write_a_state(ann)
    with monkeypatch.context() as patched:
        make_unreadable(patched, newest)
        overfill(ann)
        said = ann(*EMPTY, "--yes", code=Exit.REFUSED).stderr
    assert str(newest.relative_to(ann.usb)) in said
    newest.unlink()
    ann(*EMPTY, "--yes")
    ann.check_recovery()


def test_a_full_disk_keeps_the_blocks_of_a_lost_claim_part_that_its_last_state_needs(ann):
    ann.make("large", 20 * MB)
    ann.backup("--to", ann.usb)
    first, second = objects_of(ann.usb)[:2]
    second.unlink()  # the part is stored after its blocks
    ann.capacity = ann.used
    (ann.docs / "large").write_bytes(random.Random(1).randbytes(30 * MB))
    ann.on(10, "backup", ann.docs, "--keep-last", 1, "--acknowledge", code=Exit.FEWER_COPIES)
    for day in (20, 52, 53):
        ann.on(day, "target", "sync", code=1)
    assert first.exists()
    assert "more space" in ann(*EMPTY, "--yes", code=Exit.REFUSED).stderr
    assert first.exists()
    ann.capacity = None
    ann("target", "sync")
    ann(*EMPTY, "--yes")
    ann.check_recovery()


def test_a_spent_part_that_a_full_disk_could_not_unlist_does_not_count_as_lost(ann, monkeypatch):
    async def refuse(*arguments):
        raise NoSpaceError("The target is full.")

    ann.make("second", 5 * MB)
    ann.backup("--to", ann.usb)
    ann.make("first", 5 * MB)
    ann.backup()
    ann.capacity = ann.used + 1000
    ann.make("new", 8 * MB)
    with monkeypatch.context() as patched:
        patched.setattr(TargetUpdater, "_write_state", refuse)
        (ann.docs / "first").unlink()
        ann.backup("--keep-last", 1, "--acknowledge", code=Exit.FEWER_COPIES)
        assert ann(*EMPTY, "--yes", code=1).last["bytes"] > 5 * MB
    (ann.docs / "second").unlink()
    ann.backup("--keep-last", 1, "--acknowledge", code=Exit.FEWER_COPIES)
    ann(*EMPTY, "--yes")
    ann.check_recovery()


def test_the_command_that_finds_a_full_disk_ahead_of_an_old_image_deletes_nothing(ann):
    remove_large_and_write_a_state(ann)
    image = shutil.copytree(ann.home, ann.folder / "image")
    for number in range(4):  # so many that the heads of the fork's beginning are no longer kept
        ann.make(f"later {number}", 1000)
        ann.backup()
    shutil.rmtree(ann.home)
    image.rename(ann.home)
    ann.day, before = 33, set(objects_of(ann.usb))
    overfill(ann)
    assert before <= set(objects_of(ann.usb))
    assert ann("target", "sync").last["update"]["freed"] > 5 * MB


def test_nothing_is_deleted_until_the_catalog_of_an_old_image_is_joined_with_the_later_one(ann):
    ann.remove_large()
    image = shutil.copytree(ann.home, ann.folder / "image")
    for number in range(4):
        ann.make(f"later {number}", 1000)
        ann.backup()
    shutil.rmtree(ann.home)
    image.rename(ann.home)
    ann("put", ann.docs / "note", "--as", "stored on the image", "--copies", 0)
    for _ in range(2):  # these update the disk without joining, as a node with locked keys does
        ann("verify", "docs/note")
    ann(*EMPTY, "--yes", code=Exit.REFUSED)
    ann("target", "sync")
    assert ann(*EMPTY, "--yes").last["bytes"] > 5 * MB


@pytest.mark.safety
def test_bin_empty_is_refused_on_a_target_that_lacks_earlier_snapshots(ann):
    ann.make("early", MB)
    ann.backup("--to", ann.usb, "--local-copy", "no")
    (ann.docs / "early").unlink()
    ann.unplug(ann.usb)
    ann.backup("--to", other := ann.disk("other"), "--acknowledge")
    (path := ann.folder / "removed").write_bytes(random.Random(0).randbytes(2 * MB))
    ann("put", path, "--copies", 0)
    ann("target", "sync", "other")
    ann("rm", "removed")
    said = ann("bin", "empty", "--target", "other", "--yes", code=Exit.REFUSED).stderr
    assert "other targets" in said and "Deleted" not in said
    assert sum(path.stat().st_size for path in objects_of(other)) > 2 * MB


def test_files_that_a_full_disk_keeps_are_not_named_as_deleted(ann):
    ann.make("large", 3 * MB)
    ann.backup("--to", ann.usb)
    ann.capacity = ann.used + 1000
    (ann.docs / "large").write_bytes(random.Random(1).randbytes(9 * MB))
    ann.backup("--keep-last", 1, "--acknowledge", code=Exit.FEWER_COPIES)
    assert ann(*EMPTY, "--yes", code=1).last["names"] == []


@pytest.mark.parametrize("is_full", [False, True])
def test_after_a_recovery_the_preview_names_the_files_whose_last_copy_it_deletes(ann, is_full):
    if is_full:
        ann.fill_disk()
        ann("target", "sync", "--drop-removed", code=1)
    else:
        ann.remove_large()
        ann("target", "sync", "--check")
        ann.recover(ann.usb, "--replaces", ann("status").last["node"])
        ann("target", "sync")  # this state no longer lists the released part
    ann.recover(ann.usb, "--replaces", ann("status").last["node"], code=Exit.INTEGRITY if is_full else 0)
    ann.capacity = None
    ann("target", "sync")
    said = ann(*EMPTY, code=Exit.REFUSED).stderr
    assert "docs/large" in said and "does not have 1 of these" in said


def test_dropping_removed_files_does_not_examine_the_bin(ann, monkeypatch):
    ann.fill_disk()
    monkeypatch.delattr(TargetCollector, "examine_bin")
    assert "usb is full" in ann("target", "sync", "--drop-removed", code=1).stderr


@pytest.mark.parametrize("is_plugged_in", [True, False])
def test_the_first_snapshot_on_an_old_image_keeps_what_the_later_catalog_has_released(ann, is_plugged_in):
    ann.make("large", 2 * MB)
    ann.backup("--to", ann.usb)
    image = shutil.copytree(ann.home, ann.folder / "image")
    untouched = ann.docs.rename(ann.folder / "untouched")
    shutil.copytree(untouched, ann.docs, ignore=shutil.ignore_patterns("large"))
    ann.on(3, "backup", ann.docs, "--keep-last", 1, "--acknowledge")
    for earlier, later in ((image, ann.home), (untouched, ann.docs)):
        shutil.rmtree(later)
        earlier.rename(later)
    plug_in = None if is_plugged_in else ann.unplug(ann.usb)
    snapshot = ann.backup(code=0 if is_plugged_in else Exit.FEWER_COPIES).last["snapshot"]["id"]
    if plug_in:
        plug_in()
        run(ann.home, "verify", "docs/note")  # this updates the disk as a node with locked keys does
        ann("target", "sync")
    for day in (4, 40, 80):
        ann.on(day, "target", "sync")
    ann("verify")
    ann.recover(ann.usb)
    ann("restore", "docs", "--at", snapshot, "-o", ann.folder / "out")
    assert read(ann.folder / "out" / "docs") == read(ann.docs)


def test_a_full_disk_of_this_computer_is_not_blamed_on_the_target(ann, monkeypatch):
    def open_existing(disk, name, *, create=False):
        if create:
            raise OSError(errno.ENOSPC, "No space left on device")
        return open_file(disk, name)

    ann.backup("--to", ann.usb)
    ann.make("new", 1000)
    open_file = SpoolDisk.open
    monkeypatch.setattr(SpoolDisk, "open", open_existing)
    said = ann.backup(code=Exit.FEWER_COPIES).stderr
    assert "This computer's disk is full." in said and "Free some space on this computer." in said


def test_a_person_who_keeps_the_bin_learns_how_to_go_on(ann, monkeypatch, capsys):
    ann.remove_large()
    monkeypatch.setattr(prompts, "can_prompt", lambda: True)
    monkeypatch.setattr(prompts, "ask_whether", mock.AsyncMock(return_value=False))
    assert main(["--home", str(ann.home), *EMPTY]) == Exit.REFUSED
    said = capsys.readouterr().err
    assert "'capsa target sync usb'" in said and "capsa bin empty --target usb" in said
