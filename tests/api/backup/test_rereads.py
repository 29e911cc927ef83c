"""On a file system without change times, a file that keeps its size and time is not taken for unchanged."""

from __future__ import annotations

import asyncio
import os
import time
from types import SimpleNamespace

import pytest
from msgspec.structs import replace

from capsa import Client
from capsa.api.backup.jobs.status import read_records
from capsa.api.backup.progress import running_backups
from capsa.api.home.connection import connect_home
from capsa.api.home.settings import read_settings
from capsa.api.keystore.unlock import unlock_with
from capsa.api.restore.run import restore_folder
from capsa.api.runtime import SystemClock
from capsa.api.schedule.run import run_scheduled_backup
from capsa.client.scan import mounts, scanner
from capsa.client.scan.rereads import Rereads
from capsa.client.scan.sources import Fingerprint
from capsa.core.schedule import RunOrder, may_snapshot
from capsa.frontends.cli.commands import put as put_command
from capsa.platform.machine.mounts import lacks_change_time
from tests.frontends.cli.commands.backing import ann, on_opening, write

__all__ = ["ann"]
pytestmark = pytest.mark.full
HOUR = 3600
DAY = 24 * HOUR


class Stick:
    """An exFAT disk that is mounted at `docs/sub`, with the container `c`."""

    def __init__(self, ann, monkeypatch):
        self._ann, self.point, self.seconds = ann, ann.docs / "sub", HOUR
        real = Fingerprint.of
        monkeypatch.setattr(mounts, "name_file_systems", lambda: {"/": "ext4 1 /", str(self.point): "exfat 2 /"})
        monkeypatch.setattr(Fingerprint, "of", lambda *found: replace(real(*found), ctime_ns=0))
        monkeypatch.setattr(scanner, "_stamp", lambda status: status.st_mtime_ns | 1)
        monkeypatch.setattr(SystemClock, "now", lambda _: time.time() + self.seconds)
        monkeypatch.setenv("HOME", str(ann.folder))
        self.change("1")

    def change(self, content):
        write(self.point, {"c": content})
        os.utime(self.point / "c", (1e9, 1e9))

    def stored(self):
        with Client(self._ann.home, passphrase="") as client:
            return client.read("docs/sub/c").decode()


@pytest.fixture
def stick(ann, monkeypatch):
    return Stick(ann, monkeypatch)


def with_connection(ann, work):
    async def connected():
        async with connect_home(ann.home, unlock=unlock_with(None)) as connection:
            return await work(connection)

    return asyncio.run(connected())


@pytest.mark.safety
@pytest.mark.parametrize("mounted", ["docs", "docs/sub"])
def test_a_backup_stores_a_change_that_keeps_size_and_time_and_says_why_it_reads_all(ann, stick, monkeypatch, mounted):
    monkeypatch.setattr(mounts, "name_file_systems", lambda: {"/": "ext4 1 /", str(ann.folder / mounted): "exfat 2 /"})
    ann.backup()
    stick.change("2")
    opened = []
    on_opening(monkeypatch, "docs/a", lambda: opened.append("a"))
    said = ann.text("backup", "docs")
    assert said.count(f"{mounted} has no change times") == 1 and "--reread-weekly" in said
    assert stick.stored() == "2" and bool(opened) == (mounted == "docs")


def test_the_weekly_shortcut_is_an_option_that_a_schedule_keeps(ann, stick):
    def back_up(day, content, *options):
        stick.seconds = HOUR + day * DAY
        stick.change(content)
        done = ann.backup(*options)
        return done["changed"], len(done["reread"])

    assert back_up(0, "1", "--reread-weekly", "--daily", "03:00") == (0, 1)
    days = [(2, "2"), (6.99, "2"), (9, "3"), (10, "3", "--reread"), (3, "4")]
    assert [back_up(*day) for day in days] == [(0, 0), (1, 1), (0, 0), (1, 1), (1, 1)]


@pytest.mark.safety
def test_python_stores_such_a_change_in_a_backup_a_folder_and_a_single_file(ann, stick):
    with Client(ann.home, passphrase="") as client:
        for store in (
            lambda: client.backup(ann.docs),
            lambda: list(client.put_folder(ann.docs, new_version=True)),
            lambda: client.put(stick.point / "c", "docs/sub/c", new_version=True),
        ):
            for content in "12":
                stick.change(content)
                store()
                assert client.read("docs/sub/c") == content.encode()


def test_a_mirror_stores_such_a_change_and_says_why_it_reads_all(ann, stick):
    ann("put", "-r", "docs")
    stick.change("2")
    assert "docs/sub has no change times" in ann.text("put", "-r", "docs", "--mirror", "--new-version")
    assert stick.stored() == "2"


