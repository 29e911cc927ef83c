"""The record of a computer's backups: its frozen form, and what is decided by it."""

from __future__ import annotations

import json
from pathlib import Path

import msgspec
import pytest
from msgspec.structs import replace

from capsa.core.backup.records import (
    AlertUrls,
    Candidate,
    FolderRecord,
    SettingsRecord,
    choose_for_restore,
    describe_problem,
    describe_schedule,
    is_outdated,
    is_sensitive_path,
)
from capsa.errors import FormatError
from tests.core.sample_backups import DAY, DOCUMENTS, HOUR, NOW, RECORD

VECTORS = json.loads((Path(__file__).parents[2] / "vectors" / "settings.json").read_text())


def test_a_record_is_written_and_read_as_ever():
    assert SettingsRecord.parse(bytes.fromhex(VECTORS["record"])) == RECORD
    folder = msgspec.structs.replace(DOCUMENTS, copies=3, retain="30d", caches=False, forget=(1,) * 7, commands=True)
    detailed = msgspec.structs.replace(RECORD, folders=(folder,))
    assert detailed.encode().hex() == VECTORS["detailed"]
    assert SettingsRecord.parse(bytes.fromhex(VECTORS["detailed"])) == detailed


def test_alert_urls_are_added_at_the_end_and_are_in_no_representation():
    record = replace(RECORD, alerts=AlertUrls("https://ntfy.example/secret", ""))
    assert record.encode().hex() == VECTORS["alerts"]
    assert SettingsRecord.parse(record.encode()) == record
    assert msgspec.msgpack.decode(record.encode())[:-1] == msgspec.msgpack.decode(RECORD.encode())
    assert is_outdated(RECORD, record) and "secret" not in repr(record)


def test_a_record_of_a_later_capsa_is_read_as_far_as_it_is_understood():
    longer = [*msgspec.msgpack.decode(RECORD.encode()), None, "more"]
    longer[3][0] = [*msgspec.structs.astuple(RECORD.folders[0]), ["before", "after"]]
    assert SettingsRecord.parse(msgspec.msgpack.encode(longer)) == RECORD


@pytest.mark.parametrize("vector", VECTORS["fails"], ids=lambda vector: vector["why"])
def test_what_is_no_record_is_refused(vector):
    with pytest.raises(FormatError):
        SettingsRecord.parse(bytes.fromhex(vector["record"]))


def test_a_record_has_at_most_a_hundred_folders():
    assert SettingsRecord.parse(replace(RECORD, folders=(DOCUMENTS,) * 100).encode())
    with pytest.raises(FormatError):
        SettingsRecord.parse(replace(RECORD, folders=(DOCUMENTS,) * 101).encode())


@pytest.mark.parametrize(
    ("change", "later", "outdated"),
    [
        ({}, 400 * DAY, False),
        ({"exclude": ()}, 0, True),
        ({"kept": NOW + 60}, 5 * HOUR, False),
        ({"kept": NOW + 60}, 6 * HOUR, True),
        ({"kept": NOW - DAY}, -DAY, True),
        ({"failed": True}, 60, False),
        ({"failed": True}, HOUR, True),
    ],
)
def test_settings_are_stored_at_once_and_runs_seldom(change, later, outdated):
    stored = replace(RECORD, folders=(DOCUMENTS,))
    assert (
        is_outdated(stored, replace(stored, written=NOW + later, folders=(replace(DOCUMENTS, **change),))) is outdated
    )


def test_a_run_that_ends_a_long_gap_is_stored_at_once():
    stored = replace(RECORD, written=NOW, folders=(replace(DOCUMENTS, kept=NOW - 30 * DAY),))
    assert not is_outdated(stored, replace(stored, written=NOW + 60))
    assert is_outdated(stored, replace(stored, written=NOW + 60, folders=(replace(DOCUMENTS, kept=NOW),)))


@pytest.mark.parametrize(
    ("fields", "words"),
    [
        ({}, "every day"),
        ({"at": 180}, "every night at 03:00"),
        ({"at": 750}, "every day at 12:30"),
        ({"every": 12 * HOUR}, "every 12 hours"),
        ({"every": 90}, "every 90 seconds"),
        ({"watch": True}, "after every change"),
    ],
)
def test_a_schedule_in_words(fields, words):
    assert describe_schedule(FolderRecord("/a", "a", **fields)) == words


@pytest.mark.parametrize(
    ("fields", "days", "words"),
    [
        ({"kept": NOW}, 1.9, ""),
        ({"kept": NOW}, 2, "laptop has not backed up a for 2 days"),
        ({"kept": NOW, "every": 7 * DAY}, 7.9, ""),
        ({"kept": NOW}, -30, ""),
        ({}, 3, "laptop has not backed up a for 3 days"),
        ({"kept": NOW, "failed": True}, 0, "The backup of a failed on laptop"),
    ],
)
def test_what_another_computer_makes_of_a_record(fields, days, words):
    assert describe_problem(FolderRecord("/a", "a", **fields), NOW, "laptop", NOW + days * DAY) == words


@pytest.mark.parametrize(
    ("path", "home", "delicate"),
    [
        *((path, "/home/ann", False) for path in ("/home/ann/Documents", "/home/ann/etc", "/mnt/disk/photos")),
        *((path, "/home/ann", True) for path in ("/", "/home", "/home/ann", "/etc/cron.d", "/srv/capsa/keys", "/srv")),
        *((f"/home/ann/{path}", "/home/ann", True) for path in (".ssh", "work/.git/hooks", "bin", "LIBRARY/Agents")),
        ("/root/Documents", "/root", False),
        *((path, "/C:/Users/ann", False) for path in ("/C:/Users/ann/OneDrive/Documents", "/D:/Photos", "/D:/")),
        *((f"/C:/{path}", "/C:/Users/ann", True) for path in ("", "WINDOWS/Tasks", "Users/Ann/AppData", "Users/ben")),
        ("/etc/cron.d", "/", True),
    ],
)
def test_places_that_a_record_alone_may_not_choose(path, home, delicate):
    assert is_sensitive_path(path, home, "/srv/capsa") is delicate


@pytest.mark.parametrize(
    ("folders", "has_replaced", "chosen"),
    [
        ([("a", "off", 1), ("b", "off", 2)], False, [1, 0]),
        ([("a", "off", 1), ("a", "off", 2)], False, [1]),
        ([("a", "online", 2), ("a", "off", 1), ("b", "online", 1)], False, [1]),
        ([("a", "online", 1)], False, [0]),
        ([("a", "off", 1)], True, []),
        ([("a", "off", 3), ("a", "paused", 1), ("a", "paused", 2)], True, [1]),
    ],
)
def test_which_folders_are_restored_if_none_is_named(folders, has_replaced, chosen):
    candidates = [Candidate(path, state == "paused", state == "online", time) for path, state, time in folders]
    assert choose_for_restore(candidates, has_replaced=has_replaced) == chosen


def test_restics_exclusions_are_written_as_ever():
    folder = replace(DOCUMENTS, exclude_file=("~/x",), exclude_if_present=("t",), exclude_larger_than=9, is_output=True)
    assert replace(RECORD, folders=(folder,)).encode().hex() == VECTORS["filtered"]
    assert SettingsRecord.parse(bytes.fromhex(VECTORS["filtered"])).folders == (folder,)
