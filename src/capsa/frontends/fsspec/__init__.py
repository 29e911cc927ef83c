"""`capsa://` for fsspec, which loads it by the entry point in `pyproject.toml`; begin with `filesystem`."""

from __future__ import annotations