@pytest.mark.safety
def test_a_watched_folder_is_read_in_full_once_an_hour_and_on_request_but_not_at_each_event(ann, stick):
    ann.backup("--watch")
    [job], history = read_settings(ann.home).keep, read_records(ann.home).folders["docs"]

    def run(minutes, content, *, is_requested=False):
        nonlocal history
        stick.seconds = HOUR + 60 * minutes
        stick.change(content)
        now = SystemClock().now()
        order = RunOrder("", job, history, 0.0, may_snapshot(job, history, now, watched=1), is_requested=is_requested)
        history = with_connection(ann, lambda connection: run_scheduled_backup(connection, order)).after(history, now)
        return stick.stored()

    # The run after 70 minutes finds no change, and so makes no snapshot.
    assert [run(*event) for event in [(70, "1"), (71, "2"), (140, "2"), (141, "3")]] == ["1", "1", "2", "2"]
    assert run(142, "3", is_requested=True) == "3"


def test_a_watching_put_reads_all_files_once_an_hour(ann, stick, monkeypatch):
    stored, clock = [], SimpleNamespace(seconds=1)

    async def follow(jobs, root, put, fail, slow):
        for clock.seconds, content in ((1, "2"), (60, "3"), (2 * HOUR, "3")):
            stick.change(content)
            await put(0.0)
            stored.append(len(opened))

    ann("put", "-r", "docs")
    opened = []
    on_opening(monkeypatch, "sub/c", lambda: opened.append("c"))
    monkeypatch.setattr(put_command, "follow", follow)
    monkeypatch.setattr(put_command, "loop_time", lambda: clock.seconds)
    ann("put", "-r", "docs", "--watch", "--new-version")
    assert 0 < stored[0] == stored[1] < stored[2] and stick.stored() == "3"


def test_the_web_ui_says_why_a_running_backup_takes_longer(ann, stick, monkeypatch):
    notices = set()
    on_opening(monkeypatch, "sub/c", lambda: notices.update(one.notice for one in running_backups(ann.home, 0)))
    ann.backup()
    [notice] = notices
    assert "has no change times" in notice and "--" not in notice


def test_a_restore_does_not_call_a_file_unchanged_that_was_changed_while_it_asked(ann, stick):
    async def confirm(summary):
        stick.change("2")

    ann.backup()
    done = with_connection(ann, lambda home: restore_folder(home, "docs/sub", None, {}, confirm=confirm))
    assert done.failed == 1 and (stick.point / "c").read_text() == "2"


def test_restoring_from_the_bin_reports_a_local_file_that_differs_only_in_its_content(ann, stick):
    ann.backup()
    ann("rm", "docs/sub/c")
    stick.change("2")
    assert "A different file is at" in ann.text("bin", "restore", "docs/sub/c", code=1)


@pytest.mark.parametrize(
    ("kind", "mtime_ns", "ctime_ns", "lacks"),
    [
        ("vfat", 2 * 10**9, 10**7, True),
        ("fuse.rclone", 1234, 1234, True),
        ("fuseblk", 10**9, 10**9, True),
        ("fuseblk", 10**9, 10**9 + 100, False),
        ("fuseblk", 1200, 1200, False),
        ("cifs", 10**9, 10**9, True),
        ("ext4", 10**9, 10**9, False),
    ],
)
def test_a_missing_change_time_is_recognised_by_the_file_system_or_by_the_times(kind, mtime_ns, ctime_ns, lacks):
    assert lacks_change_time(kind, SimpleNamespace(st_mtime_ns=mtime_ns, st_ctime_ns=ctime_ns)) is lacks


@pytest.mark.safety
@pytest.mark.parametrize(
    ("kind", "file_ns", "neighbour_ctime_ns", "is_read"),
    [
        ("fuse.unlisted", 1234, 77, True),
        ("macfuse", 1234, 77, True),
        ("cifs", 10**9, 77, True),
        ("fuse.gocryptfs", 1234, 78, False),
        ("cifs", 10**9, 78, False),
        ("cifs", 1234, 77, False),
        ("fuseblk", 1234, 77, False),
        ("ext4", 10**9, 77, False),
    ],
)
def test_a_file_with_equal_times_is_read_unless_its_file_system_shows_change_times(
    kind, file_ns, neighbour_ctime_ns, is_read
):
    def status(mtime_ns, ctime_ns):
        return SimpleNamespace(st_mode=0o100644, st_mtime_ns=mtime_ns, st_ctime_ns=ctime_ns)

    entries = {"file": status(file_ns, file_ns), "neighbour": status(77, neighbour_ctime_ns)}
    assert ("file" in Rereads().select(f"{kind} 1 /", "docs", status(55, 55), entries)) is is_read
