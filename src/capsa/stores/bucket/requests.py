"""Send all requests to a bucket, with timeouts, retries, usage counters and waits for eventual consistency."""

from __future__ import annotations

import asyncio
import math
from collections.abc import Awaitable, Callable, Sequence
from functools import partial
from itertools import pairwise
from typing import Final

from msgspec import Struct

from capsa.core.bucket.budget import Usage, month_of
from capsa.core.bucket.objects import OBJECTS
from capsa.runtime import Clock, Entropy, flat_task_group, loop_time
from capsa.stores.bucket.base import (
    WAIT_HINT,
    Bucket,
    BucketError,
    BucketRefusedError,
    ObjectInfo,
    UnansweredError,
    UnreadableError,
    drive_seconds_of,
)
from capsa.stores.bucket.lag import ABSENCE_SECONDS, may_lag, poll, wait_until_shown
from capsa.stores.bucket.pacing import BULK_SIZE_MIN, SILENCE_SECONDS, Direction, pacer_of

AT_ONCE: Final = 32
"""The number of small reads that one caller runs in parallel. An audit needs a thousand within ten seconds."""
EMPTY_FOLDER: Final = "probe"
"""A folder that capsa never creates. Listing it is a small request, even where a page costs a whole listing."""
_ANSWER_SECONDS: Final = (6.0, 12.0, 24.0, 30.0)
"""The time that each successive attempt at a request has for its first sign of life."""
_LAGGING_FACTOR: Final = 5
"""Multiplies `_ANSWER_SECONDS` for an eventually consistent bucket, whose client waits out rate limits by itself."""
_TAIL_SIZE: Final = 4096
"""The bytes that are read back from the end of a new object, to tell it from a truncated or an earlier one."""
_PAGE_SECONDS: Final = 2.0
_OBJECTS_PAGE_SECONDS: Final = 15.0
"""The extra time for a page of the data objects, which S3 sends as about 350 kB without showing progress."""
_LAGGING_OBJECTS_SECONDS: Final = 300.0
"""The extra time for listing an eventually consistent bucket's objects. rclone is silent until it has all of them."""
_COMMIT_SECONDS: Final = 10.0
"""The extra time for a bulk upload, in which the service makes it durable."""
_SMALL_RATE: Final = 10_000
"""The rate, in bytes per second, that sets the extra time of a request which is too small for a bulk transfer."""
_PAUSES: Final = (0.25, 1.0, 4.0)
"""The maximum pause before each retry, in seconds."""
_PIECES_AT_ONCE: Final = 16
"""Into how many pieces an unreadable range is divided in one step. Each read of a bad sector can take seconds."""


class Salvaged(Struct, frozen=True):
    """A range of an object, as far as it could be read."""

    data: bytes
    """The bytes of the range, with zeros in place of the unreadable pieces."""
    info: ObjectInfo
    is_whole: bool
    """Whether the whole byte range of the object was read without a media error."""


