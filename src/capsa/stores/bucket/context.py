"""What the components of a store in a bucket share."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Mapping
from contextlib import suppress
from typing import Final, ParamSpec, TypeVar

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
from capsa.stores.recovery.startup import is_full, reading
from capsa.stores.relocation import Carrier

P = ParamSpec("P")
R = TypeVar("R")

_USAGE: Final = "usage"


class _Months(Struct, frozen=True, array_like=True):
    usages: tuple[Usage, ...]


class BucketContext(Struct, frozen=True):
    """What is there before the store is open. `is_ours` tells whether a short id is this `node` or one it replaces."""

    requests: Requests
    table: ObjectTable
    disk: SpoolDisk
    workers: Workers
    clock: Clock
    node: str
    is_ours: Callable[[str], Awaitable[bool]]
    segment_size: int
    damaged_objects: set[str] = set()
    """The names of the objects in which this process has found damage, or unreadable bytes."""

    async def run(self, lane: Lane, fn: Callable[P, R], /, *args: P.args, **kwargs: P.kwargs) -> R:
        """Run a job on a lane; what goes wrong with the disk or a database is a `CapsaError`."""
        with reading():
            try:
                return await self.workers.run(lane, fn, *args, **kwargs)
            except Exception as error:
                if is_full(error):
                    raise NoSpaceError("The disk is full.", "Free some space on it.") from error
                raise

    async def load_usage(self) -> None:
        """Add the saved usage to this process's counts."""
        saved = (await self.run(Lane.DISK, self.table.facts)).get(_USAGE, b"")
        with suppress(FormatError):
            for usage in decode(_Months, saved, size_max=len(saved), grows=True).usages:
                self.requests.months[usage.month] = usage + self.requests.months.get(usage.month, Usage(usage.month))

    async def save_usage(self) -> None:
        await self.run(Lane.DISK, self.table.note, {_USAGE: encode(_Months(tuple(self.requests.months.values())))})


class OpenSegments(Struct, frozen=True):
    """The parts of the open segment store. The `readers` belong to their lanes, the rest to the disk lane."""

    log: SegmentLog
    index: Index
    guard: FileGuard
    carrier: Carrier
    readers: Mapping[Lane, SegmentReader]

    async def let_go(self, context: BucketContext, number: int) -> None:
        """Close a segment's file on all lanes."""
        for lane, reader in tuple(self.readers.items()):
            await context.run(lane, reader.let_go, number)
