"""When a keeper has folders stored, on a virtual clock."""

from __future__ import annotations

import asyncio
import errno
from pathlib import Path

import pytest
from msgspec.structs import replace

from capsa.api.backup.jobs.status import RECORDS_FILE, KeptRecords, read_records, request_run, write_records
from capsa.api.schedule.scheduler import Scheduler
from capsa.core.backup.history import FolderHistory, Run
from capsa.core.backup.settings import DAY, BackupSettings
from capsa.testing.world.loop import run
from tests.api.schedule.stubs import HOUR, AtOnce, Folders, Wall

PHOTOS = BackupSettings("/photos", "photos")


async def let_run(root: Path, folders: Folders, seconds: float) -> None:
    """Run a node's keeper for so long, and end it."""

    async def is_unlocked() -> bool:
        return False

    keeper = Scheduler(root, [PHOTOS], AtOnce(), keep=folders.keep, clock=folders.wall, unlocked=is_unlocked)
    task = asyncio.create_task(keeper.run())
    await asyncio.sleep(seconds)
    task.cancel()
    await asyncio.wait([task])


@pytest.mark.gate
def test_a_laptop_that_sleeps_keeps_its_folder_soon_after_it_wakes(tmp_path: Path) -> None:
    async def month() -> None:
        wall = Wall()
        folders = Folders(wall)
        for day in range(30):
            await let_run(tmp_path, folders, 2 * HOUR)
            assert len(folders.runs) == day + 1
            wall.ahead += 22 * HOUR + 60  # the loop's clock stands still while the computer sleeps

    run(month())


def test_a_backup_that_fails_before_the_network_is_back_is_repeated_within_minutes(tmp_path: Path) -> None:
    async def story() -> None:
        wall = Wall()
        online_at = wall.now() + 90
        folders = Folders(wall, lambda: Run(1) if wall.now() > online_at else Run(problem="the share is not there"))
        await let_run(tmp_path, folders, 15 * 60)
        history = read_records(tmp_path).folders["photos"]
        assert (history.kept > online_at, history.problem) == (True, "")
        assert 1 < len(folders.runs) <= 3

    run(story())


def test_the_node_keeps_what_a_command_recorded_while_another_folder_was_stored(tmp_path: Path) -> None:
    async def story() -> None:
        wall = Wall()

        def record_a_new_schedule() -> Run:
            noted = FolderHistory(kept=wall.now(), folder="/letters")
            write_records(tmp_path, KeptRecords({**read_records(tmp_path).folders, "letters": noted}))
            return Run(1)

        await let_run(tmp_path, Folders(wall, record_a_new_schedule), 10)
        assert [path for path, one in read_records(tmp_path).folders.items() if one.kept] == ["photos", "letters"]

    run(story())


@pytest.mark.parametrize(("waited_s", "runs"), [(0, 1), (100, 2)])
def test_waiting_for_copies_does_not_lengthen_the_pause_after_a_run(tmp_path: Path, waited_s, runs) -> None:
    async def story() -> None:
        wall, begun = Wall(), []

        async def keep(rule, history, quiet_s) -> Run:
            begun.append(wall.now())
            await asyncio.sleep(101)
            return Run(1, waited_s=waited_s)

        rule = replace(PHOTOS, every=60)
        task = asyncio.create_task(Scheduler(tmp_path, [rule], AtOnce(), keep=keep, clock=wall).run())
        await asyncio.sleep(200)
        task.cancel()
        await asyncio.wait([task])
        assert len(begun) == runs

    run(story())


@pytest.mark.full
def test_a_clock_that_jumps_to_and_fro_makes_no_flood_and_no_drought(tmp_path: Path) -> None:
    async def jumps() -> None:
        wall = Wall()
        folders = Folders(wall)
        await let_run(tmp_path, folders, HOUR)
        wall.ahead += 400 * DAY
        await let_run(tmp_path, folders, HOUR)
        wall.ahead -= 400 * DAY
        await let_run(tmp_path, folders, HOUR)
        assert len(folders.runs) == 3
        await let_run(tmp_path, folders, 3 * DAY)
        assert len(folders.runs) == 6

    run(jumps())


def test_a_node_that_was_ended_in_the_middle_goes_on(tmp_path: Path) -> None:
    async def life() -> None:
        folders = Folders(Wall())
        await let_run(tmp_path, folders, 0.5)
        await let_run(tmp_path, folders, HOUR)
        assert len(folders.runs) == 2

    run(life())


