"""The fsspec backend for `capsa://` URLs. An entry point in `pyproject.toml` registers the class in `filesystem`."""

from __future__ import annotations
