"""Scrub and compact the objects of a bucket within the month's budget, and deal with those that are gone or changed."""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Iterable, Sequence
from contextlib import suppress
from typing import Final

from msgspec import Struct

from capsa.core.bucket.budget import Budget, allows
from capsa.core.bucket.objects import Record, is_summary
from capsa.core.ids import ID_SIZE, BlockId
from capsa.core.store.compaction import WORTH_SHARE, choose_objects
from capsa.core.store.segments import SEGMENT_HEADER_SIZE, RecordKind, record_size
from capsa.errors import NoSpaceError
from capsa.runtime import Lane, in_parallel, loop_time
from capsa.stores.base import Scrubbed
from capsa.stores.bucket.base import BucketError
from capsa.stores.bucket.context import BucketContext, OpenSegments
from capsa.stores.bucket.lease import Lease
from capsa.stores.bucket.requests import AT_ONCE
from capsa.stores.bucket.table import StoredObject
from capsa.stores.bucket.uploader import Uploader
from capsa.stores.queries import Place, SegmentLoad
from capsa.stores.relocation import LISTS, IntactRecord, counting_list

_UNREADABLE_SECONDS: Final = 2 * 86400.0
"""An object that fails for so long, while the bucket answers, counts as lost. It is not deleted, and may return."""
_RECENT_SECONDS: Final = 3600.0
_AGAIN_SECONDS: Final = 1800.0
"""When an object is looked at again that could not be compacted."""

_log = logging.getLogger(__name__)


class _Contents(Struct, frozen=True):
    """The records of an object that still count; `lists_size` is what its lists of ids take when carried over."""

    stored: StoredObject
    blocks: list[Record]
    others: list[Record]
    lists_size: int

    def place(self, record: Record) -> Place:
        return Place(self.stored.number, record.start, record.header.length)


