"""Silent damage to a stored decision is noticed, and never makes capsa delete more."""

from __future__ import annotations

import errno
import os
from unittest import mock

import pytest

from capsa.api.snapshots.notes import StateFiles
from capsa.frontends.cli.exits import Exit
from tests.frontends.cli.commands.backing import read, write
from tests.frontends.cli.commands.target_owner import ann, film
from tests.releases.capsas import PREVIOUS, released

__all__ = ["ann"]


def flip_first_bit(path):
    """Damage a file as a disk would, without changing its inode number or its modification time."""
    before = path.stat()
    content = bytearray(path.read_bytes())
    content[0] ^= 1
    path.write_bytes(content)
    os.utime(path, ns=(before.st_atime_ns, before.st_mtime_ns))


@pytest.mark.safety
def test_backup_puts_a_deleted_file_into_a_snapshot_if_the_record_of_forgotten_files_is_damaged(ann):
    ann("forget", ann.backup("--to", ann.usb).last["snapshot"]["id"])
    [record] = ann.home.glob("snapshots/given up *")
    flip_first_bit(record)
    write(ann.docs, {"draft": "only stored"})
    ann("put", "-r", ann.docs, code=Exit.FEWER_COPIES)
    (ann.docs / "draft").unlink()

    last = ann.backup().last["snapshot"]["id"]

    extra = {one["id"] for one in ann("snapshots").documents} - {last}
    assert [ann.restored("--at", snapshot)["draft"] for snapshot in extra] == ["only stored"]
    assert record.name in ann("status").last["files"]["sentence"]


@pytest.mark.gate
def test_a_damaged_choice_of_the_local_copy_is_reported_and_can_be_made_again(ann):
    write(ann.docs, {"old": film("old")})
    files = read(ann.docs)
    first = ann.backup("--to", ann.usb, "--local-copy", "no").last["snapshot"]["id"]
    [record] = ann.home.glob("snapshots/local-copy-*")
    flip_first_bit(record)
    assert "whether a folder keeps a local copy" in ann("status").last["files"]["sentence"]

    write(ann.docs, {"old": "replaced"})
    ann("acknowledge", "--unreadable-records")
    ann.backup("--local-copy", "yes")

    assert ann("status").last["files"]["safety"] == "safe"
    ann.unplug(ann.usb)
    assert ann.restored("--at", first) == files


@pytest.mark.gate
def test_the_local_copy_is_fetched_back_even_if_that_choice_cannot_be_recorded(ann):
    files = read(ann.docs)
    first = ann.backup("--to", ann.usb, "--local-copy", "no").last["snapshot"]["id"]
    [record] = ann.home.glob("snapshots/local-copy-*")
    record.unlink()
    record.mkdir()
    write(ann.docs, {"sub/film": "replaced"})

    ann.backup("--local-copy", "yes")

    ann.unplug(ann.usb)
    assert ann.restored("--at", first) == files


@pytest.mark.gate
def test_a_local_copy_that_was_dropped_on_a_full_disk_can_be_fetched_back(ann):
    ann.backup("--to", ann.usb, "--local-copy", "yes")
    with mock.patch("capsa.stores.health_records.write_file", side_effect=OSError(errno.ENOSPC, "full")):
        ann.backup("--local-copy", "no")
    ann.backup("--local-copy", "yes")
    ann.unplug(ann.usb)
    assert ann.restored() == read(ann.docs)


@pytest.mark.gate
@pytest.mark.parametrize("command", ["backup", "free"])
def test_a_command_warns_if_it_cannot_save_the_choice_of_the_local_copy(ann, command):
    assert "could not be saved" not in ann.backup("--to", ann.usb, "--local-copy", "yes").stderr
    with mock.patch("capsa.stores.health_records.write_file", side_effect=OSError(errno.ENOSPC, "full")):
        done = ann.backup("--local-copy", "no") if command == "backup" else ann("free", "local-copy", "docs", "--yes")
    assert "Your choice for the local copy of docs could not be saved" in done.stderr


@pytest.mark.gate
def test_a_first_backup_does_not_search_for_a_local_copy_to_fetch_back(ann):
    with mock.patch("capsa.api.copies.local_copy.FileOffloader") as fetcher:
        ann.backup("--to", ann.usb, "--local-copy", "yes")
    fetcher.assert_not_called()


def test_a_damaged_cache_reads_as_empty(tmp_path):
    files = StateFiles(tmp_path)
    files.write("cache", b"content")
    assert files.read("cache") == b"content"
    flip_first_bit(tmp_path / "snapshots" / "cache")
    assert files.read("cache") == b""


@pytest.mark.full
def test_the_last_release_follows_and_changes_the_decisions_of_this_version(ann):
    old = released(PREVIOUS)
    ann("forget", ann.backup("--to", ann.usb, "--local-copy", "no").last["snapshot"]["id"])
    [record] = ann.home.glob("snapshots/local-copy-*")
    (ann.docs / "note").unlink()

    old.run(ann.home, "backup", ann.docs)
    assert len(ann("snapshots").documents) == 1
    assert record.read_bytes() == b"never"

    old.run(ann.home, "backup", ann.docs, "--local-copy", "yes")
    assert record.read_bytes() == b"yes"
    assert "cannot be read" not in " ".join(ann("status").last["reasons"])
