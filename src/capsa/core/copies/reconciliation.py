"""Decide when an orphaned claim, which nothing refers to, may be released: after two passes a week apart.

Members need not be online together. Each must have confirmed the catalog's head in one pass since the claim was found.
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
    """The Unix time since which no pass has found a use for these claims."""
    claims: tuple[ClaimId, ...] = ()
    silent: tuple[bytes, ...] = ()
    """The members that have not answered in any pass since then."""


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
