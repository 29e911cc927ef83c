"""The entries of a catalog: file versions, and removals (tombstones) that refer to versions by their ids.

Entries are only ever added. Entries in a newer format keep their place in the order, and are written back byte for
byte.
"""

from __future__ import annotations

from collections.abc import Sequence
from operator import ge
from typing import Annotated, Any, Final, TypeAlias

import msgspec
from blake3 import blake3
from msgspec import Meta

from capsa.core.encoding import decode, encode
from capsa.core.encryption import BLOCK_SIZE_MAX
from capsa.core.files.caps import Cap
from capsa.core.files.names import PATH_SIZE_MAX, is_valid_path
from capsa.core.files.pages import (
    MEDIA_TYPE_FOLDER_METADATA,
    MEDIA_TYPE_SNAPSHOT,
    Id,
    Key,
    Kind,
    Size,
    WithinBlock,
    check_media_type,
)
from capsa.core.ids import CLAIM_ID_SIZE, ID_SIZE, ClaimId, NodeId
from capsa.errors import FormatError

REMOVES_MAX: Final = 256
"""The maximum number of versions that one removal entry can list."""

Claim: TypeAlias = Annotated[ClaimId, Meta(min_length=CLAIM_ID_SIZE, max_length=CLAIM_ID_SIZE)]
Device: TypeAlias = Annotated[NodeId, Meta(min_length=ID_SIZE, max_length=ID_SIZE)]
Digest: TypeAlias = Annotated[bytes, Meta(min_length=ID_SIZE, max_length=ID_SIZE)]
Count: TypeAlias = Annotated[int, Meta(ge=0, le=2**63 - 1)]


class Dot(msgspec.Struct, frozen=True, array_like=True, order=True, gc=False):
    """The unique id of a catalog entry, as in a CRDT: the device, its head's sequence number, and a running index."""

    device: Device
    sequence: Count
    index: Annotated[int, Meta(ge=0, le=2**32 - 1)]


