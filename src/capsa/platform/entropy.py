"""The operating system's random source."""

from __future__ import annotations

import os


class SystemEntropy:
    """A `capsa.runtime.Entropy` that is fit for keys."""

    def take(self, size: int) -> bytes:
        return os.urandom(size)
