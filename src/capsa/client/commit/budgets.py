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
_CARRYING_SECONDS: Final = 0.25
"""How long a commit that carries uploads may take, because all other writes wait for it."""
_SLOWDOWN_MAX: Final = 2
"""Where even small commits take long, as on a slow disk, a commit with uploads may take this many times as long."""


def memory_budget() -> RequestLimiter:
    """Return a first-come, first-served limit on the encrypted file content that waits for its commit.

    A writer takes its share only when it has all of its data, so a slow sender never holds one.
    """
    return RequestLimiter(LIST_MAX, MEMORY_SIZE_MAX)


class CarryLimit:
    """How many bytes of uploads one commit may carry. It follows the measured bandwidth to the holders."""

    def __init__(self) -> None:
        self.size = _CARRIED_SIZE_FIRST
        self._shortest_seconds: float | None = None
        """The duration of the fastest commit that carried no upload."""

    def note_sent(self, size: int, seconds: float) -> None:
        """Raise the limit if an upload was fast. A slow upload proves nothing, as it may have shared the bandwidth."""
        self.size = max(self.size, self._size_in_time(size, seconds))

    def note_commit(self, size: int, seconds: float) -> None:
        """Adjust the limit after a commit that has carried `size` bytes of uploads."""
        if not size:
            self._shortest_seconds = min(seconds, self._shortest_seconds or seconds)
        elif seconds > self._allowed_seconds:
            self.size = self._size_in_time(size, seconds)
        else:
            self.note_sent(size, seconds)

    @property
    def _allowed_seconds(self) -> float:
        return max(_CARRYING_SECONDS, _SLOWDOWN_MAX * (self._shortest_seconds or 0.0))

    def _size_in_time(self, size: int, seconds: float) -> int:
        return min(_CARRIED_SIZE_MAX, int(size * self._allowed_seconds / max(seconds, 0.001)))
