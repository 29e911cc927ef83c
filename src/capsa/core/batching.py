"""Decide, by measured speed, how many blocks of a large file travel in one message.

Each message costs each holder a sync and a commit of its index, however large it is. But holders pass on only whole
messages, and a broken connection loses one: so blocks travel alone while the line is slow or unknown.
"""

from __future__ import annotations

from typing import Final

BATCH_MAX: Final = 3
"""As many blocks of the usual size as fit into a message."""
BATCH_RATE: Final = 8_000_000
"""Bytes a second for each block of a batch: a line of 100 Mbit/s carries single ones."""
MEASURED_SECONDS: Final = 1.0


def batch_at(rate: float, batch_rate: int = BATCH_RATE) -> int:
    """Return how many blocks to send together while `rate` bytes a second reach their holders: 1 to `BATCH_MAX`."""
    return max(1, min(BATCH_MAX, int(rate / batch_rate)))
