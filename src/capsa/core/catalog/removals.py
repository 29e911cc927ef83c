"""Decode and encode everything that the catalog stores as a `RemovalEntry`. No other module knows this encoding.

Capsa 0.1.0 rejects new fields and new kinds of entries, but it preserves a removal whose ids (dots) refer to no entry.
So later features store their data in dots with the sequence number 0, which no entry has:

| Dot | Meaning | Decoded as |
|---|---|---|
| Any with a sequence number | That entry is removed. | `Tombstone.removed` |
| All zeros, and first | The removed versions were moved. | `Tombstone.moved` |
| A block id and an index | A rename or a share. | `Tombstone.cap_roots` |
| Index 0, first byte 0x00 | Attributes, or other data. | `Note` |
| Index 0, first byte 0x80 | Which entries are only history. | `HistorySummary` |
| Index 0, first byte 0xFE | The versions that a writer has seen. | `VersionVector` |
| Index 0, first byte 0xFF | The path is hidden. | `Marker` |

docs/specifications/format.md has the exact bytes.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from enum import IntEnum
from struct import Struct as Layout
from typing import Final, Self, TypeAlias

from msgspec import Struct

from capsa.core.catalog.entries import REMOVES_MAX, Dot, RemovalEntry, StoredEntry
from capsa.core.ids import ID_SIZE, BlockId, NodeId

MARK_SIZE: Final = 4
"""The length of the prefix of an id or a key by which a note or a `CapRoot` refers to file versions."""
WRITER_SIZE: Final = 23
"""The length of the prefix of a device's id that a version vector stores."""

SUMMARISED_DEVICES_MAX: Final = 64
"""The maximum number of devices whose entries one `HistorySummary` covers."""

_MOVED: Final = Dot(NodeId(bytes(ID_SIZE)), 0, 0)
_NOTE_TAG: Final = 0x00
_SUMMARY_TAG: Final = 0x80
_VECTOR_TAG: Final = 0xFE
_MARKER_TAG: Final = 0xFF
_NOTE_HEADER: Final = Layout(f">{MARK_SIZE}sH")
_VECTOR_FIELDS: Final = Layout(f">B{WRITER_SIZE}sQ")
_MARKER_FIELDS: Final = Layout(">B16sq??5x")
_SUMMARY_HEADER: Final = Layout(">BBq")
_COVERED_FIELDS: Final = Layout(f">{ID_SIZE}sQQ")
_SUMMARY_PREFIX: Final = bytes(8)
_SUMMARY_DEVICE: Final = Layout(f">{len(_SUMMARY_PREFIX)}xQ16s")
AFTER_SUMMARIES: Final = Dot(NodeId(_SUMMARY_PREFIX + b"\xff" * (ID_SIZE - len(_SUMMARY_PREFIX))), 0, 0)
"""A dot that sorts after the ids of all summaries of a path, and before the ids of its other entries."""
_BYTES_PER_DOT: Final = ID_SIZE - 1
"""How many bytes of data fit into one dot. One further byte is a counter, which keeps the dots in ascending order."""


class _Decoded(Struct, frozen=True, gc=False):
    """The fields that every catalog entry has."""

    path: str
    dot: Dot
    """The unique id of the entry itself."""
    lamport: int

    def _entry_with(self, dots: Iterable[Dot]) -> RemovalEntry:
        return RemovalEntry(self.path, self.dot, self.lamport, tuple(dots))


class CapRoot(Struct, frozen=True, gc=False):
    """A root block that a file version must keep, because caps (read capabilities) may point to it.

    A rename records the version's former root blocks, and sharing records its current root block.
    """

    block: BlockId
    mark: bytes
    """A prefix of the id of the version's current root block."""

    @classmethod
    def of(cls, block: BlockId, *, current_root: BlockId) -> Self:
        return cls(block, current_root[:MARK_SIZE])

    def belongs_to(self, current_root: BlockId) -> bool:
        """Whether this block is kept for the versions that have the given root block now."""
        return current_root.startswith(self.mark)

    @property
    def is_share(self) -> bool:
        """Whether the owner has given out a cap for this block."""
        return self.belongs_to(self.block)


