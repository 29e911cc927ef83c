"""The safety limit on how many files a mirroring put may remove, since an empty folder may be an unmounted disk."""

from __future__ import annotations

from typing import Final

from msgspec import Struct

from capsa.core.text.quantities import parse_count, parse_percent
from capsa.errors import UsageError

FEW: Final = 5
"""The number of files that a mirroring put may remove even if a percentage limit would allow fewer.

Without this, a tenth of a small folder would be less than one file.
"""


class MirrorLimit(Struct, frozen=True):
    """How many of a folder's files a mirroring put may remove: a fixed count if given, or else a percentage."""

    percent: int = 10
    count: int | None = None

    def most(self, files: int) -> int:
        """Return the maximum number of files that may be removed from a folder with the given number of files."""
        if self.count is not None:
            return self.count
        return max(FEW, files * self.percent // 100) if self.percent else 0


NO_MIRROR_LIMIT: Final = MirrorLimit(100)


def parse_mirror_limit(text: str) -> MirrorLimit:
    """Parse `30%` or a number; `UsageError` on anything else."""
    try:
        return MirrorLimit(parse_percent(text)) if text.endswith("%") else MirrorLimit(count=parse_count(text))
    except UsageError:
        raise UsageError(
            f"{text!r} is not a valid limit for --mirror.", "Give a share such as 30%, or a number."
        ) from None
