"""Restore removed versions from the bin: claim their blocks again, and add new entries to the catalog.

Nothing is encrypted again. The local node verifies the blocks that it has, and fetches the others. A version is claimed
only when the local node has all its blocks.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Sequence
from contextlib import aclosing, suppress
from functools import partial
from typing import Final, TypeAlias

from msgspec import Struct
from msgspec.structs import replace

from capsa.advice import at_terminal
from capsa.client.claim.signer import OpenClaim
from capsa.client.commit.changes import NewVersion
from capsa.client.commit.folders import folders_around
from capsa.client.commit.recorder import CatalogTransaction
from capsa.client.commit.writer import Catalog
from capsa.client.files.blocks import BlockInfo, blocks_of
from capsa.client.scan.jobs import Progress, Stored, ignore_progress
from capsa.core.batches import batched
from capsa.core.catalog.entries import VersionEntry
from capsa.core.catalog.labels import end_of_retention
from capsa.core.catalog.lookup import PathStatus
from capsa.core.catalog.moves import is_shared
from capsa.core.catalog.notes import copy_version, with_packing
from capsa.core.catalog.view import PathView
from capsa.core.control.claims import RESTORED_BLOCKS_MAX, BlocksRestored, RestoreBlocks
from capsa.core.files.pages import DEFAULT_SHAPE, Shape
from capsa.core.ids import BlockId, ClaimId, format_block_id
from capsa.errors import CapsaError, ChangedError, IntegrityError, NotFoundError, RefusedError, UnreachableError
from capsa.runtime import flat_task_group

RESTORED_MAX: Final = 1000
"""The maximum number of versions that are restored in one catalog commit."""
_TRIES: Final = 3
_AT_ONCE: Final = 2
"""The maximum number of concurrent requests for blocks, which the node holds in memory."""
_AS: Final = at_terminal("Restore it under another path with --as.")

_Condition: TypeAlias = Callable[[PathView, VersionEntry], bool]


class RestoreRequest(Struct, frozen=True):
    """A removed version of a file, and the stored path to restore it to."""

    version: VersionEntry
    path: str


class PendingRestore(Struct):
    """The state of one file version while it is being restored."""

    version: VersionEntry
    path: str
    claim: OpenClaim
    fetched: int = 0
    """The number of bytes that were fetched from other nodes."""
    error: CapsaError | None = None
    further: bool = False
    """Whether the version may be added although its path already has other versions."""
    new_metadata: bool = False
    """Whether the version is added even if its path already has a version with the same content."""
    root_size: int = 0
    """For a version with a single block, the size of that block in bytes; 0 until the local node has it."""

    @property
    def entry(self) -> VersionEntry:
        """The new catalog entry for the restored version."""
        return copy_version(self.version, self.path, self.claim.id, self.claim.retain_until)

    @property
    def root(self) -> BlockId:
        return BlockId(self.version.root)

    def lacks(self, info: BlockInfo, *, lost: bool) -> None:
        """Mark this restore as failed because a block is missing, unless it has failed already.

        `lost` is true if no node has the block, and false if a node that does not answer may have it.
        """
        if self.error is not None:
            return
        what = f"{self.path} cannot be restored"
        if not lost:
            what += f" now: no node that answers has block {format_block_id(info.block)}."
            self.error = UnreachableError(what, "Run the command again when more nodes are running.")
        elif info.block == self.root:
            self.error = NotFoundError(
                f"{self.path} is no longer in the bin: no node has its first block.",
                at_terminal("`capsa bin list` shows what can still be restored, such as other versions."),
            )
        else:
            where = f" (bytes {info.start:,} to {info.stop - 1:,})" if info.stop else ""
            what += f": block {format_block_id(info.block)}{where} is lost: no node has it."
            self.error = IntegrityError(what, at_terminal("`capsa bin list` shows its other versions."))


class _IncompleteError(CapsaError):
    """Stops the walk through a file's tree after a missing block was recorded as the error of its restore."""


