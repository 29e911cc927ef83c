"""Shorten the paths that are longer than a catalog allows (docs/specifications/format.md).

Such an entry is stored directly in its *anchor*, the deepest parent folder whose path leaves enough space, under a hash
of the rest of its path. Its attributes record that rest (`capsa.core.catalog.disk_names`).
"""

from __future__ import annotations

from typing import Final

from blake3 import blake3

from capsa.core.files.names import PATH_SIZE_MAX, SEPARATOR, last_part

_ANCHOR_SIZE_MAX: Final = 960
_MARK: Final = "~long-path-"
_HASH_SIZE: Final = 16


def shorten(path: str) -> str:
    """Return the stored path for a path of any length. The end of an overlong path is replaced by a hash."""
    if len(path.encode()) <= PATH_SIZE_MAX:
        return path
    anchor = anchor_of(path)
    return shortened_prefix(anchor) + blake3(path[len(anchor) :].encode()).hexdigest(_HASH_SIZE)


def anchor_of(path: str) -> str:
    """Return the deepest parent folder of a long path that is short enough to keep, with its slash; or "" if none."""
    head = path.encode()[: _ANCHOR_SIZE_MAX + 1]
    return head[: head.rfind(SEPARATOR.encode()) + 1].decode()


def shortened_prefix(anchor: str) -> str:
    """Return the common prefix of the shortened paths that are stored in a folder (their anchor)."""
    return anchor + _MARK


def is_shortened(path: str) -> bool:
    """Whether a stored path looks like an overlong path whose end was replaced by a hash."""
    return _MARK in path and last_part(path)[: -2 * _HASH_SIZE] == _MARK


def is_deep(path: str) -> bool:
    """Whether a folder's path is so long that the shortened paths of its files may not begin with it."""
    return len(path.encode()) > _ANCHOR_SIZE_MAX or is_shortened(path)
