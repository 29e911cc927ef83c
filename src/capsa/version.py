"""The version of capsa, below everything that reports it."""

from __future__ import annotations

__version__ = "0.4.0.dev0"
