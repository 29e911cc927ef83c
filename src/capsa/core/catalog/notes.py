"""Notes: catalog entries that attach attributes to a file version in a way that older releases preserve and ignore.

A note applies to the versions of its path that have a certain root page. A later note overrides it, so that a change of
the file's owner needs no new claim. In memory, a version and its note are one `DescribedVersion`.
"""

from __future__ import annotations

from collections.abc import Container, Iterable, Iterator, Sequence
from typing import Final

from msgspec.structs import astuple, replace

from capsa.core.catalog.entries import FIELDS, Dot, PackedVersion, Packing, RemovalEntry, VersionEntry
from capsa.core.catalog.removals import MARK_SIZE, Note, decode_removal
from capsa.core.files.attributes import Attributes
from capsa.core.ids import ClaimId
from capsa.errors import FormatError

_NOTES: Final = 2**31
"""The flag bit that turns the id of a file version's catalog entry into the id of the entry with its attributes."""


class DescribedVersion(VersionEntry, frozen=True, array_like=True, gc=False):
    """A file version's catalog entry with extra metadata: encoded file attributes, or S3 and WebDAV metadata."""

    attributes: bytes
    packing: Packing | None = None


def describe(version: VersionEntry, attributes: bytes) -> VersionEntry:
    """Return a version with these encoded attributes; without any if they are empty."""
    if not attributes and not isinstance(version, DescribedVersion):
        return version
    return _with(version, attributes, version.packing)


def with_packing(version: VersionEntry, packing: Packing | None) -> VersionEntry:
    """Return a copy of the version with the given pack location."""
    return _with(version, attributes_of(version), packing)


def copy_version(version: VersionEntry, path: str, claim: ClaimId, retain_until: int) -> VersionEntry:
    """Return a copy of a version with a new path, claim and id, which refers to the same stored content."""
    if version.packing and version.packing.first:
        version = with_packing(version, replace(version.packing, first=b""))
    return replace(version, key=path, claim=claim, retain_until=retain_until)


def _with(version: VersionEntry, attributes: bytes, packing: Packing | None) -> VersionEntry:
    fields = astuple(version)[:FIELDS]
    if attributes:
        return DescribedVersion(*fields, attributes, packing)  # type: ignore[call-arg]
    return PackedVersion(*fields, packing) if packing else VersionEntry(*fields)  # type: ignore[call-arg]


def _mark(version: VersionEntry) -> bytes:
    """Return the mark that links a note to a file version. A pack has many root pages, so there the key is used."""
    return (version.root_key if version.packing else version.root)[:MARK_SIZE]


def attributes_of(version: VersionEntry) -> bytes:
    """Return the encoded attributes of a version; nothing if none are stored."""
    return version.attributes if isinstance(version, DescribedVersion) else b""


def read_attributes(version: VersionEntry) -> Attributes | None:
    """Return the attributes of a version; None if none are stored that can be read."""
    try:
        return Attributes.parse(version.attributes) if isinstance(version, DescribedVersion) else None
    except FormatError:
        return None


def note_on(version: VersionEntry, dot: Dot, lamport: int) -> RemovalEntry:
    """Return the extra catalog entry (note) that stores a file version's attributes.

    Its id is derived from the entry id `dot`, which may already belong to another entry.
    """
    return make_note(version.key, _mark(version), attributes_of(version), dot, lamport)


def make_note(path: str, mark: bytes, content: bytes, dot: Dot, lamport: int) -> RemovalEntry:
    """Return the catalog entry of a note, which older releases keep and ignore.

    `mark` is a tag of four bytes that tells what the note applies to. The note's id is derived from the entry id `dot`.
    """
    return Note(path, Dot(dot.device, dot.sequence, dot.index | _NOTES), lamport, mark, content).as_entry()


def as_entries(version: VersionEntry) -> tuple[VersionEntry] | tuple[VersionEntry, RemovalEntry]:
    """Return the entries that the catalog stores for a version: the version, and a note if it has attributes."""
    if not isinstance(version, DescribedVersion):
        return (version,)
    return describe(version, b""), note_on(version, version.dot, version.lamport)


def with_note(version: VersionEntry, note: Note) -> VersionEntry | None:
    """Attach the attributes that a separate catalog entry (note) stores to a file version.

    Returns None if the note belongs to another version.
    """
    return describe(version, note.content) if note.mark == _mark(version) else None


def data_in(entry: RemovalEntry, mark: bytes) -> bytes | None:
    """Return the content of a catalog entry if it is a note with the given mark; otherwise None."""
    note = decode_removal(entry)
    return note.content if isinstance(note, Note) and note.mark == mark else None


def with_notes(versions: Iterable[VersionEntry], notes: Sequence[Note]) -> Iterator[VersionEntry]:
    """Yield a path's file versions with their attributes, which are stored in separate catalog entries (notes).

    Each version gets the first note that applies to it.
    """
    first = {note.mark: note for note in reversed(notes)}
    for version in versions:
        note = first.get(_mark(version))
        yield version if note is None else describe(version, note.content)


def pin_if_shared(version: VersionEntry, shared: Container[bytes]) -> VersionEntry:
    """Return a file version, marked as not repackable if it was shared, since repacking invalidates share tokens.

    `shared` has the ids of the root blocks of the shared versions.
    """
    if version.packing is None or version.root not in shared:
        return version
    return with_packing(version, replace(version.packing, movable=False))
