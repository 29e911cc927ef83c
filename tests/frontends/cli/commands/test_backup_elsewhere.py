"""What goes wrong in `backup` and `restore`, on a second computer and after `recover`, with the first one's backups.

`tests/big/test_backup_disks.py` has real disks, and another user.
"""

from __future__ import annotations

import asyncio
import errno
import os
import stat
from contextlib import contextmanager

import pytest

import capsa
from capsa.api.runtime import SystemClock
from capsa.client.gets import target_file
from capsa.client.scan import mounts
from capsa.core.files.attributes import ACCESS_ACL
from capsa.core.snapshots.selector import ID_SHOWN
from capsa.platform.machine.mounts import read_mounts
from tests.core.files.sample_attributes import acl
from tests.frontends.cli.commands.backing import on_opening, read, write
from tests.frontends.cli.commands.moving import COMPUTERS, moving

pytestmark = pytest.mark.full
FILES = {"a": "a", "b": "b", "sub/c": "c"}
WEEK = 7 * 86400


@contextmanager
def clock_off(seconds):
    with pytest.MonkeyPatch.context() as patch:
        now = SystemClock.now
        patch.setattr(SystemClock, "now", lambda clock: now(clock) + seconds)
        yield


def failing(code):
    def fail(*_, **__):
        raise OSError(code, os.strerror(code))

    return fail


@pytest.fixture(scope="module", params=COMPUTERS)
def computer(request):
    return request.param


@pytest.fixture(scope="module")
def ann(computer, tmp_path_factory):
    """Ann at her new computer. The first one has backed up a folder for each test."""
    with moving(tmp_path_factory.mktemp(computer)) as move:
        move.begin()
        folders = [move.old.folder / name for name in ("file", "folder", "disk", "twice", "link", "behind", "plain")]
        for folder in (*folders, ahead := move.old.folder / "ahead"):
            write(folder, FILES)
        os.setxattr(folders[-1] / "a", ACCESS_ACL, acl(0, 6, 0, users=[(4321, 6)]))
        os.setxattr(folders[-1] / "a", "user.tags", b"tax")
        os.link(folders[-1] / "b", folders[-1] / "twin")
        move.old("backup", *folders)
        with clock_off(WEEK):
            move.old("backup", ahead)
        move.go_on(computer)
        move.new("wait", "--timeout", "60s")  # a successor fetches its own copies
        yield move.new


@pytest.fixture
def restored(ann):
    """Restore a folder to its place, and return its path."""

    def restore(path):
        ann.restore(path, "--in-place")
        assert read(ann.folder / path) == FILES
        return ann.folder / path

    return restore


@pytest.fixture
def back_up(ann, computer):
    """Back up a folder under the first computer's key, which a second one must adopt."""
    return lambda folder, code=0: ann("backup", folder, *["--adopt"] * (computer == "second"), code=code)


def test_a_file_that_vanishes_meanwhile_is_no_failure(ann, restored, back_up, monkeypatch):
    folder = restored("file")
    on_opening(monkeypatch, "b", lambda: (folder / "b").unlink(missing_ok=True))
    snapshot = back_up(folder).last["snapshot"]
    assert (snapshot["complete"], ann.keys("--at", snapshot["id"])) == (True, {"file/a", "file/sub/c"})


def test_a_folder_that_vanishes_meanwhile_gets_no_snapshot_and_loses_nothing(ann, restored, back_up, monkeypatch):
    folder, before = restored("folder"), ann.snapshots()
    with monkeypatch.context() as patch:
        on_opening(patch, "b", lambda: folder.exists() and folder.rename(ann.folder / "away"))
        assert "vanished" in back_up(folder, code=1).stderr
    assert (ann.snapshots(), len(ann.keys("folder/"))) == (before, 3)
    restored("folder")


