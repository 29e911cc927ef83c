"""Store many files in one operation, and cope with changes on the disk during it.

On top of `FileWriter.put`, this rereads files and rescans folders that changed meanwhile. If a file has become a folder
or the reverse, the old entry moves to the bin. Each file's local origin is recorded, for later mirroring.
"""

from __future__ import annotations

import asyncio
import time
from collections import deque
from collections.abc import AsyncIterator, Awaitable, Callable, Collection, Iterable, Iterator
from contextlib import suppress
from functools import partial
from typing import Final, TypeAlias

from msgspec import Struct
from msgspec.structs import asdict, replace

from capsa.api.files.sources import PutSources
from capsa.api.results import FailedFile, RemovedFile, SkippedFile, StoredFile, narrow, stored_file_of
from capsa.client.changes.detector import ChangeKind, LinkClashError
from capsa.client.claim.journal import Journal, Origin
from capsa.client.commit.changes import ClashError
from capsa.client.commit.removal import Removed, Remover
from capsa.client.encode.local_copy_dropper import can_drop_local_copy
from capsa.client.puts.file_writer import FileWriter
from capsa.client.scan.jobs import Job, Progress, PutOptions, Stored
from capsa.client.scan.sources import FileLockedError, Source
from capsa.client.scan.walk import Found, Placeholder, Skipped
from capsa.core.files.names import SEPARATOR, folders_of
from capsa.core.files.restore_paths import Selection
from capsa.core.members.named_nodes import AwayLine
from capsa.core.messages import LIST_MAX
from capsa.errors import (
    CapsaError,
    ChangedError,
    IncompleteError,
    NoSpaceError,
    NotFoundError,
    RefusedError,
)
from capsa.runtime import Lane

RETRIED_FILES_MAX: Final = 1000
"""The maximum number of files that a put retries because they changed while being read. Backups have no limit."""
_LOCKED_PAUSE_S: Final = 2.0
"""The pause before locked files are tried again. A virus scanner releases a file within moments."""
_WALKS_MAX: Final = 3
"""The maximum number of scans of folders that keep changing during a put that makes a snapshot."""

UNSTORED_MAX: Final = 10_000
"""How many failed files are remembered."""


class StoredDetails(StoredFile, frozen=True):
    """The result of storing a file, with extra fields for the command line."""

    away: tuple[AwayLine, ...] = ()
    """The holders of the file's copies that are offline."""
    seconds: float = 0.0
    redated: bool = False
    """Whether the modification time was out of range, so that the nearest valid time was stored."""
    local: bool = True
    """Whether this computer keeps a local copy."""


class PlannedFile(Struct, frozen=True):
    """A file that the dry run of a put has found."""

    path: str
    size: int
    what: str
    """How the file compares with the stored version: `new`, `unchanged` or `changed`."""
    metadata_changed: bool


PutResult: TypeAlias = StoredDetails | PlannedFile | FailedFile | SkippedFile | RemovedFile
"""The result of a put for one file. A `RemovedFile` was removed because its path clashed with a new file."""


BeforeRemoval: TypeAlias = Callable[[str], Awaitable[None]]
"""A callback that runs before a stored file or folder is removed because its path clashes with a new file.

It receives the path, and can prevent the removal by raising `IncompleteError`.
"""


def result_of(stored: Stored, seconds: float = 0.0) -> StoredDetails | FailedFile:
    """Convert the outcome of storing a file to a success or failure result. `seconds` is how long it took."""
    if stored.error is not None:
        return FailedFile(stored.path, stored.error)
    fields = asdict(stored_file_of(stored))
    return StoredDetails(**fields, away=stored.away, seconds=seconds, redated=stored.redated, local=stored.local)


def stored_or_raise(result: PutResult) -> StoredFile:
    """Convert a put's result for one file to the public `StoredFile`, or raise its error if it failed."""
    if isinstance(result, FailedFile):
        raise result.error
    assert isinstance(result, StoredFile)
    return narrow(result, StoredFile)