class Requests:
    """Wraps a bucket with timeouts, retries and usage counters. A method raises after four failed attempts.

    The bucket's `Pacer` times each attempt. If a remote target stops answering in the middle of a task, the next
    attempt waits until it is back.

    A read from a drive has one long attempt instead. The drive repeats it by itself, and further attempts would only
    wait behind the first one.

    For a bucket that may lag, `put`, `get` and `delete` follow the rules in `capsa.stores.bucket.lag`.
    """

    def __init__(self, bucket: Bucket, clock: Clock, entropy: Entropy) -> None:
        self._bucket = bucket
        self._pacer = pacer_of(bucket)
        self._clock = clock
        self._entropy = entropy
        self._missing_since: dict[str, float] = {}
        """The event loop's time at which each object was first found missing, in an eventually consistent bucket."""
        self._unlisted = set[str]()
        """The names of the objects that should exist, and that no listing has shown since they were noted."""
        self.may_lag = may_lag(bucket)
        self.months: dict[str, Usage] = {}
        """The request counts and traffic by month. All months are kept, so that clock jumps cannot renew a budget."""
        self.is_versioned: bool | None = None
        """Whether any object that was read had a version id; None until one was read."""

    @property
    def bucket(self) -> Bucket:
        """Return the bucket itself, for a caller with its own time limits."""
        return self._bucket

    @property
    def usage(self) -> Usage:
        """Return the request counts and traffic of the current month."""
        month = month_of(self._clock.now())
        return self.months.setdefault(month, Usage(month))

    async def put(self, name: str, pieces: Sequence[bytes]) -> str:
        """Write an object, and wait until it can be read."""
        etag = await self.send(name, pieces)
        await self.wait_until_readable(name, pieces)
        return etag

    async def publish(self, name: str, pieces: Sequence[bytes]) -> None:
        """Upload the joined `pieces` as an object, and wait until it is readable and appears in listings.

        Its folder is listed for that, and so should be small.
        """
        await self.send(name, pieces)
        if self.may_lag:
            async with flat_task_group() as group:
                group.create_task(self.wait_until_readable(name, pieces))
                group.create_task(self.wait_until_listed(name.rpartition("/")[0]))

    async def send(self, name: str, pieces: Sequence[bytes]) -> str:
        """Upload the joined `pieces` as an object, and return its ETag without waiting until it is readable."""

        async def attempt() -> str:
            self.usage.puts += 1
            if size < BULK_SIZE_MIN or not self._pacer.hides_remote_uploads:
                return await self._bucket.put(name, pieces)
            async with flat_task_group() as group:
                watching = group.create_task(self._watch_connection())
                etag = await self._bucket.put(name, pieces)
                watching.cancel()
            return etag

        size = sum(map(len, pieces))
        extra_s = _COMMIT_SECONDS if size >= BULK_SIZE_MIN else size / _SMALL_RATE
        etag = await self._with_retries(attempt, extra_s, self._pacer.uploads, size)
        self.usage.uploaded_bytes += size
        if self.may_lag:
            self._unlisted.add(name)
        return etag

    async def wait_until_readable(self, name: str, pieces: Sequence[bytes]) -> None:
        """Wait until a read shows an object that was sent with this content."""
        if not self.may_lag:
            return
        size, tail = sum(map(len, pieces)), _tail_of(pieces)

        async def is_readable() -> bool:
            found = await self.get_once(name, size - len(tail), size)
            return found is not None and (found[0], found[1].size) == (tail, size)

        await wait_until_shown(is_readable)

    async def wait_until_listed(self, folder: str) -> None:
        """Wait until a folder's listing has shown all objects that were sent there, or given to `note_unlisted`.

        Only then can another computer find them. A listing of a large folder is slow, so it is made once for all.
        """
        awaited = {name for name in self._unlisted if name.startswith(f"{folder}/")}

        async def are_listed() -> bool:
            page = list[ObjectInfo]()
            while not awaited.isdisjoint(self._unlisted):
                if not (page := await self.page(folder, page)):
                    return False
            return True

        await wait_until_shown(are_listed)

    def note_unlisted(self, name: str) -> None:
        """Record that an eventually consistent bucket did not list an expected object, which is delayed or lost.

        The object's grace period starts now, so that reads need not wait in turn for each of many lost objects.
        """
        if self.may_lag:
            self._unlisted.add(name)
            self._missing_since[name] = loop_time()

    async def get(self, name: str, start: int, stop: int) -> tuple[bytes, ObjectInfo] | None:
        """Return a byte range and the metadata of an object that should exist; None if the object is missing.

        In an eventually consistent bucket, a missing object is first polled for a while.
        """
        read = partial(self.get_once, name, start, stop)
        if (found := await read()) or not self.may_lag:
            return found
        seconds_left = self._missing_since.setdefault(name, loop_time()) + ABSENCE_SECONDS - loop_time()
        if seconds_left > 0 and (found := await poll(read, seconds_left)):
            return found
        self._unlisted.discard(name)
        return None

    async def get_once(self, name: str, start: int, stop: int) -> tuple[bytes, ObjectInfo] | None:
        """Like `get`, but do not wait for a missing object to appear."""

        async def attempt() -> tuple[bytes, ObjectInfo] | None:
            self.usage.gets += 1
            return await self._bucket.get(name, start, stop)

        size = stop - start
        extra_s = 0.0 if size >= BULK_SIZE_MIN else size / _SMALL_RATE
        if drive_s := drive_seconds_of(self._bucket):
            async with self._pacer.attempt(drive_s + extra_s, self._pacer.downloads, size):
                found = await attempt()
        else:
            found = await self._with_retries(attempt, extra_s, self._pacer.downloads, size)
        if found:
            self._missing_since.pop(name, None)
            self.usage.downloaded_bytes += len(found[0])
            self.is_versioned = self.is_versioned or found[1].is_versioned
        return found

    async def look_up(self, name: str) -> ObjectInfo | None:
        """Return an object's current metadata; None if the object does not exist.

        This reads one byte, because the response to a HEAD request does not give the cause of a failure.
        """
        try:
            found = await self.get(name, 0, 1)
        except UnreadableError:
            return await self.find_listed(name)
        return found[1] if found else None

    async def find_listed(self, name: str) -> ObjectInfo | None:
        """Return an object as its folder lists it, without reading any of its bytes."""
        page = await self.page(name.rpartition("/")[0], after=name[:-1])
        return next((one for one in page if one.name == name), None)

    async def salvage(self, name: str, cuts: Sequence[int]) -> Salvaged | None:
        """Read an object from the first to the last of some ascending offsets; None if it is gone.

        A media error costs only the pieces, between two neighbouring `cuts`, that contain unreadable bytes. Without
        such an error, this is a single request.
        """
        try:
            found = await self.get(name, cuts[0], cuts[-1])
        except UnreadableError:
            data, info = await self._read_around_errors(name, cuts), await self.find_listed(name)
            return Salvaged(data, info, is_whole=False) if info else None
        return Salvaged(*found, is_whole=True) if found else None

    async def _read_around_errors(self, name: str, cuts: Sequence[int]) -> bytes:
        """Read an object's range that has bad sectors in ever smaller pieces, with zeros for the unreadable pieces.

        `cuts` has the range's start, the ascending offsets at which it may be divided, and its end.
        """
        if (last := len(cuts) - 1) == 1:
            return bytes(cuts[1] - cuts[0])
        pieces = list[bytes]()
        for first, end in pairwise([*range(0, last, -(-last // _PIECES_AT_ONCE)), last]):
            try:
                found = await self.get(name, cuts[first], cuts[end])
                pieces.append((found[0] if found else b"").ljust(cuts[end] - cuts[first], b"\0"))
            except UnreadableError:
                pieces.append(await self._read_around_errors(name, cuts[first : end + 1]))
        return b"".join(pieces)

    async def page(self, folder: str, last: Sequence[ObjectInfo] = (), *, after: str = "") -> list[ObjectInfo]:
        """Return the next page of a folder's listing, which is empty at the end.

        `last` is the previous page. Without it, the listing begins after the name in `after`.
        """
        after = last[-1].name if last else after

        async def attempt() -> list[ObjectInfo]:
            self.usage.lists += 1
            return await self._bucket.page(folder, after)

        objects_s = _LAGGING_OBJECTS_SECONDS if self.may_lag else _OBJECTS_PAGE_SECONDS
        seconds = objects_s if folder.endswith(OBJECTS) else _PAGE_SECONDS
        page = [] if 0 < len(last) < self._bucket.page_size else await self._with_retries(attempt, seconds)
        if page and page[-1].name <= after:
            raise BucketRefusedError("The bucket does not list its objects in order.", "Use an ordinary bucket.")
        self._unlisted.difference_update(one.name for one in page)
        return page

    async def delete(self, name: str) -> None:
        """Delete an object, and wait until it cannot be read any more. Listings may show it for longer."""

        async def attempt() -> None:
            self.usage.deletes += 1
            await self._bucket.delete(name)

        async def delete_and_check() -> bool:
            # The deletion is repeated before each check, because a cloud drive may have several files of one name.
            await self._with_retries(attempt, 0.0)
            return not self.may_lag or await self.get_once(name, 0, 1) is None

        await wait_until_shown(delete_and_check)
        if self.may_lag:
            self._unlisted.discard(name)
            self._missing_since[name] = -math.inf

    async def _with_retries[R](
        self, attempt: Callable[[], Awaitable[R]], extra_s: float, direction: Direction | None = None, size: int = 0
    ) -> R:
        """Repeat a request until it succeeds. `extra_s` is added to its first timeout, and doubles with each retry."""
        began, factor = loop_time(), _LAGGING_FACTOR if self.may_lag else 1
        pauses = iter(_PAUSES)
        for answer_s in _ANSWER_SECONDS:
            try:
                async with self._pacer.attempt(factor * answer_s + extra_s, direction, size):
                    return await attempt()
            except BucketError as error:
                failed_at = loop_time()
                is_in_task = self._pacer.is_in_task(began)
                is_absent = isinstance(error, UnansweredError) and not is_in_task
                if is_absent or _is_refusal(error) or (pause := next(pauses, None)) is None:
                    raise
                await asyncio.sleep(pause * (0.5 + self._entropy.take(1)[0] / 512))
                if is_in_task and not await self._pacer.wait_for_answer(failed_at, self._is_answering):
                    raise
            extra_s *= 2
        raise AssertionError("the last attempt has no pause")

    async def wait_out_outage(self, began: float, error: BucketError) -> bool:
        """Wait until a target is back, for a caller whose own request from the time `began` has failed with `error`.

        Returns whether the request should be repeated.
        """
        may_wait = self._pacer.is_in_task(began) and not _is_refusal(error)
        return may_wait and await self._pacer.wait_for_answer(loop_time(), self._is_answering)

    async def _watch_connection(self) -> None:
        """Probe the server during an upload that shows no progress, and raise if an outage lasts too long."""
        while True:
            await asyncio.sleep(SILENCE_SECONDS)
            if not await self._pacer.wait_for_answer(loop_time(), self._is_answering):
                raise UnansweredError("The bucket does not answer in time.", WAIT_HINT)

    async def _is_answering(self) -> bool:
        """Whether the service answers a small request, even if with a refusal."""
        try:
            async with self._pacer.attempt(_ANSWER_SECONDS[-1]):
                self.usage.lists += 1
                await self._bucket.page(EMPTY_FOLDER, "")
        except BucketError as error:
            return _is_refusal(error)
        return True


def _is_refusal(error: BucketError) -> bool:
    """Whether an error is the service's answer, which a retry would get again."""
    return isinstance(error, BucketRefusedError) and not isinstance(error, UnansweredError)


def _tail_of(pieces: Sequence[bytes]) -> bytes:
    """Return the last `_TAIL_SIZE` bytes of some pieces, without joining all of them."""
    tail = b""
    for piece in reversed(pieces):
        if len(tail := bytes(piece[len(tail) - _TAIL_SIZE :]) + tail) == _TAIL_SIZE:
            break
    return tail
