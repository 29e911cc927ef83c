"""Compare the bucket's listing with the local object table, to find new, missing and changed objects.

New objects are added, so a comparison with an empty table rebuilds the store. Missing and changed objects only become
suspects, which `inspection` then requests one by one.
"""

from __future__ import annotations

import asyncio
import logging
from bisect import bisect_right
from collections.abc import Callable, Sequence
from contextlib import suppress
from typing import Final, NamedTuple

from blake3 import blake3

from capsa.core.batches import batched
from capsa.core.bucket.objects import (
    OBJECTS,
    ObjectName,
    Record,
    are_all_records,
    decode_summary,
    is_summary,
    parse_name,
    public_header,
    salvage_records,
)
from capsa.errors import FormatError
from capsa.runtime import Lane, in_parallel
from capsa.stores.bucket.base import BucketError, ObjectInfo, UnreadableError
from capsa.stores.bucket.context import BucketContext
from capsa.stores.bucket.lag import CUT_TAIL_SIZE
from capsa.stores.bucket.lease import Lease
from capsa.stores.bucket.requests import AT_ONCE
from capsa.stores.bucket.table import StoredObject
from capsa.stores.scan import scan
from capsa.suppression import suppress_and_log

_SUMMARIES_SIZE: Final = 8 * 1024 * 1024
"""The maximum total size of the object summaries (their lists of records) that are downloaded in one batch."""
_LAST_NAME: Final = f"{OBJECTS}/~"
_LOG_EVERY_OBJECTS: Final = 10_000
_SECTOR_SIZE: Final = 4096
_UNCHECKED: Final = "unchecked"
"""Stands in for the size and ETag of a damaged object, so that the next listing has the object checked."""
_NUMBER_ADOPTED_MAX: Final = 500_000_000
"""The highest object number that is adopted from a name, so that a stray object cannot use up all numbers."""

_log = logging.getLogger(__name__)


class DiscoveredObject(NamedTuple):
    """An object that a listing has discovered in the bucket, with its records, ready for the object table."""

    name: ObjectName
    stamp: str
    records: list[Record]
    is_partial: bool = False
    """Whether a read error has hidden some of its records. Only `Inspection.check` looks for these again."""