class PutRun:
    """One operation that stores a set of files and folders, and reports a result for each file.

    A non-empty folder gets a result only if storing its metadata failed.
    """

    def __init__(
        self,
        sources: PutSources,
        put_options: PutOptions,
        *,
        begin: Callable[[str], None] = lambda path: None,
        before_removal: BeforeRemoval | None = None,
    ) -> None:
        """Prepare the put. `begin` is called with the stored path of each file that is read."""
        self._sources = sources
        # A watched folder reuses its sources for many puts, so forget the previous put's cloud placeholders.
        if sources.findings is None:
            sources.placeholders.clear()
        self._options = put_options
        self._begin = begin
        self._before_removal = before_removal
        self._queued_results: deque[PutResult] = deque()
        """Queued results for skipped, failed and removed files, to be yielded between those of the stored files."""
        self._begun: dict[str, tuple[float, Job]] = {}
        """The start time and the job of each file that has been opened but is not finished, by stored path."""
        self._retries: list[Job] = []
        self._has_locked = False
        self._folders: set[str] = set()
        """The non-empty folders whose times and permissions are being stored."""
        self._origins = _OriginRecorder(sources.unstored)

    async def put(self, files: FileWriter, progress: Progress) -> AsyncIterator[PutResult]:
        """Store everything, and yield each file when it is durable and recorded; raises as `FileWriter.put`."""
        findings, found = self._sources.findings, self._changes()
        for _ in range(_WALKS_MAX):
            async for result in self._put_found(files, filter(findings.is_new, found) if findings else found, progress):
                yield result
            # A file that was renamed meanwhile may have been missed under both names.
            if findings is None or not await files.workers.run(Lane.SEAL, findings.folders.find_changes):
                return
            found = self._sources.find()

    def _changes(self) -> Iterable[Found]:
        """Return the files to store: the changes from an incremental scan if there is one, or else all files."""
        scan = self._sources.findings and self._sources.findings.scan
        return scan.changes if scan and scan.changes is not None else self._sources.find()

    async def _put_found(
        self, files: FileWriter, walked: Iterable[Found], progress: Progress
    ) -> AsyncIterator[PutResult]:
        resolver, self._retries = self._clash_resolver(files), []
        async for found in self._put(files, self._jobs(walked), progress):
            while self._queued_results:
                yield self._queued_results.popleft()
            error = await resolver.resolve(found.path, found.error, of_folder=found.path in self._folders)
            # If a path clash was just resolved, the file is not reported yet, because it is stored again below.
            if found.error is None or error is not None:
                stored = found if error is found.error else replace(found, error=error)
                if self._is_reported(stored.path, stored.error) and not self._queue_retry(stored):
                    yield self._result(stored)
        while self._queued_results:
            yield self._queued_results.popleft()
        if again := resolver.paths:
            async for stored in self._put(files, self._jobs_of(again), progress):
                if self._is_reported(stored.path, stored.error) and not self._queue_retry(stored):
                    yield self._result(stored)
        if self._retries:
            if self._has_locked:
                await asyncio.sleep(_LOCKED_PAUSE_S)
            jobs = (replace(job, size=None, fingerprint=None, open=partial(self._reopen, job)) for job in self._retries)
            async for stored in self._put(files, jobs, progress):
                yield self._result(stored)

    async def _put(self, files: FileWriter, jobs: Iterable[Job], progress: Progress) -> AsyncIterator[Stored]:
        """Store files, and record in the journal which local path each came from."""
        async for stored in files.put(map(self._expected, jobs), self._options, progress=progress):
            await self._origins.note(stored, files.journal)
            self._note(stored.path, stored.error, stored.first_claim)
            if (findings := self._sources.findings) is not None:
                if stored.growing or stored.is_left_short:
                    findings.mark_for_recheck(stored.path)
                if stored.size and stored.local and not self._options.local_copy:
                    findings.has_waiting |= can_drop_local_copy(stored, to_targets=True)
            yield stored
        await self._origins.flush(files.journal)

    def _note(self, path: str, error: CapsaError | None, version: bytes = b"") -> None:
        if self._sources.findings is not None:
            self._sources.findings.note(path, error, is_folder=path in self._folders, version=version)

    def _expected(self, job: Job) -> Job:
        self._origins.expect(job)
        return job

    async def preview(self, files: FileWriter) -> AsyncIterator[PutResult]:
        """Report what `put` would do, without doing it."""
        resolver = self._clash_resolver(files, dry_run=True)
        async for found in files.preview(self._jobs(self._changes()), self._options):
            while self._queued_results:
                yield self._queued_results.popleft()
            error = await resolver.resolve(found.path, found.error, of_folder=found.path in self._folders)
            self._begun.pop(found.path, None)
            self._note(found.path, error)
            if not self._is_reported(found.path, error):
                continue
            if error is not None:
                yield FailedFile(found.path, error)
            else:  # a file that would replace clashing entries counts as new
                what = found.what if found.error is None and found.what else ChangeKind.NEW
                yield PlannedFile(found.path, found.size, what, found.metadata_changed)
        while self._queued_results:
            yield self._queued_results.popleft()
        if findings := self._sources.findings:
            for folder in resolver.admitted_folders:
                findings.note(folder, is_folder=True)

    def _result(self, stored: Stored) -> StoredDetails | FailedFile:
        begun = self._begun.pop(stored.path, None)
        return result_of(stored, 0.0 if begun is None else round(time.monotonic() - begun[0], 3))

    def _clash_resolver(self, files: FileWriter, *, dry_run: bool = False) -> ClashResolver:
        """Return the object that removes stored entries whose paths clash with new files.

        Only a file found by scanning a folder may cause a removal, since only that proves that the old entry is gone
        from the disk.
        """
        may_replace = (
            self._sources.lies_in_folder if self._options.new_version and self._sources.replaces else lambda _: False
        )
        return ClashResolver(
            files.remover, may_replace, self._queued_results.append, dry_run=dry_run, before=self._before_removal
        )

    def _jobs(self, walked: Iterable[Found]) -> Iterator[Job]:
        """Yield a job for each scanned entry to store, and queue the results of skipped and failed entries."""
        for found in walked:
            if isinstance(found, Skipped):
                self._queued_results.append(SkippedFile(found.path, found.what))
                if self._sources.findings is not None:
                    self._sources.findings.note_skipped(found)
                elif isinstance(found, Placeholder):
                    self._sources.placeholders.add(found)
            elif isinstance(found, Stored):
                self._note(found.path, found.error)
                self._queued_results.append(result_of(found))
            elif found.folder_metadata:
                self._folders.add(found.path)
                yield found
            else:
                yield self._watched(found)

    def _jobs_of(self, paths: Collection[str]) -> Iterator[Job]:
        """Scan the sources again, and return the jobs for the given stored paths."""
        # This scan is not recorded, because it could hide a change from the check for folders that changed.
        sources = replace(self._sources, findings=None)
        return self._jobs(one for one in sources.find() if isinstance(one, Job) and one.path in paths)

    def _is_reported(self, path: str, error: CapsaError | None) -> bool:
        """Whether to yield a result for a path: for a non-empty folder, only an error that its files do not report."""
        if path not in self._folders:
            return True
        self._folders.discard(path)
        return error is not None and not isinstance(error, RefusedError)

    def _queue_retry(self, stored: Stored) -> bool:
        """Queue a file for a retry if it changed while being read, and return whether it was queued."""
        changed = isinstance(stored.error, ChangedError) and stored.path in self._begun
        are_too_many = len(self._retries) >= RETRIED_FILES_MAX and not self._sources.takes_changing
        if not changed or not self._begun[stored.path][1].repeatable or are_too_many:
            return False
        self._retries.append(self._begun[stored.path][1])
        self._has_locked |= isinstance(stored.error, FileLockedError)
        return True

    def _watched(self, job: Job) -> Job:
        return replace(job, open=partial(self._open, job))

    def _open(self, job: Job) -> Source:
        self._begun.setdefault(job.path, (time.monotonic(), job))
        self._begin(job.path)
        return job.open()

    def _reopen(self, job: Job) -> Source:
        source, findings = self._open(job), self._sources.findings
        if findings and self._sources.takes_changing:
            # A file is marked as changing only if it changes during its last read.
            findings.changing.discard(job.path)
            source.on_change = partial(findings.changing.add, job.path)
        return source


