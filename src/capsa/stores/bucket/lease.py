"""Keep a prefix to one process, as `capsa.core.bucket.writers` decides; that also shows whether the bucket answers."""

from __future__ import annotations

import asyncio
import math
from collections.abc import Awaitable, Callable, Set
from contextlib import suppress
from typing import Final

from capsa.core.bucket.objects import OBJECTS, parse_name
from capsa.core.bucket.writers import WRITERS, Writer, must_yield, parse_writer, ruling
from capsa.core.ids import ID_SIZE, format_id
from capsa.errors import CapsaError, NoSpaceError, RefusedError
from capsa.runtime import Lane, loop_time
from capsa.stores.bucket.base import BucketError, BucketRefusedError, ObjectInfo, fresh
from capsa.stores.bucket.context import BucketContext

RENEW_SECONDS: Final = 20.0
"""A second process stops within twice this time."""
_LIST_SECONDS: Final = 3600.0
_WRITERS_MAX: Final = 100_000
_MARKER: Final = b"A capsa node keeps its store below this prefix. Do not change or delete anything there.\n"


class Lease:
    """This process's marker. `check_unused` may object before the first marker of an empty prefix is written."""

    def __init__(
        self, context: BucketContext, process: str, check_unused: Callable[[], Awaitable[None]], settle_s: float
    ) -> None:
        self._context = context
        self._requests = context.requests
        self._process = process
        self._check_unused = check_unused
        self._settle_s = settle_s
        self._own: Writer | None = None
        self._former = set[Writer]()
        """Markers that were there at the start, until they are deleted."""
        self._listed_at = -math.inf
        self._turn = asyncio.Lock()
        self._stopped: CapsaError | None = None
        self.since = math.inf
        """When the marker was written, by the loop's time; infinite while it is not there."""
        self.outage: CapsaError | None = None
        """Why the bucket could not be read when it was asked last."""
        self.refusal: CapsaError | None = None
        """Why the marker cannot be written. Objects can still be read."""

    @property
    def is_settled(self) -> bool:
        """Whether an earlier process that still runs would have shown by now: only then may objects be deleted."""
        return self.outage is None and loop_time() >= self.since + self._settle_s

    def check(self) -> None:
        """Raise the `outage`, so that callers need not wait for their own."""
        if self.outage is not None:
            raise fresh(self.outage)

    async def hold(self) -> None:
        """Raise unless this process may write."""
        self.check()
        if self.since == math.inf:
            await self.renew()
        if self.refusal is not None:
            raise fresh(self.refusal)

    async def renew(self, *, marking: bool = True) -> None:
        """Make sure that the marker is there; without `marking`, write no first one.

        Raises `BucketError`; and `RefusedError`, from then on always, if another process has the prefix.
        """
        async with self._turn:
            if self._stopped is not None:
                raise fresh(self._stopped)
            try:
                await (self._renew() if marking or self._own else self._list())
            except BucketError as error:
                self.outage = fresh(error)
                raise
            except CapsaError as error:
                if isinstance(error, RefusedError):
                    self._stopped, self.since = fresh(error), math.inf
                raise
            self.outage = None

    async def _renew(self) -> None:
        is_routine = self.is_settled and loop_time() < self._listed_at + _LIST_SECONDS  # a listing costs twelve GETs
        if is_routine and await self._requests.look_up(str(self._own)):
            return
        writers = await self._list()
        if self._own is None:
            last = ruling(writers)
            if last is not None and not await self._context.is_ours(last.node):
                raise _taken(last.node)
            self._own = Writer(last.epoch + 1 if last else 1, self._context.node, self._process)
            self._former = set(writers)
        await self._yield(self._own, writers)
        if self._own not in writers:
            self.since = math.inf
            if not await self._mark(writers):
                return
            await self._yield(self._own, writers := await self._list())
        self.since, self.refusal, self._listed_at = min(self.since, loop_time()), None, loop_time()
        with suppress(BucketError):  # a key that may not delete can still store
            for other in sorted(writers - {self._own}):
                await self._requests.delete(str(other))
                self._former.discard(other)

    async def _mark(self, writers: Set[Writer]) -> bool:
        try:
            await self._requests.put(str(self._own), [_MARKER])
        except (BucketError, NoSpaceError) as error:
            last = ruling(writers)
            if not (isinstance(error, NoSpaceError) and last and last.node == self._context.node):
                self.refusal = fresh(error)
                return False
            self._own = last  # without a marker, nothing could ever be deleted from a full bucket
        return True

    async def _yield(self, own: Writer, writers: Set[Writer]) -> None:
        for other in sorted(writers - self._former - {own}):
            if must_yield(own, other) and await self._requests.look_up(str(other)):  # a listing may be out of date
                if other.node != own.node:
                    raise _taken(other.node)
                raise RefusedError(
                    "A copy of this home already uses the bucket's prefix.", "Stop that node, or delete this copy."
                )

    async def _list(self) -> set[Writer]:
        writers, count, page = set[Writer](), 0, list[ObjectInfo]()
        while page := await self._requests.page(WRITERS, page):
            writers.update(filter(None, (parse_writer(one.name) for one in page)))
            if (count := count + len(page)) > _WRITERS_MAX:
                raise BucketRefusedError(f"The bucket has too many objects in {WRITERS}/.", "Delete them.")
        if not writers:
            await self._check_unmarked()
        return writers

    async def _check_unmarked(self) -> None:
        """Judge a prefix without markers by its objects. If all is gone, it is rather the wrong one than a loss."""
        stranger, page = "", list[ObjectInfo]()
        while page := await self._requests.page(OBJECTS, page):
            for name in filter(None, (parse_name(one.name) for one in page)):
                if await self._context.is_ours(name.node):
                    return
                stranger = name.node
        if stranger:
            raise _taken(stranger)
        if await self._context.run(Lane.READ, self._context.table.highest):
            raise BucketRefusedError(
                "The bucket has none of this node's objects.",
                "Check --store and the service. If they are gone for good, stop the node and delete the home's store/.",
            )
        await self._check_unused()


def _taken(node: str) -> RefusedError:
    shown = format_id(bytes.fromhex(node).ljust(ID_SIZE))[:12]
    return RefusedError(
        f"The bucket's prefix belongs to node {shown}.",
        f"Give each node its own prefix. If that one was yours and is lost: 'capsa recover --replaces {shown}'.",
    )
