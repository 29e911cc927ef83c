"""Say which of several snapshots tells of which keys: of those that show a key, the newest."""

from __future__ import annotations

from collections.abc import Sequence

from capsa.core.catalog.scan import KeyRange
from capsa.core.files.restore_paths import Selection


def ranges_of(prefix: str) -> list[KeyRange]:
    """Return the keys of a folder: other keys lie between its own and those in it."""
    selection = Selection(prefix)
    under = KeyRange.under(selection.prefix)
    return [KeyRange.only(prefix), under] if prefix else [under]


def layers(prefixes: Sequence[str]) -> list[tuple[KeyRange, int]]:
    """Return ranges of keys in order, each with the place of the last of these folders that has them."""
    ranges = [ranges_of(prefix) for prefix in prefixes]
    ends = {end for some in ranges for keys in some for end in (keys.low, keys.high)}
    lows = sorted(end for end in ends if end is not None)
    found: list[tuple[KeyRange, int]] = []
    for low, high in zip(lows, [*lows[1:], None], strict=True):
        there = [place for place, some in enumerate(ranges) if any(low in keys for keys in some)]
        if there and found and found[-1][1] == there[-1] and found[-1][0].high == low:
            found.append((KeyRange(found.pop()[0].low, high), there[-1]))
        elif there:
            found.append((KeyRange(low, high), there[-1]))
    return found
