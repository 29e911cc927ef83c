"""The node's backup scheduler, which waits until each folder is due and then starts its backup."""

from __future__ import annotations

import asyncio
import logging
from asyncio.subprocess import Process
from collections.abc import AsyncIterator, Awaitable, Callable, Coroutine, Sequence
from contextlib import ExitStack, aclosing, asynccontextmanager, suppress
from functools import partial
from pathlib import Path
from typing import Any, Final, TypeAlias

import msgspec
from msgspec.structs import replace

from capsa.api.backup.jobs.status import KeptRecords, is_requested, read_records, take_request, write_records
from capsa.api.home.folder import DataDirectory
from capsa.api.home.running_node import link_to_node
from capsa.api.keystore.unlock import ask_unlocked_seconds
from capsa.api.processes import end_process, read_result, start_python
from capsa.api.runtime import SystemClock
from capsa.api.schedule.changes import notice_changes
from capsa.api.snapshots.notes import is_lock_held, lock_of
from capsa.core.backup.history import FolderHistory, Run, history_of
from capsa.core.backup.settings import BackupSettings
from capsa.core.schedule import QUIET_S, RESCAN_S, BackupTimers, RunOrder, describe_slower, is_due, may_snapshot
from capsa.core.snapshots.rules import KeepRules
from capsa.errors import CapsaError
from capsa.platform.processes import refresh_time_zone
from capsa.runtime import Clock, Lane, TaskGroup, Workers, start_task, wait_uncancelled
from capsa.suppression import log_suppressed

LOOK_S: Final = 30.0
"""The seconds between checks of the schedule.

Polling is needed because the clock may jump, and runs on during sleep.
"""
_PAUSE_LOOK_S: Final = 5.0
_EXCLUSIVE_RUN_S: Final = 3600.0
"""The seconds after which a running backup no longer blocks other backups.

Its folder may be large, or its disk hung.
"""
_EXCLUSIVE_RUN_WATCHED_S: Final = 600.0
"""The seconds after which a running backup no longer blocks other backups, if any folder is watched.

Changes in a watched folder should be stored within an hour.
"""
_STALLED_S: Final = 1200.0
"""The seconds without progress after which a backup process is killed. The backup is retried later."""
_FAILED: Final = "the backup failed; the node's log says why"
_STALLED: Final = "the backup made no progress; check the folder's disk"
_log = logging.getLogger(__name__)

BackupRunner: TypeAlias = Callable[[BackupSettings, FolderHistory, float], Coroutine[Any, Any, Run]]
"""A function that backs up one folder.

Its last argument is the seconds for which a file must be unchanged to be read.
"""


