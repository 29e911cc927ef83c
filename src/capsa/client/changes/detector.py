"""Detect, before anything is encrypted, whether each file of a batch is new, unchanged or changed.

A file whose fingerprint (size, times and inode) is in the journal is not opened. Any other file is read only if its
path has a stored version to compare it with.
"""

from __future__ import annotations

from collections.abc import Container, Mapping, Sequence
from contextlib import closing
from enum import StrEnum
from typing import Final, TypeAlias

from blake3 import blake3
from msgspec import Struct
from msgspec.structs import replace

from capsa.advice import at_terminal
from capsa.client.claim.journal import Journal, SeenFile
from capsa.client.commit.changes import ClashError
from capsa.client.commit.writer import Catalog
from capsa.client.encode.roots import RootReader
from capsa.client.scan.jobs import Job, PutOptions, check_put_path
from capsa.client.scan.sources import READ_SIZE, STEP_SIZE, Fingerprint
from capsa.core.batches import batched
from capsa.core.catalog.entries import VersionEntry
from capsa.core.catalog.labels import end_of_retention
from capsa.core.catalog.lookup import PathStatus
from capsa.core.catalog.notes import attributes_of
from capsa.core.files.pages import MODE_MAX, Kind, Root
from capsa.core.ids import ClaimId
from capsa.errors import CapsaError, UsageError
from capsa.runtime import Clock, Lane, Workers
from capsa.shell import quote

COMPARED_TOGETHER: Final = 64
"""The maximum number of small files that one job in a worker thread compares with their stored versions."""

_Pair: TypeAlias = tuple[Job, VersionEntry]


class ChangeKind(StrEnum):
    """How a local file compares with the version that is stored under its path."""

    NEW = "new"
    UNCHANGED = "unchanged"
    LOST = "lost"
    """The content is unchanged, but no node has the stored data any more."""
    CHANGED = "changed"


class FileStatus(Struct, frozen=True):
    """The result of comparing one local file with the catalog."""

    job: Job
    what: ChangeKind | None = None
    """Whether the file is new, unchanged, lost or changed; None if there is an `error`."""
    version: VersionEntry | None = None
    """The version that is currently stored under the file's path."""
    error: CapsaError | None = None
    seen: SeenFile | None = None
    """The fingerprint to record for an unchanged file; None if it might not reveal a later change."""
    metadata: Fingerprint | None = None
    """The file's new fingerprint, if its content is unchanged but its time or permissions differ from the catalog."""
    not_private: bool = False
    """Whether a private put was requested, but the stored version, which may have the same content, is not private."""
    hidden: VersionEntry | None = None
    """The path's newest version, if a delete marker hides it."""
    retain_until: int = 0
    """The Unix time until which the file's bucket retains a new version; 0 if it does not, or the put names a time."""
    lacks_retention: bool = False
    """Whether the bucket's default retention applies, but the stored version is not retained now."""


