"""Shorten the keys of paths that are longer than a catalog allows (docs/specifications/format.md).

Such an entry is stored directly in its *anchor*, the innermost folder whose key leaves enough space, under a hash of
the rest of its path. Its attributes have that rest (`capsa.core.catalog.disk_names`).
"""

from __future__ import annotations

from typing import Final

from blake3 import blake3

from capsa.core.files.names import PATH_SIZE_MAX, SEPARATOR, last_part

_ANCHOR_SIZE_MAX: Final = 960
_MARK: Final = "~long-path-"
_HASH_SIZE: Final = 16


def shorten(path: str) -> str:
    """Return the key under which a path is stored, given the key that it would have without a limit."""
    if len(path.encode()) <= PATH_SIZE_MAX:
        return path
    anchor = anchor_of(path)
    return shortened_prefix(anchor) + blake3(path[len(anchor) :].encode()).hexdigest(_HASH_SIZE)


def anchor_of(path: str) -> str:
    """Return the anchor of a deep key with its final slash; nothing if its first part is too long already."""
    head = path.encode()[: _ANCHOR_SIZE_MAX + 1]
    return head[: head.rfind(SEPARATOR.encode()) + 1].decode()


def shortened_prefix(anchor: str) -> str:
    """Return what all shortened keys in an anchor begin with."""
    return anchor + _MARK


def is_shortened(path: str) -> bool:
    """Whether a key has the form of those that `shorten` makes."""
    return _MARK in path and last_part(path)[: -2 * _HASH_SIZE] == _MARK


def is_deep(path: str) -> bool:
    """Whether a folder lies below an anchor, so that the keys of its files need not begin with its own."""
    return len(path.encode()) > _ANCHOR_SIZE_MAX or is_shortened(path)
