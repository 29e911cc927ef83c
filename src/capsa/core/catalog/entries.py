"""The entries of a catalog: versions of files, and removals that name them by dot. Entries are only ever added.

Entries of a later capsa keep their place in the order, and are written back byte for byte.
"""

from __future__ import annotations

from collections.abc import Sequence
from operator import ge
from typing import Annotated, Any, Final, TypeAlias, TypeVar

import msgspec
from blake3 import blake3
from msgspec import Meta

from capsa.core.encoding import decode, encode
from capsa.core.encryption import BLOCK_SIZE_MAX
from capsa.core.files.caps import Cap
from capsa.core.files.names import PATH_SIZE_MAX, is_sound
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
"""Dots in one removal; more versions take more removals."""

T = TypeVar("T", bound=msgspec.Struct)
Claim: TypeAlias = Annotated[ClaimId, Meta(min_length=CLAIM_ID_SIZE, max_length=CLAIM_ID_SIZE)]
Device: TypeAlias = Annotated[NodeId, Meta(min_length=ID_SIZE, max_length=ID_SIZE)]
Digest: TypeAlias = Annotated[bytes, Meta(min_length=ID_SIZE, max_length=ID_SIZE)]
Count: TypeAlias = Annotated[int, Meta(ge=0, le=2**63 - 1)]


class Dot(msgspec.Struct, frozen=True, array_like=True, order=True, gc=False):
    """The name of one added entry, never given twice: the device, the sequence number of its head, a running index."""

    device: Device
    sequence: Count
    index: Annotated[int, Meta(ge=0, le=2**32 - 1)]


MOVED: Final = Dot(NodeId(bytes(ID_SIZE)), 0, 0)
"""Names no entry. A removal that begins with it says that its versions live on under another key."""


