"""Decide when a claim that nothing explains may be released: after two passes a week apart.

Members need not be online together. Each must have confirmed the catalog's head in one pass since the claim was found.
"""

from __future__ import annotations

from collections.abc import Set
from typing import Final

from msgspec import Struct

from capsa.core.ids import ClaimId

WEEK_SECONDS: Final = 7 * 86400


class Suspects(Struct, frozen=True, array_like=True):
    """The `claims` that no pass has explained `since` a Unix time, and the members that were `silent` in each."""

    since: int = 0
    claims: tuple[ClaimId, ...] = ()
    silent: tuple[bytes, ...] = ()


def next_pass(
    earlier: Suspects, unexplained: Set[ClaimId], silent: Set[bytes], now: int
) -> tuple[set[ClaimId], Suspects]:
    """Return the claims that are due after a pass which found these, and what the next pass has to know."""
    again, never_heard = set(earlier.claims) & unexplained, set(earlier.silent) & silent
    if again and (never_heard or now - earlier.since < WEEK_SECONDS):
        return set(), Suspects(min(earlier.since, now), tuple(sorted(again)), tuple(sorted(never_heard)))
    return again, Suspects(now, tuple(sorted(unexplained)), tuple(sorted(silent)))