class Tombstone(_Decoded, frozen=True, gc=False):
    """The removal of entries of one path, or the record of a rename or a share. The format allows both at once."""

    removed: tuple[Dot, ...] = ()
    """The ids of the removed versions and delete markers."""
    moved: bool = False
    """Whether the removed versions live on elsewhere, or were only steps of an upload, and so are not in the bin."""
    cap_roots: tuple[CapRoot, ...] = ()

    @staticmethod
    def capacity(*, moved: bool) -> int:
        """Return how many entries one stored tombstone can remove."""
        return REMOVES_MAX - 1 if moved else REMOVES_MAX

    def as_entry(self) -> RemovalEntry:
        dots = list(self.removed)
        dots += [Dot(NodeId(root.block), 0, int.from_bytes(root.mark, "big")) for root in self.cap_roots]
        if self.moved:
            dots.append(_MOVED)
        return self._entry_with(sorted(dots))


class Note(_Decoded, frozen=True, gc=False):
    """Data that is attached to a path, such as a file version's attributes. Its `repr` leaves out the content."""

    mark: bytes
    """`MARK_SIZE` bytes that tell what the note applies to."""
    content: bytes

    def as_entry(self) -> RemovalEntry:
        return self._entry_with(_dots_with(_NOTE_TAG, _NOTE_HEADER.pack(self.mark, len(self.content)) + self.content))

    def __repr__(self) -> str:
        return f"Note(path={self.path!r}, dot={self.dot!r}, lamport={self.lamport})"


class VersionVector(_Decoded, frozen=True, gc=False):
    """The versions of a path that a writer has seen, by which `capsa.core.catalog.conflicts` detects conflicts."""

    seen: tuple[tuple[bytes, int], ...]
    """Pairs of the first `WRITER_SIZE` bytes of a device's id, and the highest Lamport time seen from that device."""

    def as_entry(self) -> RemovalEntry:
        fields = (_VECTOR_FIELDS.pack(_VECTOR_TAG, writer, lamport) for writer, lamport in self.seen)
        return self._entry_with(map(_dot_with, sorted(fields)))


class Marker(_Decoded, frozen=True, gc=False):
    """A delete marker, as in S3: it hides a path, but keeps its versions and frees no space.

    The path reappears when it gets a later version, or when the marker is removed.
    """

    id: bytes
    mtime_ns: int
    replaceable: bool = False
    """Whether the marker was written while versioning was off, so that the next write replaces it."""
    on_folder: bool = False
    """Whether the marker deletes a folder rather than a file."""

    def as_entry(self) -> RemovalEntry:
        fields = _MARKER_FIELDS.pack(_MARKER_TAG, self.id, self.mtime_ns, self.replaceable, self.on_folder)
        return self._entry_with([_dot_with(fields)])


class Remains(IntEnum):
    """What the summarised history of a path still contains besides removed entries."""

    NOTHING = 0
    VERSIONS = 1
    """Versions or delete markers that are not removed, but none that is replaceable."""
    REPLACEABLE = 2
    """Also a version or a delete marker that the next write without versioning removes."""


class CoveredEntries(Struct, frozen=True, gc=False):
    """The entries of one path that one device has written up to some commit."""

    device: NodeId
    sequence: int
    """The sequence number of the last of these commits."""
    count: int


class HistorySummary(_Decoded, frozen=True, gc=False):
    """Says which of a path's entries need not be read to find its current version (`capsa.core.catalog.summaries`)."""

    covered: tuple[CoveredEntries, ...]
    """The entries that the summary stands for, sorted by device. All have an earlier Lamport time than the summary."""
    remains: Remains
    latest_mtime_ns: int
    """The latest modification time of the versions among these entries."""

    @staticmethod
    def dot_for(dot: Dot, lamport: int) -> Dot:
        """Turn the id of a commit's next entry into that of a summary, which sorts first. The latest comes first."""
        return Dot(NodeId(_SUMMARY_DEVICE.pack(2**64 - 2 - lamport, dot.device)), dot.sequence, dot.index)

    def as_entry(self) -> RemovalEntry:
        header = _SUMMARY_HEADER.pack(self.remains, len(self.covered), self.latest_mtime_ns)
        covered = (_COVERED_FIELDS.pack(one.device, one.sequence, one.count) for one in self.covered)
        return self._entry_with(_dots_with(_SUMMARY_TAG, header + b"".join(covered)))


def is_summary_dot(dot: Dot) -> bool:
    """Whether an entry's id is one from `HistorySummary.dot_for`."""
    return dot.device.startswith(_SUMMARY_PREFIX)


