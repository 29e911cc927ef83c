"""Decide when garbage collection may release an orphaned claim: a request to keep blocks that nothing refers to.

Two passes, a week apart, must have found the claim unused. Each member must also have confirmed the catalog's newest
state in some pass since the claim was found, so members need not be online together.
"""

from __future__ import annotations

from collections.abc import Set
from typing import Final

from msgspec import Struct

from capsa.core.ids import ClaimId

WEEK_SECONDS: Final = 7 * 86400


class Suspects(Struct, frozen=True, array_like=True):
    """The claims that appear to be orphaned, as remembered from one reconciliation pass to the next."""

    since: int = 0
    """The Unix time since which garbage collection has found no use for the claims (requests to keep blocks)."""
    claims: tuple[ClaimId, ...] = ()
    silent: tuple[bytes, ...] = ()
    """The members that have not answered since the claims first seemed orphaned. Garbage collection waits for them."""


def next_pass(
    earlier: Suspects, unexplained: Set[ClaimId], silent: Set[bytes], now: int
) -> tuple[set[ClaimId], Suspects]:
    """Return the orphaned claims that may now be released, and the suspects to remember for the next pass.

    `unexplained` are the claims for which this pass found no use, and `silent` the members that did not answer it.
    """
    again, never_heard = set(earlier.claims) & unexplained, set(earlier.silent) & silent
    if again and (never_heard or now - earlier.since < WEEK_SECONDS):
        return set(), Suspects(min(earlier.since, now), tuple(sorted(again)), tuple(sorted(never_heard)))
    return again, Suspects(now, tuple(sorted(unexplained)), tuple(sorted(silent)))
