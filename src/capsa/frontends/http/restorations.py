"""The queue of restore jobs for the web UI. The jobs continue if the browser is closed or reloaded."""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Awaitable, Callable, Iterable, Sequence
from functools import partial
from pathlib import Path
from typing import Final, Literal, TypeAlias

from msgspec import Struct
from msgspec.structs import replace

from capsa.advice import Advice, Hint
from capsa.api import AsyncClient
from capsa.api.files.disk_names import name_of
from capsa.api.restore.choice import describe_diverged, describe_flaws, describe_left_out, describe_unasked
from capsa.api.restore.visits import OnWait
from capsa.api.results import Backup, Restoration
from capsa.api.snapshots.listing import Snapshot
from capsa.core.catalog.gaps import incomplete
from capsa.core.files.names import last_part
from capsa.core.files.windows_names import describe_renamed
from capsa.core.text.quantities import count_of
from capsa.core.text.unrestored import describe_unrestored
from capsa.errors import BusyError, CapsaError, NotFoundError
from capsa.runtime import TaskGroup

_log = logging.getLogger(__name__)
_JOBS_MAX: Final = 1000
_INEXACT: Final = "The restore has finished, but some files are missing, out of date or possibly inconsistent."
_Work: TypeAlias = Callable[[OnWait], Awaitable[None]]


class RestoreJob(Struct, frozen=True):
    """The state and progress of a background restore of one file or folder."""

    key: str
    state: Literal["waiting", "running", "done", "failed"] = "waiting"
    progress: Restoration | None = None
    notes: tuple[str, ...] = ()
    problem: str = ""
    """Why the job failed, and what to do about it; otherwise empty."""
    waiting_for: tuple[str, ...] = ()
    """The names of the offline computers that a running job waits for."""
    readable: Snapshot | None = None
    """The newest snapshot that can be read completely, if the chosen snapshot cannot."""

    @property
    def is_active(self) -> bool:
        return self.state in ("waiting", "running")


def web_notes(notes: Iterable[Hint]) -> tuple[str, ...]:
    """Return notes in their wording for the web UI, omitting those that apply only to the command line."""
    return tuple(filter(None, (Advice.of(one).web for one in notes)))