class ChangeDetector:
    """Detects changed files by means of the catalog, the fingerprints in the journal, and the files' content."""

    def __init__(
        self, catalog: Catalog, journal: Journal, roots: RootReader, *, workers: Workers, clock: Clock
    ) -> None:
        self._catalog = catalog
        self._journal = journal
        self._roots = roots
        self._workers = workers
        self._clock = clock

    async def detect(self, jobs: Sequence[Job], options: PutOptions, *, once: bool = False) -> list[FileStatus]:
        """Compare files with their stored versions, and return their statuses in order. The paths must be distinct.

        A source that can be read only once, such as a pipe, counts as new. It is read and compared only with `once`,
        which says that the caller will not read it again.
        """
        statuses: dict[str, FileStatus] = {}
        good: list[Job] = []
        for job in jobs:
            try:
                check_put_path(job.path)
            except UsageError as error:
                statuses[job.path] = FileStatus(job, error=error)
            else:
                good.append(job)
        contents = await self._catalog.contents()
        path_statuses = await contents.survey((job.path for job in good), recent=True)
        held: list[_Pair] = []
        unread: list[VersionEntry] = []
        for job in good:
            path_status = path_statuses[job.path]
            current = next(iter(path_status.metadata), None) if job.folder_metadata else path_status.current
            reason = await self._clash(job, path_status)
            if reason is None and once and job.repeatable and (job.size is None or current is None):
                # The caller will not open the file, so only this can notice that it is missing or unreadable.
                reason = await self._failure(job)
            if reason is not None:
                statuses[job.path] = FileStatus(job, error=reason)
            elif current is None or not (job.repeatable or once):
                statuses[job.path] = FileStatus(job, ChangeKind.NEW, current)
                unread += [] if current is None else [current]
            else:
                held.append((job, current))
        known = {} if options.reread else await self._recall(held)
        for path in await self._catalog.find_lost([version for job, version in held if job.path in known]):
            del known[path]
        doubted = (version for job, version in held if contents.partial or job.path not in known)
        released = await self._catalog.give_up_released([*doubted, *unread])
        for job, version in held:
            if version.claim in released:
                known.pop(job.path, None)
            elif job.path in known:
                statuses[job.path] = FileStatus(job, ChangeKind.UNCHANGED, version, metadata=known[job.path])
        unknown = [(job, version) for job, version in held if job.path not in known]
        for some in batched(unknown, COMPARED_TOGETHER, size_max=STEP_SIZE, size=lambda pair: pair[1].size):
            compared = await self._compare(some)
            for status in await self._compare_modes(compared if once else await self._prove(compared, released)):
                statuses[status.job.path] = status
        # A stream that was not read yet may turn out to equal its stored version, whose data must then still exist.
        await self._catalog.prove(unread)
        now = self._clock.now()
        for path, path_status in path_statuses.items():
            if path_status.retention or path_status.view.markers:
                statuses[path] = _with_protections(statuses[path], path_status, options, now)
        return [statuses[job.path] for job in jobs]

    async def _recall(self, held: Sequence[_Pair]) -> dict[str, Fingerprint | None]:
        """Find the files that are unchanged according to the fingerprints in the journal.

        The result maps each path to None, or to the file's fingerprint if its time or permissions differ from the
        stored version.
        """
        fingerprinted = {
            job.path: (job.fingerprint, version)
            for job, version in held
            if job.fingerprint is not None and not job.must_read
        }
        seen = [SeenFile(path, fingerprint, version.id) for path, (fingerprint, version) in fingerprinted.items()]
        same = await self._journal.recall(seen)
        other = await self._journal.recall([replace(one, other_mode=True) for one in seen if one.path not in same])
        return {
            path: fingerprint if path in other or not fingerprint.has_mtime(version.mtime_ns) else None
            for path, (fingerprint, version) in fingerprinted.items()
            if path in same or path in other
        }

    async def _failure(self, job: Job) -> CapsaError | None:
        """Return why a file cannot be opened; None if it can."""
        try:
            await self._workers.run(Lane.SEAL, _kind_of, job)
        except CapsaError as error:
            return error
        return None

    async def _clash(self, job: Job, path_status: PathStatus) -> CapsaError | None:
        """Return the error if a file cannot be stored because a path would then be both a file and a folder."""
        clash = path_status.clash(Kind.FOLDER)
        if job.folder_metadata:
            is_taken = path_status.current is not None and path_status.current.kind is not Kind.FOLDER
            clash = job.path if is_taken else clash
        elif clash is None and path_status.below is not None:
            try:
                kind = await self._workers.run(Lane.SEAL, _kind_of, job) if job.repeatable else Kind.FILE
            except CapsaError as error:
                return error
            clash = path_status.clash(kind)
            if clash is not None and kind is Kind.LINK:
                return LinkClashError(job.path, clash)
        elif clash is not None and job.repeatable and (failure := await self._failure(job)) is not None:
            # Report the read error instead of the clash, so that an unreadable file never replaces a stored file.
            return failure
        return None if clash is None else ClashError(job.path, clash)

    async def _compare(self, pairs: Sequence[_Pair]) -> list[FileStatus]:
        now_ns = int(self._clock.now() * 1e9)
        statuses = []
        for (job, version), outcome in zip(pairs, await self._outcomes(pairs), strict=True):
            if isinstance(outcome, CapsaError):
                statuses.append(FileStatus(job, error=outcome))
                continue
            fingerprint = outcome.source.fingerprint
            seen = (
                None
                if fingerprint is None or fingerprint.is_racy(now_ns)
                else SeenFile(job.path, fingerprint, version.id)
            )
            what = ChangeKind.UNCHANGED if outcome.same else ChangeKind.CHANGED
            statuses.append(FileStatus(job, what, version, seen=seen, metadata=fingerprint))
        return statuses

    async def _compare_modes(self, statuses: Sequence[FileStatus]) -> list[FileStatus]:
        """Detect the files whose content is unchanged, but whose time or permissions differ from the stored version.

        Returns all statuses, with the field `metadata` cleared for every other file.
        """
        unchanged = [one for one in statuses if one.what is ChangeKind.UNCHANGED and one.metadata and one.version]
        roots = await self._roots.read([one.version for one in unchanged if one.version and not _has_its_mode(one)])
        return [_with_metadata(one, roots) for one in statuses]

    async def _prove(self, statuses: Sequence[FileStatus], released: Container[ClaimId]) -> list[FileStatus]:
        """Verify that the stored data of unchanged files still exists, and mark the files as lost if it does not.

        The fingerprint of a file with too few copies is dropped, so that the next put checks the file again.
        """
        same = [status.version for status in statuses if status.what is ChangeKind.UNCHANGED and status.version]
        found = await self._catalog.prove(same)
        proven = []
        for status in statuses:
            copies = found.get(status.version.claim) if status.version else None
            if status.what is not ChangeKind.UNCHANGED or status.version is None:
                proven.append(status)
            elif status.version.claim in released or (copies is not None and not copies.durable):
                proven.append(replace(status, what=ChangeKind.LOST, seen=None))
            else:
                proven.append(replace(status, seen=None) if copies is not None and copies.under_replicated else status)
        return proven

    async def _outcomes(self, pairs: Sequence[_Pair]) -> list[_Comparison | CapsaError]:
        if len(pairs) > 1:
            return await self._workers.run(Lane.SEAL, _compare_all, pairs)
        try:
            comparison = await self._workers.run(Lane.SEAL, _Comparison, *pairs[0])
            with closing(comparison.source):
                while await self._workers.run(Lane.SEAL, comparison.step):
                    pass
        except CapsaError as error:
            return [error]
        return [comparison]


