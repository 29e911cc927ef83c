"""Notes: how the attributes of a version lie in a catalog, where every release keeps them and none is disturbed.

Capsa 0.1.0 refuses further fields and new kinds of entries. So a note is a removal whose dots name no entry, and carry
bytes. It holds for the versions of its key with a certain root page; a later one takes its place, so that a new owner
costs no new claim. In memory, a version and its note are one `DescribedVersion`.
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
"""Bytes of the root's id, or of the key of a packed one, by which a note names its versions."""
_START: Final = _MARK_SIZE + 2
_CARRIED: Final = ID_SIZE - 1
"""Bytes in a dot, behind the one that keeps the dots in order."""
_NOTES: Final = 2**31
"""Added to the index of a dot, it names that version's note."""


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
    """Return a version that has this place in its root's block."""
    return _with(version, attributes_of(version), packing)


def as_another(version: VersionEntry, key: str, claim: ClaimId, retain_until: int) -> VersionEntry:
    """Return a new version, with an id of its own, that has the same bytes in the same place."""
    if version.packing and version.packing.first:
        version = with_packing(version, replace(version.packing, first=b""))
    return replace(version, key=key, claim=claim, retain_until=retain_until)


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
    """Return the note with a version's attributes, named after a dot that may name another entry."""
    return make_note(version.key, _mark(version), attributes_of(version), dot, lamport)


def make_note(key: str, mark: bytes, content: bytes, dot: Dot, lamport: int) -> RemovalEntry:
    """Return a note that carries bytes; the four of its `mark` say what it holds for."""
    data = mark + len(content).to_bytes(2, "big") + content
    pieces = (data[start : start + _CARRIED].ljust(_CARRIED, b"\0") for start in range(0, len(data), _CARRIED))
    dots = tuple(Dot(NodeId(bytes((place,)) + piece), 0, 0) for place, piece in enumerate(pieces))
    return RemovalEntry(key, Dot(dot.device, dot.sequence, dot.index | _NOTES), lamport, dots)


def as_entries(version: VersionEntry) -> tuple[VersionEntry] | tuple[VersionEntry, RemovalEntry]:
    """Return a version as it lies in a page, with its note if it has attributes."""
    if not isinstance(version, DescribedVersion):
        return (version,)
    return describe(version, b""), note_on(version, version.dot, version.lamport)


def is_note(removal: RemovalEntry) -> bool:
    """Whether a removal is a note or a marker, and removes nothing."""
    first = removal.removes[0]
    return not first.sequence and not first.index and first != MOVED


def with_note(version: VersionEntry, note: RemovalEntry) -> VersionEntry | None:
    """Return a version with the attributes in a note; None if that does not hold for it."""
    attributes = data_in(note, _mark(version))
    return None if attributes is None else describe(version, attributes)


def data_in(note: RemovalEntry, mark: bytes) -> bytes | None:
    """Return the bytes that a note carries; None if it has another mark."""
    dots = note.removes
    if not dots[0].device.startswith(b"\0" + mark):
        return None
    data = dots[0].device[1:] if len(dots) == 1 else b"".join([dot.device[1:] for dot in dots])
    return data[_START : _START + int.from_bytes(data[_MARK_SIZE:_START], "big")]


def with_notes(versions: Iterable[VersionEntry], notes: Sequence[RemovalEntry]) -> Iterator[VersionEntry]:
    """Yield versions of a key, each with the attributes in the first of some notes that holds for it."""
    first = {note.removes[0].device[: 1 + _MARK_SIZE]: note for note in reversed(notes)}
    for version in versions:
        note = first.get(b"\0" + _mark(version))
        yield (note and with_note(version, note)) or version


def shared_roots(removals: Iterable[RemovalEntry]) -> set[bytes]:
    """Return the packs with root pages of a key whose caps were handed out: each is noted as its own former root."""
    dots = (dot for removal in removals for dot in removal.removes if not dot.sequence and dot != MOVED)
    return {dot.device for dot in dots if dot.index == int.from_bytes(dot.device[:_MARK_SIZE], "big")}


def unless_shared(version: VersionEntry, shared: Container[bytes]) -> VersionEntry:
    """Return a version, which is not movable if its root is among the `shared` ones."""
    if version.packing is None or version.root not in shared:
        return version
    return with_packing(version, replace(version.packing, movable=False))
