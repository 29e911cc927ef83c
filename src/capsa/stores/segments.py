"""The segment store: a `BlockStore` over append-only segment files and an index, with group commit.

Writes queue up; `run` hands all waiting ones to a worker thread as one batch, which appends, syncs and commits the
index before any caller is answered. Reads have their own worker queue and database connection, and compaction and
scrubbing share another.
"""

from __future__ import annotations

import asyncio
from collections import deque
from collections.abc import Callable, Sequence
from contextlib import suppress
from functools import partial
from typing import Final

import apsw

from capsa.core.batches import batched
from capsa.core.claims import ClaimPart, ReleaseNote
from capsa.core.ids import BlockId, Buffer, ClaimId, NetworkId, OwnerId
from capsa.core.store.compaction import TIGHT_SHARE
from capsa.core.store.segments import RecordKind
from capsa.errors import CapsaError, DiskError, NoSpaceError
from capsa.runtime import Clock, Entropy, Lane, Workers, shielded, start_task, wait_uncancelled
from capsa.stores.base import COLLECTED_MAX, Scrubbed, StoreStats
from capsa.stores.commit import (
    AbandonBlocks,
    Committer,
    DropBlocks,
    PutBlocks,
    Request,
    StoreSigned,
    still_claimed_error,
)
from capsa.stores.compaction import COMPACTION_RATE, Compaction
from capsa.stores.disk import Disk
from capsa.stores.guard import FileGuard
from capsa.stores.index import Index
from capsa.stores.log import SEGMENT_SIZE, SegmentLog, segment_name
from capsa.stores.pins import MisplacedError, PinnedFiles
from capsa.stores.preallocation import PREALLOCATION
from capsa.stores.reader import INDEX_NAME, SegmentReader
from capsa.stores.recovery.startup import (
    closed_error,
    index_error,
    is_disk_full,
    open_error,
    open_store,
    translating_store_errors,
)
from capsa.stores.relocation import RecordMover
from capsa.stores.reserve import RESERVE_SIZE, Reserve
from capsa.stores.scrub import Scrub
from capsa.stores.tables.schema import ERRORS
from capsa.stores.tables.sums import PartSum

_DROPPED_MAX: Final = 4096
"""The maximum number of blocks or claims that one job drops, so that other writes need not wait for all of them."""
_PARTS_AT_ONCE: Final = 1024
"""The number of claim parts that one job examines or forgets."""
_BATCH_SHRINK_FACTOR: Final = 4
"""The factor by which a batch of deletions shrinks when the disk is too full to record it."""
_BATCH_SIZE: Final = 32 * 1024 * 1024


class _QueuedRequest:
    """A request and the caller who waits for it."""

    def __init__(self, request: Request, done: asyncio.Future[None]) -> None:
        self.request = request
        self.done = done

    def finish(self, outcome: CapsaError | None) -> None:
        if self.done.done():
            return
        if outcome is None:
            self.done.set_result(None)
        else:
            self.done.set_exception(outcome)
            # Retrieving the exception keeps asyncio from logging it if the caller was cancelled.
            self.done.exception()


def _take_batch(queue: deque[_QueuedRequest]) -> list[_QueuedRequest]:
    """Pop the requests for the next group commit: at least one, and more up to `_BATCH_SIZE` bytes."""
    batch = [queue.popleft()]
    size = batch[0].request.size
    while queue and _can_join_batch(batch, queue[0]) and size + queue[0].request.size <= _BATCH_SIZE:
        batch.append(queue.popleft())
        size += batch[-1].request.size
    return batch


def _can_join_batch(batch: Sequence[_QueuedRequest], candidate: _QueuedRequest) -> bool:
    """Whether a request may be added to a batch. Deletions run alone, as they are checked against committed data."""
    alone = (DropBlocks, AbandonBlocks)
    return not isinstance(batch[0].request, alone) and not isinstance(candidate.request, alone)