class Packing(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """Where the root page of a packed version lies: `stored` bytes at `offset`, in a pack of `pack_size` bytes.

    All its pieces together have `size` bytes. If it is `movable`, it may be packed anew unasked; after that, `first` is
    the claim that it had at first.
    """

    offset: WithinBlock
    stored: Annotated[int, Meta(ge=1, le=BLOCK_SIZE_MAX)]
    pack_size: WithinBlock
    size: Size
    movable: bool
    first: Annotated[bytes, Meta(max_length=CLAIM_ID_SIZE)] = b""


class VersionEntry(msgspec.Struct, frozen=True, array_like=True, tag=1, gc=False):
    """One stored version of a file.

    `size` in bytes; `mtime_ns` in nanoseconds since 1970; `root` and `root_key` are its cap; `digest` is the BLAKE3
    of the whole plaintext; `blocks`, `copies` (on nodes other than the home) and `retain_until` (Unix seconds, 0 for
    none) are those of its claim. The representation leaves `root_key` out.
    """

    key: str
    dot: Dot
    lamport: Count
    kind: Kind
    size: Size
    media_type: Annotated[str, Meta(max_length=255)]
    mtime_ns: Annotated[int, Meta(ge=-(2**63), le=2**63 - 1)]
    root: Id
    root_key: Key
    claim: Claim
    digest: Digest
    blocks: Count
    copies: Annotated[int, Meta(ge=0, le=255)]
    retain_until: Count

    @property
    def cap(self) -> Cap:
        """Return the cap, with which anyone in the network can read this version."""
        if (packing := self.packing) is None:
            return Cap(self.root, self.root_key)
        return Cap(self.root, self.root_key, packing.offset, packing.stored)

    @property
    def packing(self) -> Packing | None:
        """Return its place within the block `root`, if that is a pack."""
        return None

    @property
    def id(self) -> bytes:
        """Return its permanent name: its first claim, which is never reused."""
        return (self.packing and self.packing.first) or self.claim

    @property
    def page_id(self) -> bytes:
        """Return a name of its root page that is no secret; the id of a pack would name many."""
        return self.root if self.packing is None else blake3(self.root_key).digest()

    @property
    def is_folder_metadata(self) -> bool:
        """Whether it stands for the time and the permissions of a folder that has files, and for no file."""
        return self.kind is Kind.FOLDER and self.media_type == MEDIA_TYPE_FOLDER_METADATA

    @property
    def is_snapshot(self) -> bool:
        """Whether it stands for a snapshot, which is not listed among the files."""
        return self.media_type == MEDIA_TYPE_SNAPSHOT and self.kind is Kind.FILE

    def __repr__(self) -> str:
        return f"VersionEntry(key={self.key!r}, dot={self.dot!r}, lamport={self.lamport})"


class PackedVersion(VersionEntry, frozen=True, array_like=True, gc=False):
    """A version that lies in packs. Only while it is decoded may `packing` be missing."""

    packing: Packing | None = None


FIELDS: Final = len(VersionEntry.__struct_fields__)


def unless_packed(version: PackedVersion) -> VersionEntry:
    """Return a version that was just decoded in the form that it was written in."""
    return version if version.packing else VersionEntry(*msgspec.structs.astuple(version)[:FIELDS])


class RemovalEntry(msgspec.Struct, frozen=True, array_like=True, tag=2, gc=False):
    """The end of some versions of one key: those that `removes` names, in ascending order, and no others."""

    key: str
    dot: Dot
    lamport: Count
    removes: Annotated[tuple[Dot, ...], Meta(min_length=1, max_length=REMOVES_MAX)]


Entry: TypeAlias = VersionEntry | RemovalEntry
Order: TypeAlias = tuple[str, Dot]


class NewerEntry(msgspec.Struct, frozen=True, gc=False):
    """An entry of a later capsa, as it was written: of another kind, or with further fields.

    `known` has the fields that this capsa understands, if any.
    """

    key: str
    dot: Dot
    written: bytes
    known: Entry | None = None

    def __repr__(self) -> str:
        return f"NewerEntry(key={self.key!r}, dot={self.dot!r}, known={self.known!r})"


StoredEntry: TypeAlias = Entry | NewerEntry
"""Any entry that a page may hold. This capsa adds an `Entry` only."""


class _Named(msgspec.Struct, frozen=True, array_like=True):
    """The fields that every entry begins with, whichever version wrote it."""

    tag: Annotated[int, Meta(ge=0, le=2**63 - 1)]
    key: str
    dot: Dot


class _Kinded(_Named, frozen=True, array_like=True):
    """The fields that every version of a file begins with."""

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
    """Return an entry as it lies in a page."""
    return entry.written if isinstance(entry, NewerEntry) else encode(entry)


def read_entry(written: bytes) -> StoredEntry:
    """Return the entry that these bytes encode; one that is not fully understood as a `NewerEntry`.

    Raises `FormatError` if it does not begin like every entry, if a known field is malformed, or if it is not
    canonical.
    """
    named = _read(_Named, written)
    if len(named.key.encode()) > PATH_SIZE_MAX:
        raise FormatError("A catalog entry's path is too long.")
    unknown = NewerEntry(named.key, named.dot, written)
    if named.tag not in _TAGS or not is_sound(named.key):
        return unknown
    if named.tag == _TAGS[0] and _read(_Kinded, written).kind not in _KINDS:
        return unknown
    known: Entry = _read(_KNOWN, written)
    if isinstance(known, VersionEntry):
        known = _read_packed(written) or known
    check_entry(known)
    return known if encode(known) == written else NewerEntry(named.key, named.dot, written, known)


def _read_packed(written: bytes) -> VersionEntry | None:
    try:
        return unless_packed(_read(PackedVersion, written))
    except FormatError:  # it has no further field, or one of another meaning
        return None


def _read(kind: type[T], written: bytes) -> T:
    """Return what the first fields of an entry say; only the entry itself may have more, no dot within it."""
    value = decode(kind, written, size_max=len(written), grows=True)
    known = encode(value)
    if not written[_start(written) :].startswith(known[_start(known) :]):
        raise FormatError("A catalog entry has a field with more items than this version knows.")
    return value


def _start(written: bytes) -> int:
    """Return where the first item of an encoded array begins (MessagePack: fixarray, array 16, array 32)."""
    return {0xDC: 3, 0xDD: 5}.get(written[0], 1)


def check_entry(entry: Entry) -> None:
    """Raise `FormatError` unless key and media type are sound and the dots of a removal strictly ascend.

    The key may be in another normal form: that depends on the Unicode tables of the Python that stored it, and a
    removal names it as it is stored.
    """
    check_entries((entry,))


def check_new_entries(entries: Sequence[Entry]) -> None:
    """Raise `FormatError` on an entry that no reader would take: also check the limits of all fields."""
    try:
        _ENTRIES.decode(msgspec.msgpack.encode(entries))
    except (ValueError, OverflowError) as error:  # msgspec's errors are `ValueError`s
        raise FormatError(f"A stored value is malformed: {error}.") from None
    check_entries(entries)


def check_entries(entries: Sequence[Entry]) -> None:
    """Check many entries as `check_entry` does; neighbours have much in common."""
    if not all(map(is_sound, {entry.key for entry in entries})):
        raise FormatError("A catalog entry has an invalid path.")
    for media_type in {entry.media_type for entry in entries if isinstance(entry, VersionEntry)}:
        check_media_type(media_type)
    for entry in entries:
        if isinstance(entry, RemovalEntry) and len(dots := entry.removes) > 1 and any(map(ge, dots, dots[1:])):
            raise FormatError("A catalog removal names its versions out of order.")
