"""Put files: the module to read first.

A put is chunk → seal → address → claim → place → send → record. `Sender` does the first three and hands blocks to the
home's node, which places and sends them; `Signer` claims, `Catalog` records. Reading is in `capsa.client.gets.reader`.
"""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Iterable, Sequence
from typing import TypeAlias

from msgspec import Struct
from msgspec.structs import replace

from capsa.client.bin.restorer import BinRestorer
from capsa.client.catalog.contents import LastingPages
from capsa.client.catalog.current import Owner
from capsa.client.catalog.recorder import Recorder
from capsa.client.catalog.removal import Remover
from capsa.client.catalog.writer import Catalog, NewVersion, exists_already
from capsa.client.copies.counts import ask_copies
from capsa.client.files.moves import Mover
from capsa.client.link import HomeLink
from capsa.client.packs.writer import PackWriter
from capsa.client.puts.backlog import Backlog
from capsa.client.puts.changes import ChangeDetector, FileStatus, What
from capsa.client.puts.jobs import (
    Batches,
    Job,
    Planned,
    Preview,
    Progress,
    PutOptions,
    StoragePolicy,
    Stored,
    ignore_progress,
)
from capsa.client.puts.journal import Journal, SeenFile
from capsa.client.puts.metadata import MetadataChange, MetadataUpdater, RootReader
from capsa.client.puts.sender import Draft, Sender
from capsa.client.puts.shedder import Shedder
from capsa.client.puts.upload import Signer
from capsa.core.catalog.entries import VersionEntry
from capsa.core.catalog.labels import NO_LABELS, labels_of
from capsa.core.catalog.notes import attributes_of, describe
from capsa.core.files.attributes import look_alike
from capsa.core.files.pages import DEFAULT_SHAPE, MTIME_MAX_NS, MTIME_MIN_NS, Kind, Shape
from capsa.errors import CapsaError, ChangedError, NoSpaceError
from capsa.runtime import Clock, Entropy, Workers, flat_task_group, loop_time

_PLAIN = PutOptions()
_TRIES = 3
_BLOCK_COST = 256
"""About the bytes that a block of its own takes beside a file's content."""

_Sent: TypeAlias = Sequence[Draft | Stored]
"""Files that were sent, to be recorded, and those that failed."""


class _Begun(Struct, frozen=True):
    """A batch of files: their statuses and, if they were sent already, the outcomes."""

    statuses: list[FileStatus]
    sent: _Sent | None = None


