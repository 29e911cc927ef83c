"""The former module of the fsspec file system, which programs, pickles and installed entry points may still name."""

from __future__ import annotations

from capsa.frontends.fsspec.filesystem import CapsaFileSystem

__all__ = ["CapsaFileSystem"]