class BinRestorer:
    """Restores removed file versions through the local node."""

    def __init__(self, catalog: Catalog, *, shape: Shape = DEFAULT_SHAPE) -> None:
        self._recorder = recorder = catalog.recorder
        self._link = recorder.link
        self._signer = recorder.signer
        self._clock = recorder.clock
        self._catalog = catalog
        self._journal = catalog.journal
        self._shape = shape

    async def restore(self, wanted: Sequence[RestoreRequest], progress: Progress = ignore_progress) -> list[Stored]:
        """Restore up to `RESTORED_MAX` removed versions to distinct paths, and return the outcomes in order.

        `progress` is called with numbers of plaintext bytes. A path that already has the same content is left
        unchanged. A retry reuses the blocks that were fetched before.

        A version that fails leaves no catalog entry, and does not stop the others. Its error is `RefusedError` if the
        path has other content, `NotFoundError` if no node has its root block, `IntegrityError` if other blocks are
        lost, and `UnreachableError` if nodes that do not answer may have the missing blocks.
        """
        stored = await self._try_to_restore(wanted, progress)
        await self._restore_folders(stored)
        return stored

    async def bring_back(self, wanted: Sequence[RestoreRequest], progress: Progress = ignore_progress) -> list[Stored]:
        """Make earlier versions, such as those in a snapshot, the newest versions of their paths.

        Unlike `restore`, this accepts paths that now have other content.
        """
        stored = await self._restore_as_newest(wanted, progress, further=True)
        await self._restore_folders(stored)
        return stored

    async def put_on_top(self, wanted: Sequence[RestoreRequest], progress: Progress) -> list[Stored]:
        """Make earlier versions the newest versions of their paths, even if only times or permissions differ.

        The metadata of their parent folders is not restored.
        """
        restoring = [replace(one, new_metadata=True) for one in await self._open_as_newest(wanted)]
        return await self.finish(restoring, progress)

    async def reinstate(
        self,
        wanted: Sequence[RestoreRequest],
        progress: Progress = ignore_progress,
        *,
        only_if: _Condition | None = None,
    ) -> list[Stored]:
        """Restore versions, given oldest first, to their original positions in the history of their paths.

        Several versions may have the same path, and newer versions of a path remain current. A version is skipped if
        `only_if` returns false for it at the time of the commit.
        """
        restoring = await self._open(wanted)
        whole = await self._claim_all(restoring, progress)
        stored = await self._recorder.transact(partial(_reinstate, whole, only_if)) if whole else []
        return [*(Stored(one.path, error=one.error) for one in restoring if one.error is not None), *stored]

    async def fetch(self, versions: Sequence[VersionEntry], progress: Progress) -> None:
        """Copy all available blocks of the versions to the local node, which keeps unclaimed blocks for some days."""
        claim = self._recorder.new_claim()
        await self._gather_all(
            [PendingRestore(one, one.key, OpenClaim(claim, one.copies)) for one in versions], progress
        )

    async def _try_to_restore(self, wanted: Sequence[RestoreRequest], progress: Progress) -> list[Stored]:
        for _ in range(_TRIES - 1):
            try:
                return await self._restore(wanted, progress)
            except ChangedError, NotFoundError:
                # Another command has restored one of the files meanwhile, or has emptied the bin.
                pass
            progress = ignore_progress
        return await self._restore(wanted, progress)

    async def _restore_folders(self, stored: Sequence[Stored]) -> None:
        """Restore the times and permissions of folders that were removed with their last files."""
        with suppress(ChangedError, NotFoundError):
            folders = folders_around([one.path for one in stored if one.error is None])
            views = await (await self._catalog.contents()).look_up_all(folders)
            gone = [view.removed_metadata[0] for view in views.values() if view.removed_metadata and not view.metadata]
            for batch in batched(gone, RESTORED_MAX):
                await self._restore_as_newest(
                    [RestoreRequest(version, version.key) for version in batch], ignore_progress
                )

    async def _restore(self, wanted: Sequence[RestoreRequest], progress: Progress) -> list[Stored]:
        path_statuses = await (await self._catalog.contents()).survey(one.path for one in wanted)
        outcomes: dict[str, Stored] = {}
        returning: list[RestoreRequest] = []
        for one in wanted:
            current = path_statuses[one.path].current
            if (refusal := _refusal(one, path_statuses[one.path])) is not None:
                outcomes[one.path] = Stored(one.path, error=refusal)
            elif current is not None:
                [outcomes[one.path]] = await self._catalog.describe([current])
            else:
                returning.append(one)
        if returning:
            outcomes.update({stored.path: stored for stored in await self._restore_as_newest(returning, progress)})
        return [outcomes[one.path] for one in wanted]

    async def _restore_as_newest(
        self, wanted: Sequence[RestoreRequest], progress: Progress, *, further: bool = False
    ) -> list[Stored]:
        return await self.finish(
            [replace(one, further=further) for one in await self._open_as_newest(wanted)], progress
        )

    async def _open_as_newest(self, wanted: Sequence[RestoreRequest]) -> list[PendingRestore]:
        """Begin to restore versions as new writes, which get the default retention of their buckets."""
        path_statuses = await (await self._catalog.contents()).survey(one.path for one in wanted)
        restoring = await self._open(wanted)
        for one in restoring:
            if not one.version.is_folder_metadata:
                until = end_of_retention(path_statuses[one.path].retention, self._clock.now())
                one.claim.retain_until = max(one.claim.retain_until, until)
        return restoring

    async def _open(self, wanted: Sequence[RestoreRequest]) -> list[PendingRestore]:
        claims = await self._journal.open_again([(one.path, one.version.claim) for one in wanted])
        restoring = []
        for one, claim in zip(wanted, claims, strict=True):
            until = one.version.retain_until if one.version.retain_until > self._clock.now() else 0
            restoring.append(PendingRestore(one.version, one.path, OpenClaim(claim, one.version.copies, until)))
        return restoring

    async def finish(self, restoring: Sequence[PendingRestore], progress: Progress = ignore_progress) -> list[Stored]:
        """Finish restoring removed file versions: fetch and claim (pin) their blocks, and add them to the catalog.

        Returns the outcomes, with the failures first. The caller must have recorded the claims in the crash journal.
        """
        whole = await self._claim_all(restoring, progress)
        failed = [Stored(one.path, error=one.error) for one in restoring if one.error is not None]
        return [*failed, *(await self._record(whole) if whole else ())]

    # --- fetching blocks

    async def _gather_all(self, restoring: Sequence[PendingRestore], progress: Progress) -> None:
        await self._gather_small([one for one in restoring if one.version.blocks == 1], progress)
        for one in restoring:
            if one.version.blocks > 1:
                await self._gather(one, progress)

    async def _gather_small(self, small: Sequence[PendingRestore], progress: Progress) -> None:
        """Fetch the data of removed files that have only one block to the local node, in batches, to restore them.

        Until they are claimed, the node keeps the blocks of a batch under the claim id of its first version.
        """
        sharing: dict[BlockId, list[PendingRestore]] = {}
        for one in small:
            sharing.setdefault(one.root, []).append(one)
        for groups in batched(sharing.values(), RESTORED_BLOCKS_MAX):
            firsts = [group[0] for group in groups]
            reply = await self._recover_blocks(firsts[0].claim.id, [BlockInfo(one.root, 0) for one in firsts], firsts)
            for index, (group, size) in enumerate(zip(groups, reply.sizes, strict=True)):
                for one in group:
                    if not size:
                        one.lacks(BlockInfo(one.root, 0), lost=index in reply.lost)
                        continue
                    one.root_size = size
                    progress(one.version.size)

    async def _gather(self, one: PendingRestore, progress: Progress) -> None:
        """Fetch all blocks of a version to the local node, and stop at the first missing block."""
        slots = asyncio.Semaphore(_AT_ONCE)

        async def take(infos: Sequence[BlockInfo]) -> None:
            try:
                await self._recover_blocks(one.claim.id, infos, [one] * len(infos))
            finally:
                slots.release()
            progress(sum(info.stop - info.start for info in infos))

        async def fetch(block: BlockId) -> memoryview:
            await self._recover_blocks(one.claim.id, [BlockInfo(block, 0)], [one])
            if one.error is not None:
                raise _IncompleteError("")
            return await self._link.fetch(block)

        batch: list[BlockInfo] = []
        try:
            async with flat_task_group() as group, aclosing(blocks_of(one.version.cap, fetch, self._shape)) as infos:
                async for info in infos:
                    if info.stop:
                        batch.append(info)
                    if len(batch) == RESTORED_BLOCKS_MAX:
                        await slots.acquire()
                        group.create_task(take(batch))
                        batch = []
                    if one.error is not None:
                        return
                if batch:
                    await slots.acquire()
                    group.create_task(take(batch))
        except IntegrityError as error:
            # Fetching a malformed tree again would not help, so this version fails.
            one.error = error
        except _IncompleteError:
            pass

    async def _recover_blocks(
        self, claim: ClaimId, infos: Sequence[BlockInfo], restoring: Sequence[PendingRestore]
    ) -> BlocksRestored:
        """Have the local node recover blocks from its bin or from other nodes, and record which are missing.

        `restoring` has, for each block, the version to which it belongs.
        """
        reply = await self._link.ask(RestoreBlocks(claim, tuple(info.block for info in infos)))
        lost, fetched = set(reply.lost), set(reply.fetched)
        for index, (info, one, size) in enumerate(zip(infos, restoring, reply.sizes, strict=True)):
            if not size:
                one.lacks(info, lost=index in lost)
            elif index in fetched:
                one.fetched += size
        return reply

    # --- claiming and committing

    async def _claim_all(self, restoring: Sequence[PendingRestore], progress: Progress) -> list[PendingRestore]:
        """Fetch the blocks of the versions to the local node, then claim and return the complete versions."""
        await self._gather_all(restoring, progress)
        whole, parts = [one for one in restoring if one.error is None], self._signer.committing()
        for one in whole:
            if one.root_size:
                await parts.add(one.claim, [(one.root, one.root_size)])
            else:
                await parts.add_all(one.claim, blocks_of(one.version.cap, self._link.fetch, self._shape))
        await parts.finish()
        return whole

    async def _record(self, restoring: Sequence[PendingRestore]) -> list[Stored]:
        changes = [
            self._catalog.put(
                NewVersion(one.entry, one.claim, one.fetched),
                further=one.further or one.new_metadata,
                new_metadata=one.new_metadata,
            )
            for one in restoring
        ]
        return [
            replace(one, error=RefusedError(one.error.message, _AS)) if isinstance(one.error, RefusedError) else one
            for one, _ in await self._catalog.add(changes)
        ]


