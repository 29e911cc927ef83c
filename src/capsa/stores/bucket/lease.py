"""Ensure that only one process writes to a bucket's prefix, by means of a marker object that acts as a lock.

`capsa.core.bucket.writers` decides which of several markers wins. Checking the marker regularly also shows whether the
bucket is reachable.
"""

from __future__ import annotations

import asyncio
import math
from collections.abc import AsyncIterator, Awaitable, Callable, Set
from contextlib import asynccontextmanager, suppress
from typing import Final

from capsa.advice import advise, at_terminal
from capsa.core.bucket.objects import OBJECTS, parse_name
from capsa.core.bucket.writers import WRITERS, Writer, elect_writer, must_yield, parse_writer
from capsa.core.ids import ID_SIZE, format_id
from capsa.errors import CapsaError, NoSpaceError, RefusedError
from capsa.runtime import Lane, loop_time
from capsa.stores.bucket.base import BucketError, BucketRefusedError, ObjectInfo, copy_error, timeout_error
from capsa.stores.bucket.context import BucketContext
from capsa.stores.bucket.lag import LAG_SECONDS_MAX
from capsa.stores.bucket.requests import EMPTY_FOLDER
from capsa.suppression import suppress_and_log

RENEW_SECONDS: Final = 20.0
"""The interval between renewals of the lease while the store is busy.

Nothing is confirmed, written or deleted if the last renewal is older.
"""
_IDLE_SECONDS: Final = 70.0
"""The minimum time between two renewals of the bucket's write lock while the store is idle.

That leaves 1,080 reads a day, of the 2,500 that are free at Backblaze.
"""
SETTLE_SECONDS: Final = 120.0
"""How long a process waits after taking the lease before it deletes objects.

An earlier process that is still running, but idle, needs up to 90 seconds to notice that it has lost the lease.
"""
_BUSY_SECONDS: Final = 180.0
"""How long a store renews its bucket's write lock at the full rate after its start, a write, or a lost lock object."""
_SILENT_SECONDS: Final = 30.0
_BRIEF_SECONDS: Final = 8.0
_LIST_SECONDS: Final = 3600.0
_REFUSED_SECONDS: Final = 300.0
_WRITERS_MAX: Final = 100_000
_MARKER: Final = b"A capsa node keeps its store below this prefix. Do not change or delete anything there.\n"
_FACT: Final = "marker was missing"


