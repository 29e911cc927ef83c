"""The format of the search index, which has one line for each current or removed file version in the catalog.

The lines are sorted by path, and grouped into parts. A part has all its paths in one text, which is searched at once,
and a row of numbers for each line. A path's versions are consecutive: those that are not removed come first, and
otherwise the newest. Only the first has the path, and the others have an empty line.

A version that is known only from its removal also gets a line, so that a catalog's pages can be added in any order.
"""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Callable, Iterable, Iterator
from itertools import pairwise
from struct import Struct as Layout
from typing import Final, NamedTuple, TypeAlias, cast

import msgspec

from capsa.core.catalog.entries import Dot, NewerEntry, StoredEntry, VersionEntry
from capsa.core.catalog.removals import Marker, Tombstone, decode_removal
from capsa.core.search.patterns import plain

REMOVED: Final = 1
UNKNOWN: Final = 2
"""The flag of an index row for a version whose removal has been seen, but not the version itself."""
MARKER: Final = 4
"""The flag of an index row for a delete marker. Such a row also has the flag `UNKNOWN`."""
HIDDEN: Final = 8
"""The flag of an index row for a version that is not removed, but is hidden by a delete marker."""
PART_PATHS: Final = 4096
"""The number of paths in a new part of the search index. A part is split when it has twice as many."""
PART_SIZE: Final = 1024 * 1024
"""The maximum size of a part of the search index (path characters plus row bytes), unless it has one path."""

_ROW: Final = Layout("<BBBIQq8sQ8sQI")
ROW_SIZE: Final = _ROW.size
_FACTS: Final = Layout(f"<BBBIQq{ROW_SIZE - Layout('<BBBIQq').size}x")
Facts: TypeAlias = tuple[int, int, int, int, int, int]
"""The first fields of an index `Row`: state, kind, copies, media type, size and modification time."""
Fields: TypeAlias = tuple[int, int, int, int, int, int, bytes, int, bytes, int, int]
"""The search index's record of one file version (`Row`), as a plain tuple.

It has the state, kind, copies, media type, size, modification time and content hash, and then four fields that identify
the version and order it by age.
"""
ID_PART: Final = 8
"""The number of leading bytes of device ids and digests that the index stores, which is enough for one owner."""
_CONTENT_NONE: Final = bytes(ID_PART)


class Row(NamedTuple):
    """The search index's record of one file version. The last four fields identify it, and order it by age."""

    state: int
    kind: int
    copies: int
    type: int
    """The index of the version's media type in the table of types."""
    size: int
    mtime_ns: int
    content: bytes
    """The first bytes of the hash of the file's content."""
    lamport: int
    device: bytes
    sequence: int
    number: int


class Part(msgspec.Struct, frozen=True, array_like=True):
    """A block of consecutive lines of the search index: their paths as one text, and their packed rows."""

    text: str
    folded: str
    """The paths in lower case and without accents; empty if they are all ASCII."""
    rows: bytes

    @property
    def plain(self) -> str:
        """Return the text without capitals and accents, line by line."""
        return self.folded or self.text.lower()

    def facts(self, line: int) -> Facts:
        """Return the state, kind, copies, media type, size and modification time of the version on a line."""
        found: Facts = _FACTS.unpack_from(self.rows, line * ROW_SIZE)
        return found

    def all_facts(self) -> Iterator[Facts]:
        """Yield the state, kind, copies, media type, size and modification time of every line's version."""
        return cast(Iterator[Facts], _FACTS.iter_unpack(self.rows))

    def all_rows(self) -> Iterator[Fields]:
        """Yield the record of each file version in this block of the search index, as a tuple with `Row`'s fields."""
        return cast(Iterator[Fields], _ROW.iter_unpack(self.rows))