def is_written_by(dot: Dot, device: NodeId) -> bool:
    """Whether an entry's id is one that a device has given out, also for a summary."""
    return dot.device == device or (is_summary_dot(dot) and device.startswith(_SUMMARY_DEVICE.unpack(dot.device)[1]))


DecodedRemoval: TypeAlias = Tombstone | Note | VersionVector | Marker | HistorySummary
"""What a removal entry can mean. The method `as_entry` of each type is the inverse of `decode_removal`."""


def decode_removal(entry: StoredEntry) -> DecodedRemoval | None:
    """Return what a removal entry means; None for any other entry, and for data that only a later release knows."""
    if not isinstance(entry, RemovalEntry):
        return None
    first = entry.removes[0]
    if first.sequence or first.index or first == _MOVED:
        return _decode_tombstone(entry)
    tag = first.device[0]
    if tag == _NOTE_TAG:
        return _decode_note(entry)
    if tag == _SUMMARY_TAG:
        return _decode_summary(entry)
    if tag == _VECTOR_TAG:
        seen = tuple(_VECTOR_FIELDS.unpack(dot.device)[1:] for dot in entry.removes)
        return VersionVector(entry.key, entry.dot, entry.lamport, seen)
    if tag == _MARKER_TAG:
        return Marker(entry.key, entry.dot, entry.lamport, *_MARKER_FIELDS.unpack(first.device)[1:])
    return None


def tombstones_in(entries: Iterable[StoredEntry]) -> list[Tombstone]:
    """Decode the tombstones among catalog entries of any kind."""
    return [decoded for decoded in map(decode_removal, entries) if isinstance(decoded, Tombstone)]


def notes_in(entries: Iterable[StoredEntry]) -> list[Note]:
    """Decode the notes among catalog entries of any kind."""
    return [decoded for decoded in map(decode_removal, entries) if isinstance(decoded, Note)]


def removed_by(tombstones: Iterable[Tombstone]) -> set[Dot]:
    """Return the ids of all entries that the tombstones remove."""
    return {dot for tombstone in tombstones for dot in tombstone.removed}


def shared_roots(tombstones: Iterable[Tombstone]) -> set[BlockId]:
    """Return the ids of the blocks to which the caps of a path's shared versions point."""
    return {root.block for tombstone in tombstones for root in tombstone.cap_roots if root.is_share}


def _decode_tombstone(entry: RemovalEntry) -> Tombstone:
    removed = []
    cap_roots = []
    for dot in entry.removes:
        if dot.sequence:
            removed.append(dot)
        elif dot != _MOVED:
            cap_roots.append(CapRoot(BlockId(dot.device), dot.index.to_bytes(MARK_SIZE, "big")))
    moved = entry.removes[0] == _MOVED
    return Tombstone(entry.key, entry.dot, entry.lamport, tuple(removed), moved, tuple(cap_roots))


def _decode_note(entry: RemovalEntry) -> Note:
    data = _data_in(entry)
    mark, size = _NOTE_HEADER.unpack_from(data)
    return Note(entry.key, entry.dot, entry.lamport, mark, data[_NOTE_HEADER.size : _NOTE_HEADER.size + size])


def _decode_summary(entry: RemovalEntry) -> HistorySummary | None:
    data = _data_in(entry)
    remains, devices, latest_mtime_ns = _SUMMARY_HEADER.unpack_from(data)
    fields = data[_SUMMARY_HEADER.size :][: devices * _COVERED_FIELDS.size]
    if remains not in Remains or len(fields) < devices * _COVERED_FIELDS.size:
        return None
    covered = tuple(CoveredEntries(*one) for one in _COVERED_FIELDS.iter_unpack(fields))
    return HistorySummary(entry.key, entry.dot, entry.lamport, covered, Remains(remains), latest_mtime_ns)


def _dots_with(tag: int, data: bytes) -> Iterator[Dot]:
    """Yield the ascending dots that carry data of any length. Their first bytes count up from `tag`."""
    for counter, start in enumerate(range(0, len(data), _BYTES_PER_DOT), tag):
        yield _dot_with(bytes((counter,)) + data[start : start + _BYTES_PER_DOT].ljust(_BYTES_PER_DOT, b"\0"))


def _data_in(entry: RemovalEntry) -> bytes:
    return b"".join([dot.device[1:] for dot in entry.removes])


def _dot_with(data: bytes) -> Dot:
    """Return a dot that refers to no entry, and has 32 bytes of data in place of a device's id."""
    return Dot(NodeId(data), 0, 0)
