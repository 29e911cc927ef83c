"""Notes: catalog entries that attach attributes to a file version in a way that older releases preserve and ignore.

Capsa 0.1.0 rejects new fields and new kinds of entries. So a note is encoded as a removal whose dots carry data instead
of referring to entries. It applies to the versions of its path that have a certain root page. A later note overrides
it, so that a change of the file's owner needs no new claim. In memory, a version and its note are one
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
"""The length of the tag that links a note to its versions: a prefix of the root page's id, or its key if packed."""
_START: Final = _MARK_SIZE + 2
_BYTES_PER_DOT: Final = ID_SIZE - 1
"""The number of data bytes that each dot of a note carries, after one byte that keeps the dots in order."""
_NOTES: Final = 2**31
"""The bit that is set in the index of a version's dot (entry id) to form the id of that version's note."""


class DescribedVersion(VersionEntry, frozen=True, array_like=True, gc=False):
    """A version with its encoded `Attributes`, or `Labels`."""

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
    """Return the catalog note that stores a version's attributes. Its id is derived from `dot`, which may be in use."""
    return make_note(version.key, _mark(version), attributes_of(version), dot, lamport)


def make_note(path: str, mark: bytes, content: bytes, dot: Dot, lamport: int) -> RemovalEntry:
    """Encode arbitrary bytes as a catalog note, which is a removal entry that removes nothing.

    `mark` is a tag of four bytes that tells what the note applies to.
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
    """Return the version with the attributes from a catalog note; None if the note belongs to another version."""
    attributes = data_in(note, _mark(version))
    return None if attributes is None else describe(version, attributes)


def data_in(note: RemovalEntry, mark: bytes) -> bytes | None:
    """Decode the data in a catalog note; None if the note's tag differs from `mark`."""
    dots = note.removes
    if not dots[0].device.startswith(b"\0" + mark):
        return None
    data = dots[0].device[1:] if len(dots) == 1 else b"".join([dot.device[1:] for dot in dots])
    return data[_START : _START + int.from_bytes(data[_MARK_SIZE:_START], "big")]


def with_notes(versions: Iterable[VersionEntry], notes: Sequence[RemovalEntry]) -> Iterator[VersionEntry]:
    """Yield the versions of a path, each with the attributes from the first catalog note that applies to it."""
    first = {note.removes[0].device[: 1 + _MARK_SIZE]: note for note in reversed(notes)}
    for version in versions:
        note = first.get(b"\0" + _mark(version))
        yield (note and with_note(version, note)) or version


def shared_roots(removals: Iterable[RemovalEntry]) -> set[bytes]:
    """Return the ids of the packs with the root pages of those versions of a path whose caps were shared.

    Sharing is recorded by a note that lists the pack as its own former root.
    """
    dots = (dot for removal in removals for dot in removal.removes if not dot.sequence and dot != MOVED)
    return {dot.device for dot in dots if dot.index == int.from_bytes(dot.device[:_MARK_SIZE], "big")}


def pin_if_shared(version: VersionEntry, shared: Container[bytes]) -> VersionEntry:
    """Return the version, marked as not repackable if its root block is among those whose caps were shared."""
    if version.packing is None or version.root not in shared:
        return version
    return with_packing(version, replace(version.packing, movable=False))
