"""Whatever the processes of a keeper do, changes are stored within the hour, and the reason is told. Virtual time."""

from __future__ import annotations

import asyncio
import json
import time
from contextlib import asynccontextmanager
from itertools import pairwise
from pathlib import Path
from types import SimpleNamespace

import pytest

import capsa
from capsa.api.backup.jobs.status import job_histories, kept_folders
from capsa.api.health.alarms import Alarms
from capsa.api.home.settings import read_settings
from capsa.api.schedule.changes import follow
from capsa.api.schedule.scheduler import Scheduler
from capsa.core.backup.history import Run
from capsa.core.backup.settings import DAY, BackupSettings
from capsa.core.health.backups import check_backup
from capsa.core.health.diagnosis.findings import Level
from capsa.testing.world.loop import run
from tests.api.schedule.stubs import HOUR, AtOnce, Folders, Wall

LIMIT = "too many folders to watch"


def line(what, slower="", place=0):
    return json.dumps([place, what, slower]).encode() + b"\n"


async def works(out, each_minute=b"\n" + line("alive"), first=line("began")):  # noqa: B008
    out.feed_data(first)
    while True:
        await asyncio.sleep(60)
        out.feed_data(each_minute)


async def dies(out):
    out.feed_eof()


async def hangs(out):
    out.feed_data(line("began"))


async def babbles(out):
    out.feed_data(b"Fatal error\n")


async def waits_for_the_disk(out):
    await works(out, b"\n")


async def meets_a_limit(out):
    await works(out, line("alive", LIMIT), line("alive", LIMIT))


FAILURES = [
    (dies, "ended"),
    (hangs, "watches it does not answer"),
    (babbles, "failed"),
    (waits_for_the_disk, "its disk does not answer"),
    (meets_a_limit, LIMIT),
]


@pytest.fixture
def processes(monkeypatch):
    """Processes that write what `behave` does. One that is `killable` ends when it is killed."""
    system = SimpleNamespace(behave=works, started=[], killable=True)

    async def start(*_, **__):
        out = asyncio.StreamReader()
        task = asyncio.create_task(system.behave(out))
        stdin = SimpleNamespace(write=len)
        process = SimpleNamespace(stdin=stdin, stdout=out, task=task, returncode=None, pid=len(system.started))
        process.wait = lambda: asyncio.wait([task])
        system.started.append(process)
        return process

    def kill(pid, _):
        system.started[pid].task.cancel()
        system.started[pid].returncode = -9 if system.killable else None

    monkeypatch.setattr(asyncio, "create_subprocess_exec", start)
    monkeypatch.setattr("os.killpg", kill)
    return system


@asynccontextmanager
async def running(work):
    task = asyncio.create_task(work)
    yield
    assert not task.done()
    task.cancel()
    await asyncio.wait([task])


def keeper_of(root, wall, keep, settings="watch = true"):
    (root / "capsa.toml").write_text(f'[[keep]]\nfolder = "/photos"\n{settings}\n')
    return Scheduler(root, read_settings(root).keep, AtOnce(), keep=keep, clock=wall).run()


def faults(root, now):
    findings = (check_backup(rule, history, now) for rule, history in job_histories(root, now))
    return [finding.message for finding in findings if finding.level is Level.ERROR]


def longest_gap(start, runs, end):
    return max(later - earlier for earlier, later in pairwise([start, *runs, end]))


@pytest.mark.gate
@pytest.mark.parametrize(("behave", "reason"), [*FAILURES, (works, "")])
def test_a_node_looks_within_the_hour_and_status_says_why(tmp_path, processes, behave, reason):
    async def life():
        processes.behave, folders, told = behave, Folders(wall := Wall()), set()
        began = wall.now()
        async with running(keeper_of(tmp_path, wall, folders.keep)):
            for _ in range(10):
                await asyncio.sleep(1000)
                [kept], overdue = kept_folders(tmp_path, wall.now()), faults(tmp_path, wall.now())
                told.add(kept.slower)
                assert not overdue
        assert longest_gap(began, folders.runs, wall.now()) < HOUR
        assert any(reason in one for one in told) if reason else told == {""}
        assert len(processes.started) < 25

    run(life())


@pytest.mark.parametrize(("behave", "reason"), FAILURES)
def test_a_command_looks_within_the_hour_and_says_why(processes, behave, reason):
    async def life():
        processes.behave, loop, runs, told = behave, asyncio.get_running_loop(), [], []

        async def put(_):
            runs.append(loop.time())
            return False

        async with running(
            follow([BackupSettings("/photos", "")], Path("/ann"), put, pytest.fail, lambda *said: told.append(said))
        ):
            await asyncio.sleep(3 * HOUR)
        assert longest_gap(runs[0], runs, loop.time()) < HOUR
        assert told[0][0] == "/photos"
        assert reason in told[0][1]

    run(life())


