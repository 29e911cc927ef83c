"""A snapshot holds what one run read, whatever happens in the folder meanwhile."""

from __future__ import annotations

import asyncio
import os
from pathlib import Path
from unittest import mock

import pytest

from capsa.api.files import run_snapshot
from capsa.api.home.connection import connect_home
from capsa.api.home.settings import read_settings
from capsa.api.keystore.unlock import unlock_with
from capsa.api.mount.volume import open_volume
from capsa.api.schedule.run import run_scheduled_backup
from capsa.core.backup.history import FolderHistory
from capsa.core.schedule import RunOrder
from tests.frontends.cli.commands.backing import ann, deny, on_opening, read, write
from tests.frontends.cli.commands.changing import keep_changing, on_reading, reasons, store_changes
from tests.frontends.cli.commands.nights import MANY, night

__all__ = ["ann"]
pytestmark = pytest.mark.gate


@pytest.mark.full
@pytest.mark.parametrize(("size", "grows"), [(5, False), (5, True), (1_500_000, False), (1_500_000, True)])
def test_a_file_that_keeps_changing_is_stored_and_named_and_its_clean_version_kept(ann, monkeypatch, size, grows):
    clean = ann.backup()["snapshot"]["id"]
    write(ann.docs, {"a": "x" * size})
    with monkeypatch.context() as patch:
        keep_changing(patch, ann.docs / "a", grows=grows)
        assert "docs/a changed while" in ann("backup", "docs", "--quiet").stderr
        last = ann.backup("--keep-last", "1")
        assert "changed while" in ann("put", "-r", "docs", "--new-version", "--snapshot", "--as", "put", code=1).stderr
    assert [one["id"] for one in ann("snapshots", "docs").documents] == [clean, last["snapshot"]["id"]]
    assert "docs/a changed" in reasons(ann)
    assert "docs/a changed while" in ann("restore", "docs", "-o", "out", "--quiet", code=1).stderr
    assert read("out/docs")["a"][4:size] == "x" * (size - 4)
    ann.backup("--keep-last", "1")
    assert ("docs/a changed" in reasons(ann), len(ann("snapshots", "docs").documents)) == (False, 1)


def test_the_owner_may_accept_a_changing_file(ann, monkeypatch):
    keep_changing(monkeypatch, ann.docs / "a")
    ann.backup()
    ann("acknowledge", "docs")
    assert ann.backup()["changing"] == ["docs/a"]
    assert "docs/a" not in reasons(ann)


def test_a_growing_file_is_stored_up_to_its_size_at_opening_and_not_marked(ann, monkeypatch):
    path = ann.docs / "a"
    on_reading(monkeypatch, path, lambda: os.truncate(path, path.stat().st_size + 1))
    assert ann.backup()["changing"] == []
    ann.restore("docs", "-o", "out")
    assert read("out/docs")["a"] == "a"


@pytest.mark.parametrize("flaw", ["unread", "changing"])
def test_a_doubtful_version_overwrites_only_when_asked(ann, monkeypatch, flaw):
    ann.backup()
    with monkeypatch.context() as patch:
        on_opening(patch, "a", deny) if flaw == "unread" else keep_changing(patch, ann.docs / "a")
        ann.backup(code=int(flaw == "unread"))
    write(ann.docs, {"a": "today", "b": "today"})
    assert "--overwrite-all" in ann("restore", "docs", "--in-place", "--overwrite", "--yes", code=1).stderr
    assert (read(ann.docs)["a"], read(ann.docs)["b"]) == ("today", "b")
    done = ann.restore("docs", "--in-place", "--overwrite-all", "--yes", code=1)
    assert (done[flaw], done["failed"], done["restored"]) == (["docs/a"], 0, 1)


def test_keep_rules_go_on_while_a_file_stays_unreadable(ann, monkeypatch):
    complete = [ann.backup()["snapshot"]["id"] for _ in range(2)]
    on_opening(monkeypatch, "a", deny)
    partial = [ann.backup("--keep-last", "2", code=1)["snapshot"]["id"] for _ in range(3)]
    assert [one["id"] for one in ann.snapshots()] == [complete[-1], *partial[-2:]]
    assert "docs/a could not be stored" in reasons(ann)


