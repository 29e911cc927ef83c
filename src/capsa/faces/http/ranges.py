"""The `Range` of a request (RFC 9110, 14.2)."""

from __future__ import annotations

import re
from typing import Final

_ONE: Final = re.compile(r"bytes=\s*([0-9]{0,19})-([0-9]{0,19})\s*", re.ASCII | re.IGNORECASE)


def parse_range(text: str, size: int) -> range | None:
    """Return the bytes of a file that are wanted; none of them if there are none such, None to send the whole file.

    Several ranges are answered with the whole file, as allowed.
    """
    found = _ONE.fullmatch(text)
    if found is None or not (found[1] or found[2]):
        return None
    if not found[1]:
        return range(max(size - int(found[2]), 0), size) if int(found[2]) else range(0)
    first, last = int(found[1]), int(found[2]) if found[2] else size - 1
    if found[2] and last < first:
        return None
    return range(first, min(last + 1, size)) if first < size else range(0)
