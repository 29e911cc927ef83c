"""Ann has two disks, and recovers from the older one. The other one has later backups of her lost computer."""

from __future__ import annotations

import shutil

import msgspec
import pytest

from capsa.api.snapshots.late import check_late_backups
from capsa.frontends.http.routes.remedies import ChosenRemedy, follow_remedy, get_banner
from tests.frontends.cli.commands.backing import read, write
from tests.frontends.cli.commands.target_owner import ann, days
from tests.frontends.http.handlers import call_from_page

__all__ = ["ann", "days"]
pytestmark = pytest.mark.full


def lose_with_late_backups(ann, count=1):
    """Return the office disk, and the ids of the backups that only it has."""
    office = ann.disk("office")
    ann("target", "add", office)
    ann.backup("--to", ann.usb)
    plug_in, late = ann.unplug(ann.usb), []
    for number in range(count):
        write(ann.docs, {"note": f"late {number}"})
        late.append(ann.backup().last["snapshot"]["id"])
    plug_in()
    return office, late


def replace(ann, old, new):
    shutil.rmtree(ann.docs)
    ann.recover(ann.usb, "--replaces", old, "--name", new)
    ann("restore", "docs", "-o", ann.folder)


def work(ann, name, *options):
    write(ann.docs, {name: name})
    return ann.backup(*options).last["snapshot"]["id"]


def listed(ann):
    return [one["id"] for one in ann("snapshots").documents]


def named(ann, ids):
    said = str(ann("status").last)
    return [one for one in ids if one[:8] in said]


@pytest.mark.parametrize("clock", [0, -400])
def test_restore_prefers_the_new_work_and_names_the_late_backup(ann, days, clock):
    office, late = lose_with_late_backups(ann, 3)
    days(clock)
    replace(ann, "Ann", "new")
    own = work(ann, "new work")
    ann("target", "add", office)
    done = ann("restore", "docs", "-o", ann.folder / "back")
    assert read(ann.folder / "back" / "docs") == read(ann.docs)
    assert late[-1][:8] in done.stderr
    assert [one["id"] for one in done.last["restore"]["diverged"]] == late[-1:]
    assert named(ann, late) == late
    days(-clock)
    ann("forget", "--keep-last", 1)
    assert set(listed(ann)) >= {*late, own}
    assert "capsa acknowledge docs" in ann("acknowledge").stderr
    ann("acknowledge", "docs")
    assert not named(ann, late)
    assert not ann("restore", "docs", "-o", ann.folder / "again").last["restore"]["diverged"]
    ann("forget", "--keep-last", 1)
    assert own in listed(ann) and late[0] not in listed(ann)


@pytest.mark.parametrize("found_by", ["second", "third"])
def test_a_late_backup_outlasts_a_second_replacement(ann, found_by):
    office, late = lose_with_late_backups(ann)
    for old, new in (("Ann", "second"), ("second", "third")):
        replace(ann, old, new)
        work(ann, f"{new} 1")
        if new == found_by:
            ann("target", "add", office)
        work(ann, f"{new} 2")
    assert named(ann, late) == late
    own = work(ann, "more", "--keep-last", 1)
    assert set(listed(ann)) == {*late, own}
    assert ann.restored("--at", late[0])["note"] == "late 0"


def test_an_acknowledgement_outlasts_a_second_replacement(ann):
    office, late = lose_with_late_backups(ann)
    replace(ann, "Ann", "second")
    ann("target", "add", office)
    ann("acknowledge", "docs")
    work(ann, "new work")
    replace(ann, "second", "third")
    assert late[0] in listed(ann) and not named(ann, late)