def test_a_scheduled_run_waits_a_bounded_time_and_then_reads_all_as_it_is(ann, monkeypatch):
    ann.backup("--daily", "03:00")
    write(ann.docs, {"a": "just written"})
    monkeypatch.setattr("capsa.api.backup.stages.changes.asyncio", pauses := mock.Mock(sleep=mock.AsyncMock()))
    assert night(ann, quiet_s=3600.0).snapshot
    ann.restore("docs", "-o", "out")
    assert (read("out/docs"), pauses.sleep.call_count) == (read(ann.docs), 3)


@pytest.mark.parametrize("moment", ["sub", "a"], ids=["before it is listed", "before its files are read"])
@pytest.mark.parametrize("new", ["0", "done/deep/0"])
def test_a_folder_that_is_renamed_during_the_backup_loses_nothing(ann, monkeypatch, moment, new):
    write(ann.docs, {"done/deep/x": "x", "z/taxes": "taxes"})
    on_opening(monkeypatch, moment, lambda: (ann.docs / "z").exists() and (ann.docs / "z").rename(ann.docs / new))
    ann.backup()
    ann.restore("docs", "-o", "out")
    assert read("out/docs") == read(ann.docs) and f"{new}/taxes" in read(ann.docs)


def test_a_file_that_replaces_one_that_was_read_already_is_not_lost(ann, monkeypatch):
    on_opening(monkeypatch, "b", lambda: (ann.docs / "b").exists() and (ann.docs / "b").rename(ann.docs / "a"))
    ann.backup()
    ann.restore("docs", "-o", "out")
    assert read("out/docs") == {"a": "b", "sub/c": "c"}


def test_a_schedule_without_a_mirror_refuses_a_mount_point_with_a_stray_file(ann):
    write(ann.docs, MANY)
    (ann.home / "capsa.toml").write_text('[[keep]]\nfolder = "~/docs"\n')
    assert night(ann).snapshot
    ann.docs.rename("away")
    write(ann.docs, {".directory": ""})
    assert "mounted" in night(ann).advice.text


def test_restore_and_the_mount_include_what_a_watched_folder_stored_since_its_snapshot(ann, monkeypatch):
    monkeypatch.setenv("HOME", str(ann.folder))
    ann.backup()
    snapshot = ann.backup("--watch", "--exclude", "b")["snapshot"]["id"]
    write(ann.docs, {"a": "final", "new/file": "new"})

    async def store_and_look():
        async with connect_home(ann.home, unlock=unlock_with(None)) as connection:
            order = RunOrder(str(ann.home), read_settings(ann.home).keep[0], FolderHistory(kept=1.0), 0.0)
            assert not (await run_scheduled_backup(connection, order)).snapshot
            async with open_volume(connection) as volume:
                return [bool(await volume.stat(f"/snapshots/latest/docs/{name}")) for name in ("new/file", "b")]

    assert asyncio.run(store_and_look()) == [True, False]
    assert ann.restore("docs", "-o", "out")["later"] == 2
    assert read("out/docs") == {"a": "final", "new/file": "new", "sub/c": "c"}
    assert ann.restore("docs", "--in-place", "--delete", "--yes")["extra"] == []
    ann.restore("docs", "-o", "then", "--at", snapshot)
    assert read("then/docs") == {"a": "a", "sub/c": "c"}


@pytest.mark.full
def test_a_file_that_goes_from_a_watched_folder_does_not_come_back_beside_newer_ones(ann, monkeypatch):
    monkeypatch.setenv("HOME", str(ann.folder))
    regular = ann.backup("--watch", "--keep-last", "3")["snapshot"]["id"]
    for step, gone in enumerate(["b", "", "journal 1", "journal 0"]):
        write(ann.docs, {"a": f"step {step}", f"journal {step}": ""})
        if gone:
            (ann.docs / gone).unlink()
        store_changes(ann)
        ann.restore("docs", "--into", step)
        assert read(str(step)) == read(ann.docs)
    first, interim = (one["id"] for one in ann.snapshots())
    assert (first, len(ann("history", "docs/a").documents)) == (regular, 5)
    assert night(ann).snapshot
    assert interim not in (ids := [one["id"] for one in ann.snapshots()]) and regular in ids
    assert any("docs/journal 0" in ann.keys("--at", one) for one in ids)


