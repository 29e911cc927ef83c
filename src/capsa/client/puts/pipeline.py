"""The pipeline of a put: for each batch of files, detect changes, encrypt them, claim the blocks, and commit.

While one batch is claimed and committed, the next one is compared and encoded.
"""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Iterable, Sequence
from functools import partial
from typing import TypeAlias

from msgspec import Struct
from msgspec.structs import replace

from capsa.client.catalog.versions import version_id
from capsa.client.changes.backlog import Backlog
from capsa.client.changes.detector import ChangeDetector, ChangeKind, FileStatus
from capsa.client.changes.plan import BatchPlan, PutRules
from capsa.client.claim.journal import Origin, SeenFile
from capsa.client.commit.changes import Change
from capsa.client.commit.holders import NoHolderError
from capsa.client.commit.writer import Catalog
from capsa.client.encode.pack_writer import PackWriter
from capsa.client.encode.roots import RootReader
from capsa.client.encode.sender import Draft, Sender
from capsa.client.puts.metadata import MetadataChange, MetadataUpdater
from capsa.client.scan.jobs import (
    Batches,
    Job,
    Planned,
    Preview,
    Progress,
    PutOptions,
    Stored,
    ignore_progress,
)
from capsa.core.catalog.notes import describe
from capsa.core.control.commands import Route
from capsa.core.files.pages import MTIME_MAX_NS, MTIME_MIN_NS, Kind, Shape
from capsa.errors import ChangedError, NoSpaceError
from capsa.runtime import flat_task_group, loop_time, start_task

_TRIES = 3
_GROUPED_SIZE_MAX = 64 * 1024 * 1024
"""The largest file that joins a group commit. Larger files gain nothing, and their claims could delay the group."""
_BLOCK_COST = 256
"""The approximate overhead, in bytes, of storing a file as a separate block instead of in a pack."""

_Sent: TypeAlias = Sequence[Draft | Stored]
"""The results of uploading files: a `Draft` that awaits its catalog commit, or a `Stored` with the file's error."""


class Stages(Struct, frozen=True):
    """The objects that carry out the stages of a put, from change detection to the catalog commit."""

    detector: ChangeDetector
    roots: RootReader
    metadata: MetadataUpdater
    sender: Sender
    packs: PackWriter
    catalog: Catalog
    shape: Shape


class _Batch(Struct):
    """A batch of files that were compared with the catalog."""

    plan: BatchPlan
    due: Sequence[Planned] = ()
    """The files to upload and commit with this batch, which may include deferred files of earlier batches."""
    sent: _Sent | None = None
    """For each uploaded file, its prepared catalog entry or its error; None until the files are encrypted and sent."""


