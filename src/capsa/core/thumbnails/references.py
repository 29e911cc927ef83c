"""How thumbnails are found: the catalog points to each device's index, and an album names them beside its photos.

The catalog also marks *foreign* content, which was copied from another member and must never reach a decoder. All three
are notes (`capsa.core.catalog.notes`), which every release keeps, and none lists or counts.
"""

from __future__ import annotations

from typing import Final

from msgspec import Struct

from capsa.core.catalog.entries import Device, Dot, RemovalEntry, VersionEntry
from capsa.core.catalog.notes import attributes_of, data_in, describe, make_note
from capsa.core.catalog.pages import PageRef
from capsa.core.encoding import decode, encode
from capsa.core.files.attributes import ATTRIBUTES_SIZE_MAX
from capsa.core.files.caps import Cap
from capsa.core.files.pages import Id, Key, Kind
from capsa.core.ids import ID_SIZE, ClaimId, NodeId, format_id
from capsa.core.thumbnails.pictures import MEDIA_TYPE
from capsa.errors import FormatError

POINTERS: Final = ".capsa-thumbnails/"
_MARK: Final = b"thmb"
_FOREIGN: Final = ".capsa-foreign/"
_FOREIGN_MARK: Final = b"frgn"
_LAMPORT_MAX: Final = 2**63 - 1
_DOT: Final = Dot(NodeId(bytes(ID_SIZE)), 1, 0)


class Pointer(Struct, frozen=True, array_like=True, tag=1):
    """A pointer to the root page of one device's thumbnail index. The root is None if the index is empty."""

    device: Device
    root: PageRef | None


class _Attached(Struct, frozen=True, array_like=True, tag=-2):
    root: Id
    key: Key


def write_pointer(pointer: Pointer, dot: Dot, lamport: int) -> RemovalEntry:
    """Build the hidden catalog entry that tells readers where a device's thumbnail index is.

    `dot` and `lamport` are the entry's unique id and logical time.

    Entries are never deleted, so its path is chosen to sort before those of the device's earlier pointers.
    """
    path = f"{POINTERS}{format_id(pointer.device)}/{_LAMPORT_MAX - lamport:016x}"
    return make_note(path, _MARK, encode(pointer), dot, lamport)


def read_pointer(note: RemovalEntry) -> Pointer | None:
    """Decode the pointer to a thumbnail index from a catalog note; None if the note has no valid pointer."""
    try:
        return decode(Pointer, data_in(note, _MARK) or b"", size_max=ATTRIBUTES_SIZE_MAX, grows=True)
    except FormatError:
        return None


def index_entry(photo: VersionEntry, thumbnail: Cap, claim: ClaimId) -> VersionEntry:
    """Return the thumbnail index's entry for a photo. It applies to any version with the same content."""
    root, key = thumbnail.root, thumbnail.key
    return VersionEntry(photo.key, _DOT, 0, Kind.FILE, 0, MEDIA_TYPE, 0, root, key, claim, photo.digest, 1, 0, 0)


def attach(version: VersionEntry, thumbnail: Cap | None) -> VersionEntry:
    """Prepare a version for a published folder, by replacing its private attributes with its thumbnail's cap."""
    return describe(version, _encode_cap(thumbnail))


def attached_to(version: VersionEntry) -> Cap | None:
    """Return the read capability of the thumbnail that comes with a photo in a published folder, if there is one."""
    return _decode_cap(attributes_of(version))


def foreign_note_path(digest: bytes) -> str:
    """Return the catalog path of the notes that mark some content, by its hash, as copied from another member."""
    return _FOREIGN + digest.hex()


def write_foreign(digest: bytes, thumbnail: Cap | None, dot: Dot, lamport: int) -> RemovalEntry:
    """Build the hidden catalog entry that marks a photo as copied from another member, so that it is never decoded.

    `digest` is the hash of the photo, and `thumbnail` is that member's thumbnail of it. `dot` and `lamport` are the
    entry's unique id and logical time.
    """
    return make_note(foreign_note_path(digest), _FOREIGN_MARK, _encode_cap(thumbnail), dot, lamport)


def foreign_thumbnail(note: RemovalEntry) -> Cap | None:
    """Return the read capability of the thumbnail that came with a photo copied from another member.

    `note` is the hidden catalog entry from `write_foreign`. Returns None if it has no valid capability.
    """
    return _decode_cap(data_in(note, _FOREIGN_MARK) or b"")


def _encode_cap(thumbnail: Cap | None) -> bytes:
    return b"" if thumbnail is None else encode(_Attached(thumbnail.root, thumbnail.key))


def _decode_cap(data: bytes) -> Cap | None:
    try:
        found = decode(_Attached, data, size_max=ATTRIBUTES_SIZE_MAX, grows=True)
        return Cap(found.root, found.key)
    except FormatError:
        return None