@pytest.mark.full
@pytest.mark.parametrize("change", ["a", "new"])
def test_a_change_in_a_watched_folder_that_was_undone_is_not_restored(ann, monkeypatch, change):
    monkeypatch.setenv("HOME", str(ann.folder))
    first = ann.backup("--watch")["snapshot"]["id"]
    write(ann.docs, {change: "by mistake"})
    store_changes(ann)
    ann.restore("docs", "--in-place", "--at", first, "--overwrite", "--delete", "--yes")
    assert [night(ann).snapshot for _ in range(2)] == [True, False]
    ann.restore("docs", "--into", "out")
    assert read("out") == read(ann.docs)


def test_a_restore_names_what_a_watched_folder_stored_without_a_checkpoint(ann, monkeypatch):
    monkeypatch.setenv("HOME", str(ann.folder))
    ann.backup("--watch")
    write(ann.docs, {"b": "finished"})
    store_changes(ann)
    write(ann.docs, {"a": "later"})
    with monkeypatch.context() as patch:  # as capsa 0.3.0, which writes none
        patch.setattr("capsa.api.files.run_snapshot.RunSnapshot.checkpoint", mock.AsyncMock())
        store_changes(ann)
    outcome = ann("restore", "docs", "--into", "out", "--quiet")
    assert outcome.last["restore"]["left_out"] == ["docs/a"] and "not restored: docs/a." in outcome.stderr
    assert (read("out")["a"], read("out")["b"]) == ("a", "finished")
    write(ann.docs, {f"new{number:02}": "later" for number in range(12)})
    with monkeypatch.context() as patch:
        patch.setattr("capsa.api.files.run_snapshot.RunSnapshot.checkpoint", mock.AsyncMock())
        store_changes(ann)
    assert "docs/new08 and 3 more." in ann("restore", "docs", "--into", "all").stderr
    assert ann("restore", "docs", "--into", "one", "--include", "/b").last["restore"]["left_out_count"] == 0


def test_a_tag_is_recorded_with_the_bytes_of_its_name_on_the_disk(monkeypatch):
    monkeypatch.setattr(os, "fsencode", lambda text: text.encode("latin-1"))
    assert [run_snapshot._encode_tag(tag) for tag in ("caf\u00e9", "\u6587")] == [b"caf\xe9", "\u6587".encode()]


def test_a_backup_leaves_access_times_alone_and_reads_no_holes(ann, monkeypatch):
    with (image := ann.docs / "image").open("wb") as file:
        os.pwrite(file.fileno(), os.urandom(2**20), 0)
        os.pwrite(file.fileno(), b"end", 100 * 2**20)
    for path in (ann.docs / "a", ann.docs / "sub"):
        os.utime(path, (1, 2))
    on_reading(monkeypatch, image, reads := mock.Mock())
    ann.backup()
    assert ann.backup("--reread")["stored"] == 0
    assert [(ann.docs / name).stat().st_atime for name in ("a", "sub")] == [1, 1]
    assert 0 < reads.call_count < 10


def test_a_mirror_knows_a_folder_that_was_moved_but_not_another_of_its_name(ann):
    ann("put", "-r", "docs")
    Path("new").mkdir()
    ann.docs.rename("new/docs")
    Path("new/docs/a").unlink()
    ann("put", "-r", "--mirror", "new/docs")
    write(ann.folder, {"other/docs/b": "b"})
    Path("new").rename("away")
    ann("put", "-r", "--mirror", "other/docs")
    assert ann.keys() == {"docs/b", "docs/sub/c"}


def test_diff_leaves_out_a_folder_with_a_longer_name(ann):
    ann("put", "-r", "docs", "--as", "docs-old")
    assert ann("diff", ann.backup()["snapshot"]["id"], "now", "docs").documents == []
