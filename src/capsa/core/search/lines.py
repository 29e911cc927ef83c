"""The lines of the index: one for each version that the catalog has or had.

They lie together in parts, in the order of their keys: the keys as one text, which is searched at once, and rows of
numbers. A key's versions follow each other, those that are not removed first, then the newest first; only the first of
them has the key, the others an empty line. Names in removals whose versions are not known yet are kept as lines, too:
so a catalog's pages can be added in any order.
"""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Callable, Iterable, Iterator
from itertools import pairwise
from struct import Struct as Layout
from typing import Final, NamedTuple, TypeAlias, cast

import msgspec

from capsa.core.catalog.entries import Dot, NewerEntry, RemovalEntry, StoredEntry, VersionEntry
from capsa.core.catalog.markers import marker_in
from capsa.core.catalog.notes import is_note
from capsa.core.search.patterns import plain

REMOVED: Final = 1
UNKNOWN: Final = 2
"""Only a removal names it."""
MARKER: Final = 4
"""It is a delete marker, and counts as `UNKNOWN`."""
HIDDEN: Final = 8
"""It is not removed, but a marker hides its key."""
PART_PATHS: Final = 4096
"""Keys in a new part; it is cut in two when it has twice as many."""
PART_SIZE: Final = 1024 * 1024
"""Characters of the keys and bytes of the rows in a part, unless a single key has more."""

_ROW: Final = Layout("<BBBIQq8sQ8sQI")
ROW_SIZE: Final = _ROW.size
_FACTS: Final = Layout(f"<BBBIQq{ROW_SIZE - Layout('<BBBIQq').size}x")
Facts: TypeAlias = tuple[int, int, int, int, int, int]
"""The first fields of a `Row`."""
Fields: TypeAlias = tuple[int, int, int, int, int, int, bytes, int, bytes, int, int]
"""All of them."""
ID_PART: Final = 8
"""Bytes of a device's id and of a digest that tell them apart among those of one owner."""
_CONTENT_NONE: Final = bytes(ID_PART)


class Row(NamedTuple):
    """One version, in the order of the fields that are packed; `type` is the place of its media type in a table.

    `content` is the beginning of its digest. `lamport`, `device`, `sequence` and `number` are its age, and name it.
    """

    state: int
    kind: int
    copies: int
    type: int
    size: int
    mtime_ns: int
    content: bytes
    lamport: int
    device: bytes
    sequence: int
    number: int


class Part(msgspec.Struct, frozen=True, array_like=True):
    """Lines that lie together; `folded` is their text as `plain` makes it, or nothing if the text is ASCII."""

    text: str
    folded: str
    rows: bytes

    @property
    def plain(self) -> str:
        """Return the text without capitals and accents, line by line."""
        return self.folded or self.text.lower()

    def facts(self, line: int) -> Facts:
        """Return what is known of the version on a line, but for its content and age."""
        found: Facts = _FACTS.unpack_from(self.rows, line * ROW_SIZE)
        return found

    def all_facts(self) -> Iterator[Facts]:
        """Yield the same for all lines."""
        return cast(Iterator[Facts], _FACTS.iter_unpack(self.rows))

    def all_rows(self) -> Iterator[Fields]:
        """Yield what a `Row` has for each line."""
        return cast(Iterator[Fields], _ROW.iter_unpack(self.rows))


class Lines:
    """Lines by their keys, to be merged with what is new."""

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
        """Add entries of a key, in any order and with any repeats; return how many keys lie before it."""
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
        """Take up to `count` of the first keys out, and return them as a part."""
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
    """Return the rows of one key with further entries of it."""
    entries = [one for one in entries if not (isinstance(one, RemovalEntry) and is_note(one) and not marker_in(one))]
    if len(entries) == 1 and isinstance(entries[0], VersionEntry):  # as nearly all keys have it
        if not _is_file(entries[0]):
            return known
        row = _pack(entries[0], type_of)
        if known in (b"", row):
            return row
    rows = {Row._make(row) for row in _ROW.iter_unpack(known)}
    ended = {_dot_of(row) for row in rows if row.state in (REMOVED, UNKNOWN)}
    versions = {row._replace(state=0) for row in rows if not row.state & UNKNOWN}
    markers = {row for row in rows if row.state & MARKER}
    for entry in entries:
        found = entry.known if isinstance(entry, NewerEntry) else entry
        if isinstance(found, RemovalEntry) and marker_in(found):
            markers.add(Row(UNKNOWN | MARKER, 0, 0, 0, 0, 0, _CONTENT_NONE, found.lamport, *_short(found.dot)))
        elif isinstance(found, RemovalEntry):
            ended.update(map(_short, found.removes))
        elif found is not None and _is_file(found):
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


def _short(dot: Dot) -> tuple[bytes, int, int]:
    return dot.device[:ID_PART], dot.sequence, dot.index


def _is_file(entry: VersionEntry) -> bool:
    """Whether a version is one of its key, as `PathView` has them."""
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
    """Return what orders versions as `PathView` does; the rest only matters after a fork, where dots repeat."""
    return row[7:], row


def _dot_of(row: Row) -> tuple[bytes, int, int]:
    return row.device, row.sequence, row.number
