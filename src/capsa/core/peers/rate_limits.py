"""Rate-limit the work that each member, with all its devices, can request from a node.

A token bucket for each owner and kind of work. Rates are above what honest members need: an owner with thirty devices,
a first put of a million small files, a node that comes back after a month.
"""

from __future__ import annotations

from collections.abc import Mapping
from enum import StrEnum
from types import MappingProxyType
from typing import Final

from msgspec import Struct

from capsa.core.ids import OwnerId

WAIT_SECONDS_MAX: Final = 5.0
"""The longest delay that rate limiting imposes on a request. Callers time out after about ten seconds."""
OWNERS_MAX: Final = 4096
"""The maximum number of owners that the rate limiter tracks. The least recently active is dropped first."""
NAMED_SECONDS: Final = 24 * 3600.0
"""How long a rate-limited member is listed in the node's status."""


class Work(StrEnum):
    """A kind of work that members request from a node, and that has its own rate limit."""

    REQUESTS = "requests"
    RELEASES = "releases"
    SESSIONS = "sessions"
    RECORDS = "records"
    HEADS = "heads"


class Rate(Struct, frozen=True):
    """The parameters of a token bucket: the sustained rate per second, and the size of a burst."""

    a_second: float
    at_once: float


RATES: Final[Mapping[Work, Rate]] = MappingProxyType(
    {
        Work.REQUESTS: Rate(2_000, 100_000),
        Work.RELEASES: Rate(100, 20_000),
        Work.SESSIONS: Rate(5, 1_000),
        Work.RECORDS: Rate(10, 2_000),
        Work.HEADS: Rate(100, 10_000),
    }
)


class _Bucket(Struct):
    left: float
    at: float


class MemberRateLimiter:
    """A node's rate limiter, with a token bucket for each owner and kind of work. Times are monotonic seconds."""

    def __init__(self, rates: Mapping[Work, Rate] = RATES) -> None:
        self._rates = rates
        self._buckets: dict[OwnerId, dict[Work, _Bucket]] = {}
        self._slowed: dict[tuple[OwnerId, Work], float] = {}
        """When each owner went beyond a rate last."""

    def __len__(self) -> int:
        return len(self._buckets)

    def count(self, owner: OwnerId, work: Work, now: float) -> float:
        """Charge an owner for one unit of work, and return the seconds by which to delay it; usually 0."""
        rate, bucket = self._rates[work], self._filled(owner, work, now)
        bucket.left -= 1
        if bucket.left >= 0:
            return 0.0
        bucket.left = max(bucket.left, -WAIT_SECONDS_MAX * rate.a_second)
        self.note(owner, work, now)
        return -bucket.left / rate.a_second

    def owed(self, owner: OwnerId, work: Work, now: float) -> float:
        """Return how long more of this work would have to wait now; nothing is counted."""
        rate, bucket = self._rates[work], self._buckets.get(owner, {}).get(work)
        return 0.0 if bucket is None else max(0.0, bucket.at - now - bucket.left / rate.a_second)

    def admits(self, owner: OwnerId, work: Work, now: float) -> bool:
        """Whether an owner's rate limit allows one unit of work that can be retried later. If so, charge for it."""
        bucket = self._filled(owner, work, now)
        if bucket.left < 1:
            self.note(owner, work, now)
            return False
        bucket.left -= 1
        return True

    def note(self, owner: OwnerId, work: Work, now: float) -> None:
        """Record that an owner has exceeded the rate limit for a kind of work, for display in the node's status."""
        self._slowed.pop((owner, work), None)
        self._slowed[owner, work] = now
        if len(self._slowed) > OWNERS_MAX:
            del self._slowed[next(iter(self._slowed))]

    def slowed(self, now: float) -> dict[OwnerId, list[Work]]:
        """Return the owners who have exceeded a rate limit within the last day, and the kinds of work."""
        found: dict[OwnerId, list[Work]] = {}
        for (owner, work), at in sorted(self._slowed.items()):
            if now - at <= NAMED_SECONDS:
                found.setdefault(owner, []).append(work)
        return found

    def _filled(self, owner: OwnerId, work: Work, now: float) -> _Bucket:
        """Return an owner's token bucket for a kind of work, refilled for the time since its last use."""
        rate, buckets = self._rates[work], self._buckets.pop(owner, {})
        # Inserting the owner again moves it to the end, so that the least recently active owner is dropped first.
        self._buckets[owner] = buckets
        if len(self._buckets) > OWNERS_MAX:
            del self._buckets[next(iter(self._buckets))]
        bucket = buckets.setdefault(work, _Bucket(rate.at_once, now))
        bucket.left = min(rate.at_once, bucket.left + (now - bucket.at) * rate.a_second)
        bucket.at = now
        return bucket