class ClashResolver:
    """Resolves path clashes: if a stored file is now a folder or the reverse, it moves the old entry to the bin."""

    def __init__(
        self,
        remover: Remover,
        may_replace: Callable[[str], bool],
        report: Callable[[RemovedFile], None],
        *,
        dry_run: bool = False,
        before: BeforeRemoval | None = None,
    ) -> None:
        """Set the callbacks that permit and report removals.

        `may_replace` decides whether the new file at a path may displace stored entries. `report` is called for each
        entry that is removed, or would be in a dry run.
        """
        self._remover = remover
        self._may_replace = may_replace
        self._report = report
        self._dry_run = dry_run
        self._before = before
        self._tried: dict[str, CapsaError | None] = {}
        self._files: set[str] = set()
        self._folders: list[tuple[str, str]] = []
        """For each folder whose metadata could not be stored: the clashing path, and the folder's path."""

    @property
    def paths(self) -> set[str]:
        """Return the paths to store again, now that the stored files or folders that clashed with them are removed.

        This includes parent folders that were briefly empty.
        """
        above = {folder for place in self._cleared for folder in folders_of(place)}
        return self._files | above | self.admitted_folders

    @property
    def admitted_folders(self) -> set[str]:
        """Return the folders whose metadata can now be stored, because the clashing entry was removed."""
        cleared = self._cleared
        return {folder for place, folder in self._folders if place in cleared}

    @property
    def _cleared(self) -> set[str]:
        return {place for place, error in self._tried.items() if error is None}

    async def resolve(self, path: str, error: CapsaError | None, *, of_folder: bool = False) -> CapsaError | None:
        """Try to resolve a file's path clash by removing the old entries, and return the remaining error, or None.

        If one of the entries is retained, none is removed. Nor is anything removed for a folder's metadata
        (`of_folder`), because all files in that folder may be unreadable.
        """
        if not isinstance(error, ClashError) or not self._may_replace(path):
            return error
        if isinstance(error, LinkClashError) and self._before is None:
            return error
        above = error.other == path or path.startswith(error.other + SEPARATOR)
        place = error.other if above else path + SEPARATOR
        if of_folder:
            self._folders.append((place, path))
            return error
        if place not in self._tried:
            try:
                if self._before is not None and not self._dry_run:
                    await self._before(place if above else path)
                self._tried[place] = await (self._remove_file(place) if above else self._remove_folder(path))
            except IncompleteError as refusal:
                # The refusal applies only to this path, so the put continues with the other files.
                self._tried[place] = refusal
        if self._tried[place] is None:
            self._files.add(path)
        return self._tried[place]

    async def _remove_file(self, path: str) -> CapsaError | None:
        """Remove only the file at a path: another computer or command may have stored files below it meanwhile."""
        error = await self._report_all(self._remover.preview([path]) if self._dry_run else self._remover.remove([path]))
        # Another command may have removed the file already.
        return None if isinstance(error, NotFoundError) else error

    async def _remove_folder(self, path: str) -> CapsaError | None:
        """Remove a stored folder recursively, provided that all its files can be removed. Return the error, if any."""
        selection = Selection(path)
        if self._dry_run:
            return await self._report_all(self._remover.preview_under(selection))
        async for removed in self._remover.preview_under(selection):
            if removed.error is not None:
                return removed.error
        return await self._report_all(self._remover.remove_under(selection))

    async def _report_all(self, removals: AsyncIterator[Removed]) -> CapsaError | None:
        """Report each removed file until a removal fails, and return that error, if any."""
        async for removed in removals:
            if removed.error is not None:
                return removed.error
            self._report(RemovedFile(removed.path, removed.versions, removed.size))
        return None


