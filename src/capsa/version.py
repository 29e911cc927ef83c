"""The version number of capsa, in a module that every layer may import."""

from __future__ import annotations

__version__ = "0.7.0.dev0"
