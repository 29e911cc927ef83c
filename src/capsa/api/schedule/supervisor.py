"""Watch `capsa.toml` while the node runs: schedule its backups, and store the backup settings in the network.

The scheduler is imported lazily, since most nodes have no scheduled backups.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Callable
from typing import TYPE_CHECKING, Final

from msgspec.structs import replace

from capsa.api.backup.jobs.status import noted_settings, request_run, settings_record
from capsa.api.home.folder import DataDirectory
from capsa.api.home.settings import HomeSettings, read_settings
from capsa.api.keystore.unattended import record_passphrase_source
from capsa.core.backup.history import Run
from capsa.core.backup.records import is_outdated
from capsa.core.schedule import BackupTimers
from capsa.errors import CapsaError
from capsa.runtime import Clock, Lane, Workers, flat_task_group
from capsa.suppression import suppress_and_log

if TYPE_CHECKING:
    from capsa.api.schedule.scheduler import Scheduler

LOOK_S: Final = 10.0
_log = logging.getLogger(__name__)


class Supervisor:
    """Runs the backup scheduler, and restarts it whenever the scheduled backups or the keep rules change."""

    def __init__(
        self,
        home: DataDirectory,
        settings: HomeSettings,
        workers: Workers,
        clock: Clock,
        is_paused: Callable[[], bool] = lambda: False,
        are_backups_paused: Callable[[], bool] = lambda: False,
    ) -> None:
        self._are_backups_paused = are_backups_paused
        self._is_paused = is_paused
        self._home = home
        self._settings = settings
        self._workers = workers
        self._clock = clock
        self._scheduler: Scheduler | None = None

    @property
    def settings(self) -> HomeSettings:
        """Return the last valid settings in `capsa.toml`."""
        return self._settings

    def is_backing_up(self) -> bool:
        """Whether a folder is being stored just now."""
        return self._scheduler is not None and bool(self._scheduler.running)

    def is_occupied(self) -> bool:
        """Whether drills and other chores have to wait: for a backup, or for the end of an automatic pause."""
        return self.is_backing_up() or self._is_paused()

    async def run(self) -> None:
        """Poll the settings and run the scheduler until cancelled.

        While the file is invalid, the last valid settings apply.
        """
        record_passphrase_source(self._home.root)
        async with flat_task_group() as group:
            group.create_task(self._store_settings())
            while True:
                used = self._settings
                keeping = group.create_task(self._run_scheduler(used))
                while (self._settings.keep, self._settings.forget) == (used.keep, used.forget):
                    await asyncio.sleep(LOOK_S)
                    if self._scheduler is not None:
                        self._scheduler.wake_requested_jobs()
                    with suppress_and_log(CapsaError, reason="The last valid settings still apply."):
                        self._settings = await self._workers.run(Lane.DISK, read_settings, self._home.root)
                keeping.cancel()
                await asyncio.wait([keeping])
                self._request_runs_without_local_copy(used)

    def _request_runs_without_local_copy(self, before: HomeSettings) -> None:
        """Have the folders backed up now whose local copy was just switched off, because a run is what frees the space.

        An earlier request is not enough: the scheduler that still had the old settings may have taken it.
        """
        had_copy = {job.key for job in before.scheduled if job.local_copy != "no"}
        for job in self._settings.scheduled:
            if job.local_copy == "no" and job.key in had_copy:
                with suppress_and_log(CapsaError, reason="The next scheduled run frees the space."):
                    request_run(self._home.root, job.key)

    async def _run_scheduler(self, settings: HomeSettings) -> None:
        if settings.scheduled:
            from capsa.api.schedule.scheduler import Scheduler

            scheduler = Scheduler(
                self._home.root,
                settings.scheduled,
                self._workers,
                forget=settings.forget,
                is_paused=self._are_backups_paused,
            )
            self._scheduler = scheduler
            await scheduler.run()

    async def _store_settings(self) -> None:
        """Keep the network's copy of the backup settings up to date, backing off after failures."""
        loop, root, pace, last = asyncio.get_running_loop(), self._home.root, BackupTimers(), Run()
        while True:
            await asyncio.sleep(LOOK_S)
            if not await self._workers.run(Lane.DISK, self._is_outdated):
                pace = BackupTimers()
                continue
            from capsa.api.schedule.scheduler import are_keys_unlocked, store_settings_in_child

            before = last
            try:
                if loop.time() < pace.rest_until and not (last.locked and await are_keys_unlocked(root)):
                    continue
                last = await store_settings_in_child(root)
            except Exception as error:  # noqa: BLE001 - a failure here must not stop the node
                last = Run(problem=str(error))
            # Back off even after a success, because the local record of that success may not have been written.
            pace = pace.failed(loop.time())
            if last.problem and last.problem != before.problem:
                _log.warning("the settings of backups are not stored in the network yet: %s", last.problem)

    def _is_outdated(self) -> bool:
        root, node = self._home.root, self._home.node
        stored = noted_settings(root, node)
        current = settings_record(root, node, self._settings, self._clock.now())
        return is_outdated(stored, replace(current, settled=stored.settled))
