"""Count what a bucket is asked in a month, and decide what its upkeep (scrubbing and compaction) may do."""

from __future__ import annotations

from datetime import UTC, datetime
from operator import add

from msgspec import Struct
from msgspec.structs import astuple


class Budget(Struct, frozen=True, array_like=True):
    """What upkeep may use in a calendar month: bytes downloaded and uploaded again, and requests."""

    size: int = 50 * 10**9
    requests: int = 100_000


class Usage(Struct, array_like=True):
    """The requests and bytes of a `month` (YYYY-MM, UTC), and how many of them were for upkeep."""

    month: str
    puts: int = 0
    gets: int = 0
    lists: int = 0
    deletes: int = 0
    uploaded_bytes: int = 0
    downloaded_bytes: int = 0
    upkeep_requests: int = 0
    upkeep_bytes: int = 0

    def __add__(self, other: Usage) -> Usage:
        return Usage(self.month, *map(add, astuple(self)[1:], astuple(other)[1:]))


def month_of(now: float) -> str:
    """Return the month of a Unix time, as `Usage` names it."""
    return f"{datetime.fromtimestamp(now, UTC):%Y-%m}"


def allows(budget: Budget, usage: Usage, size: int, requests: int, *, scrubbing: bool = False) -> bool:
    """Whether upkeep may use so much more. Scrubbing leaves half to compaction, which saves money."""
    times = 2 if scrubbing else 1
    size, requests = usage.upkeep_bytes + size, usage.upkeep_requests + requests
    return size * times <= budget.size and requests * times <= budget.requests