class Listing:
    """Compares a bucket's listing with the local table of its objects, to find new, missing and changed objects.

    `take_in` is called on the disk thread with the objects that the table lacks. Unknown objects with numbers up to
    `settled` are read in full, because they were once given up or belong to another process. Objects that were written
    before the Unix time `old_before` are collected in `old`. The objects in `expected`, which a deleted table had,
    are asked for by name if the listing leaves them out.
    """

    def __init__(
        self,
        context: BucketContext,
        lease: Lease,
        take_in: Callable[[Sequence[DiscoveredObject]], None],
        settled: int,
        old_before: float = 0.0,
        expected: Sequence[str] = (),
    ) -> None:
        self._context = context
        self._lease = lease
        self._take_in = take_in
        self._settled = settled
        self._old_before = old_before
        self._expected = sorted(expected)
        self._reading_whole = asyncio.Lock()
        self.objects = 0
        self.old = set[int]()
        """The numbers of the known objects that were written before the cutoff time `old_before`.

        Compaction uses them if the provider bills a minimum storage duration.
        """
        self.suspects: dict[int, ObjectInfo | None] = {}
        self.postponed = False
        """Whether the comparison skipped an object because its upload may still be in progress."""
        self.unreadable = list[str]()
        """The names of the objects that were left out because requests for them failed. They may be intact."""
        self.error = BucketError("")
        """The error of the last object that could not be read."""

    async def compare(self) -> None:
        """List the bucket, add new objects to the local table, and collect missing or changed objects in `suspects`.

        Raises `BucketError` if the bucket stops answering. The objects that were added until then stay.
        """
        after, page = "", list[ObjectInfo]()
        while page := await self._context.requests.page(OBJECTS, page):
            await self._compare(page, after, page[-1].name)
            after = page[-1].name
        await self._compare([], after, _LAST_NAME)

    async def _compare(self, page: Sequence[ObjectInfo], after: str, last: str) -> None:
        context, listed = self._context, {one.name: one for one in page if after < one.name <= last}
        expected = self._expected[bisect_right(self._expected, after) : bisect_right(self._expected, last)]
        unlisted = await in_parallel(self._look_up, [name for name in expected if name not in listed], AT_ONCE)
        listed |= {one.name: one for one in unlisted if one}
        # The spool is read before the table, so a segment that is uploaded meanwhile is seen in at least one of them.
        uploading = context.disk.spooled
        stamps, before = dict[int, str](), self.objects
        self.objects += len(listed)
        for stored in await context.run(Lane.CARE, context.table.between, after, last):
            if not stored.is_unchanged(info := listed.pop(str(stored.name), None)):
                self.suspects[stored.number] = info
            elif info is not None and info.stamp != stored.stamp:
                stamps[stored.number] = info.stamp
            if info is None:
                context.requests.note_unlisted(str(stored.name))
            elif info.written_at < self._old_before:
                self.old.add(stored.number)
        if stamps:
            await context.run(Lane.DISK, context.table.set_stamps, stamps)
        names = [name for name in map(parse_name, listed) if name and await context.is_ours(name.node)]
        # Another node numbers its objects by itself, so one of them may have the number of a segment in the spool.
        new = [name for name in names if name.number not in uploading or name.node != context.node]
        self.postponed |= len(new) < len(names)
        for some in batched(new, 4 * AT_ONCE, size_max=_SUMMARIES_SIZE, size=lambda name: name.summary_size):
            fetched = await in_parallel(lambda name: self._fetch(name, listed[str(name)]), some, AT_ONCE)
            if found := [one for one in fetched if one]:
                await context.run(Lane.DISK, self._take_in, found)
            if len(found) < len(some):
                await self._lease.renew(marking=False)
        if new and before // _LOG_EVERY_OBJECTS < self.objects // _LOG_EVERY_OBJECTS:
            _log.info("the index has %d objects of the bucket so far", self.objects)

    async def _look_up(self, name: str) -> ObjectInfo | None:
        try:
            return await self._context.requests.look_up(name)
        except BucketError as error:
            self.unreadable.append(name)
            self.error = error
            return None

    async def _fetch(self, name: ObjectName, listed: ObjectInfo) -> DiscoveredObject | None:
        is_new = name.number > self._settled
        try:
            if self._context.requests.may_lag and listed.size < name.size:
                async with self._reading_whole:
                    return await self._fetch_truncated(name, listed, is_new=is_new)
            if is_new and name.summary_size:
                with suppress(FormatError, UnreadableError):
                    if (found := await self._context.requests.get(str(name), name.segment_size, name.size)) is None:
                        return None
                    records = await self._context.run(Lane.CARE, decode_summary, name, found[0])
                    return DiscoveredObject(name, found[1].stamp, records)
            async with self._reading_whole:
                return await self._fetch_whole(name, is_new=is_new)
        except BucketError as error:
            self.unreadable.append(str(name))
            self.error = error
            return None

    async def _fetch_truncated(self, name: ObjectName, listed: ObjectInfo, *, is_new: bool) -> DiscoveredObject | None:
        """Scan an object that is listed as shorter than it should be. If that fails, do without its last bytes.

        Otherwise an interrupted upload whose end cannot be read would fail every later update.
        """
        requests = self._context.requests
        with suppress_and_log(BucketError, reason="The object is read again without its end."):
            return await self._fetch_whole(name, is_new=is_new)
        # The listing may have shown an upload that has been finished since.
        if await requests.find_listed(listed.name) != listed:
            return await self._fetch_whole(name, is_new=is_new)
        stop = listed.size - CUT_TAIL_SIZE
        found = await requests.get(listed.name, 0, stop) if stop > 0 else (b"", listed)
        if found is None:
            return None
        records, wrong = await self._context.run(Lane.CARE, find_records, name, found[0])
        return DiscoveredObject(name, listed.stamp, [one for one in records if one.offset not in wrong])

    async def _fetch_whole(self, name: ObjectName, *, is_new: bool) -> DiscoveredObject | None:
        """Download a whole bucket object, and scan it for the blocks and other records that it contains.

        The damaged blocks of a new object are taken in, too, as its summary would have listed them. Inspection then
        marks them as damaged, and knows where to read them again. Of other objects, only the intact blocks count,
        because a damaged one would take the place of the copy that has replaced it.
        """
        context = self._context
        if (found := await context.requests.salvage(str(name), sector_cuts(name))) is None:
            return None
        records, wrong = await context.run(Lane.CARE, find_records, name, found.data)
        if context.requests.may_lag and found.info.size < name.size:
            # This is usually an interrupted upload, which nothing relies on. If a state needs a block that is cut off,
            # that block is reported as missing.
            return DiscoveredObject(name, found.info.stamp, [one for one in records if one.offset not in wrong])
        if not (found.is_whole and is_summary(name, found.data[name.segment_size :])) or wrong:
            context.damaged_objects.add(str(name))
        records = [one for one in records if is_new or one.offset not in wrong]
        is_partial = not (found.is_whole or are_all_records(name, records))
        return DiscoveredObject(name, _UNCHECKED if is_new and wrong else found.info.stamp, records, is_partial)


def add_discovered_objects(context: BucketContext, found: Sequence[DiscoveredObject]) -> None:
    """Register objects that were newly found in the bucket in the local table of its objects.

    They are numbered after all existing log segments. Runs on the disk thread.
    """
    number, objects = max((context.table.highest(), *context.disk.spooled)), []
    for name, stamp, records, _ in found:
        number = max(number + 1, name.number if name.number <= _NUMBER_ADOPTED_MAX else 0)
        # The "secret" need not be secret. It only distinguishes the object from another segment that the index may know
        # under the same number.
        objects.append((StoredObject(number, name, stamp, blake3(str(name).encode()).digest()), records))
    context.table.add(objects, {one.name for one in found if one.is_partial})


def sector_cuts(name: ObjectName) -> list[int]:
    """Return the offsets that divide an object into sectors, for reading it while its records are unknown.

    The segment and its summary are read apart. In a small object, one failed read would otherwise hide both copies of
    a record.
    """
    return sorted({*range(0, name.size, _SECTOR_SIZE), name.segment_size, name.size})


def find_records(name: ObjectName, data: bytes) -> tuple[list[Record], set[int]]:
    """Scan a possibly damaged bucket object for the blocks and other log records that it contains.

    Returns an index entry for each record found, and the offsets of the blocks that are damaged.
    """
    records, offset = salvage_records(name, data)
    found = scan(_Download(data[: name.segment_size]), public_header(name.number), offset)
    rest = ((Record(one.offset, one.header, one.payload), one.intact) for one in found)
    records += [one.summarised() for one, intact in rest if intact or (one.is_block and one.stop <= name.segment_size)]
    return records, {one.offset for one in records if one.is_block and not one.matches(data[one.start : one.stop])}


class _Download:
    """A `ReadableFile` in memory."""

    def __init__(self, data: bytes) -> None:
        self._data = data

    def read(self, offset: int, size: int) -> bytes:
        return self._data[offset : offset + size]

    def size(self) -> int:
        return len(self._data)
