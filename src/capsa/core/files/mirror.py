"""Decide whether so many files may leave the current view with one put: an empty folder may be a missing disk."""

from __future__ import annotations

from typing import Final

from msgspec import Struct

from capsa.core.text.quantities import parse_count, parse_percent
from capsa.errors import UsageError

FEW: Final = 5
"""So many may always go unless a number is given: a tenth of a small folder is less than one file."""


class MirrorLimit(Struct, frozen=True):
    """How many of a folder's files may go: a number, or else a share in percent."""

    percent: int = 10
    count: int | None = None

    def most(self, files: int) -> int:
        """Return how many may go of so many files."""
        if self.count is not None:
            return self.count
        return max(FEW, files * self.percent // 100) if self.percent else 0


ALL_MAY_GO: Final = MirrorLimit(100)


def parse_mirror_limit(text: str) -> MirrorLimit:
    """Parse `30%` or a number; `UsageError` on anything else."""
    try:
        return MirrorLimit(parse_percent(text)) if text.endswith("%") else MirrorLimit(count=parse_count(text))
    except UsageError:
        raise UsageError(
            f"{text!r} is not a valid limit for --mirror.", "Give a share such as 30%, or a number."
        ) from None