class Files:
    """Puts an owner's files through the home's node."""

    def __init__(
        self,
        link: HomeLink,
        owner: Owner,
        *,
        workers: Workers,
        clock: Clock,
        entropy: Entropy,
        shape: Shape = DEFAULT_SHAPE,
        packs: bool = False,
        pages: LastingPages | None = None,
    ) -> None:
        """With `packs`, write these and compact pages once those who are to read them can. `pages` is a cache."""
        self._link = link
        self._owner = owner
        self.device = owner.device
        self.workers = workers
        self.clock = clock
        self.entropy = entropy
        self.shape = shape
        self._signer = Signer(link, owner.keys.signing, owner.network, owner.device)
        self.recorder = recorder = Recorder(
            link, owner, self._signer, clock=clock, entropy=entropy, packs=packs, pages=pages
        )
        self.catalog = Catalog(recorder, shape=shape)
        self.journal = Journal(link, owner.keys, entropy)
        self.remover = Remover(recorder, self.journal)
        self.restorer = BinRestorer(recorder, self.catalog, self.journal, shape=shape)
        roots = RootReader(link, workers=workers, shape=shape)
        self._detector = ChangeDetector(self.catalog, self.journal, roots, workers=workers, clock=clock)
        self.metadata = MetadataUpdater(
            link,
            self.journal,
            roots,
            self.restorer,
            convergence=owner.keys.convergence,
            workers=workers,
            clock=clock,
            entropy=entropy,
        )
        self.mover = Mover(recorder, self.journal, roots, self.metadata, workers=workers, entropy=entropy, shape=shape)
        self.shedder = Shedder(recorder, self.metadata)
        self._sender = Sender(link, self._signer, self.journal, self.shedder, workers=workers, clock=clock, shape=shape)
        self._packs = PackWriter(recorder, self._sender, self.shedder, workers=workers, entropy=entropy, shape=shape)

    def put(
        self,
        jobs: Iterable[Job],
        options: PutOptions = _PLAIN,
        *,
        progress: Progress = ignore_progress,
    ) -> AsyncIterator[Stored]:
        """Store files; yield the outcome of each once it is durable and recorded.

        A file that fails yields its error and does not stop the rest; an error of the node or of the catalog ends all.
        A repeat continues an interrupted put. `jobs` are read at most two batches ahead. A few changed files among many
        come later than their neighbours (`Backlog`).
        """
        if options.local_copy:
            return self._put(jobs, options, progress)
        return self.shedder.put(self._put, jobs, options, progress)

    async def _put(self, jobs: Iterable[Job], options: PutOptions, progress: Progress) -> AsyncIterator[Stored]:
        wanted = self._wanted(options)
        await self.catalog.release_stale()
        batches = Batches(jobs)
        begun, batch = _Begun(await self._detect(await batches.next(), options)), await batches.next()
        backlog = Backlog()
        while begun.statuses:
            statuses, ahead = begun.statuses, None
            for stored in await self._store_metadata(statuses, options, progress):
                yield stored
            unchanged = [
                status.version
                for status in statuses
                if status.version and _is_kept(status, wanted, self._owner) and not _has_new_metadata(status, options)
            ]
            other = {status.job.key for status in statuses if _looks_different(status)}
            await self._store_attributes(statuses, options)
            to_send = await self._to_send(statuses, options)
            if begun.sent is None:  # else the batch before took all that waited
                for outcome in await self._send_and_store(backlog.take_unless_fitting(to_send), options, progress):
                    yield outcome
                to_send = backlog.take_due(to_send, batch, loop_time())
            if to_send:
                described = await self._describe(unchanged)
            else:  # the catalog does not change, so the next batch can be compared with it already
                described, ahead, batch = await self._describe_and_detect(unchanged, batch, batches, options)
            for stored in described:
                progress(stored.size)
                yield replace(stored, metadata_changed=True) if stored.key in other else stored
            for status in statuses:
                if (error := _refusal(status, options)) is not None:
                    yield Stored(status.job.key, error=error)
            if to_send:
                sent = await self._send(to_send, options, progress) if begun.sent is None else begun.sent
                if self._may_go_ahead(batch, [*(one.job for one in statuses), *(job for job, _ in to_send)]):
                    outcomes, later = await self._store_and_begin(to_send, sent, batch, options, progress)
                else:
                    outcomes, later = await self._store(to_send, sent, options, progress), None
                for outcome in outcomes:
                    yield outcome
                if isinstance(later, BaseException):
                    raise later
                ahead = later or _Begun(await self._detect(batch, options))
                batch = await batches.next()
            assert ahead is not None
            begun = ahead

    async def put_unlisted(
        self, jobs: Iterable[Job], options: PutOptions, progress: Progress
    ) -> AsyncIterator[Draft | Stored]:
        """Send and claim files without adding them to the catalog; yield a draft or the error of each."""
        batches, policy = Batches(jobs), self._wanted(options)
        while batch := await batches.next():
            sent = await self._send([(job, policy) for job in batch], options, progress)
            drafts = [one for one in sent if isinstance(one, Draft)]
            durable = iter(await self._commit(drafts, options) if drafts else ())
            for one in sent:
                yield replace(one, durable=min(one.durable, next(durable))) if isinstance(one, Draft) else one

    async def preview(self, jobs: Iterable[Job], options: PutOptions = _PLAIN) -> AsyncIterator[Preview]:
        """Yield what a put would do with each file. Reads files only if necessary; sends and writes nothing.

        A file under a new key may turn out to be unreadable only when it is put, but a missing one is reported.
        """
        batches = Batches(jobs)
        while batch := await batches.next():
            for status in await self._detector.detect(batch, reread=options.reread, once=True):
                error = _refusal(status, options)
                size = status.version.size if status.version and _is_same(status) else status.job.size
                what = status.what.value if status.what else None
                yield Preview(status.job.key, size or 0, what, error, _looks_different(status))

    # --- what is there already

    async def _detect(self, batch: Sequence[Job], options: PutOptions) -> list[FileStatus]:
        """Return the status of each file, and remember the fingerprints of unchanged files that were read."""
        if not batch:
            return []
        statuses = await self._detector.detect(batch, reread=options.reread)
        await self.journal.remember([status.seen for status in statuses if status.seen and _is_same(status)])
        if not options.private:
            return statuses
        # A stream is not compared before it is sent: it counts as new.
        held = [one.version for one in statuses if one.version and one.what in (What.UNCHANGED, What.NEW)]
        files = [version for version in held if version.kind is Kind.FILE]
        plain = {version.key for version in files} - await self.metadata.find_private(files)
        return [replace(one, not_private=True) if one.job.key in plain else one for one in statuses]

    async def _describe_and_detect(
        self, unchanged: Sequence[VersionEntry], batch: Sequence[Job], batches: Batches, options: PutOptions
    ) -> tuple[list[Stored], _Begun, list[Job]]:
        """Describe unchanged files, detect changes in a batch and find the next one at once: all wait for the node."""
        async with flat_task_group() as group:
            describing = group.create_task(self._describe(unchanged))
            detecting = group.create_task(self._detect(batch, options))
            finding = group.create_task(batches.next())
        return describing.result(), _Begun(detecting.result()), finding.result()

    async def _describe(self, versions: Sequence[VersionEntry]) -> list[Stored]:
        """Return the outcomes for stored versions, with their copies as last known."""
        return [
            Stored.kept(one.version, self.catalog.under_replicated.pop(one.version.claim, one))
            for one in await ask_copies(self._link, versions, home=self._owner.device)
        ]

    # --- sending and recording

    def _wanted(self, options: PutOptions) -> StoragePolicy:
        """Return the least copies and retention that an existing version must have to stay as it is."""
        copies = self._owner.copies if options.copies is None else options.copies
        return StoragePolicy(copies, max(0, options.retain_until - options.retain_slack))

    async def _to_send(self, statuses: Sequence[FileStatus], options: PutOptions) -> list[Planned]:
        wanted = self._wanted(options)
        sent = [
            status
            for status in statuses
            if _refusal(status, options) is None
            and (
                _is_packed(status) if _has_new_metadata(status, options) else not _is_kept(status, wanted, self._owner)
            )
        ]
        return await self._with_policies(sent, options)

    async def _with_policies(self, statuses: Sequence[FileStatus], options: PutOptions) -> list[Planned]:
        """Return how to keep each file. One that follows a private version is private, unless the options say no."""
        wanted = self._wanted(options)
        before = [status.version for status in statuses if status.version and options.private is None]
        private = await self.metadata.find_private(before)
        return [
            (
                one.job,
                replace(
                    _at_least(one, wanted, options),
                    private=options.private or one.job.key in private,
                    new_metadata=_has_new_metadata(one, options),
                ),
            )
            for one in statuses
        ]

    async def _store_metadata(
        self, statuses: Sequence[FileStatus], options: PutOptions, progress: Progress
    ) -> list[Stored]:
        """Add versions for files with only a new time or new permissions; send those with missing blocks again.

        Packed ones are left to `_to_send`: they are read again, and their chunks are recognised.
        """
        wanted = self._wanted(options)
        changed = [status for status in statuses if _has_new_metadata(status, options) and not _is_packed(status)]
        changes = [
            MetadataChange(
                describe(status.version, status.job.attributes), status.metadata, _at_least(status, wanted, options)
            )
            for status in changed
            # The updater brings all blocks home at once. If they may not fit, the file is read again instead.
            if status.version and status.metadata and (options.local_copy or status.version.blocks == 1)
        ]
        stored = await self.metadata.store(changes) if changes else {}
        for one in stored.values():
            progress(one.size)
        left = await self._with_policies([status for status in changed if status.job.key not in stored], options)
        return [*stored.values(), *await self._send_and_store(left, options, progress)]

    async def _store_attributes(self, statuses: Sequence[FileStatus], options: PutOptions) -> None:
        """Record the attributes of files in which nothing else differs; those of folders are always renewed."""
        same = (one for one in statuses if _is_same(one) and one.metadata is None and one.job.attributes)
        if changed := [
            describe(one.version, one.job.attributes)
            for one in same
            if one.version and one.job.attributes != attributes_of(one.version) and labels_of(one.version) is NO_LABELS
            if options.new_version or one.job.folder_metadata
        ]:
            await self.catalog.note(changed)

    async def _send(self, jobs: Sequence[Planned], options: PutOptions, progress: Progress) -> _Sent:
        """Send files; once more if the home lost their blocks before they were claimed."""
        pack = self._packs.send if await self._packs_them([job for job, _ in jobs], options) else None
        try:
            return await self._sender.send(jobs, options, progress, pack)
        except ChangedError:
            if not _are_repeatable(jobs):
                raise
            return await self._sender.send(jobs, options, ignore_progress, pack)

    async def _packs_them(self, jobs: Sequence[Job], options: PutOptions) -> bool:
        """Whether files are packed. The caps of a put go to anybody, and what is less than a pack is not worth one."""
        if options.movable:
            return (await self.recorder.forms()).for_owner
        size = sum(_BLOCK_COST + (self.shape.pack_size if job.size is None else job.size) for job in jobs)
        return size > self.shape.pack_size_min and (await self.recorder.forms()).for_members

    def _may_go_ahead(self, batch: Sequence[Job], before: Sequence[Job]) -> bool:
        """Whether a batch may be sent while the one before it is recorded.

        This is so for small files, which do not delay others for long, with other keys than those of the batch before.
        """
        if not batch or any(job.size is None or job.size > self.shape.inline_max for job in batch):
            return False
        return {job.key for job in batch}.isdisjoint(job.key for job in before)

    async def _store_and_begin(
        self,
        jobs: Sequence[Planned],
        sent: _Sent,
        batch: Sequence[Job],
        options: PutOptions,
        progress: Progress,
    ) -> tuple[list[Stored], _Begun | BaseException]:
        """Record what was sent while the next batch is sent: on a slow line both wait for many answers.

        A failure of one does not end the other. If there was no room to record this batch, the next one is given up,
        too.
        """
        storing, beginning = await asyncio.gather(
            self._store(jobs, sent, options, progress), self._begin(batch, options, progress), return_exceptions=True
        )
        if isinstance(storing, BaseException):
            if isinstance(storing, NoSpaceError) and isinstance(beginning, _Begun):
                await self._give_up(beginning.sent or ())
            raise storing
        return storing, beginning

    async def _begin(self, batch: Sequence[Job], options: PutOptions, progress: Progress) -> _Begun:
        statuses = await self._detect(batch, options)
        to_send = await self._to_send(statuses, options)
        are_many = 2 * len(to_send) > len(statuses)  # a few are left to the backlog
        return _Begun(statuses, await self._send(to_send, options, progress) if are_many else None)

    async def _send_and_store(self, jobs: Sequence[Planned], options: PutOptions, progress: Progress) -> list[Stored]:
        return await self._store(jobs, await self._send(jobs, options, progress), options, progress) if jobs else []

    async def _store(
        self, jobs: Sequence[Planned], sent: _Sent, options: PutOptions, progress: Progress
    ) -> list[Stored]:
        """Record what was sent; send it again if another command of this home gave up one of these puts meanwhile.

        Encryption gives the same blocks, and the index finds packs, so nothing is sent twice.
        """
        for _ in range(_TRIES - 1):
            try:
                return await self._store_once(sent, options)
            except ChangedError:
                if not _are_repeatable(jobs):
                    raise
                sent = await self._send(jobs, options, ignore_progress)
        return await self._store_once(sent, options)

    async def _store_once(self, sent: _Sent, options: PutOptions) -> list[Stored]:
        failed = [outcome for outcome in sent if isinstance(outcome, Stored)]
        try:
            return failed + await self._record([draft for draft in sent if isinstance(draft, Draft)], options)
        except NoSpaceError:
            await self._give_up(sent)
            raise

    async def _give_up(self, sent: _Sent) -> None:
        await self._signer.give_up([draft.item.claim for draft in sent if isinstance(draft, Draft)])

    async def _commit(self, drafts: Sequence[Draft], options: PutOptions) -> list[int]:
        """Claim the blocks that no part claims yet; return the durable copies of each file."""
        after = max(draft.parts for draft in drafts)
        has_old_holders = any(draft.packing for draft in drafts) and not (await self.recorder.forms()).for_members
        commit = self._signer.commit_leads_first if has_old_holders else self._signer.commit_all
        return await commit([draft.item for draft in drafts], number=after, wait=options.wait)

    async def _record(self, drafts: Sequence[Draft], options: PutOptions) -> list[Stored]:
        """Commit the claims, add all files to the catalog, and publish the head."""
        if not drafts:
            return []
        durable = await self._commit(drafts, options)
        versions = [
            NewVersion(
                draft.entry,
                min(draft.durable, count),
                further=options.new_version or draft.policy.beside == draft.file.digest,
                new_metadata=draft.policy.new_metadata or draft.policy.beside == draft.file.digest,
            )
            for draft, count in zip(drafts, durable, strict=True)
        ]
        added = await self.catalog.add(versions)
        await self.journal.remember(
            [
                SeenFile(draft.key, draft.file.fingerprint, entry.id)
                for draft in drafts
                if draft.file.fingerprint and isinstance(entry := added.entries[draft.key], VersionEntry)
            ]
        )
        return [
            await self._outcome(draft, added.entries[draft.key], min(draft.durable, count), added.known_by)
            for draft, count in zip(drafts, durable, strict=True)
        ]

    async def _outcome(
        self, draft: Draft, entered: VersionEntry | CapsaError, durable: int, known_by: int | None
    ) -> Stored:
        if isinstance(entered, CapsaError):
            return Stored(draft.key, error=entered)
        before = draft.policy.follows
        is_touched = draft.policy.new_metadata and before is not None and before.digest == draft.file.digest
        if entered.claim != draft.item.claim:  # another put of the same bytes was first
            return replace((await self._describe([entered]))[0], metadata_changed=is_touched)
        return replace(
            Stored.of(entered, durable, known_by, new_bytes=draft.new_bytes),
            redated=entered.mtime_ns in (MTIME_MIN_NS, MTIME_MAX_NS),
            growing=draft.file.growing,
            metadata_changed=is_touched,
        )