class SegmentStore:
    """A `BlockStore` that keeps append-only files (`segments/`) and their index (`index.db`) in a folder of a disk."""

    reads_at_once = 1
    """The number of small reads that a caller should run concurrently on this kind of store."""

    def __init__(
        self,
        disk: Disk,
        *,
        workers: Workers,
        clock: Clock,
        entropy: Entropy,
        folder: str = "store",
        segment_size: int = SEGMENT_SIZE,
        preallocation: int = PREALLOCATION,
        care_rate: int = COMPACTION_RATE,
    ) -> None:
        """Set up the store without opening it.

        Segments are about `segment_size` bytes long, and grow in steps of `preallocation` bytes; 0 turns preallocation
        off. `care_rate` limits compaction, in bytes per second.
        """
        self._disk = disk
        self._workers = workers
        self._clock = clock
        self._folder = folder
        self._segments = f"{folder}/segments"
        self._segment_size = segment_size
        self._log = SegmentLog(disk, self._segments, entropy, segment_size, preallocation)
        self.reserve = Reserve(disk, f"{folder}/reserve", min(RESERVE_SIZE, segment_size))
        self.pins = PinnedFiles(disk)
        """Watches essential files, such as the index. If one is deleted or moved, the store confirms no more data.

        Callers may add their own files.
        """
        self.lost_files = asyncio.Event()
        """An event that is set when files of the store are found to be lost. The task that waits for it clears it."""
        self._misplaced = False
        self._guard: FileGuard | None = None
        self._queue: deque[_QueuedRequest] = deque()
        self._arrived = asyncio.Event()
        self._index: Index | None = None
        self._committer: Committer | None = None
        self._mover: RecordMover | None = None
        self._readers: dict[Lane, SegmentReader] = {}
        self._care_rate = care_rate
        self._compaction: Compaction | None = None
        self._scrub: Scrub | None = None

    @property
    def failure(self) -> CapsaError | None:
        """Return the error that has made the store read-only; None while it is writable."""
        return self.pins.failure or self._log.failure

    @property
    def spare(self) -> int:
        """Return the number of preallocated bytes, which puts can fill without using more disk space."""
        return self._log.spare

    def space(self) -> tuple[int, int]:
        """Return the free and total bytes of the store's disk. This blocks, and may raise `OSError`."""
        return self._disk.space()

    async def open(self) -> None:
        await self._workers.run(Lane.DISK, self._open)

    def _open(self) -> None:
        index_name = f"{self._folder}/{INDEX_NAME}"
        try:
            self._disk.make_folder(self._segments)
            for folder in (self._folder, self._folder.rpartition("/")[0]):
                self._disk.sync_folder(folder)
            self._index = self._recovered(index_name)
            self.reserve.make()
            self.pins.pin_database(index_name)
            self._guard = guard = FileGuard(self._disk, self._segments, self._log, self._index, self.pins)
            self._committer = Committer(self._log, self._index, self._clock, self.reserve, guard)
            self._mover = mover = RecordMover(self._disk, self._segments, self._log, self._index, self.reserve, guard)
            for lane in (Lane.READ, Lane.CARE):
                connection = self._disk.database(index_name, durable=False)
                self._readers[lane] = SegmentReader(self._disk, self._segments, connection)
            self._compaction = Compaction(
                self._readers, mover, self._workers, segment_size=self._segment_size, rate=self._care_rate
            )
            self._scrub = Scrub(self._readers[Lane.CARE], mover, self._workers, self._clock)
        except (OSError, *ERRORS) as error:
            raise open_error(error) from error

    def _recovered(self, index_name: str) -> Index:
        """Open and recover the index. If the disk is full, release the reserved space and try once more."""
        self.reserve.release_if_low()
        try:
            return self._open_store(index_name)
        except (OSError, *ERRORS) as error:
            if not is_disk_full(error) or not self.reserve.release():
                raise
        return self._open_store(index_name)

    def _open_store(self, index_name: str) -> Index:
        now = int(self._clock.now())
        return open_store(self._disk, index_name, self._segments, self._log, self._segment_size, now=now)

    async def use_network(self, network: NetworkId, owner: OwnerId) -> None:
        """List only the claim parts and releases of one network from now on. Call this after `open`.

        The records of other networks still take effect (`capsa.stores.tables.networks`), except that only the claims of
        the store's `owner` go on keeping blocks. Nothing is written if the store has this network already.
        """

        def use() -> None:
            index = self._writing_index
            if (before := index.network) != network:
                before = before or self._readers[Lane.CARE].find_unrecorded_network() or network
                self._update_index(partial(index.change_network, before, network, owner))

        with translating_store_errors():
            await self._workers.run(Lane.DISK, use)

    async def run(self) -> None:
        while True:
            await self._arrived.wait()
            self._arrived.clear()
            while self._queue:
                await self._commit_batch()

    async def close(self) -> None:
        while self._queue and self._committer is not None:
            await self._commit_batch()
        self._compaction = self._scrub = None
        for lane in tuple(self._readers):
            await self._workers.run(lane, self._readers.pop(lane).close)
        await self._workers.run(Lane.DISK, self._close_writer)
        # These requests arrived while the files were being closed.
        while self._queue:
            self._queue.popleft().finish(closed_error())

    def _close_writer(self) -> None:
        self._log.close()
        if self._index is not None:
            self._index.close()
            self._index = self._committer = self._guard = None

    async def _commit_batch(self) -> None:
        """Commit one batch of queued requests. A cancellation is delayed until their callers have their results."""
        if self._committer is None:
            raise closed_error()
        batch = _take_batch(self._queue)
        requests = [waiting.request for waiting in batch]
        job = start_task(self._workers.run(Lane.DISK, self._committer.commit, requests))
        try:
            await wait_uncancelled(job)
        finally:
            error = None if job.cancelled() else job.exception()
            if job.cancelled() or error is not None:
                failure = DiskError(f"The store failed while it wrote ({error!r}).")
                outcomes: list[CapsaError | None] = [failure] * len(batch)
            else:
                outcomes = job.result()
            for waiting, outcome in zip(batch, outcomes, strict=True):
                waiting.finish(outcome)
            self._signal_lost_files()
        if error is not None:
            raise error

    async def _submit(self, request: Request) -> None:
        """Queue a write request, and wait until it is committed.

        Once the write has begun, a cancellation also waits for it, so that the caller can safely reuse its buffers.
        """
        if self._committer is None:
            raise closed_error()
        waiting = _QueuedRequest(request, asyncio.get_running_loop().create_future())
        self._queue.append(waiting)
        self._arrived.set()
        try:
            await shielded(waiting.done)
        except asyncio.CancelledError:
            if waiting in self._queue:
                self._queue.remove(waiting)
            else:
                await wait_uncancelled(waiting.done)
            raise

    async def put(self, claim: ClaimId, blocks: Sequence[tuple[BlockId, Buffer]]) -> None:
        await self._submit(PutBlocks(claim, blocks))

    async def claim(self, part: ClaimPart) -> None:
        await self._submit(StoreSigned(part))

    async def release(self, note: ReleaseNote) -> None:
        await self._submit(StoreSigned(note))

    async def discard(self, blocks: Sequence[BlockId], now: float) -> None:
        await self._drop(RecordKind.DISCARD, blocks, now)

    async def bin(self, blocks: Sequence[BlockId], now: float) -> None:
        await self._drop(RecordKind.BIN, blocks, now)

    async def _drop(self, kind: RecordKind, blocks: Sequence[BlockId], now: float) -> None:
        """Move blocks to the bin or delete them, depending on `kind`. Raises `RefusedError` if any is still claimed.

        Other requests run between the batches, so each batch is checked again.
        """
        if kept := await self._read(self._reading.index.kept, blocks, now):
            raise still_claimed_error(len(kept))
        if len(blocks) > _DROPPED_MAX:
            blocks = await self._read(self._reading.index.in_row_order, blocks)
        if kind is RecordKind.DISCARD:
            await self._submit_in_steps(lambda some: DropBlocks(kind, some, now), blocks)
            return
        for some in batched(blocks, _DROPPED_MAX):
            await self._submit(DropBlocks(kind, some, now))

    async def abandon(self, claims: Sequence[ClaimId]) -> int:
        size, asked = 0, list[BlockId]()
        while (blocks := await self._read(self._reading.index.pending_under, claims, _DROPPED_MAX)) != asked:
            asked = blocks
            for request in await self._submit_in_steps(lambda some: AbandonBlocks(claims, some), blocks):
                size += sum(request.forgotten.values())
        return size

    async def _submit_in_steps[Asked: (DropBlocks, AbandonBlocks)](
        self, ask: Callable[[Sequence[BlockId]], Asked], blocks: Sequence[BlockId]
    ) -> list[Asked]:
        """Submit a deletion in batches, and return the submitted requests. `ask` builds the request for one batch.

        If the disk is completely full, the batches shrink down to a single block, and compaction frees space in
        between.
        """
        submitted: list[Asked] = []
        done, step = 0, _DROPPED_MAX
        while done < len(blocks):
            request = ask(blocks[done : done + step])
            try:
                await self._submit(request)
            except NoSpaceError:
                if not await self._free_space() and step == 1:
                    raise
                step = max(1, min(step, len(blocks) - done) // _BATCH_SHRINK_FACTOR)
            else:
                submitted.append(request)
                done += step
                step = min(2 * step, _DROPPED_MAX)
        return submitted

    async def drop_spent_parts(self, retention_time: float) -> None:
        """Forget the claim parts whose claims have all ended, and whose blocks are all gone. The releases stay.

        `retention_time` is the Unix time up to which retention has certainly ended.
        """
        if self._mover is None:
            raise closed_error()
        after, find = 0, self._reading.index.find_spent_parts
        while True:
            spent, after = await self._read(find, after, _PARTS_AT_ONCE, retention_time)
            if spent:
                with translating_store_errors():
                    await self._workers.run(Lane.DISK, self._mover.drop_spent_parts, spent, retention_time)
            if not after:
                return

    async def _free_space(self) -> int:
        """Free disk space with one step of compaction, and return the bytes freed.

        The index is checkpointed first, so that its write-ahead log reuses its space.
        """
        with suppress(*ERRORS):
            await self._workers.run(Lane.DISK, self._writing_index.persist)
        return await self.compact()

    async def compact(self) -> int:
        if self._compaction is None:
            raise closed_error()
        with translating_store_errors():
            return await self._compaction.step()

    async def compact_tightly(self) -> int:
        """Compact one segment as `compact` does, but even if that copies many bytes for each one that it frees."""
        if self._compaction is None:
            raise closed_error()
        with translating_store_errors():
            return await self._compaction.step(TIGHT_SHARE)

    async def seal_above(self, size: int) -> None:
        """Begin a new segment file if the current one has more than `size` bytes of live data.

        Call this before writing short-lived blocks, so that their segment is cheap to compact once they are deleted.
        """
        if self._compaction is None:
            raise closed_error()
        with translating_store_errors():
            await self._compaction.seal_above(size)

    async def scrub(self, position: int, size: int) -> Scrubbed:
        if self._scrub is None:
            raise closed_error()
        with translating_store_errors():
            return await self._scrub.scrub(position, size)

    async def quarantine(self, blocks: Sequence[BlockId]) -> None:
        await self._workers.run(Lane.DISK, self._update_index, lambda: self._writing_index.quarantine(blocks))

    async def give_up(self, blocks: Sequence[BlockId], owner: OwnerId, claims: Sequence[ClaimId]) -> None:
        """Drop the local copies of blocks that an owner wants to keep only elsewhere (offloading).

        A block stays if anything but the owner's given claims (pins) protects it.
        """
        await self.settle_pending()
        await self._workers.run(
            Lane.DISK, self._update_index, lambda: self._writing_index.give_up(blocks, owner, claims)
        )

    async def settle_pending(self) -> None:
        """End the temporary protection that blocks get on upload, for those that a signed claim (pin) now covers.

        This is needed for blocks that were uploaded under another claim's id: a message carries the blocks of many
        claims under the id of the first, and a repaired block arrives under no claim. So a covered block loses the
        temporary protection of any earlier or released claim of the same owner. This is only recorded in the index. If
        the disk is too full, nothing more is changed.
        """
        first: int | None = 0
        with suppress(NoSpaceError):
            while first is not None:
                settle = partial(self._writing_index.settle_pending, first, _DROPPED_MAX)
                first = await self._workers.run(Lane.DISK, self._update_index, settle)

    async def redate_bin(self, after: float, now: float) -> None:
        """Replace each date of removal in the bin that is later than `after` by `now`. Both are Unix times.

        This is only recorded in the index, so a rebuilt index has the original times again.
        """
        redate = partial(self._writing_index.redate_bin, after, int(now))
        await self._workers.run(Lane.DISK, self._update_index, redate)

    async def end_claims(self, owner: OwnerId) -> None:
        """Treat all claims of an owner as released, without a signed release, until `revive_claims` is called.

        This is only recorded in the index, so call it again after a rebuild. Repeating it is cheap.
        """
        last = b""
        while claims := await self.open_claims(owner, last, _DROPPED_MAX):
            last = claims[-1]
            await self._workers.run(
                Lane.DISK, self._update_index, partial(self._writing_index.end_claims, owner, claims)
            )

    async def revive_claims(self, owner: OwnerId) -> None:
        """Protect an owner's blocks again and take them out of the bin, after `end_claims` suspended all their pins."""
        last = b""
        while claims := await self._read(self._reading.index.coverage.ended_claims, owner, last, _DROPPED_MAX):
            last = claims[-1]
            revive = partial(self._writing_index.revive_claims, owner, claims)
            await self._workers.run(Lane.DISK, self._update_index, revive)

    async def open_claims(self, owner: OwnerId, after: bytes, limit: int) -> list[ClaimId]:
        """Return up to `limit` unreleased claims of an owner whose ids follow `after`, in order."""
        return await self._read(self._reading.index.coverage.open_claims, owner, after, limit)

    async def released(self, owner: OwnerId, claims: Sequence[ClaimId]) -> set[ClaimId]:
        """Return the given claims of an owner for which a signed release is stored."""
        return await self._read(self._reading.index.coverage.released, owner, claims)

    async def released_claims(self, owner: OwnerId, after: bytes, limit: int, *, has_part: bool) -> list[ClaimId]:
        """Return up to `limit` released claims of an owner whose ids follow `after`, in order.

        `has_part` selects either the claims that a claim part in this store lists, or the other claims.
        """
        return await self._read(self._reading.index.coverage.released_claims, owner, after, limit, has_part=has_part)

    async def claims_with_blocks(self, owner: OwnerId, claims: Sequence[ClaimId]) -> set[ClaimId]:
        """Return those of an owner's given claims that cover a stored block, or under which a block is pending."""
        return await self._read(self._reading.index.coverage.claims_with_blocks, owner, claims)

    async def blocks_only_of(self, owner: OwnerId, claims: Sequence[ClaimId]) -> list[BlockId]:
        """Return the stored blocks that one of an owner's given released claims covers, and nothing else refers to."""
        return await self._read(self._reading.index.coverage.blocks_only_of, owner, claims)

    async def claimants(self, claim: ClaimId | None = None) -> list[OwnerId]:
        """Return the owners of all stored claims, released or not, or only the owners of the given claim."""
        return await self._read(self._reading.index.coverage.claimants, claim)

    def _update_index[R](self, take_out: Callable[[], R]) -> R:
        def attempt() -> R:
            try:
                return take_out()
            except apsw.FullError as error:
                raise NoSpaceError("The disk is full.", "Free some space on it.") from error
            except ERRORS as error:
                raise index_error(error) from error

        self.pins.check()
        self.reserve.release_held_if_low()
        return self.reserve.retrying(attempt)

    async def _confirmed(self, find: Callable[[], list[BlockId]]) -> list[BlockId]:
        """Run a query for blocks, and return only those whose segment files are still in place on the disk."""

        def look() -> tuple[list[BlockId], dict[int, int]]:
            blocks = find()
            extents = self._reading.index.extents(blocks)
            self._reading.close_replaced_segments(extents)
            return blocks, extents

        return await self._checked(look) or []

    async def _checked[R](self, look: Callable[[], tuple[R, dict[int, int]]]) -> R | None:
        """Run an index query, and check that the segment files on which its result relies are still complete.

        `look` returns a result and the required size of each segment. If data is lost, it is marked as damaged, and the
        query is repeated. Returns None if the store itself was moved or deleted.
        """

        def suspecting() -> tuple[R, dict[int, int] | None]:
            self.pins.check()
            found, extents = look()
            return found, extents if self._file_guard.lost(extents) else None

        try:
            found, suspected = await self._read(suspecting)
            if suspected is not None:
                await self._workers.run(Lane.DISK, self._update_index, partial(self._file_guard.check, suspected))
                found, _ = await self._read(look)
        except MisplacedError:
            return None
        finally:
            self._signal_lost_files()
        return found

    def _signal_lost_files(self) -> None:
        was_misplaced, self._misplaced = self._misplaced, self.pins.failure is not None
        if self._misplaced > was_misplaced or (self._guard is not None and self._guard.taken_out):
            self.lost_files.set()

    async def get(self, block: BlockId) -> Buffer:
        return await self._read(self._reading.block, block)

    async def get_several(self, blocks: Sequence[BlockId], size_max: int) -> dict[BlockId, Buffer]:
        # Other nodes may have the blocks, so a failure of this index is not an error.
        with suppress(DiskError):
            return await self._read(self._reading.blocks, blocks, size_max)
        return {}

    async def sample(self, block: BlockId, offset: int, size: int) -> tuple[bytes, int]:
        return await self._read(self._reading.sample, block, offset, size)

    async def missing(self, blocks: Sequence[BlockId]) -> list[BlockId]:
        return await self._read(self._reading.index.missing, blocks)

    async def present(self, blocks: Sequence[BlockId]) -> list[BlockId]:
        """Return the given blocks that are stored, after checking that their segment files are still in place."""

        def find() -> list[BlockId]:
            missing = set(self._reading.index.missing(blocks))
            return [block for block in blocks if block not in missing]

        return await self._confirmed(find)

    async def claimed(self, blocks: Sequence[BlockId]) -> list[BlockId]:
        return await self._confirmed(partial(self._reading.index.claimed, blocks))

    async def retained(self, blocks: Sequence[BlockId], *, at: float | None = None) -> list[BlockId]:
        """Return the given blocks that are stored and within the retention period of a claim, released or not.

        `at` is the Unix time to judge by, instead of the present.
        """
        time = self._clock.now() if at is None else at
        return await self._confirmed(partial(self._reading.index.coverage.retained, blocks, time))

    async def parts(self, owner: OwnerId | None = None) -> list[bytes]:
        return await self._read(self._reading.index.parts, owner)

    async def foreign_parts(self, owner: OwnerId) -> list[bytes]:
        """Return the digests of the claim parts that an owner has signed for other networks, which `parts` omits."""
        return await self._read(self._reading.index.foreign_parts, owner)

    async def parts_by_arrival(self, owner: OwnerId) -> list[bytes]:
        """Return the digests of an owner's claim parts, the oldest first, which is roughly their blocks' order too."""
        return await self._read(self._reading.index.parts_by_arrival, owner)

    async def released_in(self, part: bytes) -> list[ClaimId]:
        """Return the released claims of the claim part with the given digest."""
        return await self._read(self._reading.index.released_in, part)

    async def released_by_part(self, parts: Sequence[bytes]) -> dict[bytes, set[ClaimId]]:
        """Return the released claims of each stored claim part among those with the given digests."""
        return await self._read(self._reading.index.released_by_part, parts)

    async def parts_sharing(self, part: bytes, blocks: Sequence[BlockId]) -> list[bytes]:
        """Return the digests of the same owner's other claim parts that have unreleased claims on any of the blocks."""
        return await self._read(self._reading.index.parts_sharing, part, blocks)

    async def parts_keeping(self, owner: OwnerId, blocks: Sequence[BlockId]) -> list[bytes]:
        """Return the digests of an owner's claim parts that protect any of the blocks, and possibly one other part."""
        return await self._read(self._reading.index.parts_keeping, owner, blocks)

    async def claims_on(self, blocks: Sequence[BlockId], owner: OwnerId) -> dict[BlockId, set[ClaimId]]:
        """Return the claims on each given block that only this owner protects, if the block is stored or damaged."""
        return await self._read(self._reading.index.coverage.claims_on, blocks, owner)

    async def covering(self, blocks: Sequence[BlockId], owner: OwnerId) -> list[tuple[BlockId, ClaimId]]:
        """Return a (block, claim) pair for each unreleased claim of an owner on the given blocks, stored or not."""
        return await self._read(self._reading.index.coverage.covering, blocks, owner)

    async def covered(self, blocks: Sequence[BlockId], owner: OwnerId) -> set[BlockId]:
        """Return the given blocks, stored or not, on which an owner has an unreleased claim."""
        return await self._read(self._reading.index.coverage.covered, blocks, owner)

    async def releases(self, owner: OwnerId, claims: Sequence[ClaimId], limit: int) -> list[bytes]:
        """Return up to `limit` signed releases that end the given claims of an owner."""
        return await self._read(self._reading.releases, owner, claims, limit)

    async def sums(self, position: int) -> list[PartSum]:
        """Return the next page of the checksums with which nodes compare which blocks they store.

        Each covers the ids of the stored blocks of one signed block list (claim part). `position` is the cursor: pass 0
        to start. The result is empty at the end.
        """
        return await self._read(self._reading.index.sums.behind, position)

    async def sums_of(self, parts: Sequence[bytes]) -> list[int]:
        """Return checksums of the stored blocks' ids, with which nodes compare their inventories.

        There is one for each signed block list (claim part) whose digest is in `parts`. It is 0 if none of those blocks
        is stored.
        """
        return await self._read(self._reading.index.sums.of, parts)

    @property
    def unreadable_segments(self) -> list[str]:
        """The files that could not be read when the store was opened. They may hold claims that it does not know."""
        return [segment_name(self._segments, number) for number in self._writing_index.unreadable_segments]

    async def lost_parts(self) -> list[bytes]:
        return await self._read(self._reading.index.lost_parts)

    async def part(self, digest: bytes) -> bytes:
        return await self._read(self._reading.part, digest)

    async def collectable(self, now: float, *, retained: bool = True, limit: int = COLLECTED_MAX) -> list[BlockId]:
        return await self._read(self._reading.index.collectable, now, retained=retained, limit=limit)

    async def binned(self, before: float, *, retained: bool = True, limit: int = COLLECTED_MAX) -> list[BlockId]:
        return await self._read(self._reading.index.binned, before, retained=retained, limit=limit)

    async def has_binned_after(self, time: float) -> bool:
        """Whether the bin has a block whose date of removal is later than the given Unix time."""
        return await self._read(self._reading.index.has_binned_after, time)

    async def removed_by(
        self, owner: OwnerId, now: float, *, binned_before: float | None, retention_time: float
    ) -> list[BlockId]:
        """Return a batch of the unclaimed blocks that only one owner has claimed; see `Queries.removed_by`."""
        find = partial(self._reading.index.removed_by, binned_before=binned_before, retention_time=retention_time)
        return await self._read(find, owner, now, limit=COLLECTED_MAX)

    async def size_retained_between(self, earlier: float, now: float) -> int:
        """Return the bytes of the unclaimed blocks whose retention ends between two Unix times."""
        return await self._read(self._reading.index.size_retained_between, earlier, now)

    async def binned_since(self, blocks: Sequence[BlockId]) -> dict[BlockId, int]:
        return dict(await self._read(self._reading.index.in_bin, blocks))

    async def stats(self, without: OwnerId | None = None) -> StoreStats:
        return await self._read(self._reading.index.stats, without)

    async def size_of(self, owner: OwnerId) -> int:
        """Return the total bytes of the stored blocks that an owner's claims cover, released or not."""
        return await self._read(self._reading.index.size_of, owner)

    async def bin_shares(self) -> list[tuple[OwnerId, int, int]]:
        """Return (owner, bytes, Unix time of the latest addition) for each owner's data in the bin, largest first.

        Unclaimed blocks that garbage collection has yet to move to the bin are included.
        """
        return await self._read(self._reading.index.bin_shares, int(self._clock.now()))

    async def damaged(self) -> list[BlockId]:
        """Check for missing segment files, and return the damaged or lost blocks that are still needed.

        A node calls this every minute, which is how it notices deleted files.
        """
        index, guard, now = self._reading.index, self._file_guard, self._clock.now()
        damaged = await self._checked(lambda: (index.damaged(now), self._unlisted()))
        while guard.taken_out:
            number = guard.taken_out.popleft()
            for lane, reader in tuple(self._readers.items()):
                await self._workers.run(lane, reader.close_segment, number)
        return damaged or []

    async def known_damaged(self) -> list[BlockId]:
        """Return the claimed blocks that the index lists as damaged. No files are checked, so this is fast."""
        return await self._read(self._reading.index.damaged, self._clock.now(), pending=False)

    def _unlisted(self) -> dict[int, int]:
        return self._file_guard.unlisted(self._reading.index)

    async def _read[**P, R](self, fn: Callable[P, R], /, *args: P.args, **kwargs: P.kwargs) -> R:
        with translating_store_errors():
            return await self._workers.run(Lane.READ, fn, *args, **kwargs)

    @property
    def _reading(self) -> SegmentReader:
        if Lane.READ not in self._readers:
            raise closed_error()
        return self._readers[Lane.READ]

    @property
    def _file_guard(self) -> FileGuard:
        if self._guard is None:
            raise closed_error()
        return self._guard

    @property
    def _writing_index(self) -> Index:
        if self._index is None:
            raise closed_error()
        return self._index