async def _reinstate(
    restoring: Sequence[PendingRestore], only_if: _Condition | None, transaction: CatalogTransaction
) -> list[Stored]:
    """Add restored file versions to the catalog at their original places (Lamport times) in their files' histories.

    Each new entry replaces any existing entry for the same version, whose claim was released or belongs to an earlier
    attempt. If compaction has moved that entry to another pack, it passes on its version id, or stays if it was shared.
    Versions that `only_if` rejects are skipped.
    """
    before, paths = transaction.before, [one.path for one in restoring]
    views, path_statuses = await before.look_up_all(paths), await before.survey(paths)
    # A stolen device may have set the catalog's Lamport time back, to before the restored versions.
    before.lamport = max(before.lamport, *(one.version.lamport for one in restoring))
    stored: list[Stored] = []
    added: list[tuple[VersionEntry, PendingRestore]] = []
    for one in restoring:
        if only_if is not None and not only_if(views[one.path], one.version):
            continue
        if (clash := path_statuses[one.path].clash(one.version.kind)) is not None:
            error = RefusedError(f"{one.path} cannot be restored: {clash} is in the way.", "Move that, and try again.")
            stored.append(Stored(one.path, error=error))
            continue
        entry = one.entry
        there = (*views[one.path].versions, *views[one.path].metadata)
        twins = [other for other in there if other.lamport == entry.lamport and _is_twin(other, entry)]
        twins = [twin for twin in twins if twin.cap == entry.cap or not is_shared(views[one.path], twin)]
        if twins and entry.packing and twins[0].id != entry.claim:
            entry = with_packing(entry, replace(entry.packing, first=twins[0].id))
        # A twin has the new claim if an earlier attempt was committed just before its connection was lost.
        if all(twin.claim != entry.claim for twin in twins):
            entry = transaction.add_version(entry, entry.lamport)
            transaction.remove(one.path, twins, release=False)
            for twin in twins:
                transaction.replace_claim(twin.claim, entry.claim)
        added.append((entry, one))
    known_by = spread.known_by if (spread := await transaction.publish(renewing=True)) else None
    back = (Stored.of(entry, one.claim.durable, known_by, new_bytes=one.fetched) for entry, one in added)
    return stored + [one.with_goal(before.owner.lowered_goal) for one in back]


def _is_twin(one: VersionEntry, other: VersionEntry) -> bool:
    """Whether two versions are the same file, maybe in different packs."""
    if one.packing and other.packing:
        return (one.digest, one.mtime_ns, one.media_type) == (other.digest, other.mtime_ns, other.media_type)
    return one.root == other.root


def _refusal(one: RestoreRequest, path_status: PathStatus) -> RefusedError | None:
    """Return why a version cannot be restored to the requested path, by the rules of a put; None if it can."""
    if (clash := path_status.clash(one.version.kind)) is not None:
        what = f"{one.path} cannot be restored: {clash} is stored, and a file cannot also be a folder."
        return RefusedError(what, _AS)
    current, version = path_status.current, one.version
    if current is None or (current.kind, current.size, current.digest) == (version.kind, version.size, version.digest):
        return None
    return RefusedError(f"{one.path} cannot be restored: different content is now stored under this path.", _AS)
