"""A step that a command can do without may fail, but the failure hides no loss and leaves no green status."""

from __future__ import annotations

import errno
import io
import logging
import os
import random
import shutil
import sqlite3
from contextlib import closing
from datetime import UTC, datetime, timedelta
from unittest import mock

import msgspec
import pytest

from capsa.api.backup.stages import upkeep
from capsa.api.files import expired_past
from capsa.api.health import alarms, assessment
from capsa.api.health.warnings import find_unreadable_records
from capsa.api.snapshots.file_warnings import note_file_warnings
from capsa.api.targets import other_stores
from capsa.client.commit.recorder import Recorder
from capsa.client.snapshots import read_back
from capsa.errors import BusyError, DiskError
from capsa.frontends.cli.exits import Exit
from capsa.stores import health_records
from tests.frontends.cli.commands.backing import read, write
from tests.frontends.cli.commands.target_owner import ann, days, objects_of
from tests.frontends.cli.inprocess import run
from tests.stores.targets.parity_files import remove_parity

__all__ = ["ann", "days"]
pytestmark = pytest.mark.gate

FAILURE = "The disk failed at private.txt."


def failing():
    return mock.AsyncMock(side_effect=DiskError(FAILURE))


def health_of(ann):
    return ann("status").last["files"]


def damage_largest(objects):
    path = max(objects, key=lambda one: one.stat().st_size)
    data = bytearray(path.read_bytes())
    data[len(data) // 2] ^= 1
    path.write_bytes(data)
    remove_parity(path)


@pytest.mark.safety
def test_keep_rules_spare_the_last_intact_version_if_listing_the_newer_blocks_fails_once(ann, monkeypatch):
    first = ann.backup("--to", ann.usb, "--local-copy", "no").last["snapshot"]["id"]
    intact = read(ann.docs)
    earlier_objects = objects_of(ann.usb)
    (ann.docs / "sub/film").write_bytes(random.Random(0).randbytes(3_000_000))
    ann.backup("--local-copy", "no")
    damage_largest(set(objects_of(ann.usb)).difference(earlier_objects))
    busy_node = mock.Mock(fetch=mock.AsyncMock(side_effect=BusyError("The node is busy.")))
    block_ids = read_back.block_ids
    monkeypatch.setattr(read_back, "block_ids", lambda link, file: block_ids(busy_node, file))

    ann("forget", "--keep-last", 1)

    assert first in [snapshot["id"] for snapshot in ann("snapshots").documents]
    assert ann.restored("--at", first) == intact


@pytest.mark.safety
def test_status_reports_a_mass_change_that_a_full_disk_cannot_record(ann, monkeypatch):
    write(ann.docs, {str(number): "good" for number in range(30)})
    ann.backup("--to", ann.usb)
    assert health_of(ann)["safety"] == "safe"
    monkeypatch.setattr(health_records, "write_file", mock.Mock(side_effect=OSError(errno.ENOSPC, "full")))
    write(ann.docs, {str(number): "garbled" for number in range(30)})
    ann.backup()

    for health in (health_of(ann), health_of(ann)):
        assert health["safety"] == "risk"
        assert "30 of 32 files were removed or changed" in health["sentence"]

    monkeypatch.undo()
    assert health_of(ann)["sentence"].count("were removed or changed") == 1


def full_disk():
    return mock.patch.object(health_records, "write_file", side_effect=OSError(errno.ENOSPC, "full"))


def test_status_is_not_green_after_a_full_disk_has_lost_the_warning_about_one_folder(ann):
    write(ann.docs, {str(number): "good" for number in range(30)})
    write(ann.folder / "larger", {str(number): "good" for number in range(100)})
    ann.backup("--to", ann.usb)
    ann("backup", ann.folder / "larger")
    write(ann.docs, {str(number): "garbled" for number in range(30)})
    with full_disk():
        ann.backup()
    ann.backup()

    health = health_of(ann)
    assert health["safety"] == "risk"
    assert "a mass change in a folder" in health["sentence"]
    ann("acknowledge", "--unreadable-records")
    assert health_of(ann)["safety"] == "safe"


@pytest.mark.parametrize(("failed", "safety"), [(["docs/note"], "risk"), ([], "safe")])
def test_status_reports_an_unsaved_record_of_missed_files_only_if_it_had_any(ann, failed, safety):
    ann.backup("--to", ann.usb)
    with full_disk():
        note_file_warnings(ann.home, "docs", changing=[], failed=failed)
    assert health_of(ann)["safety"] == safety


def test_a_failed_drill_that_cannot_be_saved_is_reported_as_an_unreadable_record(ann):
    ann.backup("--to", ann.usb)
    damage_largest(objects_of(ann.usb))
    with full_disk():
        assert run(ann.home, "drill").code != 0
    assert [record.file for record in find_unreadable_records(ann.home)] == ["drill.json"]


@pytest.mark.parametrize("check", ["check_unsaved_changes", "refresh_backups"])
def test_status_is_not_green_while_a_check_of_the_catalog_fails(ann, monkeypatch, check):
    ann.backup("--to", ann.usb)

    with monkeypatch.context() as patch:
        patch.setattr(assessment, check, failing())
        health = health_of(ann)

    assert health["safety"] == "working"
    assert FAILURE in health["sentence"]
    assert health_of(ann)["safety"] == "safe"


def test_backup_warns_if_its_keep_rules_cannot_be_applied(ann, monkeypatch):
    monkeypatch.setattr(upkeep, "forget_snapshots", failing())

    done = ann.backup("--to", ann.usb, "--keep-last", 1)

    assert "The keep rules of docs could not be applied" in done.stderr


def test_failed_garbage_collection_appears_in_the_debug_log_without_file_names(ann, monkeypatch, caplog):
    monkeypatch.setattr(upkeep, "reconcile_if_due", failing())

    with caplog.at_level(logging.DEBUG, "capsa.suppression"):
        ann.backup("--to", ann.usb)

    [message] = [message for message in caplog.messages if "garbage collection" in message]
    assert "DiskError" in message
    assert "private.txt" not in caplog.text


def test_target_sync_warns_until_a_forked_catalog_is_merged(ann, monkeypatch):
    ann.backup("--to", ann.usb)
    image = shutil.copytree(ann.home, ann.folder / "image")
    for number in range(4):
        write(ann.docs, {"later": "x" * number})
        ann.backup()
    shutil.rmtree(ann.home)
    image.rename(ann.home)
    ann("put", ann.docs / "note", "--as", "stored on the image", "--copies", 0)

    with monkeypatch.context() as patch:
        patch.setattr(Recorder, "transact", failing())
        assert "could not be merged" in ann("target", "sync").stderr

    assert "could not be merged" not in ann("target", "sync").stderr


def test_recovery_from_a_store_warns_if_it_cannot_look_for_missing_files(ann, monkeypatch):
    ann.backup("--to", ann.usb)
    card = ann("kit").last["card"]
    old_home = ann.home.rename(ann.folder / "old")
    monkeypatch.setattr(other_stores, "NeededData", mock.Mock(open=failing()))

    recovered = ann.recover(old_home, card)

    assert any(FAILURE in warning for warning in recovered.last["warnings"])


def test_failed_health_check_for_alerts_is_logged_as_a_warning_unless_the_node_has_stopped(ann, monkeypatch, caplog):
    def check_health():
        order = msgspec.json.encode((os.fsencode(ann.home), "unused-notifier", 0.0))
        monkeypatch.setattr("sys.stdin", mock.Mock(buffer=io.BytesIO(order)))
        alarms.main()
        return [record.getMessage() for record in caplog.records if record.levelno == logging.WARNING]

    assert check_health() == []

    monkeypatch.setattr(alarms.Alarms, "ask_node", failing())
    [warning] = check_health()
    assert FAILURE in warning


def damage_history(ann):
    """Flip a bit in each of the catalog's earlier heads."""
    [path] = ann.home.rglob("state.db")
    with closing(sqlite3.connect(path)) as database, database:
        for key, head in database.execute("SELECT key, value FROM meta WHERE key LIKE 'old head %'").fetchall():
            damaged = head[:-1] + bytes([head[-1] ^ 1])
            database.execute("UPDATE meta SET value = ? WHERE key = ?", (damaged, key))


def test_a_damaged_history_of_the_catalog_does_not_block_acknowledging_a_damaged_record(ann):
    ann.backup("--to", ann.usb)
    damage_history(ann)
    (ann.home / "changes.json").write_text("damaged")
    assert health_of(ann)["safety"] == "risk"

    ann("acknowledge", "--unreadable-records", "--yes")

    assert health_of(ann)["safety"] == "safe"


def test_a_mass_change_is_noticed_although_the_history_of_the_catalog_is_damaged(ann):
    write(ann.docs, {str(number): "good" for number in range(30)})
    ann.backup("--to", ann.usb)
    ann("rm", "-r", "docs")
    damage_history(ann)
    (ann.home / "changes.json").unlink(missing_ok=True)
    assert health_of(ann)["safety"] == "risk"


def test_restoring_an_earlier_state_says_that_the_history_of_the_catalog_is_damaged(ann):
    ann.backup("--to", ann.usb)
    damage_history(ann)
    soon = datetime.now(UTC) + timedelta(seconds=5)
    failed = ann("bin", "restore", "--at", soon.isoformat(timespec="seconds"), code=Exit.INTEGRITY)
    assert "history of the catalog is damaged" in f"{failed.stderr} {failed.documents}"


def test_an_expired_state_is_restored_with_a_failure_if_the_local_history_cannot_confirm_it(ann, days, monkeypatch):
    ann.backup("--to", ann.usb)
    soon = datetime.now(UTC) + timedelta(seconds=5)
    days(60)
    ann("rm", "docs/note")
    monkeypatch.setattr(expired_past, "_find_heads_here", failing())

    failed = ann("bin", "restore", "--at", soon.isoformat(timespec="seconds"), code=Exit.FAILED)

    assert "cannot tell whether a later catalog has expired" in failed.stderr
    assert "docs/note" in [file["key"] for file in ann("ls", "docs").documents]
