"""The former name of `capsa.runtime`, for programs that import it."""

from __future__ import annotations

from capsa.runtime import Clock, Entropy, Lane, Workers

__all__ = ["Clock", "Entropy", "Lane", "Workers"]