class Scheduler:
    """Runs scheduled backups when they are due: one at a time, unless a backup takes very long."""

    def __init__(
        self,
        root: Path,
        jobs: Sequence[BackupSettings],
        workers: Workers,
        *,
        keep: BackupRunner | None = None,
        clock: Clock | None = None,
        unlocked: Callable[[], Awaitable[bool]] | None = None,
        forget: KeepRules | None = None,
        is_paused: Callable[[], bool] = lambda: False,
    ) -> None:
        """Create a scheduler for the given backup jobs.

        `keep` runs one backup, by default in a child process. `unlocked` reports whether the keys are unlocked.
        `forget` has the keep rules, and None keeps all snapshots. While `is_paused` returns true, only backups that the
        owner requests are run.
        """
        self._root = root
        self._is_paused = is_paused
        self._jobs = {job.key: job for job in jobs}
        self._paces: dict[str, BackupTimers] = {}
        self._patience_s = _EXCLUSIVE_RUN_WATCHED_S if any(job.watch for job in jobs) else _EXCLUSIVE_RUN_S
        self._workers = workers
        self._records = read_records(root)
        self._keep = keep or self._run_in_child_process
        self._clock = clock or SystemClock()
        self._started = self._clock.now()
        self._unlocked = unlocked or partial(are_keys_unlocked, root)
        self._forget = forget or KeepRules()
        self._changed = {stored_path: asyncio.Event() for stored_path in self._jobs}
        self._turn = asyncio.Lock()
        self._writing = asyncio.Lock()
        self._processes: dict[str, Process] = {}
        self.running: set[str] = set()
        """The stored paths of the folders that are being backed up now."""

    async def run(self) -> None:
        """Run the schedule until cancelled. A failed backup stops neither the node nor later backups."""
        first_look = asyncio.get_running_loop().time() + RESCAN_S
        self._paces = {stored_path: BackupTimers(look_at=first_look) for stored_path in self._jobs}
        async with TaskGroup() as group:
            if watched := [job for job in self._jobs.values() if job.watch]:
                group.create_task(self._notice(watched))
            for job in self._jobs.values():
                group.create_task(self._schedule_job(job))

    def wake_requested_jobs(self) -> None:
        """Wake the jobs for which the owner has requested an immediate backup."""
        for stored_path, changed in self._changed.items():
            if is_requested(self._root, stored_path):
                changed.set()

    async def _schedule_job(self, job: BackupSettings) -> None:
        """Back up one folder whenever it is due, in an endless loop."""
        loop, stored_path = asyncio.get_running_loop(), job.key
        while True:
            # A laptop may have moved to another time zone.
            refresh_time_zone()
            self._adopt_later_runs()
            history = history_of(job, self._records.folders, self._clock.now())
            try:
                await self._remember(stored_path, history)
                if not self._has_to_wait(stored_path) and await self._is_wanted(job, history):
                    async with self._one_at_a_time():
                        if not self._has_to_wait(stored_path):
                            await self._run_backup(job, history)
            except Exception as error:  # noqa: BLE001 - any failure is logged, and the backup is retried
                _log.error("%s is not backed up", job.folder, exc_info=error)
                self._paces[stored_path] = self._paces[stored_path].failed(loop.time())
                await self._remember(
                    stored_path, Run(problem=_FAILED).after(replace(history, changed=True), self._clock.now())
                )
                await asyncio.sleep(LOOK_S)
            soon = None if self._has_to_wait(stored_path) else self._next_run(job)
            self._changed[stored_path].clear()
            with suppress(TimeoutError):
                async with asyncio.timeout(LOOK_S if soon is None else max(0.0, min(LOOK_S, soon - loop.time()))):
                    await self._changed[stored_path].wait()

    def _has_to_wait(self, stored_path: str) -> bool:
        """Whether a command backs up or restores this folder, or an automatic pause holds its backup back."""
        return is_lock_held(self._root, lock_of(stored_path)) or (
            self._is_paused() and not is_requested(self._root, stored_path)
        )

    def _adopt_later_runs(self) -> None:
        """Merge the newer results that a manual `capsa backup` has recorded, also for a newly added schedule."""
        folders, now = dict(self._records.folders), self._clock.now()
        for stored_path, noted in read_records(self._root).folders.items():
            is_current = (
                noted.folder == self._jobs[stored_path].folder
                if stored_path in self._jobs
                else noted.kept >= self._started
            )
            if is_current and (folders[stored_path].kept if stored_path in folders else 0) < noted.kept <= now:
                folders[stored_path] = noted
        self._records = replace(self._records, folders=folders)

    def _next_run(self, job: BackupSettings) -> float | None:
        """Return the event loop time of a folder's next extra backup, such as after a change, or None."""
        pace = self._paces[job.key]
        return pace.next_look() if job.watch else pace.next_run()

    @asynccontextmanager
    async def _one_at_a_time(self) -> AsyncIterator[None]:
        """Hold the lock that lets one backup run at a time. It is released early if the backup takes very long."""
        await self._turn.acquire()
        with ExitStack() as turn:
            turn.callback(self._turn.release)
            patience = asyncio.get_running_loop().call_later(self._patience_s, turn.close)
            turn.callback(patience.cancel)
            yield

    async def _is_wanted(self, job: BackupSettings, history: FolderHistory) -> bool:
        now, pace = asyncio.get_running_loop().time(), self._paces[job.key]
        changed = self._next_run(job)
        if is_requested(self._root, job.key) or (changed is not None and now >= changed):
            return True
        if not (history.problem or is_due(job, history.kept, self._clock.now())):
            return False
        return now >= pace.rest_until or (history.locked and await self._unlocked())

    async def _run_backup(self, job: BackupSettings, history: FolderHistory) -> None:
        loop = asyncio.get_running_loop()
        began, at = loop.time(), self._clock.now()
        pace = self._paces[job.key]
        self._paces[job.key] = pace.begun()
        # Record the folder as changed now, because a node that restarts during the run cannot know what was stored.
        begun = replace(history, changed=True)
        await self._remember(job.key, begun)
        self.running.add(job.key)
        try:
            done = await self._run_unless_paused(job, history)
        finally:
            self.running.discard(job.key)
        pace, now = self._paces[job.key], loop.time()
        # A backup that a pause has interrupted has not failed, and continues after the pause.
        if done is None:
            self._paces[job.key] = pace.changed(now)
            return
        self._paces[job.key] = pace.failed(now) if done.problem else pace.ended(began + done.waited_s, now, busy=False)
        await self._remember(job.key, done.after(begun, at))
        if done.problem and done.problem != history.problem:
            _log.warning("%s is not backed up: %s", job.folder, f"{done.problem}." + done.advice)

    async def _run_unless_paused(self, job: BackupSettings, history: FolderHistory) -> Run | None:
        """Run a backup; return None if an automatic pause has interrupted it."""
        was_requested = take_request(self._root, job.key)
        # A backup with an `after` command is never interrupted, because that command may have to restart a service that
        # `before` has stopped.
        if was_requested or job.after:
            return await self._keep(job, history, 0.0 if was_requested else QUIET_S)
        running = start_task(self._keep(job, history, QUIET_S))
        try:
            while not running.done() and not self._is_paused():
                await asyncio.wait([running], timeout=_PAUSE_LOOK_S)
        finally:
            running.cancel()
            await wait_uncancelled(running)
        return None if running.cancelled() else running.result()

    async def _remember(self, stored_path: str, history: FolderHistory) -> None:
        if history == self._records.folders.get(stored_path):
            return
        known = self._records.folders.items()
        folders = {old: one for old, one in known if old in self._jobs or one.kept >= self._started}
        await self._write(replace(self._records, folders={**folders, stored_path: history}))

    async def _write(self, records: KeptRecords) -> None:
        self._records = records
        # Without the lock, older records could overwrite newer records.
        async with self._writing:
            try:
                self._adopt_later_runs()
                await self._workers.run(Lane.DISK, write_records, self._root, self._records)
            except Exception as error:  # noqa: BLE001 - backups must go on even if their results cannot be saved
                _log.error("the results of scheduled backups cannot be recorded", exc_info=error)

    async def _notice(self, jobs: Sequence[BackupSettings]) -> None:
        async with aclosing(notice_changes(jobs, self._root)) as notices:
            async for one in notices:
                job, now = jobs[one.place], asyncio.get_running_loop().time()
                pace = self._paces[job.key]
                self._paces[job.key] = pace.returned(now) if one.anew else pace.changed(now)
                self._changed[job.key].set()
                if one.slower != self._records.slower.get(job.key, ""):
                    if one.slower:
                        _log.warning("%s: %s", job.folder, describe_slower(one.slower))
                    await self._write(replace(self._records, slower={**self._records.slower, job.key: one.slower}))

    async def _run_in_child_process(self, job: BackupSettings, history: FolderHistory, quiet_s: float) -> Run:
        if (before := self._processes.get(job.key)) is not None and before.returncode is None:
            # The previous process hangs and could not even be killed, so a new process would hang too.
            return Run(problem=_STALLED)
        watched = sum(other.watch for other in self._jobs.values())
        snapshot = may_snapshot(job, history, self._clock.now(), watched=watched)
        # Only a run that the user has asked for does not wait for the folder to be quiet.
        order = RunOrder(str(self._root), job, history, quiet_s, snapshot, self._forget, is_requested=not quiet_s)
        return await _run_process(order, partial(self._processes.__setitem__, job.key))


async def are_keys_unlocked(root: Path) -> bool:
    """Whether the local node currently holds the owner's unlocked keys."""
    link = link_to_node(DataDirectory.open(root))
    try:
        return await ask_unlocked_seconds(link) > 0
    except CapsaError as error:
        log_suppressed(error, reason="The keys count as locked while the node does not answer.")
        return False
    finally:
        link.close()


async def store_settings_in_child(root: Path) -> Run:
    """Store this computer's backup settings in the network, using a child process."""
    return await _run_process(str(root), lambda process: None)


async def _run_process(order: RunOrder | str, started: Callable[[Process], None]) -> Run:
    try:
        process = await start_python(msgspec.json.encode(order), "capsa.api.schedule.run")
    except CapsaError as error:
        return Run(problem=error.message.rstrip("."))
    started(process)
    try:
        return msgspec.json.decode(await read_result(process, _STALLED_S), type=Run)
    except TimeoutError:
        return Run(problem=_STALLED)
    except msgspec.DecodeError:
        return Run(problem=_FAILED)
    finally:
        await end_process(process)
