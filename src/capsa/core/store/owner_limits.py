"""Decide how much a node keeps for one other owner, so that a heavy user leaves space for the others.

The operator may set a limit. Without one, an owner may use any space that is free, since unused space helps nobody.
Once space gets scarce, the rest is left to those who use less than an equal share, or less than they keep in return.
Nothing that is stored is deleted because of a limit.
"""

from __future__ import annotations

import re
from typing import Final

from capsa.core.messages import PAYLOAD_SIZE_MAX
from capsa.core.text.quantities import parse_percent, parse_size
from capsa.errors import UsageError

FAIR: Final = "fair"
"""The value of the setting `owner_limit` that gives each member a fair share of the space, not a fixed limit."""
SCARCE_PERCENT: Final = 80
"""The used percentage of a node's capacity from which each member is limited to a fair share."""


def parse_limit(text: str) -> int | str:
    """Parse a member's storage limit: a size as bytes, or a percentage or `fair` as text. Raises `UsageError`."""
    plain = text.strip().lower()
    if plain == FAIR:
        return FAIR
    try:
        if plain.endswith("%"):
            if (percent := parse_percent(plain)) <= 100:
                return f"{percent}%"
        # A number such as 0.25 would be read as zero bytes. It is refused, because it was probably meant as a fraction.
        elif (size := parse_size(plain)) or not re.search("[1-9]", plain):
            return size
    except UsageError:
        pass
    raise UsageError(f"{text!r} is not a limit.", "Write it like 200GB, 25% or fair.")


def limit_in_bytes(limit: int | str | None, capacity: int) -> int | None:
    """Convert a member's storage limit, which may be a percentage of the capacity, to bytes; None for `fair`."""
    if isinstance(limit, str) and limit != FAIR:
        return capacity * parse_percent(limit) // 100
    return limit if isinstance(limit, int) else None


def is_scarce(*, capacity: int, used: int) -> bool:
    """Whether little is left of the space for others."""
    return used * 100 >= capacity * SCARCE_PERCENT


def fair_share(*, capacity: int, used: int, owners: int, kept_by: int) -> int:
    """Return the bytes that one owner may use of the space for others, as things are.

    `used` are the bytes used by all `owners` who store here, and `kept_by` those that this owner keeps in return.
    """
    return max(capacity // max(1, owners), kept_by) if is_scarce(capacity=capacity, used=used) else capacity


def is_reached(size: int, limit: int) -> bool:
    """Whether an owner's stored bytes are so close to the limit that almost nothing more would be accepted."""
    return limit - size < min(PAYLOAD_SIZE_MAX, limit // 100 + 1)