def test_an_inner_disk_that_goes_meanwhile_keeps_its_files(ann, restored, back_up, monkeypatch):
    folder = restored("disk")
    systems = {mount.point: "root" for mount in read_mounts() if mount.point == "/"} | {str(folder / "sub"): "usb"}
    write(folder, {"a": "later"})
    with monkeypatch.context() as patch:
        patch.setattr(mounts, "name_file_systems", lambda: dict(systems))
        on_opening(patch, "sub", lambda: systems.pop(str(folder / "sub"), None) and (folder / "sub" / "c").unlink())
        partial = back_up(folder, code=1).last["snapshot"]
    assert "disk/sub/c" in ann.keys("--at", partial["id"]) & ann.keys("disk/")
    assert ann.restore("disk", "-o", ann.folder / "out", code=1)["unread"] == ["disk/sub"]
    assert read(ann.folder / "out" / "disk") == FILES | {"a": "later"}


def test_two_runs_at_once_take_turns(ann, restored, computer):
    async def both(folder):
        async with capsa.AsyncClient(ann.home) as client:
            return await asyncio.gather(*(client.backup(folder, adopt=computer == "second") for _ in range(2)))

    write(folder := restored("twice"), {"new": "new"})
    idle, busy = sorted(asyncio.run(both(folder)), key=lambda done: done.new)
    assert (idle.new, idle.changed, idle.stored, busy.stored) == (0, 0, 0, 1)
    assert ann.restore("twice", "-o", ann.folder / "out")["snapshot"]["id"] == idle.snapshot.id[:ID_SHOWN]


@pytest.mark.parametrize(("path", "seconds"), [("ahead", 0), ("behind", -WEEK)])
def test_a_clock_that_is_a_week_off_does_not_decide_which_backup_is_the_last(ann, restored, back_up, path, seconds):
    write(folder := restored(path), {"a": "later"})
    with clock_off(seconds):
        last = back_up(folder).last["snapshot"]["id"]
    assert ann.restore(path, "-o", ann.folder / "out")["snapshot"]["id"] == last
    assert ann("backup", folder).documents[-2]["backup"]["changed"] == 0


def test_nothing_is_written_or_deleted_through_a_planted_link(ann, tmp_path):
    secrets, folder = {"c": "secret", "d": "secret"}, ann.folder / "link"
    write(tmp_path, secrets)
    folder.mkdir()
    (folder / "sub").symlink_to(tmp_path)
    (folder / "a").symlink_to(tmp_path / "d")
    ann("restore", "link/sub/c", "--in-place", "--overwrite", "--yes", code=7)
    ann.restore("link", "--in-place", "--overwrite", "--yes", code=1)
    ann.restore("link", "--in-place", "--overwrite", "--delete", "--yes")
    assert (read(folder), read(tmp_path)) == (FILES, secrets)


def test_a_full_disk_ends_the_restore_and_a_repeat_finishes_it(ann, tmp_path, monkeypatch):
    with monkeypatch.context() as patch:
        patch.setattr(target_file, "write_at", failing(errno.ENOSPC))
        ann("restore", "plain", "-o", tmp_path, code=8)
    assert read(tmp_path) == {}
    assert ann.restore("plain", "-o", tmp_path)["lacking"] == {}
    assert (read(tmp_path / "plain"), os.getxattr(tmp_path / "plain/a", "user.tags")) == (FILES | {"twin": "b"}, b"tax")


def test_a_disk_without_attributes_or_hard_links_gets_closed_copies_and_that_is_said(ann, tmp_path, monkeypatch):
    monkeypatch.setattr(target_file, "_is_safe", lambda device: False)
    monkeypatch.setattr(os, "setxattr", failing(errno.ENOTSUP))
    monkeypatch.setattr(os, "link", failing(errno.EPERM))
    assert ann.restore("plain", "-o", tmp_path)["lacking"] == {"ACL": 1, "user.tags": 1, "hard link": 1}
    assert read(tmp_path / "plain") == FILES | {"twin": "b"}
    assert stat.S_IMODE((tmp_path / "plain/a").stat().st_mode) == 0o600
