"""Delete markers: they hide a key, and release nothing. A later version, or their own removal, shows it again.

A marker is a removal whose one dot names no entry, as a note is: earlier releases keep it, and go on listing the key.
"""

from __future__ import annotations

from struct import Struct as Layout
from typing import Final

from msgspec import Struct

from capsa.core.catalog.entries import Dot, RemovalEntry
from capsa.core.ids import NodeId

_MARK: Final = 0xFF
"""The first dot of a note begins with a zero."""
_FIELDS: Final = Layout(">B16sq??5x")


class Marker(Struct, frozen=True, gc=False):
    """A marker, made at `mtime_ns`; `replaceable` as in `Labels`. It may have been set `on_folder`."""

    key: str
    dot: Dot
    lamport: int
    id: bytes
    mtime_ns: int
    replaceable: bool = False
    on_folder: bool = False

    def as_entry(self) -> RemovalEntry:
        """Return it as it lies in a page."""
        fields = _FIELDS.pack(_MARK, self.id, self.mtime_ns, self.replaceable, self.on_folder)
        return RemovalEntry(self.key, self.dot, self.lamport, (Dot(NodeId(fields), 0, 0),))


def marker_in(removal: RemovalEntry) -> Marker | None:
    """Return the marker that a removal stands for, if it does."""
    first = removal.removes[0]
    if first.sequence or first.index or first.device[0] != _MARK:
        return None
    return Marker(removal.key, removal.dot, removal.lamport, *_FIELDS.unpack(first.device)[1:])