def _are_repeatable(jobs: Sequence[Planned]) -> bool:
    return all(job.repeatable for job, _ in jobs)


def _is_packed(status: FileStatus) -> bool:
    return status.version is not None and status.version.packing is not None


def _is_same(status: FileStatus) -> bool:
    """Whether the key holds these bytes."""
    return status.what is What.UNCHANGED and status.version is not None


def _looks_different(status: FileStatus) -> bool:
    """Whether the key holds these bytes, but with another time, other permission bits or other attributes."""
    if status.metadata is not None or status.version is None or not _is_same(status):
        return status.metadata is not None
    return not look_alike(status.job.attributes, attributes_of(status.version))


def _has_new_metadata(status: FileStatus, options: PutOptions) -> bool:
    """Whether nothing but its time or permission bits make it a new version; those of folders are always renewed."""
    renews = options.new_version or status.job.folder_metadata
    return renews and status.metadata is not None and _is_same(status) and not status.not_private


def _is_kept(status: FileStatus, wanted: StoragePolicy, owner: Owner) -> bool:
    """Whether its key has these bytes with at least as many copies, for as long, and as private."""
    version = status.version
    if version is None or not _is_same(status) or status.not_private:
        return False
    return wanted.copies <= owner.copies_of(version.copies) and wanted.retain_until <= version.retain_until


def _at_least(status: FileStatus, wanted: StoragePolicy, options: PutOptions) -> StoragePolicy:
    """Return how to keep a file: no worse than the same bytes before; by default in as many copies as its key has."""
    version = status.version
    if version is None:
        return StoragePolicy(wanted.copies, options.retain_until)
    copies = max(wanted.copies, version.copies) if _is_same(status) or options.copies is None else wanted.copies
    retained = version.retain_until if status.what in (What.UNCHANGED, What.LOST) else 0
    beside = version.digest if status.not_private else None
    return StoragePolicy(copies, max(options.retain_until, retained), beside=beside, follows=version)


def _refusal(status: FileStatus, options: PutOptions) -> CapsaError | None:
    """Return why a file is not stored, as far as this is known before it is opened; None if it is."""
    if status.what is What.CHANGED and not options.new_version:
        return exists_already(status.job.key)
    return status.error