class Lease:
    """This process's exclusive right to write to a bucket's prefix, which a marker object in the bucket records.

    `check_unused` is called before the first marker is written to an empty prefix, and may raise to prevent that.
    """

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
        """The lock objects that earlier writers had left in the bucket at our start, and that are not deleted yet."""
        self._deleted = set[Writer]()
        """Other writers' lock objects that this process has deleted. If one reappears, its writer is still running."""
        self._watched: Writer | None = None
        """The lock object in the bucket that each renewal of the lease reads.

        Listing all costs twelve times as much.
        """
        self._list_at = -math.inf
        self._renewed_at = -math.inf
        self._busy_at = loop_time()
        self._is_unmarked = False
        """Whether the last listing of the bucket found no lock object (marker) of any writer."""
        self._waiting: list[asyncio.Timeout] = []
        self._renewal_lock = asyncio.Lock()
        self._stopped: CapsaError | None = None
        self.alarm = LossAlarm(context)
        self.ignores_markers = False
        """Whether renewals skip the bucket's write lock, and only check that the bucket answers.

        That is enough for a process that never writes.
        """
        self.silent_s = _SILENT_SECONDS
        """The time after which an unanswered renewal of the lease counts as an outage, until it succeeds."""
        self.since = math.inf
        """The event loop's time since which no other writer was seen; infinite while the lease is not held."""
        self.found_empty = False
        """Whether the bucket's prefix was found unused, with neither lock objects nor data."""
        self.outage: CapsaError | None = None
        """Why the bucket could not be read when it was asked last."""
        self.refusal: CapsaError | None = None
        """Why this process cannot write its lock object (marker) to the bucket. Objects can still be read."""

    @property
    def is_settled(self) -> bool:
        """Whether objects may be deleted: other writers had time to notice the lease, and no loss is suspected."""
        return self.outage is None and loop_time() >= self.since + self._settle_s and not self.alarm.triggered.is_set()

    @property
    def is_due(self) -> bool:
        """Whether the periodic renewal is needed now."""
        now = loop_time()
        is_busy = bool(self._waiting) or now < self._busy_at + _BUSY_SECONDS
        is_list_due = self._watched is not None and now >= self._list_at
        return is_busy or is_list_due or now >= self._renewed_at + _IDLE_SECONDS

    @property
    def may_confirm(self) -> bool:
        """Whether blocks may be confirmed as stored: the lease was just renewed, and no loss is suspected."""
        return self._is_fresh and not self.alarm.triggered.is_set()

    @property
    def _is_fresh(self) -> bool:
        return loop_time() < self._renewed_at + RENEW_SECONDS

    async def wait_until_may_confirm(self) -> None:
        """Wait until blocks may be confirmed as stored. Raises if the bucket is down or cannot be listed."""
        async with self.while_up():
            while not self.may_confirm:
                await self.renew(marking=False, unless_fresh=True)
                await self.alarm.wait_until_clear()

    def check(self) -> None:
        """Raise the bucket's last error if it is known to be down, so that callers need not wait for a timeout."""
        if self.outage is not None:
            raise copy_error(self.outage)

    @asynccontextmanager
    async def while_up(self) -> AsyncIterator[None]:
        """Run the body only while the bucket is reachable. An outage interrupts the body, and raises its error."""
        self.check()
        try:
            async with asyncio.timeout(None) as waiting:
                self._waiting.append(waiting)
                try:
                    yield
                finally:
                    self._waiting.remove(waiting)
        except TimeoutError:
            raise copy_error(self.outage or timeout_error()) from None

    async def renew_briefly(self, *, marking: bool) -> None:
        """Try for a few seconds to renew the bucket's write lock; record a failure in `outage` instead of raising.

        A timeout counts as a failure. If `marking` is false, a process that never held the lock does not take it.
        """
        try:
            async with asyncio.timeout(_BRIEF_SECONDS):
                with suppress(BucketError):
                    await self.renew(marking=marking)
        except TimeoutError:
            self._begin_outage(timeout_error())

    async def hold(self) -> None:
        """Acquire or renew the lease before a write, and raise if this process may not write."""
        self.check()
        self._busy_at = loop_time()
        await self.renew(unless_fresh=self._watched is not None and self.refusal is None)
        if self.refusal is not None:
            raise copy_error(self.refusal)

    async def renew(self, *, marking: bool = True, unless_fresh: bool = False) -> None:
        """Renew the exclusive right to write to the bucket: check our lock object (marker), and write it if missing.

        If `marking` is False, a process that never had a marker only lists the markers. If `unless_fresh` is set,
        nothing is done shortly after another renewal. Raises `BucketError` in an outage. Once another process has taken
        the prefix, every call raises `RefusedError`.
        """
        async with self._renewal_lock:
            if self._stopped is not None:
                raise copy_error(self._stopped)
            if unless_fresh and self._is_fresh:
                return
            # A renewal may write one marker and delete another, and a lagging service may delay both.
            silent_s = self.silent_s + (2 * LAG_SECONDS_MAX if self._requests.may_lag else 0)
            patience = asyncio.get_running_loop().call_later(silent_s, self._begin_outage, timeout_error())
            try:
                if self.ignores_markers:
                    await self._requests.page(EMPTY_FOLDER)
                else:
                    await (self._renew() if marking or self._own else self._list())
            except BucketError as error:
                self._begin_outage(error)
                raise
            except RefusedError as error:
                self._stopped, self.since, self._renewed_at = copy_error(error), math.inf, -math.inf
                raise
            finally:
                patience.cancel()
            self.outage, self._renewed_at = None, loop_time()

    def _begin_outage(self, error: BucketError) -> None:
        self.outage, self._renewed_at = copy_error(error), -math.inf
        for waiting in self._waiting:
            if not waiting.expired():
                waiting.reschedule(loop_time())

    def relist_on_next_renewal(self) -> None:
        """Make the lease's next renewal try again to write the lock object (marker) that the bucket has refused."""
        self._list_at = -math.inf

    async def _renew(self) -> None:
        # The marker is read even when a listing is due. A listing does not prove that reads work, because an access key
        # or a download limit may allow only listings.
        if self._watched:
            if not await self._requests.look_up(str(self._watched)):
                self._busy_at, self._list_at = loop_time(), -math.inf
                await self.alarm.trigger()
            elif loop_time() < self._list_at:
                return
        writers = await self._list()
        if self._own is None:
            last = elect_writer(writers)
            if last is not None and not await self._context.is_ours(last.node):
                raise _prefix_taken_error(last.node)
            self._own = Writer(last.epoch + 1 if last else 1, self._context.node, self._process)
            self._former = set(writers)
        own = self._own
        await self._check_rival_writers(own, writers)
        if own not in writers:
            try:
                await self._requests.publish(str(own), [_MARKER])
            except (BucketError, NoSpaceError) as error:
                self._watch(elect_writer(writers), copy_error(error))
                return
            self._watched, self.since = None, math.inf
            await self._check_rival_writers(own, writers := await self._list())
        self._watch(own, None)
        # Failures are ignored, so that an access key without permission to delete can still store data.
        with suppress(BucketError):
            for other in sorted(writers - {own}):
                await self._requests.delete(str(other))
                self._former.discard(other)
                self._deleted.add(other)

    def _watch(self, marker: Writer | None, refusal: CapsaError | None) -> None:
        """Record which lock object (marker) the lease's renewals poll, and schedule the next listing of all markers.

        `marker` is this process's own, unless `refusal` says why that could not be written. Objects may still be
        deleted from a bucket that is too full for a marker, because it accepts no other process's claims either.
        """
        now = loop_time()
        if isinstance(refusal, BucketError):
            self.since = math.inf
        elif marker != self._watched or self.since == math.inf:
            self.since = now
        self._watched, self.refusal = marker, refusal
        if refusal is None:
            self._list_at = now + _LIST_SECONDS if now >= self.since + self._settle_s else now
        else:
            self._list_at = now + _REFUSED_SECONDS if isinstance(refusal, NoSpaceError | BucketRefusedError) else now

    async def _check_rival_writers(self, own: Writer, writers: Set[Writer]) -> None:
        for other in sorted(writers - self._former - {own}):
            if self._requests.may_lag and other not in self._deleted and await self._context.is_ours(other.node):
                # This may be the marker of an earlier process of this node, which the service has listed late.
                continue
            # The rival's marker is looked up, because the listing may be out of date.
            if must_yield(own, other) and await self._requests.look_up(str(other)):
                if other.node != own.node:
                    raise _prefix_taken_error(other.node)
                raise RefusedError(
                    "A copy of this data directory already writes to the same location.",
                    "Stop that node, or delete this copy.",
                )

    async def _list(self) -> set[Writer]:
        writers, count, page = set[Writer](), 0, list[ObjectInfo]()
        while page := await self._requests.page(WRITERS, page):
            writers.update(filter(None, (parse_writer(one.name) for one in page)))
            if (count := count + len(page)) > _WRITERS_MAX:
                raise BucketRefusedError(f"The bucket has too many objects in {WRITERS}/.", "Delete them.")
        was_unmarked, self._is_unmarked = self._is_unmarked, not writers
        if not writers:
            # A process that may not write never creates a marker, so only the first empty listing triggers the alarm.
            if not was_unmarked:
                await self.alarm.trigger()
            await self._check_unmarked()
        return writers

    async def _check_unmarked(self) -> None:
        """Raise if a bucket prefix without lock objects (markers) has only another node's data, or has lost all ours.

        If all known objects are gone, a wrong address is more likely than a total loss.
        """
        stranger, page = "", list[ObjectInfo]()
        while page := await self._requests.page(OBJECTS, page):
            for name in filter(None, (parse_name(one.name) for one in page)):
                if await self._context.is_ours(name.node):
                    return
                stranger = name.node
        if stranger:
            raise _prefix_taken_error(stranger)
        # The empty listing of a bucket that may lag proves nothing. The alarm has each object looked up instead.
        if not self._requests.may_lag and await self._context.run(Lane.READ, self._context.table.highest) > 0:
            raise BucketRefusedError(
                "The bucket has none of this node's objects.",
                advise(
                    "Check --store and the service. If they are permanently gone, stop the node and delete store/ in "
                    "the data directory.",
                    web="Check the address of the bucket, and the service.",
                ),
            )
        self.found_empty = True
        await self._check_unused()