class Lines:
    """A mutable, sorted run of the search index's paths and rows, into which new catalog entries are merged."""

    def __init__(self, part: Part | None = None) -> None:
        self.paths: list[str] = []
        self.rows: list[bytes] = []
        if part is not None:
            lines = part.text.split("\n")
            starts = [place for place, path in enumerate(lines) if path]
            self.paths = [lines[place] for place in starts]
            bounds = pairwise([place * ROW_SIZE for place in (*starts, len(lines))])
            self.rows = [part.rows[start:end] for start, end in bounds]

    def merge(self, path: str, entries: Iterable[StoredEntry], type_of: Callable[[str], int]) -> int:
        """Add one path's catalog entries to the search index, and return its position among the sorted paths.

        The entries may have any order, and duplicates. `type_of` gives the index's number for a media type.
        """
        last = not self.paths or path > self.paths[-1]
        place = len(self.paths) if last else bisect_left(self.paths, path)
        known = not last and self.paths[place] == path
        rows = merge_rows(self.rows[place] if known else b"", entries, type_of)
        if known:
            self.rows[place] = rows
        elif rows:
            self.paths.insert(place, path)
            self.rows.insert(place, rows)
        return place

    def cut(self, count: int) -> Part:
        """Remove up to `count` paths from the start, and return them as one part of the index."""
        size = 0
        for place in range(min(count, len(self.paths))):
            size += len(self.paths[place]) + len(self.rows[place])
            if size > PART_SIZE:
                count = max(place, 1)
                break
        paths, rows = self.paths[:count], self.rows[:count]
        del self.paths[:count], self.rows[:count]
        text = "\n".join([path + "\n" * (len(row) // ROW_SIZE - 1) for path, row in zip(paths, rows, strict=True)])
        return Part(text, "" if text.isascii() else plain(text), b"".join(rows))


def merge_rows(known: bytes, entries: Iterable[StoredEntry], type_of: Callable[[str], int]) -> bytes:
    """Update the search index's encoded records of one file's versions (`known`) with more catalog entries.

    Returns the new encoded records. `type_of` gives the index's number for a media type.
    """
    changes = list(_indexed_among(entries))
    # Nearly all paths have a single version, so that case has a fast path.
    if len(changes) == 1 and isinstance(changes[0], VersionEntry):
        if not _is_file(changes[0]):
            return known
        row = _pack(changes[0], type_of)
        if known in (b"", row):
            return row
    rows = {Row._make(row) for row in _ROW.iter_unpack(known)}
    ended = {_dot_of(row) for row in rows if row.state in (REMOVED, UNKNOWN)}
    versions = {row._replace(state=0) for row in rows if not row.state & UNKNOWN}
    markers = {row for row in rows if row.state & MARKER}
    for found in changes:
        if isinstance(found, Marker):
            markers.add(Row(UNKNOWN | MARKER, 0, 0, 0, 0, 0, _CONTENT_NONE, found.lamport, *_short(found.dot)))
        elif isinstance(found, Tombstone):
            ended.update(map(_short, found.removed))
        elif _is_file(found):
            versions.add(Row._make(_ROW.unpack(_pack(found, type_of))))
    present = [row for row in versions if _dot_of(row) not in ended]
    hiding = [row for row in markers if _dot_of(row) not in ended]
    if present and hiding and max(map(_age, hiding)) > max(map(_age, present)):
        present = [row._replace(state=HIDDEN) for row in present]
    removed = [row._replace(state=REMOVED) for row in versions if _dot_of(row) in ended]
    named = {_dot_of(row) for row in versions}
    unknown = [Row(UNKNOWN, 0, 0, 0, 0, 0, _CONTENT_NONE, 0, *dot) for dot in ended - named]
    ordered = [row for some in (present, removed, hiding, unknown) for row in sorted(some, key=_age, reverse=True)]
    return b"".join([_ROW.pack(*row) for row in ordered])


def _indexed_among(entries: Iterable[StoredEntry]) -> Iterator[VersionEntry | Tombstone | Marker]:
    """Decode the catalog entries that can change the search index."""
    for entry in entries:
        known = entry.known if isinstance(entry, NewerEntry) else entry
        if isinstance(known, VersionEntry):
            yield known
        elif known is not None and isinstance(decoded := decode_removal(known), Tombstone | Marker):
            yield decoded


def _short(dot: Dot) -> tuple[bytes, int, int]:
    return dot.device[:ID_PART], dot.sequence, dot.index


def _is_file(entry: VersionEntry) -> bool:
    """Whether an entry is a listed version, rather than a folder's metadata or a snapshot."""
    return not (entry.is_folder_metadata or entry.is_snapshot)


def _pack(entry: VersionEntry, type_of: Callable[[str], int]) -> bytes:
    return _ROW.pack(
        0,
        entry.kind,
        entry.copies,
        type_of(entry.media_type),
        entry.size,
        entry.mtime_ns,
        entry.digest[:ID_PART],
        entry.lamport,
        entry.dot.device[:ID_PART],
        entry.dot.sequence,
        entry.dot.index,
    )


def _age(row: Row) -> tuple[object, ...]:
    """Return a key that sorts a file's versions in the search index from old to new, as the catalog does.

    If a forked catalog has given two versions the same id, the other fields break the tie.
    """
    return row[7:], row


def _dot_of(row: Row) -> tuple[bytes, int, int]:
    return row.device, row.sequence, row.number