@pytest.mark.parametrize("how", ["restore", "restore --at", "resume"])
def test_status_names_a_late_backup_of_a_folder_that_was_only_restored(ann, how):
    office, late = lose_with_late_backups(ann)
    shutil.rmtree(ann.docs)
    ann.recover(ann.usb, "--replaces", "Ann")
    if how == "resume":
        ann("resume", "docs", "--restore", "--folder", ann.docs)
    else:
        ann("restore", "docs", "-o", ann.folder, *(["--at", listed(ann)[0]] if "--at" in how else []))
    ann("target", "add", office)
    assert named(ann, late) == late
    assert ann.backup().documents[0]["backup"]["late"]["id"] == late[0]


def test_resuming_an_edited_folder_does_not_acknowledge_a_late_backup(ann):
    office, late = lose_with_late_backups(ann)
    replace(ann, "Ann", "new")
    ann("target", "add", office)
    write(ann.docs, {"note": "edited"})
    ann("resume", "docs", "--folder", ann.docs)
    assert named(ann, late) == late


def test_a_backup_that_turns_up_before_the_restore_is_not_late(ann):
    office, late = lose_with_late_backups(ann)
    ann.recover(ann.usb, "--replaces", "Ann")
    ann("target", "add", office)
    assert not named(ann, late)
    assert ann.restored() == read(ann.docs)
    work(ann, "new work")
    assert not named(ann, late)


def test_adding_the_disk_notes_the_late_backup_for_a_status_with_locked_keys(ann):
    office, late = lose_with_late_backups(ann)
    replace(ann, "Ann", "new")
    ann("target", "add", office)
    assert late[0] in check_late_backups(ann.home)[0].message


def test_the_note_of_release_0_4_still_tells_what_was_restored(ann):
    office, late = lose_with_late_backups(ann)
    replace(ann, "Ann", "new")
    note = ann.home / "snapshots" / "inherited backups"
    folders = msgspec.msgpack.decode(note.read_bytes())
    note.write_bytes(msgspec.msgpack.encode({name: fields[:2] for name, fields in folders.items()}))
    assert not named(ann, listed(ann))
    ann("target", "add", office)
    assert named(ann, late) == late


@pytest.mark.parametrize("discarded_at_once", [False, True])
def test_a_late_backup_outlasts_damage_to_the_note_of_what_was_restored(ann, discarded_at_once):
    office, late = lose_with_late_backups(ann)
    replace(ann, "Ann", "new")
    ann("target", "add", office)
    (ann.home / "snapshots" / "inherited backups").write_bytes(b"")
    if discarded_at_once:
        ann("acknowledge", "--unreadable-records")
    work(ann, "new work", "--keep-last", 1)
    ann("acknowledge", "--unreadable-records")
    ann("forget", "--keep-last", 1)
    assert late[0] in listed(ann) and named(ann, late) == late
    ann("acknowledge", "docs")
    assert not named(ann, listed(ann))


def test_restore_names_a_newer_backup_of_a_computer_that_replaces_none(ann, days):
    office, late = lose_with_late_backups(ann, 4)
    days(1)
    ann.recover(ann.usb, "--name", "new")
    own = work(ann, "new work", "--adopt")
    ann("recover", "--from", office, "--phrase-file", ann.folder / "words", "--no-passphrase")
    done = ann("restore", "docs", "-o", ann.folder / "back").last["restore"]
    assert (done["snapshot"]["id"], [one["id"] for one in done["diverged"]]) == (late[-1], [own])


def test_the_button_of_the_web_ui_acknowledges_a_late_backup_after_asking(ann):
    office, late = lose_with_late_backups(ann)
    replace(ann, "Ann", "second")
    ann("target", "add", office)
    [message] = [one for one in call_from_page(ann.home, get_banner).messages if late[0][:8] in one.text]
    [remedy] = [button.remedy for button in message.buttons if button.remedy]
    lines = call_from_page(ann.home, follow_remedy, ChosenRemedy(remedy)).to_confirm
    assert late[0][:8] in str(lines) and named(ann, late) == late
    call_from_page(ann.home, follow_remedy, ChosenRemedy(remedy, lines))
    assert not named(ann, late)