class _OriginRecorder:
    """Records in the journal, in batches, which local path each stored file came from."""

    def __init__(self, unstored: set[tuple[int, int]]) -> None:
        """Use the set `unstored` to collect the size and modification time of each file that fails."""
        self._under_way: dict[str, Job] = {}
        self._new: list[Origin] = []
        self._unchanged: list[Origin] = []
        self._unstored = unstored

    def expect(self, job: Job) -> None:
        """Remember a file's local path until its result arrives."""
        if job.place and not job.folder_metadata:
            self._under_way[job.path] = job

    async def note(self, stored: Stored, journal: Journal) -> None:
        """Queue a record of the path on disk that a stored file came from, so that its deletion can be mirrored.

        If storing the file failed, its size and modification time are remembered instead.
        """
        job = self._under_way.pop(stored.path, None)
        if job is None or stored.is_origin_noted:
            return
        if stored.error is not None:
            if job.fingerprint is not None and len(self._unstored) < UNSTORED_MAX:
                self._unstored.add((job.fingerprint.size, job.fingerprint.mtime_ns))
            return
        origins = self._unchanged if stored.unchanged else self._new
        origins.append(Origin(job.path, stored.version, job.place))
        if len(origins) == LIST_MAX:
            await self.flush(journal)

    async def flush(self, journal: Journal) -> None:
        """Save in the local journal which path on disk each recently stored file came from, unless that is known.

        If the disk is full, the next put saves these records.
        """
        unchanged, new = self._unchanged, self._new
        self._unchanged, self._new = [], []
        known = await journal.came_from(unchanged)
        with suppress(NoSpaceError):
            await journal.note_origins(new)
            await journal.note_origins([origin for origin in unchanged if origin.path not in known])
