"""Other processes see how far a backup is, for as long as it runs."""

from __future__ import annotations

import asyncio
import time

import pytest

from capsa.api.backup import progress
from capsa.api.backup.progress import running_backups
from capsa.api.snapshots.notes import lock_of, named_lock
from tests.api.backup.staged import MB, staged_backup
from tests.frontends.cli.commands.backing import ann, write

__all__ = ["ann"]


@pytest.fixture
def seen(ann, monkeypatch):
    """What another process would read after each note of a real backup."""
    notes, write_note = [], progress.note_in_lock

    def write_and_read(*arguments):
        write_note(*arguments)
        notes.extend(running_backups(ann.home, time.time()))

    monkeypatch.setattr(progress, "note_in_lock", write_and_read)
    return notes


def test_a_backup_goes_through_its_stages_and_reaches_its_total(ann, seen, tmp_path):
    (usb := tmp_path / "usb").mkdir()
    write(ann.docs, {"large": "x" * MB})
    ann.backup("--to", usb)
    assert list(dict.fromkeys(one.stage for one in seen)) == ["preparing", "storing", "finishing", "targets"]
    assert seen[0].total is None
    last = [one for one in seen if one.stage == "storing"][-1]
    assert (last.key, last.done, last.total) == ("docs", MB + 3, MB + 3)
    assert running_backups(ann.home, time.time()) == ()


def test_files_that_grow_make_the_total_unknown(tmp_path):
    with staged_backup(tmp_path) as backup:
        backup.notes.enter("storing", 20 * MB)
        backup.work(21, MB)
        [one] = running_backups(tmp_path, 0)
    assert (one.done, one.total, one.seconds_left) == (21 * MB, None, None)


def test_unchanged_files_count_neither_as_done_nor_as_speed(tmp_path):
    with staged_backup(tmp_path) as backup:
        backup.work(1, 100_000 * MB)
        backup.notes.enter("storing", 100 * MB)
        backup.work(20, MB)
        [one] = running_backups(tmp_path, 0)
    assert (one.done, one.seconds_left) == (20 * MB, (80, 80))


@pytest.mark.parametrize("now", [60, -3600], ids=["stalled", "clock set back"])
def test_an_old_estimate_is_withdrawn(tmp_path, now):
    with staged_backup(tmp_path) as backup:
        backup.notes.enter("storing", 100 * MB)
        backup.work(20, MB)
        [one] = running_backups(tmp_path, now)
    assert (one.done, one.seconds_left) == (20 * MB, None)


def test_a_killed_backup_is_not_shown_even_while_a_restore_has_its_lock(tmp_path):
    async def look_during_restore():
        async with named_lock(tmp_path, lock_of("docs")):
            return running_backups(tmp_path, 0)

    with staged_backup(tmp_path):
        assert running_backups(tmp_path, 0)
    assert running_backups(tmp_path, 0) == asyncio.run(look_during_restore()) == ()