def _prefix_taken_error(node: str) -> RefusedError:
    shown = format_id(bytes.fromhex(node).ljust(ID_SIZE))[:12]
    return RefusedError(
        f"The bucket's prefix belongs to node {shown}.",
        "Give each node its own prefix."
        + at_terminal("If that one was yours and is lost: `capsa recover --replaces={shown}`.", shown=shown),
    )


class LossAlarm:
    """A persistent flag that says that the bucket may have lost objects, and must be listed.

    `Lease` triggers the alarm when its marker is missing, and the store clears it after a listing. The object table
    preserves it across restarts.

    Whatever deleted the marker may also have deleted data, so no block may be confirmed in the meantime.
    """

    def __init__(self, context: BucketContext) -> None:
        self._context = context
        self._checked = asyncio.Event()
        self.triggered = asyncio.Event()
        self.count = 0
        """How often the bucket was suspected of having lost objects.

        A listing of the bucket can only clear the suspicions that arose before it began.
        """
        self.failure: CapsaError | None = None
        """Why the last attempt to list the bucket, in order to check it for lost objects, has failed."""

    async def load(self) -> None:
        """Restore the saved flag that the bucket may have lost objects, if an earlier process left it set."""
        if (await self._context.run(Lane.DISK, self._context.table.facts)).get(_FACT):
            self.triggered.set()

    async def trigger(self) -> None:
        """Record durably that the bucket may have lost objects, because the writer's lock object has disappeared.

        Call this before a new lock object (marker) hides the evidence.
        """
        self.count += 1
        self.triggered.set()
        await self._save(b"yes")

    async def clear(self, count: int) -> None:
        """End the suspicion that the bucket has lost objects, after a listing has checked them all.

        Pass the value of `self.count` from before the listing. If the alarm was triggered again since, it stays.
        """
        if count == self.count:
            self.triggered.clear()
            self.report(None)
            await self._save(b"")

    def report(self, failure: CapsaError | None) -> None:
        """Wake the callers that wait for the bucket to be checked for lost objects, with the check's error or None."""
        self.failure = failure and copy_error(failure)
        self._checked.set()
        self._checked.clear()

    async def wait_until_clear(self) -> None:
        """If the bucket may have lost objects, wait until a listing has checked that; raise the error if it fails."""
        while self.triggered.is_set():
            if self.failure is not None:
                raise copy_error(self.failure)
            await self._checked.wait()

    async def _save(self, value: bytes) -> None:
        # A new store contacts its bucket before it creates the table.
        if not self._context.table.is_open:
            return
        # A full disk must not make the lease's renewal fail.
        with suppress_and_log(CapsaError, reason="The alarm's state is still kept in memory."):
            await self._context.run(Lane.DISK, self._context.table.note, {_FACT: value})