def test_a_watcher_that_died_is_replaced_and_a_folder_that_is_back_is_stored_at_once(tmp_path, processes):
    back = asyncio.Event()

    async def is_back(out):
        back.set()
        await works(out)

    async def life():
        processes.behave, folders = dies, Folders(wall := Wall(), lambda: Run(problem="it is not there"))
        async with running(keeper_of(tmp_path, wall, folders.keep)):
            await asyncio.sleep(2 * HOUR)
            processes.behave, folders.end = is_back, lambda: Run(1)
            await back.wait()
            await asyncio.sleep(10)
            [kept], overdue = kept_folders(tmp_path, wall.now()), faults(tmp_path, wall.now())
            assert (kept.slower, kept.problem, overdue) == ("", "", [])

    run(life())


def test_a_watched_folder_that_fails_is_overdue_after_an_hour_and_tried_again(tmp_path, processes):
    def fail():
        raise UnicodeError

    async def life():
        folders = Folders(wall := Wall())
        async with running(keeper_of(tmp_path, wall, folders.keep)):
            await asyncio.sleep(60)
            folders.end = fail
            await asyncio.sleep(HOUR)
            [overdue] = faults(tmp_path, wall.now())
            assert "the node's log says why" in overdue
            folders.end = lambda: Run(1)
            await asyncio.sleep(HOUR)
            assert not faults(tmp_path, wall.now())

    run(life())


def test_a_folder_that_takes_long_does_not_hold_up_a_watched_one_for_an_hour(tmp_path, processes):
    async def life():
        letters = Folders(wall := Wall())
        began = wall.now()

        async def keep(rule, *more):
            return await (asyncio.Event().wait() if rule.key == "photos" else letters.keep(rule, *more))

        async with running(keeper_of(tmp_path, wall, keep, '[[keep]]\nfolder = "/letters"\nwatch = true')):
            await asyncio.sleep(2 * HOUR)
        assert longest_gap(began, letters.runs, wall.now()) < HOUR

    run(life())


@pytest.mark.parametrize("killable", [True, False])
def test_a_run_that_hangs_is_ended_and_one_that_works_for_hours_is_not(tmp_path, processes, killable):
    async def slow(out):
        for _ in range(120):
            await asyncio.sleep(60)
            out.feed_data(b"\n")
        out.feed_data(b'{"files": 1}')
        out.feed_eof()

    async def life():
        processes.behave, processes.killable, wall = lambda _: asyncio.sleep(0), killable, Wall()
        async with running(keeper_of(tmp_path, wall, None, "")):
            await asyncio.sleep(HOUR)
            assert "no progress" in kept_folders(tmp_path, wall.now())[0].problem
            assert (len(processes.started) > 1) == killable
            processes.behave, processes.started[0].returncode = slow, -9
            await asyncio.sleep(3.5 * HOUR)
            [kept], overdue = kept_folders(tmp_path, wall.now()), faults(tmp_path, wall.now())
            assert kept.last
            assert not overdue

    run(life())


def test_a_folder_that_was_added_without_a_restart_is_named_after_a_day(tmp_path):
    (tmp_path / "capsa.toml").write_text('[[keep]]\nfolder = "/photos"\n')
    written = (tmp_path / "capsa.toml").stat().st_mtime
    assert not faults(tmp_path, written + HOUR)
    assert "has not run since the folder was added" in faults(tmp_path, written + DAY)[0]


def test_a_schedule_follows_the_time_zone(tmp_path, monkeypatch):
    async def life():
        folders = Folders(wall := Wall())
        wall.ahead = 20_000 * DAY + 12 * HOUR - asyncio.get_running_loop().time()
        async with running(keeper_of(tmp_path, wall, folders.keep, 'at = "03:00"')):
            await asyncio.sleep(HOUR)
            zone.setenv("TZ", "JST-9")
            await asyncio.sleep(6 * HOUR)
        assert [int(at % DAY // HOUR) for at in folders.runs] == [12, 18]

    try:
        with monkeypatch.context() as zone:
            zone.setenv("TZ", "UTC0")
            run(life())
    finally:
        time.tzset()


def test_alarms_go_on_after_a_look_that_failed(tmp_path, monkeypatch):
    looks = []

    def fail(root):
        looks.append(root)
        raise OverflowError

    async def life():
        async with running(Alarms(tmp_path / "ann", ["true"], AtOnce()).run()):
            await asyncio.sleep(HOUR)

    capsa.create_home(tmp_path / "ann", name="Ann", copies=0)
    monkeypatch.setattr("capsa.api.health.alarms.connect_running_node", fail)
    run(life())
    assert len(looks) > 1
