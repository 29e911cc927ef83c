"""Count a bucket's monthly requests and traffic, and limit how much scrubbing and compaction may use."""

from __future__ import annotations

from datetime import UTC, datetime
from operator import add

from msgspec import Struct
from msgspec.structs import astuple


class Budget(Struct, frozen=True, array_like=True):
    """The monthly limits for a bucket's maintenance (scrubbing and compaction): bytes transferred, and requests."""

    size: int = 50 * 10**9
    requests: int = 100_000


class Usage(Struct, array_like=True):
    """A bucket's request counts and traffic in one calendar month."""

    month: str
    """The month as YYYY-MM, in UTC."""
    puts: int = 0
    gets: int = 0
    lists: int = 0
    deletes: int = 0
    uploaded_bytes: int = 0
    downloaded_bytes: int = 0
    upkeep_requests: int = 0
    """How many of the requests were made for scrubbing and compaction."""
    upkeep_bytes: int = 0
    """How many of the bytes were transferred for scrubbing and compaction."""

    def __add__(self, other: Usage) -> Usage:
        return Usage(self.month, *map(add, astuple(self)[1:], astuple(other)[1:], strict=True))


def month_of(now: float) -> str:
    """Return the UTC month of a Unix time as YYYY-MM."""
    return f"{datetime.fromtimestamp(now, UTC):%Y-%m}"


def allows(budget: Budget, usage: Usage, size: int, requests: int, *, scrubbing: bool = False) -> bool:
    """Whether the monthly maintenance budget covers the given additional bytes and requests.

    Scrubbing may use only half of the budget. The rest is reserved for compaction, which saves money.
    """
    times = 2 if scrubbing else 1
    size, requests = usage.upkeep_bytes + size, usage.upkeep_requests + requests
    return size * times <= budget.size and requests * times <= budget.requests
