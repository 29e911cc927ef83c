"""Fit the deadlines and the parallelism of requests to the connection that carries them.

A deadline measures silence, not duration: a bucket reports the bytes that it moves to `current_attempt()`, and each
report postpones the deadline. Where a library hides a transfer's progress, the deadline follows from the rate of
earlier transfers instead. All buckets that share a connection share one `Pacer`.
"""

from __future__ import annotations

import asyncio
import math
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator
from contextlib import asynccontextmanager, contextmanager
from contextvars import ContextVar
from functools import partial
from typing import Final

from capsa.runtime import Signal, loop_time
from capsa.stores.bucket.base import Bucket, timeout_error

RATE_MIN: Final = 4000
"""The slowest connection that is waited for, in bytes per second. Without it, a trickle could hold capsa for ever."""
SILENCE_SECONDS: Final = 40.0
"""How long a request may be silent once it has shown progress. That is long enough for disks to spin up."""
OUTAGE_SECONDS: Final = 180.0
"""How long a target that stops answering in the middle of a task is waited for."""
BULK_SIZE_MIN: Final = 64 * 1024
"""The size from which a request counts as a bulk transfer. Smaller requests, such as for a lock, never queue."""
_TASK_GAP_SECONDS: Final = 60.0
"""A request that begins within this time of an answer is in the middle of a task."""
_PROBE_PAUSE_SECONDS: Final = 5.0
_SLACK: Final = 4
"""How many times slower than expected a hidden transfer may be. The expected rate also changes by at most as much."""
_FIRST_RATE: Final = 800_000
_FIRST_REMOTE_RATE: Final = 100_000
"""The rate that is expected of a remote target before any is measured. It is low, as home uplinks are."""
_RATE_MAX: Final = 2_000_000
"""The highest rate that is expected, since a cache or a burst can make one transfer seem much faster than the next."""
_PARALLEL_FIRST: Final = 8
_PARALLEL_MIN: Final = 2
"""The fewest parallel transfers. The second one uses the connection during the round trips of the first."""
_PARALLEL_MAX: Final = 64
_SHARE_RATE: Final = 100_000
"""The bytes per second that each of several parallel transfers should get."""
_QUICK_SECONDS: Final = 5.0
"""A transfer that takes less time does not show a slow connection, since round trips may have taken all of it."""
_RESCHEDULE_SECONDS: Final = 0.5


class Attempt:
    """The deadline of one attempt at a request. Outside a `Pacer`, an attempt has none, and reports are ignored."""

    def __init__(self, timeout: asyncio.Timeout | None = None, sharers: Callable[[], int] = lambda: 1) -> None:
        self._timeout = timeout
        self._sharers = sharers
        self._deadline = (timeout and timeout.when()) or math.inf
        self._hidden_s = 0.0
        self._has_progressed = False

    def note_progress(self, size: int, *, is_shared: bool = False) -> None:
        """Postpone the deadline, because the request has moved `size` more bytes.

        The first report gives it `SILENCE_SECONDS`. Later ones renew that time only as fast as `RATE_MIN` allows.
        `is_shared` says that the bytes are those of the whole connection, and not only this request's part of them.
        """
        if self._timeout is not None:
            latest = loop_time() + SILENCE_SECONDS + self._hidden_s
            connection_size = size if is_shared else size * self._sharers()
            earned = self._deadline + connection_size / RATE_MIN if self._has_progressed else latest
            self._has_progressed = True
            self._postpone(min(latest, earned))

    def allow_hidden(self, seconds: float) -> None:
        """Raise the time for which the request may move bytes without showing it to `seconds`."""
        if seconds > self._hidden_s:
            self._postpone(self._deadline + seconds - self._hidden_s)
            self._hidden_s = seconds

    @contextmanager
    def paused(self) -> Iterator[None]:
        """Stop the attempt's clock during a wait that has a limit of its own, such as a login."""
        began = loop_time()
        self._schedule(None)
        try:
            yield
        finally:
            self._deadline += loop_time() - began
            self._schedule(self._deadline)

    def end(self) -> None:
        """Ignore all further reports."""
        self._timeout = None

    def _postpone(self, deadline: float) -> None:
        self._deadline = max(self._deadline, deadline)
        scheduled = self._timeout.when() if self._timeout else None
        # Moving a timer for each small piece of a fast transfer would cost CPU time.
        if scheduled is not None and self._deadline >= scheduled + _RESCHEDULE_SECONDS:
            self._schedule(self._deadline)

    def _schedule(self, when: float | None) -> None:
        if self._timeout is not None and not self._timeout.expired():
            self._timeout.reschedule(when)


_current: Final = ContextVar[Attempt | None]("attempt", default=None)


def current_attempt() -> Attempt:
    """Return the attempt for which a method of a `Bucket` was called."""
    return _current.get() or Attempt()


