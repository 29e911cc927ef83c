"""Notes: catalog entries that attach attributes to a file version in a way that older releases preserve and ignore.

Capsa 0.1.0 rejects new fields and new kinds of entries. So a note is encoded as a removal entry, with its data in place
of the ids (dots) of removed entries. It applies to the versions of its path that have a certain root page. A later note
overrides it, so that a change of the file's owner needs no new claim. In memory, a version and its note are one
`DescribedVersion`.
"""

from __future__ import annotations

from collections.abc import Container, Iterable, Iterator, Sequence
from typing import Final

from msgspec.structs import astuple, replace

from capsa.core.catalog.entries import FIELDS, MOVED, Dot, PackedVersion, Packing, RemovalEntry, VersionEntry
from capsa.core.files.attributes import Attributes
from capsa.core.ids import ID_SIZE, ClaimId, NodeId
from capsa.errors import FormatError

_MARK_SIZE: Final = 4
"""The length of the tag that links a note (a catalog entry with attributes) to the file versions it describes.

The tag is a prefix of the id of the file's root page, or of that page's key if the file is packed.
"""
_START: Final = _MARK_SIZE + 2
_BYTES_PER_DOT: Final = ID_SIZE - 1
"""The data bytes that fit into each fake entry id (dot) when metadata is encoded as a catalog removal entry.

One further byte keeps the ids in order.
"""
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
    return (version.root_key if version.packing else version.root)[:_MARK_SIZE]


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
    """Encode metadata as a note: a catalog removal entry that removes nothing, so older releases keep and ignore it.

    `mark` is a tag of four bytes that tells what the note applies to. The note's id is derived from the entry id `dot`.
    """
    data = mark + len(content).to_bytes(2, "big") + content
    pieces = (
        data[start : start + _BYTES_PER_DOT].ljust(_BYTES_PER_DOT, b"\0")
        for start in range(0, len(data), _BYTES_PER_DOT)
    )
    dots = tuple(Dot(NodeId(bytes((place,)) + piece), 0, 0) for place, piece in enumerate(pieces))
    return RemovalEntry(path, Dot(dot.device, dot.sequence, dot.index | _NOTES), lamport, dots)


def as_entries(version: VersionEntry) -> tuple[VersionEntry] | tuple[VersionEntry, RemovalEntry]:
    """Return the entries that the catalog stores for a version: the version, and a note if it has attributes."""
    if not isinstance(version, DescribedVersion):
        return (version,)
    return describe(version, b""), note_on(version, version.dot, version.lamport)


def is_note(removal: RemovalEntry) -> bool:
    """Whether a removal entry only encodes metadata (a note or a delete marker), and removes nothing."""
    first = removal.removes[0]
    return not first.sequence and not first.index and first != MOVED


def with_note(version: VersionEntry, note: RemovalEntry) -> VersionEntry | None:
    """Attach the attributes that a separate catalog entry (note) stores to a file version.

    Returns None if the note belongs to another version.
    """
    attributes = data_in(note, _mark(version))
    return None if attributes is None else describe(version, attributes)


def data_in(note: RemovalEntry, mark: bytes) -> bytes | None:
    """Extract the metadata bytes from a note, which is a catalog removal entry that only carries data.

    `mark` is the expected tag, which tells what the note applies to. Returns None if the note has another tag.
    """
    dots = note.removes
    if not dots[0].device.startswith(b"\0" + mark):
        return None
    data = dots[0].device[1:] if len(dots) == 1 else b"".join([dot.device[1:] for dot in dots])
    return data[_START : _START + int.from_bytes(data[_MARK_SIZE:_START], "big")]


def with_notes(versions: Iterable[VersionEntry], notes: Sequence[RemovalEntry]) -> Iterator[VersionEntry]:
    """Yield a path's file versions with their attributes, which are stored in separate catalog entries (notes).

    Each version gets the first note that applies to it.
    """
    first = {note.removes[0].device[: 1 + _MARK_SIZE]: note for note in reversed(notes)}
    for version in versions:
        note = first.get(b"\0" + _mark(version))
        yield (note and with_note(version, note)) or version


def shared_roots(removals: Iterable[RemovalEntry]) -> set[bytes]:
    """Return the ids of the packs to which the caps (share tokens) of a path's shared versions point.

    `removals` are the path's removal entries. Sharing is recorded by such an entry that removes nothing, and lists the
    pack as its own former root.
    """
    dots = (dot for removal in removals for dot in removal.removes if not dot.sequence and dot != MOVED)
    return {dot.device for dot in dots if dot.index == int.from_bytes(dot.device[:_MARK_SIZE], "big")}


def pin_if_shared(version: VersionEntry, shared: Container[bytes]) -> VersionEntry:
    """Return a file version, marked as not repackable if it was shared, since repacking invalidates share tokens.

    `shared` has the ids of the root blocks of the shared versions.
    """
    if version.packing is None or version.root not in shared:
        return version
    return with_packing(version, replace(version.packing, movable=False))
