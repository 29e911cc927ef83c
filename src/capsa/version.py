"""The version of capsa, below everything that reports it."""

from __future__ import annotations

__version__ = "0.5.0.dev0"
