"""Count what each owner has a node do, with all their devices, and say how long to let them wait beyond their rate.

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
"""The longest time that something waits: callers give up after some ten seconds."""
OWNERS_MAX: Final = 4096
"""Owners who are counted. Beyond it, the one who was counted longest ago is forgotten."""
NAMED_SECONDS: Final = 24 * 3600.0
"""How long a member who was slowed down is named."""


class Work(StrEnum):
    """What members have each other do."""

    REQUESTS = "requests"
    RELEASES = "releases"
    SESSIONS = "sessions"
    RECORDS = "records"
    HEADS = "heads"


class Rate(Struct, frozen=True):
    """How much may come each second in the long run, and how much at once."""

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


class Floods:
    """The buckets of one node. `now` is in seconds of a clock that never jumps."""

    def __init__(self, rates: Mapping[Work, Rate] = RATES) -> None:
        self._rates = rates
        self._buckets: dict[OwnerId, dict[Work, _Bucket]] = {}
        self._slowed: dict[tuple[OwnerId, Work], float] = {}
        """When each owner went beyond a rate last."""

    def __len__(self) -> int:
        return len(self._buckets)

    def count(self, owner: OwnerId, work: Work, now: float) -> float:
        """Count one piece of work; return for how many seconds it is to wait, 0 as a rule."""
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
        """Whether there is room for one piece of work that can come again later; it is counted only then."""
        bucket = self._filled(owner, work, now)
        if bucket.left < 1:
            self.note(owner, work, now)
            return False
        bucket.left -= 1
        return True

    def note(self, owner: OwnerId, work: Work, now: float) -> None:
        """Note that an owner went beyond a limit."""
        self._slowed.pop((owner, work), None)
        self._slowed[owner, work] = now
        if len(self._slowed) > OWNERS_MAX:
            del self._slowed[next(iter(self._slowed))]

    def slowed(self, now: float) -> dict[OwnerId, list[Work]]:
        """Return who went beyond a limit lately, and with what."""
        found: dict[OwnerId, list[Work]] = {}
        for (owner, work), at in sorted(self._slowed.items()):
            if now - at <= NAMED_SECONDS:
                found.setdefault(owner, []).append(work)
        return found

    def _filled(self, owner: OwnerId, work: Work, now: float) -> _Bucket:
        """Return a bucket with what came in since it was used last."""
        rate, buckets = self._rates[work], self._buckets.pop(owner, {})
        self._buckets[owner] = buckets  # the last one is forgotten last
        if len(self._buckets) > OWNERS_MAX:
            del self._buckets[next(iter(self._buckets))]
        bucket = buckets.setdefault(work, _Bucket(rate.at_once, now))
        bucket.left = min(rate.at_once, bucket.left + (now - bucket.at) * rate.a_second)
        bucket.at = now
        return bucket
