"""The code that inspection and compaction share: the monthly budget, and copying an object's records to the spool."""

from __future__ import annotations

from collections.abc import Sequence

from msgspec import Struct

from capsa.core.bucket.budget import Budget, allows
from capsa.core.bucket.objects import Record
from capsa.core.ids import ID_SIZE, BlockId
from capsa.core.store.segments import record_size
from capsa.runtime import Lane
from capsa.stores.bucket.context import BucketContext, OpenSegments
from capsa.stores.bucket.table import StoredObject
from capsa.stores.bucket.uploader import Uploader
from capsa.stores.relocation import ID_LIST_KINDS, IntactRecord, live_list_entries


class LiveRecords(Struct, frozen=True):
    """The live records of an object, which must be copied elsewhere before the object is deleted."""

    stored: StoredObject
    blocks: list[Record]
    others: list[Record]
    """The live records that are not blocks: claim parts, releases and lists of block ids."""
    lists_size: int
    """The bytes needed to copy the object's bookkeeping records that list block ids, without their obsolete ids."""


class Upkeep:
    """Tracks the monthly maintenance budget, and moves live records out of objects. It sends no requests itself."""

    def __init__(self, context: BucketContext, segments: OpenSegments, uploader: Uploader, budget: Budget) -> None:
        self._context = context
        self._table = context.table
        self._segments = segments
        self._index = segments.readers[Lane.CARE].index
        self._uploader = uploader
        self._budget = budget

    def allows(self, size: int, requests: int, *, scrubbing: bool = False) -> bool:
        """Whether this month's maintenance budget still covers the given number of bytes and requests."""
        return allows(self._budget, self._context.requests.usage, size, requests, scrubbing=scrubbing)

    async def spend(self, size: int, requests: int, *, scrubbing: bool = False, urgent: bool = False) -> bool:
        """Charge bytes and requests to the maintenance budget, durably and before they are used.

        Returns False and charges nothing if too little is left. If `urgent` is set, the budget may be exceeded.
        """
        if not (urgent or self.allows(size, requests, scrubbing=scrubbing)):
            return False
        usage = self._context.requests.usage
        usage.upkeep_bytes += size
        usage.upkeep_requests += requests
        await self._context.save_usage()
        return True

    async def contents(self, stored: StoredObject) -> LiveRecords:
        """Return an object's live records, according to the object table and the index."""
        return await self._context.run(Lane.CARE, self._contents, stored)

    def _contents(self, stored: StoredObject) -> LiveRecords:
        records, blocks, others, lists_size = self._table.records(stored.number), list[Record](), list[Record](), 0
        live = self._index.live(stored.number, [(one.header.kind, one.header.id, one.start) for one in records])
        for record, counts in zip(records, live, strict=True):
            if counts:
                (blocks if record.is_block else others).append(record)
            elif record.header.kind in ID_LIST_KINDS:
                place = stored.place(record)
                if listed := live_list_entries(self._index, IntactRecord(record.header, record.payload, place)):
                    others.append(record)
                    lists_size += record_size(ID_SIZE * len(listed))
        return LiveRecords(stored, blocks, others, lists_size)

    async def relocate(
        self, contents: LiveRecords, records: Sequence[Record], data: bytes, start: int
    ) -> tuple[list[BlockId], int]:
        """Copy live records of a bucket object into local segment files for upload, so that the object can be deleted.

        Returns the blocks that were found damaged, and the number of bytes written. Damaged records are quarantined.
        The payloads come from locally kept metadata or from `data`, which holds the object's bytes from the offset
        `start`.
        """

        def carry() -> tuple[list[BlockId], int]:
            intact, damaged, carrier = [], [], self._segments.carrier
            for one in records:
                copies = (one.payload, data[max(0, one.start - start) : max(0, one.stop - start)])
                if (payload := next(filter(one.matches, copies), None)) is not None:
                    intact.append(IntactRecord(one.header, payload, contents.stored.place(one)))
                else:
                    damaged.append((one.header.kind, one.header.id, contents.stored.place(one)))
            return carrier.quarantine(damaged), carrier.relocate(intact)

        try:
            return await self._context.run(Lane.DISK, carry) if records else ([], 0)
        finally:
            self._uploader.wake()

    async def forget(self, number: int) -> None:
        """Remove a deleted or lost object from the index and from the object table."""

        def forget() -> None:
            self._segments.index.cut(number, 0)
            self._table.remove(number)

        await self._context.run(Lane.DISK, forget)
        await self._segments.close_segment(self._context, number)