class _Comparison:
    """Compares a local file's content with a stored version, step by step, in a worker thread.

    Call `step` until it returns false; then `same` has the result. Always close the `source`.
    """

    def __init__(self, job: Job, version: VersionEntry) -> None:
        self.same = False
        self.source = job.open()
        self._version = version
        self._hasher = blake3()
        self._read = 0

    def step(self) -> bool:
        """Read and hash the next part of the file, and return whether more remains."""
        source, version = self.source, self._version
        if source.kind is not version.kind or (source.size is not None and source.size != version.size):
            return False
        if source.kind is not Kind.FILE:
            self.same = source.digest_without_content() == version.digest
            return False
        buffer = memoryview(bytearray(min(version.size + 1, READ_SIZE)))
        left = STEP_SIZE
        while left > 0:
            is_hole = source.skip_hole(len(buffer))
            count = len(buffer) if is_hole else source.read_into(buffer)
            self._hasher.update(bytes(count) if is_hole else buffer[:count])
            self._read += count
            left -= count
            if count < len(buffer) or self._read > version.size:
                self.same = self._read == version.size and self._hasher.digest() == version.digest
                return False
        return True


def _with_protections(status: FileStatus, path_status: PathStatus, options: PutOptions, now: float) -> FileStatus:
    """Add what a new version inherits from: a hidden version, and the default retention of its bucket."""
    is_exempt = options.retain_until or status.job.folder_metadata
    until = 0 if is_exempt else end_of_retention(path_status.retention, now)
    lacks_retention = bool(until) and status.version is not None and status.version.retain_until <= now
    return replace(status, hidden=path_status.view.hidden, retain_until=until, lacks_retention=lacks_retention)


def _has_its_mode(status: FileStatus) -> bool:
    """Whether a packed file's catalog entry shows that its permissions are unchanged, without reading the pack."""
    version, attributes = status.version, status.job.attributes
    return bool(version and version.packing and attributes and attributes == attributes_of(version))


def _with_metadata(status: FileStatus, roots: Mapping[bytes, Root]) -> FileStatus:
    fingerprint, version = status.metadata, status.version
    if fingerprint is None or version is None or status.what is not ChangeKind.UNCHANGED:
        return replace(status, metadata=None)
    other_time = not fingerprint.has_mtime(version.mtime_ns)
    if _has_its_mode(status):
        return replace(status, metadata=fingerprint if other_time else None)
    root = roots.get(version.claim)
    if root is None:
        # The stored permissions cannot be read now. Without a recorded fingerprint, the next put compares them again.
        return replace(status, seen=None, metadata=fingerprint if other_time else None)
    other_mode = version.kind is not Kind.LINK and fingerprint.mode & MODE_MAX != root.mode
    seen = None if status.seen is None else replace(status.seen, other_mode=other_mode)
    return replace(status, seen=seen, metadata=fingerprint if other_time or other_mode else None)


class LinkClashError(ClashError):
    """A symbolic link cannot be stored, because its path is a folder with stored files.

    The link may point to where the files were moved, but storing it does not back them up. So it replaces the stored
    files only if a snapshot keeps them.
    """

    def __init__(self, path: str, other: str) -> None:
        super().__init__(path, other)
        self.message = f"{path} is a link now, but files are stored below it: they are kept."
        self.hint = at_terminal(
            "Store the folder that it leads to with --as {path}, or move them to the bin with `capsa rm -r FOLDER`.",
            path=quote(path),
        )
        self.args = (self.message,)


def _kind_of(job: Job) -> Kind:
    source = job.open()
    source.close()
    return source.kind


def _compare_all(pairs: Sequence[_Pair]) -> list[_Comparison | CapsaError]:
    outcomes: list[_Comparison | CapsaError] = []
    for job, version in pairs:
        try:
            comparison = _Comparison(job, version)
            with closing(comparison.source):
                while comparison.step():
                    pass
        except CapsaError as error:
            outcomes.append(error)
        else:
            outcomes.append(comparison)
    return outcomes