@pytest.mark.full
def test_locked_keys_are_waited_for_without_many_tries_and_used_within_a_minute(tmp_path: Path) -> None:
    async def life() -> None:
        folders, open_now = Folders(Wall(), lambda: Run(problem="run 'capsa unlock'", locked=True)), asyncio.Event()

        async def unlocked() -> bool:
            return open_now.is_set()

        keeper = Scheduler(tmp_path, [PHOTOS], AtOnce(), keep=folders.keep, clock=folders.wall, unlocked=unlocked)
        task = asyncio.create_task(keeper.run())
        await asyncio.sleep(DAY)
        assert len(folders.runs) < 40
        assert read_records(tmp_path).folders["photos"].locked
        folders.end, folders.runs = lambda: Run(1), []
        open_now.set()
        await asyncio.sleep(60)
        assert len(folders.runs) == 1
        assert not read_records(tmp_path).folders["photos"].problem
        task.cancel()
        await asyncio.wait([task])

    run(life())


@pytest.mark.full
def test_a_folder_whose_disk_hangs_holds_up_no_other_for_long(tmp_path: Path) -> None:
    async def life() -> None:
        letters = Folders(Wall())

        async def keep(rule: BackupSettings, history: FolderHistory, quiet_s: float) -> Run:
            if rule is PHOTOS:
                await asyncio.Event().wait()
            return await letters.keep(rule, history, quiet_s)

        keeper = Scheduler(
            tmp_path, [PHOTOS, BackupSettings("/letters", "letters")], AtOnce(), keep=keep, clock=letters.wall
        )
        task = asyncio.create_task(keeper.run())
        await asyncio.sleep(HOUR / 2)
        assert not letters.runs
        await asyncio.sleep(10 * DAY)
        assert len(letters.runs) == 10
        task.cancel()
        await asyncio.wait([task])

    run(life())


def test_a_system_that_starts_no_process_for_a_while_is_waited_for(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def refuse(*_: object, **__: object) -> None:
        raise BlockingIOError(errno.EAGAIN, "Resource temporarily unavailable")

    async def life() -> None:
        monkeypatch.setattr(asyncio, "create_subprocess_exec", refuse)
        keeper = Scheduler(tmp_path, [replace(PHOTOS, watch=True)], AtOnce(), clock=Wall())
        task = asyncio.create_task(keeper.run())
        await asyncio.sleep(HOUR)
        assert not task.done()
        assert "Resource temporarily unavailable" in read_records(tmp_path).folders["photos"].problem
        task.cancel()
        await asyncio.wait([task])

    run(life())


def test_records_that_cannot_be_written_or_read_stop_nothing(tmp_path: Path) -> None:
    async def life() -> None:
        (tmp_path / RECORDS_FILE).write_bytes(b"\xff{")
        folders = Folders(Wall())
        await let_run(tmp_path, folders, HOUR)
        (tmp_path / RECORDS_FILE).unlink()
        (tmp_path / RECORDS_FILE).mkdir()
        await let_run(tmp_path, folders, HOUR)
        assert len(folders.runs) == 2

    run(life())


@pytest.mark.parametrize(
    ("after", "requested", "paused_from", "events"),
    [
        ("", False, 0, ["resumed", "began", "ended"]),
        ("", False, 50, ["began", "resumed", "began", "ended"]),
        ("start-database", False, 50, ["began", "ended", "resumed"]),
        ("", True, 0, ["began", "ended", "resumed"]),
    ],
    ids=["waits", "is interrupted", "runs its after command", "was requested"],
)
def test_a_backup_during_an_automatic_pause(tmp_path: Path, after, requested, paused_from, events) -> None:
    async def story() -> None:
        loop, seen = asyncio.get_running_loop(), []
        start = loop.time()

        async def keep(rule, history, quiet_s) -> Run:
            seen.append("began")
            await asyncio.sleep(100)
            seen.append("ended")
            return Run(1)

        def is_paused() -> bool:
            return loop.time() - start >= paused_from and "resumed" not in seen

        if requested:
            request_run(tmp_path, PHOTOS.key)
        rules = [replace(PHOTOS, after=after)]
        task = asyncio.create_task(
            Scheduler(tmp_path, rules, AtOnce(), keep=keep, clock=Wall(), is_paused=is_paused).run()
        )
        await asyncio.sleep(HOUR)
        assert not read_records(tmp_path).folders[PHOTOS.key].problem
        seen.append("resumed")
        await asyncio.sleep(200)
        task.cancel()
        await asyncio.wait([task])
        assert seen == events

    run(story())