class Packing(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """The location of a packed file version's root page within its pack, and facts that compaction needs."""

    offset: WithinBlock
    stored: Annotated[int, Meta(ge=1, le=BLOCK_SIZE_MAX)]
    """The length of the root page within the pack, in bytes."""
    pack_size: WithinBlock
    size: Size
    """The total stored size of all the version's chunks and pages, in bytes."""
    movable: bool
    """Whether compaction may move the version into other packs without being asked, which changes its cap."""
    first: Annotated[bytes, Meta(max_length=CLAIM_ID_SIZE)] = b""
    """The version's original claim id, which remains its id after repacking; empty if it was never repacked."""


class VersionEntry(msgspec.Struct, frozen=True, array_like=True, tag=1, gc=False):
    """The catalog entry for one stored version of a file. Its `repr` leaves out the decryption key."""

    key: str
    """The file's stored path."""
    dot: Dot
    lamport: Count
    kind: Kind
    size: Size
    media_type: Annotated[str, Meta(max_length=255)]
    mtime_ns: Annotated[int, Meta(ge=-(2**63), le=2**63 - 1)]
    root: Id
    """The id of the block that contains the root page of the file's Merkle tree."""
    root_key: Key
    """The key that decrypts the file's root page."""
    claim: Claim
    digest: Digest
    """The BLAKE3 hash of the file's whole plaintext."""
    blocks: Count
    """The number of blocks in the version's claim."""
    copies: Annotated[int, Meta(ge=0, le=255)]
    """The number of remote copies that are wanted."""
    retain_until: Count
    """The Unix time until which the version cannot be removed; 0 if it is not retained."""

    @property
    def cap(self) -> Cap:
        """Return the cap, with which anyone in the network can read this version."""
        if (packing := self.packing) is None:
            return Cap(self.root, self.root_key)
        return Cap(self.root, self.root_key, packing.offset, packing.stored)

    @property
    def packing(self) -> Packing | None:
        """Return the location of the version's root page within its pack; None if the version is not packed."""
        return None

    @property
    def id(self) -> bytes:
        """Return the version's permanent id, which is the id of its first claim and is never reused."""
        return (self.packing and self.packing.first) or self.claim

    @property
    def page_id(self) -> bytes:
        """Return a non-secret id of the version's root page, which is unique even if the page shares a pack."""
        return self.root if self.packing is None else blake3(self.root_key).digest()

    @property
    def is_folder_metadata(self) -> bool:
        """Whether this entry only records the modification time and permissions of a non-empty folder."""
        return self.kind is Kind.FOLDER and self.media_type == MEDIA_TYPE_FOLDER_METADATA

    @property
    def is_snapshot(self) -> bool:
        """Whether this entry represents a snapshot. Such entries are not listed among the files."""
        return self.media_type == MEDIA_TYPE_SNAPSHOT and self.kind is Kind.FILE

    def __repr__(self) -> str:
        return f"VersionEntry(key={self.key!r}, dot={self.dot!r}, lamport={self.lamport})"


class PackedVersion(VersionEntry, frozen=True, array_like=True, gc=False):
    """A file version whose content is stored in packs. `packing` is None only during decoding."""

    packing: Packing | None = None


FIELDS: Final = len(VersionEntry.__struct_fields__)


def as_plain_if_unpacked(version: PackedVersion) -> VersionEntry:
    """Convert a freshly decoded version to a plain `VersionEntry` if it turns out to have no pack location."""
    return version if version.packing else VersionEntry(*msgspec.structs.astuple(version)[:FIELDS])


class RemovalEntry(msgspec.Struct, frozen=True, array_like=True, tag=2, gc=False):
    """The stored form of tombstones, notes and delete markers. Read it with `capsa.core.catalog.removals`."""

    key: str
    dot: Dot
    lamport: Count
    removes: Annotated[tuple[Dot, ...], Meta(min_length=1, max_length=REMOVES_MAX)]
    """The ids of removed entries, or data that is encoded as such ids, in ascending order."""


Entry: TypeAlias = VersionEntry | RemovalEntry
Order: TypeAlias = tuple[str, Dot]


class NewerEntry(msgspec.Struct, frozen=True, gc=False):
    """A catalog entry of an unknown kind or with unknown fields, written by a newer capsa and preserved verbatim.

    `known` has the fields that this capsa understands, if any.
    """

    key: str
    dot: Dot
    written: bytes
    known: Entry | None = None

    def __repr__(self) -> str:
        return f"NewerEntry(key={self.key!r}, dot={self.dot!r}, known={self.known!r})"


StoredEntry: TypeAlias = Entry | NewerEntry
"""Any entry that a catalog page may contain, including entries that only a newer capsa writes."""


class _EntryHeader(msgspec.Struct, frozen=True, array_like=True):
    """The leading fields that all catalog entries share, whichever release of capsa has written them."""

    tag: Annotated[int, Meta(ge=0, le=2**63 - 1)]
    key: str
    dot: Dot


class _VersionHeader(_EntryHeader, frozen=True, array_like=True):
    """The leading fields of a file version's catalog entry, up to its kind, which a newer release may have extended."""

    lamport: Count
    kind: Annotated[int, Meta(ge=0, le=2**63 - 1)]


_KNOWN: Final[Any] = Entry
_ENTRIES: Final = msgspec.msgpack.Decoder(list[PackedVersion | RemovalEntry])
_TAGS: Final = (1, 2)
_KINDS: Final = frozenset(Kind)


def order_of(entry: StoredEntry) -> Order:
    """Return a catalog's sort key. Python compares strings by code point, as their UTF-8 bytes would be."""
    return entry.key, entry.dot


def encode_entry(entry: StoredEntry) -> bytes:
    """Encode an entry for a catalog page. An entry in a newer format keeps its original bytes."""
    return entry.written if isinstance(entry, NewerEntry) else encode(entry)


def read_entry(written: bytes) -> StoredEntry:
    """Return the entry that these bytes encode; one that is not fully understood as a `NewerEntry`.

    Raises `FormatError` if it does not begin like every entry, if a known field is malformed, or if it is not
    canonical.
    """
    named = _read(_EntryHeader, written)
    if len(named.key.encode()) > PATH_SIZE_MAX:
        raise FormatError("A catalog entry's path is too long.")
    unknown = NewerEntry(named.key, named.dot, written)
    if named.tag not in _TAGS or not is_valid_path(named.key):
        return unknown
    if named.tag == _TAGS[0] and _read(_VersionHeader, written).kind not in _KINDS:
        return unknown
    known: Entry = _read(_KNOWN, written)
    if isinstance(known, VersionEntry):
        known = _read_packed(written) or known
    check_entry(known)
    return known if encode(known) == written else NewerEntry(named.key, named.dot, written, known)


def _read_packed(written: bytes) -> VersionEntry | None:
    try:
        return as_plain_if_unpacked(_read(PackedVersion, written))
    # The entry is not packed: a newer release may have put a different field in that position.
    except FormatError:
        return None


def _read[T: msgspec.Struct](kind: type[T], written: bytes) -> T:
    """Decode the leading fields of a catalog entry. Unknown fields may follow them, but not be nested in them."""
    value = decode(kind, written, size_max=len(written), grows=True)
    known = encode(value)
    if not written[_start(written) :].startswith(known[_start(known) :]):
        raise FormatError("A catalog entry has a field with more items than this version knows.")
    return value


def _start(written: bytes) -> int:
    """Return where the first item of an encoded array begins (MessagePack: fixarray, array 16, array 32)."""
    return {0xDC: 3, 0xDD: 5}.get(written[0], 1)


def check_entry(entry: Entry) -> None:
    """Raise `FormatError` unless an entry's path and media type are valid, and a removal's dots strictly ascend.

    The path's Unicode normal form is not checked. It depends on the Unicode tables of the Python that stored the path,
    and a removal must use the path as it is stored.
    """
    check_entries((entry,))


def check_new_entries(entries: Sequence[Entry]) -> None:
    """Validate entries before they are written, including the limits of all fields. Raises `FormatError`."""
    try:
        _ENTRIES.decode(msgspec.msgpack.encode(entries))
    except (ValueError, OverflowError) as error:  # msgspec's errors are `ValueError`s
        raise FormatError(f"A stored value is malformed: {error}.") from None
    check_entries(entries)


def check_entries(entries: Sequence[Entry]) -> None:
    """Validate many entries like `check_entry`, checking each distinct path and media type only once."""
    if not all(map(is_valid_path, {entry.key for entry in entries})):
        raise FormatError("A catalog entry has an invalid path.")
    for media_type in {entry.media_type for entry in entries if isinstance(entry, VersionEntry)}:
        check_media_type(media_type)
    for entry in entries:
        if (
            isinstance(entry, RemovalEntry)
            and len(dots := entry.removes) > 1
            and any(map(ge, dots, dots[1:], strict=False))
        ):
            raise FormatError("A catalog removal names its versions out of order.")
