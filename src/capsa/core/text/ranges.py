"""Parse byte ranges: `A-B` with both ends included, `A-` to the end of the file, `-N` for the last N bytes."""

from __future__ import annotations

import re
from typing import Final

from msgspec import Struct

from capsa.errors import UsageError

_FORM: Final = re.compile(r"([0-9]{0,18})-([0-9]{0,18})")


class ByteRange(Struct, frozen=True):
    """A range of bytes as in HTTP: `A-B` with both ends included, `A-` to the end, or `-N` for the last N bytes."""

    first: int | None
    """The offset of the first byte; None for a range that is counted from the end."""
    last: int | None
    """The offset of the last byte, or None for the end. Without a first byte, it is the number of bytes."""

    def within(self, size: int) -> tuple[int, int]:
        """Return the range's start and exclusive end in a file of this size. Raises `UsageError` if it is outside."""
        if self.first is None:
            assert self.last is not None
            start, stop = max(0, size - self.last), size
        else:
            start, stop = self.first, size if self.last is None else min(size, self.last + 1)
        if start >= size:
            raise UsageError(
                f"The range begins at byte {start}, and the file has {size} bytes.", "The first byte is number 0."
            )
        return start, stop


def parse_range(text: str) -> ByteRange:
    """Parse what a user typed; `UsageError` if it is no range."""
    match = _FORM.fullmatch(text)
    first, last = (int(part) if part else None for part in match.groups()) if match else (None, None)
    if (first is None and not last) or (first is not None and last is not None and last < first):
        raise UsageError(f"{text!r} is not a range of bytes.", "Write 0-99 for the first hundred, 100- or -100.")
    return ByteRange(first, last)