class Direction:
    """The bulk transfers in one direction of a connection: how many may run at once, and what rate to expect."""

    def __init__(self, *, shows_progress: bool, rate: float) -> None:
        self._shows_progress = shows_progress
        self.rate = rate
        """The bytes per second that the next transfer is expected to reach if it runs alone."""
        self._parallel = _PARALLEL_FIRST
        self._admitted = 0
        self._sizes: dict[Attempt, int] = {}
        self._turn = asyncio.Lock()
        self._freed = Signal()

    def count_running(self) -> int:
        return max(1, self._admitted)

    @asynccontextmanager
    async def admission(self) -> AsyncIterator[None]:
        """Wait, in the order of arrival, until the bandwidth allows one more transfer."""
        async with self._turn:
            await self._freed.until(lambda: self._admitted < self._parallel)
            self._admitted += 1
        try:
            yield
        finally:
            self._admitted -= 1
            self._freed.fire()

    @contextmanager
    def measuring(self, attempt: Attempt, size: int) -> Iterator[None]:
        """Learn from an admitted transfer. If progress is hidden, allow it the time for its share of the connection."""
        self._sizes[attempt] = size
        for one, its_size in () if self._shows_progress else self._sizes.items():
            sharing_size = sum(min(other, its_size) for other in self._sizes.values())
            one.allow_hidden(sharing_size / max(RATE_MIN, self.rate / _SLACK))
        began, rate = loop_time(), self.rate
        try:
            yield
        finally:
            del self._sizes[attempt]
        self._note_finished(size, max(loop_time() - began, 0.001), rate)

    def note_timeout(self, expected_rate: float) -> None:
        """Expect less of the connection than a transfer did that has timed out, since it may have become slower."""
        self.rate = max(RATE_MIN, min(self.rate, expected_rate / _SLACK))
        self._parallel = max(_PARALLEL_MIN, self._parallel // 2)

    def _note_finished(self, size: int, seconds: float, expected_rate: float) -> None:
        rate = size / seconds
        credible_rate = min(rate, _SLACK * expected_rate, _RATE_MAX)
        self.rate = credible_rate if seconds >= _QUICK_SECONDS else max(self.rate, credible_rate)
        if seconds >= _QUICK_SECONDS and rate < _SHARE_RATE:
            self._parallel = max(_PARALLEL_MIN, min(self._parallel, int(rate * self._admitted / _SHARE_RATE)))
        elif self._admitted >= self._parallel:
            self._parallel = min(_PARALLEL_MAX, self._parallel + 1)


class Pacer:
    """Times the requests on one connection, and knows whether the other side has stopped answering.

    `shows_uploads` and `shows_downloads` say that the buckets report all progress in that direction. The outage of a
    remote target is waited out. That of a drive is not, nor that of a node's own bucket, which the node reports itself.
    """

    def __init__(
        self, *, shows_uploads: bool = False, shows_downloads: bool = False, is_remote_target: bool = False
    ) -> None:
        rate = _FIRST_REMOTE_RATE if is_remote_target else _FIRST_RATE
        self.uploads = Direction(shows_progress=shows_uploads, rate=rate)
        self.downloads = Direction(shows_progress=shows_downloads, rate=rate)
        self.hides_remote_uploads = is_remote_target and not shows_uploads
        self._is_remote_target = is_remote_target
        self._answered_at = -math.inf
        self._given_up_at = -math.inf
        self._probing = asyncio.Lock()
        self.running = 0
        """The number of requests that are under way. Each has a deadline."""
        self.outage_began: float | None = None
        """The event loop's time since which an outage has been waited out; None if there is none."""

    @asynccontextmanager
    async def attempt(self, answer_s: float, direction: Direction | None = None, size: int = 0) -> AsyncIterator[None]:
        """Run one attempt at a request that moves `size` bytes. Raises `BucketError` if it is silent for too long.

        `answer_s` is the time for the first sign of life.
        """
        if direction is None or size < BULK_SIZE_MIN:
            async with self._timed(answer_s, lambda: self.running):
                yield
            return
        async with (
            direction.admission(),
            self._timed(answer_s, direction.count_running, partial(direction.note_timeout, direction.rate)) as attempt,
        ):
            with direction.measuring(attempt, size):
                yield

    @asynccontextmanager
    async def _timed(
        self, answer_s: float, sharers: Callable[[], int], on_timeout: Callable[[], None] = lambda: None
    ) -> AsyncIterator[Attempt]:
        try:
            async with asyncio.timeout(answer_s) as timeout:
                token = _current.set(attempt := Attempt(timeout, sharers))
                self.running += 1
                try:
                    yield attempt
                finally:
                    self.running -= 1
                    attempt.end()
                    _current.reset(token)
        except TimeoutError:
            on_timeout()
            raise timeout_error() from None
        self._answered_at = loop_time()

    def is_in_task(self, began: float) -> bool:
        """Whether a request that began at this time of the event loop is worth waiting out an outage."""
        is_answering = self._answered_at > self._given_up_at
        return self._is_remote_target and is_answering and self._answered_at >= began - _TASK_GAP_SECONDS

    def note_absent(self) -> None:
        """Record that a task has found the target absent at its start, so that no request waits for it."""
        if self.outage_began is None:
            self._given_up_at = loop_time()

    async def wait_for_answer(self, failed_at: float, is_answering: Callable[[], Awaitable[bool]]) -> bool:
        """Wait until the target has answered anything since a request failed; False after `OUTAGE_SECONDS`.

        `is_answering` sends a small request. Only one of the waiting callers does so.
        """
        async with self._probing:
            try:
                while self._given_up_at < failed_at:
                    if self._answered_at > failed_at or await is_answering():
                        self._answered_at = loop_time()
                        return True
                    self.outage_began = failed_at
                    if loop_time() >= failed_at + OUTAGE_SECONDS:
                        self._given_up_at = loop_time()
                    else:
                        await asyncio.sleep(_PROBE_PAUSE_SECONDS)
                return False
            finally:
                self.outage_began = None


def pacer_of(bucket: Bucket) -> Pacer:
    """Return the pacer of a bucket's connection, which is its attribute `pacer`; without that, a new one."""
    return getattr(bucket, "pacer", None) or Pacer()