class Upkeep:
    """All methods raise `BucketError` while the bucket does not answer, and take nothing for lost then."""

    def __init__(
        self, context: BucketContext, segments: OpenSegments, lease: Lease, uploader: Uploader, budget: Budget
    ) -> None:
        self._context = context
        self._requests = context.requests
        self._table = context.table
        self._segments = segments
        self._index = segments.readers[Lane.CARE].index
        self._lease = lease
        self._uploader = uploader
        self._budget = budget
        self._checking = asyncio.Lock()
        self._failing_since: dict[int, float] = {}
        self._passed_over: dict[int, float] = {}
        self.compacting = asyncio.Lock()
        self.suspects = set[int]()
        """The objects that `check_suspects` is to look at."""
        self.has_forgotten = False
        """Whether an object was given up since this was cleared."""

    async def _spend(self, size: int, requests: int, *, scrubbing: bool = False) -> bool:
        """Take from the budget, durably and in advance; return False if it has too little."""
        usage = self._requests.usage
        if not allows(self._budget, usage, size, requests, scrubbing=scrubbing):
            return False
        usage.upkeep_bytes += size
        usage.upkeep_requests += requests
        await self._context.save_usage()
        return True

    # --- damage

    async def vouch(self, numbers: Iterable[int]) -> None:
        """Make sure, before a receipt, that these objects are as they were written; take out what is not.

        For the first receipt after an upload, the answer to that upload is enough.
        """

        async def vouch(number: int) -> None:
            uploaded = self._uploader.recent.pop(number, None)
            if uploaded is None or loop_time() > uploaded + _RECENT_SECONDS:
                stored = await self._context.run(Lane.READ, self._table.find, number)
                if stored and not stored.is_unchanged(await self._requests.look_up(str(stored.name))):
                    await self.check(stored)

        await in_parallel(vouch, sorted(numbers), AT_ONCE)

    async def check_suspects(self) -> None:
        """Check the `suspects` that are gone or changed, or fail. Those that the budget has no room for stay."""
        for number in sorted(self.suspects):
            stored = await self._context.run(Lane.CARE, self._table.find, number)
            if stored is None or await self._clear(stored):
                self.suspects.discard(number)
                self._failing_since.pop(number, None)

    def note_failure(self, number: int) -> None:
        """Have an object checked that could not be read."""
        self.suspects.add(number)
        self._failing_since.setdefault(number, loop_time())

    def forget_failures(self) -> None:
        """Blame no single object: the whole bucket is down."""
        self._failing_since.clear()

    async def _clear(self, stored: StoredObject) -> bool:
        try:
            info = await self._requests.look_up(str(stored.name))
            if stored.is_unchanged(info) and stored.number not in self._failing_since:
                return True
            if info is not None and not await self._spend(min(info.size, stored.name.size), 1):
                return False
            await self.check(stored)
            return True
        except BucketError:
            await self._lease.renew(marking=False)
            self.note_failure(stored.number)
            if loop_time() < self._failing_since[stored.number] + _UNREADABLE_SECONDS:
                return False
            await self._lose(stored, "cannot be read")
            return True

    async def scrub(self, position: int, size: int) -> Scrubbed:
        """As `BlockStore.scrub`, by whole objects. Without budget or bucket, the position stays."""
        if not position:
            with suppress(BucketError, NoSpaceError):
                await self._uploader.flush(self._context.disk.spooled)
        position, blocks, damaged = position or 1, list[Record](), list[BlockId]()
        while stored := await self._context.run(Lane.CARE, self._table.first_from, position):
            if size <= 0 or self._lease.outage:
                break
            contents = await self._context.run(Lane.CARE, self._contents, stored)
            if contents.blocks or contents.others:
                if not await self._spend(stored.name.size, 1, scrubbing=True):
                    break
                try:
                    damaged += await self.check(stored)
                    blocks += contents.blocks
                except BucketError:
                    await self._lease.renew(marking=False)
                    self.note_failure(stored.number)
            position, size = stored.number + 1, size - stored.name.size
        size_bytes = sum(block.header.length for block in blocks)
        return Scrubbed(position if stored else 0, len(blocks), size_bytes, tuple(damaged))

    async def check(self, stored: StoredObject) -> list[BlockId]:
        """Read an object whole; return its damaged blocks, which are out of service then.

        The table has its claims and releases: after any damage they are written again.
        """
        context = self._context
        async with self._checking:
            if await context.run(Lane.CARE, self._table.find, stored.number) != stored:
                return []  # it was checked or compacted meanwhile
            if (found := await self._requests.get(str(stored.name), 0, stored.name.size)) is None:
                await self._lease.renew(marking=False)
                return await self._lose(stored, "was deleted")
            contents = await context.run(Lane.CARE, self._contents, stored)
            damaged = await context.run(Lane.CARE, _find_damage, contents, memoryview(found[0]))
            lost = list[BlockId]()
            if damaged is not None:
                _log.warning("object %s in the bucket was changed: %d blocks are damaged", stored.name, len(damaged))
                lost, _ = await self._carry(contents, [*damaged, *contents.others], found[0], 0)
                self._segments.guard.taken_out.append(stored.number)
            if (stamp := found[1].stamp) != stored.stamp:
                await context.run(Lane.DISK, self._table.set_stamps, {stored.number: stamp})
            return lost

    async def _lose(self, stored: StoredObject, reason: str) -> list[BlockId]:
        contents = await self._context.run(Lane.CARE, self._contents, stored)
        lost, _ = await self._carry(contents, [*contents.blocks, *contents.others], b"", 0)
        await self._forget(stored.number)
        if lost:
            _log.warning("object %s in the bucket %s: %d blocks count as damaged", stored.name, reason, len(lost))
            self._segments.guard.taken_out.append(stored.number)
            self.has_forgotten = True
        return lost

    # --- compaction

    async def compact(self) -> int:
        """As `BlockStore.compact`, for several objects at a time: what counts in them makes one new object."""
        context, freed = self._context, 0
        async with self.compacting:
            now = loop_time()
            self._passed_over = {number: again for number, again in self._passed_over.items() if again > now}
            while freed <= 0 and self._lease.is_settled and allows(self._budget, self._requests.usage, 0, 1):
                loads, merging = await context.run(Lane.CARE, self._choose, {*self._passed_over})
                if not loads:
                    break
                self._passed_over |= dict.fromkeys((load.number for load in loads), now + _AGAIN_SECONDS)
                emptied = [one for load in loads if (one := await self._empty(load, merging=merging))]
                freed = await self._delete(emptied) if emptied else 0
        return max(0, freed)

    def _choose(self, passed_over: set[int]) -> tuple[list[SegmentLoad], bool]:
        loads = self._index.loads()
        passed_over |= self._context.disk.spooled
        return choose_objects(
            (one for one in loads if one.number not in passed_over), segment_size=self._context.segment_size
        )

    async def _empty(self, load: SegmentLoad, *, merging: bool) -> tuple[StoredObject, int] | None:
        """Carry what counts in an object to the spool, if that pays; return it, and the bytes that this will free."""
        if (stored := await self._context.run(Lane.CARE, self._table.find, load.number)) is None:
            return None
        contents = await self._context.run(Lane.CARE, self._contents, stored)
        blocks, size = contents.blocks, load.live + contents.lists_size
        if (not merging and size > WORTH_SHARE * load.size) or (blocks and self._uploader.failure):
            return None
        start, stop = (blocks[0].offset, blocks[-1].stop) if blocks else (0, 0)
        uploaded = SEGMENT_HEADER_SIZE + 2 * size - sum(one.header.length for one in blocks)  # with the summary
        if size and not await self._spend(stop - start + uploaded, 2):
            return None
        data = b""
        if blocks:
            with suppress(BucketError):
                data = found[0] if (found := await self._requests.get(str(stored.name), start, stop)) else b""
            if len(data) < stop - start:
                await self._lease.renew(marking=False)
                self.note_failure(stored.number)
                return None
        _, carried = await self._carry(contents, [*blocks, *contents.others], data, start)
        return stored, stored.name.size - carried

    async def _delete(self, emptied: Sequence[tuple[StoredObject, int]]) -> int:
        """Delete objects once the bucket has all that was carried out of them; a full one loses those without any."""
        if any(gain < stored.name.size for stored, gain in emptied):
            with suppress(BucketError, NoSpaceError):
                await self._uploader.flush(self._context.disk.spooled)
        await self._lease.renew()
        unneeded = await self._context.run(Lane.DISK, self._unneeded, [stored.number for stored, _ in emptied])
        freed = 0
        for stored, gain in emptied:
            if stored.number in unneeded and self._lease.is_settled and await self._spend(0, 1):
                await self._requests.delete(str(stored.name))
                await self._forget(stored.number)
                freed += gain
        self._uploader.wake(retry=freed > 0)
        return freed

    def _unneeded(self, numbers: Sequence[int]) -> set[int]:
        """Return the objects that have nothing which counts there, or only in the spool, or is damaged everywhere."""
        index, unneeded = self._segments.index, set[int]()
        self._segments.carrier.persist()
        sought = {*index.damaged(self._context.clock.now()), *index.lost_parts()}
        for number in numbers:
            headers = [record.header for record in self._table.records(number)]
            lying = set(index.extents([BlockId(one.id) for one in headers if one.kind is RecordKind.BLOCK]))
            lying |= {place.segment for one in headers if (place := index.signed_place(one.kind, one.id))}
            if lying.isdisjoint({number, *self._context.disk.spooled}) and sought.isdisjoint(h.id for h in headers):
                unneeded.add(number)
        return unneeded

    # --- for both

    def _contents(self, stored: StoredObject) -> _Contents:
        records, blocks, others, lists_size = self._table.records(stored.number), list[Record](), list[Record](), 0
        live = self._index.live(stored.number, [(one.header.kind, one.header.id, one.start) for one in records])
        for record, counts in zip(records, live, strict=True):
            if counts:
                (blocks if record.is_block else others).append(record)
            elif record.header.kind in LISTS:
                place = Place(stored.number, record.start, record.header.length)
                if listed := counting_list(self._index, IntactRecord(record.header, record.payload, place)):
                    others.append(record)
                    lists_size += record_size(ID_SIZE * len(listed))
        return _Contents(stored, blocks, others, lists_size)

    async def _carry(
        self, contents: _Contents, records: Sequence[Record], data: bytes, start: int
    ) -> tuple[list[BlockId], int]:
        """Move records to the spool, from the table or from the object's `data`, which begins at `start`.

        Returns the blocks that are damaged instead, and the bytes written.
        """

        def carry() -> tuple[list[BlockId], int]:
            intact, damaged, carrier = [], [], self._segments.carrier
            for one in records:
                copies = (one.payload, data[max(0, one.start - start) : max(0, one.stop - start)])
                if (payload := next(filter(one.matches, copies), None)) is not None:
                    intact.append(IntactRecord(one.header, payload, contents.place(one)))
                else:
                    damaged.append((one.header.kind, one.header.id, contents.place(one)))
            return carrier.quarantine(damaged), carrier.carry(intact)

        try:
            return await self._context.run(Lane.DISK, carry) if records else ([], 0)
        finally:
            self._uploader.wake()

    async def _forget(self, number: int) -> None:
        def forget() -> None:
            self._segments.index.cut(number, 0)
            self._table.remove(number)

        await self._context.run(Lane.DISK, forget)
        await self._segments.let_go(self._context, number)


def _find_damage(contents: _Contents, data: memoryview) -> list[Record] | None:
    """Return the blocks that are wrong in an object's bytes; None if all that counts is right, in the table too."""
    name = contents.stored.name
    damaged = [one for one in contents.blocks if not one.matches(data[one.start : one.stop])]
    is_whole = is_summary(name, data[name.segment_size :]) and all(one.matches(one.payload) for one in contents.others)
    return damaged if damaged or not is_whole else None
