"""The dependencies that the components of a bucket store share."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Mapping
from contextlib import suppress
from typing import Final

from msgspec import Struct

from capsa.core.bucket.budget import Usage
from capsa.core.encoding import decode, encode
from capsa.errors import FormatError, NoSpaceError
from capsa.runtime import Clock, Lane, Workers
from capsa.stores.bucket.requests import Requests
from capsa.stores.bucket.spool import SpoolDisk
from capsa.stores.bucket.table import ObjectTable
from capsa.stores.guard import FileGuard
from capsa.stores.index import Index
from capsa.stores.log import SegmentLog
from capsa.stores.reader import SegmentReader
from capsa.stores.recovery.startup import is_disk_full, translating_store_errors
from capsa.stores.relocation import RecordMover

_USAGE: Final = "usage"


class _Months(Struct, frozen=True, array_like=True):
    usages: tuple[Usage, ...]


class BucketContext(Struct, frozen=True):
    """The shared dependencies of a bucket store that are available before the store is opened."""

    requests: Requests
    table: ObjectTable
    disk: SpoolDisk
    workers: Workers
    clock: Clock
    node: str
    """The short id of the local node, as it appears in object names."""
    is_ours: Callable[[str], Awaitable[bool]]
    """Tests whether a short node id belongs to the local node, or to a lost node that it replaces."""
    segment_size: int
    damaged_objects: set[str] = set()
    """The names of the objects in which this process has found damage, or unreadable bytes."""

    async def run[**P, R](self, lane: Lane, fn: Callable[P, R], /, *args: P.args, **kwargs: P.kwargs) -> R:
        """Run a blocking function on a worker thread, and convert disk and database errors to `CapsaError`."""
        with translating_store_errors():
            try:
                return await self.workers.run(lane, fn, *args, **kwargs)
            except Exception as error:
                if is_disk_full(error):
                    raise NoSpaceError("The disk is full.", "Free some space on it.") from error
                raise

    async def load_usage(self) -> None:
        """Add the request counts and traffic that earlier processes have saved to the counters of this process."""
        saved = (await self.run(Lane.DISK, self.table.facts)).get(_USAGE, b"")
        with suppress(FormatError):
            for usage in decode(_Months, saved, size_max=len(saved), grows=True).usages:
                self.requests.months[usage.month] = usage + self.requests.months.get(usage.month, Usage(usage.month))

    async def save_usage(self) -> None:
        await self.run(Lane.DISK, self.table.note, {_USAGE: encode(_Months(tuple(self.requests.months.values())))})


class OpenSegments(Struct, frozen=True):
    """The components of the open segment store on which a bucket store builds.

    Each reader may only be used on its own lane (worker thread), and everything else only on the disk lane.
    """

    log: SegmentLog
    index: Index
    guard: FileGuard
    carrier: RecordMover
    readers: Mapping[Lane, SegmentReader]

    async def close_segment(self, context: BucketContext, number: int) -> None:
        """Close a segment's file in the reader of each worker thread."""
        for lane, reader in tuple(self.readers.items()):
            await context.run(lane, reader.close_segment, number)
