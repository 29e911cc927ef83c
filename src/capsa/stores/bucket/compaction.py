"""Compaction in a bucket: copy the live records of some objects into a new object, and delete the old ones."""

from __future__ import annotations

import asyncio
from collections.abc import Mapping, Sequence
from contextlib import suppress
from typing import Final

from capsa.core.bucket.objects import OBJECTS, record_cuts
from capsa.core.ids import BlockId, Buffer
from capsa.core.store.compaction import WORTH_SHARE, choose_objects
from capsa.core.store.segments import SEGMENT_HEADER_SIZE, RecordKind
from capsa.errors import NoSpaceError
from capsa.runtime import Lane, loop_time
from capsa.stores.bucket.base import BucketError
from capsa.stores.bucket.context import BucketContext, OpenSegments
from capsa.stores.bucket.inspection import Inspection
from capsa.stores.bucket.lease import Lease
from capsa.stores.bucket.table import StoredObject
from capsa.stores.bucket.upkeep import Upkeep
from capsa.stores.bucket.uploader import Uploader
from capsa.stores.tables.queries import SegmentUsage
from capsa.suppression import suppress_and_log

_RETRY_SECONDS: Final = 1800.0
"""The delay before compaction tries an object again that it could not compact."""


class ObjectCompaction:
    """Frees the unused space in a bucket's objects step by step, within the monthly budget for maintenance."""

    def __init__(
        self,
        context: BucketContext,
        segments: OpenSegments,
        lease: Lease,
        uploader: Uploader,
        upkeep: Upkeep,
        inspection: Inspection,
    ) -> None:
        self._context = context
        self._requests = context.requests
        self._table = context.table
        self._segments = segments
        self._lease = lease
        self._uploader = uploader
        self._upkeep = upkeep
        self._inspection = inspection
        self._passed_over: dict[int, float] = {}
        self._searched = set[int]()
        """The numbers of the objects that were already searched for intact copies of damaged blocks."""
        self.turn = asyncio.Lock()
        """The lock that keeps compaction from overlapping with a listing of the bucket, or with a direct upload."""
        self.old: set[int] | None = None
        """The objects that are past the minimum storage duration; None if the service has none."""

    async def step(self) -> int:
        """Merge the live records of several objects into one new object, and return the number of bytes freed."""
        context, freed = self._context, 0
        async with self.turn:
            now = loop_time()
            self._passed_over = {number: again for number, again in self._passed_over.items() if again > now}
            while freed <= 0 and self._lease.is_settled and self._upkeep.allows(0, 1):
                loads, merging = await context.run(Lane.CARE, self._choose, {*self._passed_over})
                if not loads:
                    break
                self._passed_over |= dict.fromkeys((load.number for load in loads), now + _RETRY_SECONDS)
                emptied = [one for load in loads if (one := await self._copy_live_records(load, merging=merging))]
                freed = await self._delete(emptied) if emptied else 0
        return max(0, freed)

    async def replace(self, stored: StoredObject, copies: Mapping[BlockId, Buffer]) -> bool:
        """Move the live records out of an object without reading it, delete it, and return whether all were moved.

        `copies` has the content of its blocks. The object stays if a block is missing there.
        """
        async with self.turn:
            contents, data = await self._upkeep.contents(stored), bytearray(stored.name.segment_size)
            moving = [one for one in contents.blocks if one.matches(copies.get(BlockId(one.header.id), b""))]
            for one in moving:
                data[one.start : one.stop] = copies[BlockId(one.header.id)]
            await self._upkeep.relocate(contents, [*moving, *contents.others], bytes(data), 0)
            await self._uploader.flush(self._context.disk.spooled)
            is_partial = await self._context.run(Lane.CARE, self._table.is_partial, stored.number)
            if len(moving) < len(contents.blocks):
                return False
            # Even if the object stays, it must not be reported and replaced again.
            self._inspection.forget_failure(stored.number)
            if not is_partial:
                with suppress_and_log(BucketError, reason="Nothing needs the object, and compaction tries again."):
                    await self._delete([(stored, stored.name.size)])
            return True

    def _choose(self, passed_over: set[int]) -> tuple[list[SegmentUsage], bool]:
        loads = self._segments.readers[Lane.CARE].index.loads()
        passed_over |= self._context.disk.spooled
        # Objects with unreadable records are skipped, because those records would be mistaken for unused space.
        passed_over |= self._table.partial_objects()
        return choose_objects(
            (one for one in loads if one.number not in passed_over),
            segment_size=self._context.segment_size,
            old=self.old,
        )

    async def _copy_live_records(self, load: SegmentUsage, *, merging: bool) -> tuple[StoredObject, int] | None:
        """Copy an object's live records to the spool, and return the object and the bytes that deleting it will free.

        Returns None if the copy is not worthwhile, exceeds the budget, or fails.
        """
        if (stored := await self._context.run(Lane.CARE, self._table.find, load.number)) is None:
            return None
        contents = await self._upkeep.contents(stored)
        blocks, size = contents.blocks, load.live + contents.lists_size
        if (not merging and size > WORTH_SHARE * load.size) or (blocks and self._uploader.failure):
            return None
        start, stop = (blocks[0].offset, blocks[-1].stop) if blocks else (0, 0)
        # Everything but the blocks' payloads is uploaded twice, because the new object's summary repeats it.
        uploaded = SEGMENT_HEADER_SIZE + 2 * size - sum(one.header.length for one in blocks)
        if size and not await self._upkeep.spend(stop - start + uploaded, 2):
            return None
        data = b""
        if blocks:
            async with self._inspection.noting_failure(stored.number, start, stop):
                found = await self._requests.salvage(str(stored.name), record_cuts(blocks, start, stop))
                data = found.data if found else b""
            if len(data) < stop - start:
                self._inspection.suspects[stored.number] = None
                return None
        _, carried = await self._upkeep.relocate(contents, [*blocks, *contents.others], data, start)
        return stored, stored.name.size - carried

    async def _delete(self, emptied: Sequence[tuple[StoredObject, int]]) -> int:
        """Delete compacted objects once their copied records are uploaded, and return the number of bytes freed.

        `emptied` pairs each object with the bytes that its deletion gains. If the bucket is full, the objects that had
        no live records are still deleted.
        """
        if any(gain < stored.name.size for stored, gain in emptied):
            with suppress(BucketError, NoSpaceError):
                await self._uploader.flush(self._context.disk.spooled)
        await self._lease.renew()
        unneeded, sought = await self._context.run(
            Lane.DISK, self._classify_objects, [stored.number for stored, _ in emptied]
        )
        # The new objects must be listed before the old ones are deleted, or a new computer could find neither.
        await self._requests.wait_until_listed(OBJECTS)
        freed = 0
        for stored, gain in emptied:
            await self._lease.renew(unless_fresh=True)
            if stored.number in unneeded and self._lease.is_settled and await self._upkeep.spend(0, 1):
                await self._requests.delete(str(stored.name))
                await self._upkeep.forget(stored.number)
                freed += gain
                # The freed space may let this process write its marker, but also lets another process write claims.
                if self._lease.refusal:
                    self._lease.relist_on_next_renewal()
                    await self._lease.renew()
            elif stored.number in sought - self._searched and await self._upkeep.spend(stored.name.size, 1):
                async with self._inspection.noting_failure(stored.number, 0, stored.name.size):
                    await self._inspection.check(stored)
                    self._searched.add(stored.number)
        self._uploader.wake(retry=freed > 0)
        return freed

    def _classify_objects(self, numbers: Sequence[int]) -> tuple[set[int], set[int]]:
        """Return the objects that can be deleted, and those that may have the last copy of something damaged."""
        index, unneeded, sought = self._segments.index, set[int](), set[int]()
        self._segments.carrier.persist()
        damaged = {*index.damaged(self._context.clock.now()), *index.lost_parts()}
        for number in numbers:
            headers = [record.header for record in self._table.records(number)]
            lying = set(index.extents([BlockId(one.id) for one in headers if one.kind is RecordKind.BLOCK]))
            lying |= {place.segment for one in headers if (place := index.signed_place(one.kind, one.id))}
            if any(one.id in damaged for one in headers):
                sought.add(number)
            elif lying.isdisjoint({number, *self._context.disk.spooled}):
                unneeded.add(number)
        return unneeded, sought
