"""Limits on the file content that travels with group commits: how much waits in memory, and how much one carries."""

from __future__ import annotations

from typing import Final

from capsa.core.messages import LIST_MAX
from capsa.net.rpc import RequestLimiter

MEMORY_SIZE_MAX: Final = 32 * 1024 * 1024
"""The bytes of encrypted file content that may wait in memory for their commits. Further writers wait their turn."""
CARRIED_FILE_SIZE_MAX: Final = 8 * 1024 * 1024
"""The size of the largest file that a commit sends and claims with its catalog pages. Larger files are sent ahead."""
_CARRIED_SIZE_FIRST: Final = 256 * 1024
_CARRIED_SIZE_MAX: Final = 16 * 1024 * 1024
_CARRYING_SECONDS: Final = 1.0
"""How long the file content of one commit may take, because all other writes wait for that commit."""


def memory_budget() -> RequestLimiter:
    """Return a first-come, first-served limit on the encrypted file content that waits for its commit.

    A writer takes its share only when it has all of its data, so a slow sender never holds one.
    """
    return RequestLimiter(LIST_MAX, MEMORY_SIZE_MAX)


class CarryLimit:
    """How many bytes of uploads one commit may carry. It follows the measured bandwidth to the holders."""

    def __init__(self) -> None:
        self.size = _CARRIED_SIZE_FIRST

    def note_sent(self, size: int, seconds: float) -> None:
        """Raise the limit if an upload was fast. A slow upload proves nothing, as it may have shared the bandwidth."""
        self.size = max(self.size, _size_in_time(size, seconds))

    def note_carried(self, size: int, seconds: float) -> None:
        """Adjust the limit after a commit has carried `size` bytes of uploads."""
        if size and seconds > _CARRYING_SECONDS:
            self.size = _size_in_time(size, seconds)
        else:
            self.note_sent(size, seconds)


def _size_in_time(size: int, seconds: float) -> int:
    return min(_CARRIED_SIZE_MAX, int(size * _CARRYING_SECONDS / max(seconds, 0.001)))