class PutPipeline:
    """Runs one put: compares, encrypts, claims and commits files in overlapping batches."""

    def __init__(self, stages: Stages, options: PutOptions, progress: Progress) -> None:
        self._stages = stages
        self._catalog = stages.catalog
        self._recorder = stages.catalog.recorder
        self._options = options
        self._progress = progress
        self._rules = PutRules(options, self._recorder.owner)

    async def put(self, jobs: Iterable[Job]) -> AsyncIterator[Stored]:
        """Store files, and yield the outcome of each once it is committed. See `FileWriter.put`."""
        await self._catalog.release_stale()
        batches, backlog = Batches(jobs), Backlog()
        batch, following = await self._compare(await batches.next()), await batches.next()
        while batch.plan.jobs:
            for stored in await self._store_metadata(batch.plan):
                yield stored
            if batch.sent is None:
                planned = await self._with_policies(batch.plan.to_send)
                for stored in await self._store(backlog.take_unless_fitting(planned)):
                    yield stored
                batch.due = backlog.take_due(planned, following, loop_time())
            if not batch.due:
                outcomes, batch, following = await self._report_and_compare(batch.plan, following, batches)
                for stored in outcomes:
                    yield stored
                continue
            for stored in await self._report(batch.plan):
                yield stored
            outcomes, ahead = await self._commit_and_begin(batch, following)
            for stored in outcomes:
                yield stored
            if isinstance(ahead, BaseException):
                raise ahead
            batch, following = ahead or await self._compare(following), await batches.next()

    async def put_unlisted(self, jobs: Iterable[Job]) -> AsyncIterator[Draft | Stored]:
        """Store the contents of files durably, without adding them to the catalog.

        Yields a `Draft` with the prepared catalog entry for each stored file, and a `Stored` with the error for each
        failed file.
        """
        batches = Batches(jobs)
        while batch := await batches.next():
            sent = await self._encode([(job, self._rules.least) for job in batch])
            await self._claim([one for one in sent if isinstance(one, Draft)])
            for one in sent:
                yield one

    async def preview(self, jobs: Iterable[Job]) -> AsyncIterator[Preview]:
        """Yield what `put` would do with each file."""
        batches = Batches(jobs)
        while batch := await batches.next():
            for status in await self._stages.detector.detect(batch, self._options, once=True):
                yield self._rules.preview(status)

    # --- two batches at a time

    async def _report_and_compare(
        self, plan: BatchPlan, following: Sequence[Job], batches: Batches
    ) -> tuple[list[Stored], _Batch, list[Job]]:
        """Advance the put past a batch of files that has nothing to store, working on three batches at once.

        Returns the outcomes of the files in `plan`, the comparison of `following` with the catalog, and the files of
        the batch after that. The steps mostly wait for the node, so they overlap well.
        """
        async with flat_task_group() as group:
            reporting = group.create_task(self._report(plan))
            comparing = group.create_task(self._compare(following))
            finding = group.create_task(batches.next())
        return reporting.result(), comparing.result(), finding.result()

    async def _commit_and_begin(
        self, batch: _Batch, following: Sequence[Job]
    ) -> tuple[list[Stored], _Batch | BaseException | None]:
        """Commit a batch and, if possible, upload the next batch meanwhile; return the results of both.

        On a slow connection, both wait for many replies. They overlap only if the next batch has other paths and only
        small files, which do not delay the commit for long. A failure of one batch does not cancel the other, but if
        the disk is too full for the commit, the next batch is abandoned too.
        """
        sent = await self._encode(batch.due) if batch.sent is None else batch.sent
        paths, small = (
            {job.path for job in (*batch.plan.jobs, *(job for job, _ in batch.due))},
            self._stages.shape.inline_max,
        )
        if not following or any(job.size is None or job.size > small or job.path in paths for job in following):
            return await self._commit(batch.due, sent), None
        outcomes, ahead = await asyncio.gather(
            start_task(self._commit(batch.due, sent)), start_task(self._begin(following)), return_exceptions=True
        )
        if isinstance(outcomes, BaseException):
            if isinstance(outcomes, NoSpaceError) and isinstance(ahead, _Batch):
                await self._give_up(ahead.sent or ())
            raise outcomes
        return outcomes, ahead

    async def _begin(self, jobs: Sequence[Job]) -> _Batch:
        batch = await self._compare(jobs)
        # If few files have changed, they are not sent yet, but wait in the backlog for those of later batches.
        if 2 * len(batch.plan.to_send) > len(jobs):
            batch.due = await self._with_policies(batch.plan.to_send)
            batch.sent = await self._encode(batch.due)
        return batch

    # --- changes

    async def _compare(self, jobs: Sequence[Job]) -> _Batch:
        """Compare files with the catalog, and remember the fingerprints of unchanged ones that were read."""
        statuses = await self._stages.detector.detect(jobs, self._options) if jobs else []
        await self._catalog.journal.remember(
            [one.seen for one in statuses if one.seen and one.what is ChangeKind.UNCHANGED]
        )
        # Files that count as new may have a stored version too, because a stream is not compared before it is sent.
        if self._options.private:
            held = [
                one.version for one in statuses if one.version and one.what in (ChangeKind.UNCHANGED, ChangeKind.NEW)
            ]
            files = [version for version in held if version.kind is Kind.FILE]
            plain = {version.key for version in files} - await self._stages.roots.find_private(files)
            statuses = [replace(one, not_private=True) if one.job.path in plain else one for one in statuses]
        return _Batch(self._rules.plan(statuses))

    async def _report(self, plan: BatchPlan) -> list[Stored]:
        """Return the outcomes of the files that are unchanged or refused."""
        unchanged = await self._catalog.describe(plan.unchanged)
        for stored in unchanged:
            self._progress(stored.size)
        return [
            replace(one, metadata_changed=True) if one.path in plan.touched else one for one in unchanged
        ] + plan.refused

    async def _with_policies(self, statuses: Sequence[FileStatus]) -> list[Planned]:
        """Pair each file with its storage policy.

        By default, a file whose previous version is private stays private.
        """
        private = await self._find_private(statuses) if self._options.private is None else set()
        return [
            (one.job, self._rules.policy(one, private=self._options.private or one.job.path in private))
            for one in statuses
        ]

    async def _find_private(self, statuses: Sequence[FileStatus]) -> set[str]:
        """Return the paths of the files whose previous version is private, or is unreadable and may be private."""
        roots = self._stages.roots
        private, unreadable = await roots.judge_privacy(
            [before for one in statuses if (before := one.version or one.hidden)]
        )
        for one in statuses:
            # An ordinary file that is stored again must get the same blocks, which its caps and snapshots refer to.
            is_same = one.what in (ChangeKind.UNCHANGED, ChangeKind.LOST) and one.job.repeatable
            if (
                one.job.path in unreadable
                and is_same
                and one.version
                and await roots.is_plain_form_of(one.job, one.version)
            ):
                unreadable.remove(one.job.path)
        roots.note_assumed_private(unreadable)
        return private | unreadable

    async def _store_metadata(self, plan: BatchPlan) -> list[Stored]:
        """Store new times, permissions and attributes; a file with missing blocks is sent again."""
        changes = [
            MetadataChange(
                describe(one.version, one.job.attributes), one.metadata, self._rules.policy(one), one.job.place
            )
            for one in plan.to_redate
            # The updater fetches all blocks to the local node at once. If they may not fit, the file is read again.
            if one.version and one.metadata and (self._options.local_copy or one.version.blocks == 1)
        ]
        stored = await self._stages.metadata.store(changes, self._options.route)
        for one in stored.values():
            self._progress(one.size)
        left = await self._with_policies([one for one in plan.to_redate if one.job.path not in stored])
        outcomes = [*stored.values(), *await self._store(left)]
        if plan.to_note:
            await self._catalog.note(plan.to_note)
        return outcomes

    # --- encode, claim and commit

    async def _store(self, jobs: Sequence[Planned]) -> list[Stored]:
        return await self._commit(jobs, await self._encode(jobs)) if jobs else []

    async def _encode(self, jobs: Sequence[Planned], *, is_repeat: bool = False) -> _Sent:
        """Encrypt and send files. Retry once if the local node loses their blocks before they are claimed."""
        pack = self._stages.packs.send if await self._should_pack([job for job, _ in jobs]) else None
        send, options = partial(self._stages.sender.send, jobs, pack=pack), self._options
        # Blocks that go directly to a target are lost if its disk is unplugged, and the file must then be read again.
        has_safer_route = options.route is Route.TARGETS and not options.is_disk_full
        safe = replace(options, route=Route.HOME) if has_safer_route else options
        if is_repeat or not _are_repeatable(jobs):
            options = safe
        try:
            return await send(options, ignore_progress if is_repeat else self._progress)
        except ChangedError:
            if not _are_repeatable(jobs):
                raise
            return await send(safe, ignore_progress)

    async def _should_pack(self, jobs: Sequence[Job]) -> bool:
        """Whether to store these files in packs.

        A backup always does, unless the settings forbid it. The files of a put must be large enough together to be
        worth a pack.
        """
        if self._options.movable:
            return await self._recorder.may_pack()
        size = sum(_BLOCK_COST + (self._stages.shape.pack_size if job.size is None else job.size) for job in jobs)
        return size > self._stages.shape.pack_size_min and await self._recorder.may_pack()

    async def _claim(self, drafts: Sequence[Draft]) -> None:
        """Sign and commit the claims on the files' blocks that are not claimed yet."""
        await self._recorder.signer.commit_all([draft.claim for draft in drafts], wait=self._options.wait)

    async def _commit(self, jobs: Sequence[Planned], sent: _Sent) -> list[Stored]:
        """Claim and commit uploaded files. Upload them again if another local command has released them meanwhile.

        Encryption gives the same blocks, and the index finds packs, so nothing is sent twice.
        """
        for _ in range(_TRIES - 1):
            try:
                return await self._commit_once(jobs, sent)
            except ChangedError:
                if not _are_repeatable(jobs):
                    raise
                sent = await self._encode(jobs, is_repeat=True)
        return await self._commit_once(jobs, sent)

    async def _commit_once(self, jobs: Sequence[Planned], sent: _Sent) -> list[Stored]:
        failed, drafts = (
            [one for one in sent if isinstance(one, Stored)],
            [one for one in sent if isinstance(one, Draft)],
        )
        if not drafts:
            return failed
        await self._catalog.journal.remember_plain([one.entry for one in drafts if not one.policy.private])
        if self._may_join_group(drafts):
            drafts[0].is_upload = True
            return [*failed, _outcome(drafts[0], await self._catalog.add_in_group(self._change_of(drafts[0])), set())]
        if self._options.needs_holder and not await self._recorder.signer.stage([one.claim for one in drafts]):
            await self._give_up(sent)
            return failed + [Stored(one.path, error=NoHolderError(one.path)) for one in drafts]
        try:
            await self._claim(drafts)
            noted = await self._announce_origins(jobs, drafts)
            added = [*zip(drafts, await self._catalog.add([*map(self._change_of, drafts)]), strict=True)]
            seen = [SeenFile(one.path, one.fingerprint, new.id) for one, (_, new) in added if one.fingerprint and new]
            await self._catalog.journal.remember(seen)
        except NoSpaceError:
            await self._give_up(sent)
            raise
        await self._give_up([draft for draft, (stored, _) in added if isinstance(stored.error, NoHolderError)])
        return failed + [_outcome(draft, stored, noted) for draft, (stored, _) in added]

    def _may_join_group(self, drafts: Sequence[Draft]) -> bool:
        """Whether to leave the claim and the commit to a group commit. That is done for one new or changed file."""
        if self._catalog.join_group is None or not self._options.wait or len(drafts) != 1:
            return False
        entry, before = drafts[0].entry, drafts[0].policy.follows
        is_new = before is None or before.digest != entry.digest
        return is_new and entry.size <= _GROUPED_SIZE_MAX and bool(drafts[0].claim.unsigned)

    async def _announce_origins(self, jobs: Sequence[Planned], drafts: Sequence[Draft]) -> set[str]:
        """Record from where on disk the new versions were read, so that a later backup can mirror their deletion.

        This precedes the commit, so the records of changed files must be confirmed after it. Returns the paths of the
        new files, whose records are already final.
        """
        places = {job.path: job.place for job, _ in jobs if not job.folder_metadata}
        origins = [Origin(one.path, version_id(one.entry), place) for one in drafts if (place := places.get(one.path))]
        current = {job.path: version_id(policy.follows) for job, policy in jobs if policy.follows}
        return await self._catalog.journal.announce_origins(origins, current)

    def _change_of(self, draft: Draft) -> Change:
        is_beside = draft.policy.beside == draft.entry.digest
        further = self._options.new_version or is_beside or draft.entry.is_folder_metadata
        return self._catalog.put(draft, further=further, new_metadata=draft.policy.new_metadata or is_beside)

    async def _give_up(self, sent: _Sent) -> None:
        await self._recorder.signer.give_up([draft.claim.id for draft in sent if isinstance(draft, Draft)])


def _outcome(draft: Draft, stored: Stored, noted_origins: set[str]) -> Stored:
    """Add to a file's outcome the facts from reading it, such as that it was growing or had an invalid time."""
    if stored.error is not None:
        return stored
    before, is_new = draft.policy.follows, not stored.unchanged
    return replace(
        stored,
        redated=is_new and draft.entry.mtime_ns in (MTIME_MIN_NS, MTIME_MAX_NS),
        is_origin_noted=stored.first_claim == draft.entry.id and stored.path in noted_origins,
        growing=is_new and draft.growing,
        metadata_changed=draft.policy.new_metadata and before is not None and before.digest == draft.entry.digest,
    )


def _are_repeatable(jobs: Sequence[Planned]) -> bool:
    return all(job.repeatable for job, _ in jobs)