class Restorations:
    """Runs the web UI's restore jobs in the background, and remembers each path's last job until the server stops."""

    def __init__(self, client: AsyncClient) -> None:
        self._client = client
        self._waiting: asyncio.Queue[tuple[str, _Work]] = asyncio.Queue()
        self._tasks: dict[str, asyncio.Task[None]] = {}
        self.jobs: dict[str, RestoreJob] = {}
        self.places: dict[str, Path] = {}
        """The destinations that the user has chosen for the folders of paused backups, by stored path."""

    async def begin(self, path: str, into: Path | None = None, *, wait: bool = False, device: str = "") -> RestoreJob:
        """Queue a job that restores a lost computer's folder and resumes its paused backup, or return the active job.

        If `device` has a computer's id, that computer's folder is only restored, and its backup need not be paused.
        Raises `NotFoundError` if there is no such backup.
        """
        named = (one for one in (await self._client.backups()).folders if one.key == path)
        backup = next((one for one in named if (one.device == device if device else one.state == "paused")), None)
        if backup is None:
            raise NotFoundError(f"No paused backup is called {path!r}.", "List the backups first.")
        if path in self.jobs and self.jobs[path].is_active:
            return self.jobs[path]
        if into is not None:
            self.places[path] = into / name_of(last_part(path))
        has_failed = path in self.jobs and self.jobs[path].state == "failed"
        if backup.restored and not (device or has_failed or path in self.places):
            return self._add(path, lambda on_wait: self._take_over(backup))
        return self._add(path, partial(self._restore_backup, path, device, wait))

    def restore(self, path: str, at: str | None, into: Path | None, *, wait: bool = False) -> RestoreJob:
        """Queue the restore of a file or folder into a local folder, or to its original location if `into` is None.

        Raises `BusyError` if that path is already being restored.
        """
        if path in self.jobs and self.jobs[path].is_active:
            raise BusyError(f"{path} is being restored already.", "Wait until that is done.")
        return self._add(path, partial(self._restore, path, at, into, wait))

    def _add(self, path: str, work: _Work) -> RestoreJob:
        if len(self.jobs) >= _JOBS_MAX:
            self.jobs = {name: job for name, job in self.jobs.items() if job.is_active}
        if len(self.jobs) >= _JOBS_MAX:
            raise BusyError(f"{_JOBS_MAX:,} files and folders wait to be restored.", "Wait until they are done.")
        self.jobs[path] = RestoreJob(path)
        self._waiting.put_nowait((path, work))
        return self.jobs[path]

    def stop_waiting(self, path: str) -> RestoreJob:
        """Cancel a restore that is waiting for offline computers, keeping its progress; `NotFoundError` if none is."""
        if path not in self.jobs or not self.jobs[path].waiting_for:
            raise NotFoundError(f"No restore of {path!r} waits for other computers.", "List the restores first.")
        self._tasks.pop(path).cancel()
        self._note(path, state="failed", waiting_for=(), problem="The restore was stopped. Start it again to continue.")
        return self.jobs[path]

    async def run(self) -> None:
        """Run the queued restore jobs one after another, until cancelled.

        When a job waits for an offline holder, the next job starts, so that all jobs can use that holder once it is
        online.
        """
        async with TaskGroup() as group:
            while True:
                path, work = await self._waiting.get()
                self._tasks = {name: task for name, task in self._tasks.items() if not task.done()}
                self._tasks[path] = group.create_task(self._do(path, work, next_may_begin := asyncio.Event()))
                await next_may_begin.wait()

    async def _do(self, path: str, work: _Work, next_may_begin: asyncio.Event) -> None:
        def on_wait(names: Sequence[str]) -> None:
            self._note(path, waiting_for=tuple(names))
            next_may_begin.set()

        try:
            self._note(path, state="running")
            mark = self._client.gaps.mark
            await work(on_wait)
            if self.jobs[path].state == "done" and (gaps := self._client.gaps.since(mark)):
                raise incomplete(gaps, "The restored files may be incomplete or out of date")
        except CapsaError as error:
            self._note(path, state="failed", waiting_for=(), problem=(error.message + error.advice).web)
        except Exception as error:  # noqa: BLE001 - one failed restore must not stop the web UI or the other restores
            _log.error("a folder was not brought back", exc_info=error)
            self._note(path, state="failed", problem="Something went wrong in the node. Its log says what.")
        next_may_begin.set()

    async def _take_over(self, backup: Backup) -> None:
        """Resume the backup of a folder that was restored before its computer was replaced."""
        self._note(backup.key, progress=Restoration(backup.key, backup.target, backup.last))
        resumed = await self._client.resume_backup(backup.key)
        self._note(backup.key, state="done", notes=web_notes(resumed.advice))

    async def _restore_backup(self, path: str, device: str, wait: bool, on_wait: OnWait) -> None:
        place = self.places.get(path)
        restored = await self._client.restore_backup(
            path, place, device=device, progress=lambda now: self._note(path, progress=now), wait=wait, on_wait=on_wait
        )
        notes = web_notes(restored.advice)
        self._note(path, progress=restored, notes=notes)
        if not device:
            notes += web_notes((await self._client.resume_backup(path, place)).advice)
        if restored.complete:
            self._note(path, state="done", notes=notes)
        else:
            self._note(path, state="failed", notes=notes, problem=_INEXACT)

    async def _restore(self, path: str, at: str | None, into: Path | None, wait: bool, on_wait: OnWait) -> None:
        def count(size: int) -> None:
            before = self.jobs[path].progress or Restoration(path, "", None)
            self._note(path, progress=replace(before, size=before.size + size))

        home = into is None
        done = await self._client.restore_folder(
            path, into, in_place=home, at=at, overwrite=home, progress=count, wait=wait, on_wait=on_wait
        )
        made = done.snapshot.created if done.snapshot else None
        notes: list[Hint] = [f"The files that it replaced are under Files, in {done.saved}."] if done.saved else []
        if done.continued and done.newer:
            notes.append("This continued an unfinished restore. The backups that were made since were not used.")
        elif done.newer:
            notes.append("The newest backup does not have it, or cannot be read, so an earlier one was used.")
        notes += [describe_diverged(done.key, one) for one in done.diverged]
        notes += [describe_unasked(done.unasked)] if done.unasked else []
        notes += describe_flaws(done.unread, done.changing)
        notes += [describe_left_out(done.left_out, done.left_out_count)] if done.left_out else []
        notes += [describe_renamed(done.renamed)] if done.renamed else []
        notes += describe_unrestored({what: count_of(count, "file") for what, count in done.lacking.items()})
        problem = f"{count_of(done.failed, 'file')} could not be restored. {done.failure}" if done.failed else _INEXACT
        self._note(
            path,
            state="done" if done.complete else "failed",
            progress=Restoration(path, done.path, made, done.restored, done.size, done.files, done.size, done.failed),
            notes=web_notes(notes),
            readable=done.readable,
            problem="" if done.complete else problem,
        )

    def _note(self, stored_path: str, **changes: object) -> None:
        self.jobs[stored_path] = replace(self.jobs[stored_path], **changes)
