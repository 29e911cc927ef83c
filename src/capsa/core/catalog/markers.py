"""Delete markers, as in S3: they hide a path, but keep its versions and free no space.

The path reappears when it gets a later version, or when the marker is removed. A marker is encoded as a removal whose
only dot refers to no entry. So earlier releases preserve it, and go on listing the path.
"""

from __future__ import annotations

from struct import Struct as Layout
from typing import Final

from msgspec import Struct

from capsa.core.catalog.entries import Dot, RemovalEntry
from capsa.core.ids import NodeId

_MARK: Final = 0xFF
"""The first byte of an encoded delete marker. It distinguishes markers from notes, which begin with zero."""
_FIELDS: Final = Layout(">B16sq??5x")


class Marker(Struct, frozen=True, gc=False):
    """A delete marker, which hides a path without removing its versions."""

    path: str
    dot: Dot
    lamport: int
    id: bytes
    mtime_ns: int
    replaceable: bool = False
    """Whether the marker was written while versioning was off, so that the next write replaces it."""
    on_folder: bool = False
    """Whether the marker deletes a folder rather than a file."""

    def as_entry(self) -> RemovalEntry:
        """Encode the delete marker as the removal entry that the catalog stores."""
        fields = _FIELDS.pack(_MARK, self.id, self.mtime_ns, self.replaceable, self.on_folder)
        return RemovalEntry(self.path, self.dot, self.lamport, (Dot(NodeId(fields), 0, 0),))


def marker_in(removal: RemovalEntry) -> Marker | None:
    """Decode the delete marker in a removal entry; None if the entry is not a delete marker."""
    first = removal.removes[0]
    if first.sequence or first.index or first.device[0] != _MARK:
        return None
    return Marker(removal.key, removal.dot, removal.lamport, *_FIELDS.unpack(first.device)[1:])
