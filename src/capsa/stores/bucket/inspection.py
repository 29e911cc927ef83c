"""Find the objects that are gone, changed or unreadable, and take their blocks out of service."""

from __future__ import annotations

import asyncio
import logging
from collections.abc import AsyncIterator, Callable, Container, Iterable, Sequence
from contextlib import asynccontextmanager, suppress
from typing import Final

from msgspec import Struct

from capsa.core.bucket.objects import OBJECTS, Record, are_all_records, is_summary, record_cuts
from capsa.core.ids import BlockId
from capsa.core.store.segments import RecordKind
from capsa.errors import CapsaError, IntegrityError
from capsa.runtime import Lane, in_parallel, loop_time
from capsa.stores.base import Scrubbed
from capsa.stores.bucket.base import BucketError, ObjectInfo, UnreadableError, copy_error
from capsa.stores.bucket.context import BucketContext, OpenSegments
from capsa.stores.bucket.lease import Lease
from capsa.stores.bucket.listing import find_records, sector_cuts
from capsa.stores.bucket.requests import AT_ONCE, Salvaged
from capsa.stores.bucket.table import StoredObject
from capsa.stores.bucket.upkeep import LiveRecords, Upkeep
from capsa.stores.index import DecodedRecord, SegmentState, decode_payload
from capsa.stores.tables.queries import Place

_UNREADABLE_SECONDS: Final = 2 * 86400.0
"""How long reads of an object must fail, while the bucket answers, before the object counts as lost.

The object is not deleted, and may return to service.
"""
_LISTING_PRICE: Final = 12
"""The price of one listing request at Amazon S3, as a multiple of the price of a GET."""

_log = logging.getLogger(__name__)


class _FailedRead(Struct):
    """A byte range of an object that could not be read, and is to be tried again."""

    start: int
    stop: int
    since: float
    """The event loop's time of the first failure."""
    error: CapsaError | None = None
    """The error of the latest retry; None until a retry has failed."""


class Inspection:
    """Verifies the objects of a bucket store, and marks the blocks of missing or damaged objects as damaged.

    While the bucket does not answer, all methods raise `BucketError`, and count nothing as lost.

    A media error (`UnreadableError`) is no such failure. It counts like wrong bytes, for the blocks that it affects.
    """

    def __init__(
        self, context: BucketContext, segments: OpenSegments, lease: Lease, upkeep: Upkeep, *, is_read_only: bool
    ) -> None:
        self._is_read_only = is_read_only
        self._context = context
        self._requests = context.requests
        self._table = context.table
        self._segments = segments
        self._lease = lease
        self._upkeep = upkeep
        self._checking = asyncio.Lock()
        self._failed: dict[int, _FailedRead] = {}
        self._former_places: dict[BlockId, list[tuple[int, Record]]] = {}
        """A cache that maps each damaged block to the object numbers and records under which it was stored."""
        self._searched_up_to = 0
        """The number of the bucket's newest object when the locations of damaged blocks were last cached.

        A newer object may have another copy of such a block, and so invalidates that cache (`_former_places`).
        """
        self.suspects: dict[int, ObjectInfo | None] = {}
        """The objects that seem missing or changed, by number, each with its listed metadata if there is any."""
        self.patience_s = _UNREADABLE_SECONDS
        """The seconds for which reads of an object must fail before the object counts as lost."""
        self.has_forgotten = False
        """Whether an object with live blocks was given up as lost since the store last reset this flag."""

    @property
    def failure(self) -> CapsaError | None:
        """Return why some objects keep failing, though the bucket answers."""
        return next((read.error for read in self._failed.values() if read.error), None)

    @property
    def failing(self) -> list[int]:
        """The numbers of the objects for which a request has failed, and has not succeeded since."""
        return sorted(self._failed)

    def note_failure(self, number: int, start: int, stop: int) -> None:
        """Record that a byte range of an object could not be read, so that `check_suspects` retries it."""
        self._failed.setdefault(number, _FailedRead(start, stop, loop_time()))

    def forget_failure(self, number: int) -> None:
        """Discard the recorded read failure of an object that nothing needs any more."""
        self._failed.pop(number, None)

    def forget_failures(self) -> None:
        """Discard the recorded read failures. Call this when the whole bucket is down, so no object is at fault."""
        self._failed.clear()

    async def verify_unchanged(self, numbers: Iterable[int]) -> None:
        """Verify that objects are unchanged before a receipt relies on them, and quarantine any damaged blocks."""
        objects = await self._context.run(Lane.READ, lambda: [*filter(None, map(self._table.find, sorted(numbers)))])
        # The objects of a large put have consecutive names, so one listing is cheaper than a request for each.
        if len(objects) > _LISTING_PRICE:
            page = await self._requests.page(OBJECTS, after=str(objects[0].name)[:-1])
            listed = {one.name: one for one in page}
            objects = [one for one in objects if not one.is_unchanged(listed.get(str(one.name)))]

        async def vouch(stored: StoredObject) -> None:
            if not stored.is_unchanged(info := await self._requests.look_up(str(stored.name))):
                await self._upkeep.spend(stored.name.size if info else 0, 1, urgent=True)
                await self.check(stored)

        await in_parallel(vouch, objects, AT_ONCE)

    async def check_suspects(self) -> None:
        """Check the objects that seem missing or changed, and retry the failed reads.

        An object that the budget does not cover is skipped, and the next listing reports it again.
        """
        while self.suspects:
            number, info = self.suspects.popitem()
            if stored := await self._context.run(Lane.CARE, self._table.find, number):
                async with self.noting_failure(number, 0, stored.name.size):
                    info = info or await self._requests.look_up(str(stored.name))
                    if info is None or (
                        not stored.is_unchanged(info) and await self._upkeep.spend(min(info.size, stored.name.size), 1)
                    ):
                        await self.check(stored)
        for number, read in list(self._failed.items()):
            stored = await self._context.run(Lane.CARE, self._table.find, number)
            if stored is None or not await self._still_fails(stored, read):
                self._failed.pop(number, None)
            elif loop_time() >= read.since + self.patience_s:
                await self._mark_lost(stored, "cannot be read")
                self._failed.pop(number, None)

    async def retry(self, stored: StoredObject) -> CapsaError | None:
        """Check an object again, and return the error if its request fails although the bucket answers."""
        try:
            await self.check(stored)
        except BucketError as error:
            await self._lease.renew(marking=False)
            return copy_error(error)
        self._failed.pop(stored.number, None)
        return None

    async def blocks_in(self, stored: StoredObject) -> list[BlockId]:
        return [BlockId(one.header.id) for one in (await self._upkeep.contents(stored)).blocks]

    async def _still_fails(self, stored: StoredObject, read: _FailedRead) -> bool:
        try:
            if self._upkeep.allows(read.stop - read.start, 1) and await self._upkeep.spend(0, 1):
                await self._requests.get(str(stored.name), read.start, read.stop)
                await self._upkeep.spend(read.stop - read.start, 0, urgent=True)
        except UnreadableError:
            await self.check(stored)
        except BucketError as error:
            await self._lease.renew(marking=False)
            read.error = copy_error(error)
            return True
        return False

    @asynccontextmanager
    async def noting_failure(self, number: int, start: int, stop: int) -> AsyncIterator[None]:
        """Catch a failed read of an object's range, and record it for a retry. Raises if the whole bucket is down."""
        try:
            yield
        except BucketError:
            await self._lease.renew(marking=False)
            self.note_failure(number, start, stop)

    async def scrub(self, position: int, size: int) -> Scrubbed:
        """Download and verify whole objects of about `size` bytes in total, starting at the object number `position`.

        The position does not advance while the bucket is down or the budget is used up.
        """
        position, blocks, damaged = position or 1, list[Record](), list[BlockId]()
        while stored := await self._context.run(Lane.CARE, self._table.first_from, position):
            if size <= 0 or self._lease.outage:
                break
            contents = await self._upkeep.contents(stored)
            is_needed = bool(contents.blocks or contents.others)
            if is_needed or await self._context.run(Lane.DISK, self._may_regain, stored):
                if not await self._upkeep.spend(stored.name.size, 1, scrubbing=True):
                    break
                async with self.noting_failure(stored.number, 0, stored.name.size):
                    damaged += await self.check(stored)
                    blocks += contents.blocks
            position, size = stored.number + 1, size - stored.name.size
        size_bytes = sum(block.header.length for block in blocks)
        return Scrubbed(position if stored else 0, len(blocks), size_bytes, tuple(damaged))

    async def check_again(self, *, with_damaged: bool, skipping: Container[str] = ()) -> None:
        """Search the objects in which read errors have hidden records again, sector by sector.

        If `with_damaged` is set, the objects with damaged blocks are checked, too. `skipping` contains the names of
        objects to leave out. An object whose request fails is left to `retry`.
        """
        context = self._context
        numbers = await context.run(Lane.CARE, self._table.partial_objects)
        if with_damaged and (damaged := await context.run(Lane.DISK, self._segments.index.damaged, None)):
            places = await context.run(Lane.CARE, self._table.records_of, set(damaged))
            numbers.update(number for records in places.values() for number, _ in records)
        for number in sorted(numbers):
            if (stored := await context.run(Lane.CARE, self._table.find, number)) and str(stored.name) not in skipping:
                async with self.noting_failure(number, 0, stored.name.size):
                    await self.check(stored, by_sectors=True)

    async def check(
        self, stored: StoredObject, *, by_sectors: bool = False, must_move: Callable[[Record], bool] | None = None
    ) -> list[BlockId]:
        """Download and verify a whole object, quarantine its damaged blocks, and return their ids.

        After any damage, the object's claims and releases are written again from the object table. Blocks that were
        marked as damaged but are intact here return to service, and intact records that the table lacks are added. If
        `by_sectors` is set, such records are also searched for between bad sectors, which can take thousands of
        requests. Intact blocks for which `must_move` returns True are written to a new object.
        """
        context = self._context
        async with self._checking:
            if await context.run(Lane.CARE, self._table.find, stored.number) != stored:
                # Another task has checked or compacted the object in the meantime.
                return []
            records = await context.run(Lane.CARE, self._table.records, stored.number)
            lacks_records = not are_all_records(stored.name, records)
            cuts = (
                sector_cuts(stored.name) if by_sectors and lacks_records else record_cuts(records, 0, stored.name.size)
            )
            if (found := await self._requests.salvage(str(stored.name), cuts)) is None:
                await self._lease.renew(marking=False)
                return await self._mark_lost(stored, "was deleted")
            if lacks_records or await context.run(Lane.CARE, self._table.is_partial, stored.number):
                await self._add_missing_records(stored, records, found)
            await context.run(Lane.DISK, self._reinstate_intact_blocks, stored, memoryview(found.data))
            contents = await self._upkeep.contents(stored)
            damaged = await context.run(Lane.CARE, _find_damage, contents, memoryview(found.data))
            lost = list[BlockId]()
            if must_move is not None:
                moving = [one for one in contents.blocks if must_move(one) and one not in (damaged or ())]
                await self._upkeep.relocate(contents, moving, found.data, 0)
                damaged = damaged or []
            if damaged is not None:
                _log.warning("object %s in the bucket was changed: %d blocks are damaged", stored.name, len(damaged))
                # Relocation drops the claim parts that protect nothing. A read-only store leaves intact ones where they
                # are, because a target's state may still list them.
                others = [one for one in contents.others if not (self._is_read_only and one.matches(one.payload))]
                lost, _ = await self._upkeep.relocate(contents, [*damaged, *others], found.data, 0)
                context.damaged_objects.add(str(stored.name))
                self._segments.guard.taken_out.append(stored.number)
            if (stamp := found.info.stamp) != stored.stamp:
                await context.run(Lane.DISK, self._table.set_stamps, {stored.number: stamp})
            return lost

    async def _add_missing_records(self, stored: StoredObject, known: Sequence[Record], found: Salvaged) -> None:
        context = self._context
        records, wrong = await context.run(Lane.CARE, find_records, stored.name, found.data)
        intact, offsets = [one for one in records if one.offset not in wrong], {one.offset for one in known}
        further = [one for one in intact if one.offset not in offsets]
        is_complete = found.is_whole or are_all_records(stored.name, [*known, *further])

        def take() -> None:
            if self._table.find(stored.number) is None or not (further or self._table.is_partial(stored.number)):
                return
            self._table.extend(stored.number, further)
            # Known records are indexed too, because an earlier attempt may have crashed after it extended the table.
            self._add_to_index(stored, intact)
            if is_complete and self._segments.carrier.persist():
                self._table.mark_complete(stored.number)

        await context.run(Lane.DISK, take)

    def _add_to_index(self, stored: StoredObject, records: Sequence[Record]) -> None:
        """Add the records found in a bucket object to the local block index. Runs in the disk's worker thread.

        Records that discard blocks or move them to the bin are ignored, as in any segment that is found out of order.
        """
        applied = list[DecodedRecord]()
        for one in records:
            if one.header.kind not in (RecordKind.DISCARD, RecordKind.BIN):
                with suppress(IntegrityError):
                    applied.append((one.header, stored.place(one), decode_payload(one.header, one.payload)))
        segment = SegmentState(stored.number, stored.secret, stored.name.segment_size, sealed=True)
        self._segments.index.commit(applied, [segment])

    def _may_regain(self, stored: StoredObject) -> bool:
        """Whether reading a bucket object again might recover blocks that are now marked damaged, or are not indexed.

        Runs in the disk's worker thread.
        """
        return self._table.is_partial(stored.number) or bool(self._damaged_in(stored))

    def _damaged_in(self, stored: StoredObject) -> list[Record]:
        """Return a bucket object's records of the blocks that are marked damaged. Runs in the disk's worker thread."""
        blocks = {BlockId(one.header.id): one for one in self._table.records(stored.number) if one.is_block}
        return [blocks[block] for block in self._segments.index.damaged_among([*blocks])]

    def _reinstate_intact_blocks(self, stored: StoredObject, data: memoryview) -> None:
        self._reinstate(stored, [one for one in self._damaged_in(stored) if one.matches(data[one.start : one.stop])])

    def _reinstate(self, stored: StoredObject, intact: Sequence[Record]) -> None:
        """Make blocks that were marked damaged available again, after they were read intact from a bucket object.

        Nothing is done if the object was deleted meanwhile. Runs in the disk's worker thread.
        """
        damaged = set(self._segments.index.damaged_among([BlockId(one.header.id) for one in intact]))
        if damaged and self._table.find(stored.number) is not None:
            back = [(one.header, stored.place(one), None) for one in intact if one.header.id in damaged]
            self._segments.index.commit(back, [])

    async def note_unreadable(self, stored: StoredObject, block: BlockId, place: Place) -> None:
        """Take a block out of service whose bytes have had a media error."""
        self._context.damaged_objects.add(str(stored.name))
        if await self._context.run(Lane.DISK, self._segments.carrier.quarantine, [(RecordKind.BLOCK, block, place)]):
            _log.warning("a block in object %s cannot be read, and counts as damaged", stored.name)
            self._segments.guard.taken_out.append(stored.number)

    async def reread(self, block: BlockId) -> bytes | None:
        """Read a damaged block from the objects that had it. If it is intact now, it returns to service."""
        context = self._context
        # The table has no index by ids, so it is searched for all damaged blocks at once.
        highest = await context.run(Lane.READ, self._table.highest)
        if block not in self._former_places or highest != self._searched_up_to:
            damaged = {block, *await context.run(Lane.DISK, self._segments.index.damaged, None)}
            self._former_places = await context.run(Lane.CARE, self._table.records_of, damaged)
            self._searched_up_to = highest
        for number, record in self._former_places.get(block, ()):
            if stored := await context.run(Lane.READ, self._table.find, number):
                with suppress(UnreadableError):
                    found = await self._requests.get(str(stored.name), record.start, record.stop)
                    if found and record.matches(found[0]):
                        await context.run(Lane.DISK, self._reinstate, stored, [record])
                        return found[0]
        return None

    async def _mark_lost(self, stored: StoredObject, reason: str) -> list[BlockId]:
        contents = await self._upkeep.contents(stored)
        self._context.damaged_objects.add(str(stored.name))
        lost, _ = await self._upkeep.relocate(contents, [*contents.blocks, *contents.others], b"", 0)
        await self._upkeep.forget(stored.number)
        if lost:
            _log.warning("object %s in the bucket %s: %d blocks count as damaged", stored.name, reason, len(lost))
            self._segments.guard.taken_out.append(stored.number)
            self.has_forgotten = True
        return lost


def _find_damage(contents: LiveRecords, data: memoryview) -> list[Record] | None:
    """Return the live blocks that are damaged in an object's downloaded bytes; None if nothing is damaged.

    The list is empty if only the object's summary, or a record in the object table, is damaged.
    """
    name = contents.stored.name
    damaged = [one for one in contents.blocks if not one.matches(data[one.start : one.stop])]
    is_whole = is_summary(name, data[name.segment_size :]) and all(one.matches(one.payload) for one in contents.others)
    return damaged if damaged or not is_whole else None
