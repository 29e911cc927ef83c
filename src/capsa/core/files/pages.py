"""File pages: the nodes of a file's Merkle tree, and their canonical encoding.

A page's plaintext is the length of its canonical encoding (4 bytes, big-endian), the encoding, and the zeros
that pad the whole to its Padmé length. The writer in `capsa.core.files.tree` makes exactly one tree of a file under a
secret. Readers also take the trees of later writers: with chunks of other lengths, and with further fields.
The pages of a packed file are pieces (`capsa.core.files.packs`), without length and padding.

The root has a digest of the whole file, because AES-GCM does not commit to its key: one ciphertext can open under two.
"""

from __future__ import annotations

import re
from enum import IntEnum
from typing import Annotated, Final, TypeAlias

import msgspec
from blake3 import blake3
from msgspec import Meta, Struct
from msgspec.structs import replace

from capsa.core.encoding import decode, encode
from capsa.core.encryption import BLOCK_SIZE_MAX, unpad
from capsa.core.files.filenames import has_escaped_bytes
from capsa.core.files.names import CONTROLS
from capsa.core.ids import BlockId, Buffer
from capsa.errors import FormatError

ROOT_VERSION: Final = 1
PACKED_VERSION: Final = 2
CODEC_PLAIN: Final = 0
CODEC_PIECE: Final = 1
CHUNK_SIZE: Final = 1024 * 1024
CHUNK_SIZE_MIN: Final = 1024
CHUNK_SIZE_MAX: Final = 2 * 1024 * 1024
FANOUT: Final = 1024
HEIGHT_MAX: Final = 5
INLINE_SIZE_MAX: Final = 64 * 1024
PAGE_SIZE_MAX: Final = 128 * 1024
NAME_SIZE_MAX: Final = 255
LINK_TARGET_SIZE_MAX: Final = 4096
MODE_MAX: Final = 0o777
MTIME_MIN_NS: Final = -(2**63)
"""The earliest modification time that can be stored, which is in September 1677."""
MTIME_MAX_NS: Final = 2**63 - 1
"""The latest modification time that can be stored, which is in April 2262."""
MEDIA_TYPE_LINK: Final = "inode/symlink"
MEDIA_TYPE_FOLDER: Final = "inode/directory"
MEDIA_TYPE_FOLDER_METADATA: Final = "inode/vnd.capsa.folder-metadata"
"""The media type of the hidden catalog entry that stores the time and permissions of a non-empty folder."""

MEDIA_TYPE_SNAPSHOT: Final = "application/vnd.capsa.snapshot"
"""The media type of the small hidden file that represents a snapshot (`capsa.core.snapshots.record`)."""

_PREFIX_SIZE: Final = 4
# The restricted names of RFC 6838, section 4.2, in lower case, without parameters.
_MEDIA_TYPE: Final = re.compile(r"[a-z0-9][a-z0-9!#$&^_.+-]{0,126}/[a-z0-9][a-z0-9!#$&^_.+-]{0,126}")

Id: TypeAlias = Annotated[BlockId, Meta(min_length=32, max_length=32)]
Key: TypeAlias = Annotated[bytes, Meta(min_length=32, max_length=32)]
Size: TypeAlias = Annotated[int, Meta(ge=0, le=2**63 - 1)]
WithinBlock: TypeAlias = Annotated[int, Meta(ge=0, le=BLOCK_SIZE_MAX)]


class Shape(Struct, frozen=True):
    """The size parameters of chunks, trees and packs. Real networks use the defaults, and tests use small values."""

    chunk_size: int = CHUNK_SIZE
    fanout: int = FANOUT
    inline_max: int = INLINE_SIZE_MAX
    pack_size: int = 2 * 1024 * 1024
    cut_size: int = 128 * 1024
    """The average size in bytes that content-defined chunking aims at; at least 256."""

    @property
    def cut_size_max(self) -> int:
        return 4 * self.cut_size

    @property
    def pack_size_min(self) -> int:
        """Return the minimum size to which the last pack of a put is padded."""
        return self.pack_size // 128


DEFAULT_SHAPE: Final = Shape()


class Kind(IntEnum):
    """The type of a stored item: a file, a symbolic link or a folder."""

    FILE = 1
    LINK = 2
    FOLDER = 3


class BlockRef(msgspec.Struct, frozen=True, array_like=True):
    """A reference to a chunk or subtree of a file: its block, its decryption key, and its plaintext length."""

    id: Id
    key: Key
    length: Size
    codec: Annotated[int, Meta(ge=0, le=255)] = CODEC_PLAIN

    def __repr__(self) -> str:
        return f"Entry(id={self.id.hex()}, length={self.length}, codec={self.codec})"


class PieceRef(BlockRef, frozen=True, array_like=True):
    """A reference to a chunk or page that is stored inside a pack.

    A stored page omits the id and size of its own pack, and the digest of a file's only chunk.
    """

    id: Annotated[BlockId, Meta(max_length=32)]
    offset: WithinBlock = 0
    stored: WithinBlock = 0
    """The length of the encrypted piece within the pack, in bytes."""
    pack_size: WithinBlock = 0
    digest: Annotated[bytes, Meta(max_length=32)] = b""
    """The BLAKE3 hash of a chunk's plaintext."""


Entries: TypeAlias = Annotated[tuple[BlockRef, ...], Meta(max_length=FANOUT)]
Pieces: TypeAlias = Annotated[tuple[PieceRef, ...], Meta(max_length=FANOUT)]
Height: TypeAlias = Annotated[int, Meta(ge=0, le=HEIGHT_MAX)]


class Page(msgspec.Struct, frozen=True, array_like=True):
    """An inner node of a file's Merkle tree.

    Its entries are chunks at height 0, and pages one level lower otherwise.
    """

    height: Height
    entries: Entries


class PackedPage(Page, frozen=True, array_like=True):
    """An inner node of the Merkle tree of a file that is stored inside pack files."""

    entries: Pieces


_KINDS: Final = frozenset(Kind)
_UPDATE: Final = "It needs a newer capsa: update this one."


class Root(msgspec.Struct, frozen=True, array_like=True):
    """The root page of a stored file version: its metadata, and either its content or the top of its Merkle tree."""

    version: int
    kind: Kind
    chunk_size: Annotated[int, Meta(ge=CHUNK_SIZE_MIN, le=CHUNK_SIZE_MAX)]
    size: Size
    digest: Annotated[bytes, Meta(min_length=32, max_length=32)]
    """The BLAKE3-256 hash of the file's whole plaintext."""
    name: str
    media_type: str
    mtime_ns: Annotated[int, Meta(ge=MTIME_MIN_NS, le=MTIME_MAX_NS)]
    mode: Annotated[int, Meta(ge=0, le=MODE_MAX)]
    link_target: str
    inline: bytes
    height: Height
    entries: Entries

    def __repr__(self) -> str:
        return f"Root(kind={self.kind.name}, size={self.size}, height={self.height})"


class PackedRoot(Root, frozen=True, array_like=True):
    """The metadata and the top of the Merkle tree of a file that is stored inside pack files.

    Even a small file may keep its content in a separate chunk, which other versions can share.
    """

    entries: Pieces


class _Versioned(msgspec.Struct, array_like=True):
    """The start of any root page, decoded to find out its format version."""

    version: int


class _Kinded(_Versioned, array_like=True):
    """The start of a root page, decoded to find out its kind, which may be unknown to this release."""

    kind: int


def nearest_mtime(mtime_ns: int) -> int:
    """Clamp a modification time, in nanoseconds since 1970, to the range that can be stored."""
    return min(max(mtime_ns, MTIME_MIN_NS), MTIME_MAX_NS)


def encode_page(page: msgspec.Struct) -> bytes:
    """Serialise a node of a file's Merkle tree with a length prefix, ready to be padded and encrypted."""
    return frame(encode(page))


def frame(encoded: bytes) -> bytes:
    """Prefix an encoded file page or catalog page with its length."""
    return len(encoded).to_bytes(_PREFIX_SIZE, "big") + encoded


def unframe(padded: Buffer, size_max: int) -> memoryview:
    """Strip the length prefix and the padding from a page. Raises `FormatError` if it is malformed or too long."""
    view = memoryview(padded)
    if not _PREFIX_SIZE <= len(view) <= size_max:
        raise FormatError("A page has an invalid length.")
    size = _PREFIX_SIZE + int.from_bytes(view[:_PREFIX_SIZE], "big")
    if size > len(view):
        raise FormatError("A page is cut short.")
    return unpad(view, size)[_PREFIX_SIZE:]


def decode_page[P: msgspec.Struct](
    kind: type[P], padded: Buffer, *, size_max: int = PAGE_SIZE_MAX, grows: bool = False
) -> P:
    """Decode a padded plaintext; `FormatError` if longer than `size_max`, wrongly padded or not canonical.

    This checks only the form; `parse_root` and `parse_page` also check the fields of a file's pages.
    """
    return decode(kind, unframe(padded, size_max), size_max=size_max, grows=grows)


def parse_root(padded: Buffer, shape: Shape = DEFAULT_SHAPE) -> Root:
    """Return the root page in an unsealed block; `FormatError` if malformed, or of an unknown version, kind or codec.

    The chunk size is the root's own; of `shape`, only the fan-out and the inline limit count. Further fields are
    ignored.
    """
    return _check_root(_decode_root(Root, ROOT_VERSION, unframe(padded, PAGE_SIZE_MAX)), shape)


def parse_packed_root(encoded: Buffer, pack: BlockId, pack_size: int, shape: Shape = DEFAULT_SHAPE) -> PackedRoot:
    """Parse and validate a decrypted root page that came from the given pack. Raises `FormatError`."""
    root = _decode_root(PackedRoot, PACKED_VERSION, encoded)
    if root.entries:
        only = root.digest if len(root.entries) == 1 else b""
        root = replace(root, entries=_completed(root.entries, root.height, pack, pack_size, only))
    return _check_root(root, shape)


def _completed(entries: Pieces, height: int, pack: BlockId, pack_size: int, digest: bytes = b"") -> Pieces:
    """Complete and validate the child references of a Merkle tree node that was read from a pack file.

    The stored node omits the id and size of its own pack, and the digest of a file's only chunk.
    """
    whole = tuple(
        replace(one, id=one.id or pack, pack_size=one.pack_size if one.id else pack_size, digest=one.digest or digest)
        for one in entries
    )
    for one in whole:
        if len(one.id) != len(pack) or one.offset + one.stored > one.pack_size or not (height or len(one.digest) == 32):
            raise FormatError("A page names a piece that cannot exist.")
    return whole


def _decode_root[R: "Root"](form: type[R], version: int, encoded: Buffer) -> R:
    try:
        root = decode(form, encoded, size_max=PAGE_SIZE_MAX, grows=True)
    except FormatError:
        _check_version(_peek(_Versioned, encoded).version, version)
        if (kind := _peek(_Kinded, encoded).kind) not in _KINDS:
            raise FormatError(f"A file is of the unknown kind {kind}.", _UPDATE) from None
        raise
    _check_version(root.version, version)
    return root


def _check_version(found: int, expected: int) -> None:
    if found != expected:
        raise FormatError(f"A file is stored in the unknown version {found}.", _UPDATE) from None


def _check_root[R: "Root"](root: R, shape: Shape) -> R:
    check_name(root.name)
    check_media_type(root.media_type)
    if root.chunk_size & (root.chunk_size - 1):
        raise FormatError("A root page's chunk size is not a power of two.")
    if root.kind is Kind.FILE:
        _check_content(root, shape)
    else:
        _check_without_content(root)
    return root


def _peek[P: msgspec.Struct](kind: type[P], encoded: Buffer) -> P:
    """Decode the first fields of a page, whatever follows them."""
    try:
        return msgspec.msgpack.decode(encoded, type=kind)
    except msgspec.DecodeError, UnicodeDecodeError, RecursionError:
        raise FormatError("A root page is malformed.") from None


def parse_page(padded: Buffer, parent: BlockRef, height: int, root: Root, shape: Shape = DEFAULT_SHAPE) -> Page:
    """Parse a decrypted inner page, and validate it against its parent's entry and height. Raises `FormatError`."""
    if isinstance(parent, PieceRef):
        packed = decode(PackedPage, padded, size_max=PAGE_SIZE_MAX, grows=True)
        page = Page(packed.height, _completed(packed.entries, height, parent.id, parent.pack_size))
    else:
        page = decode_page(Page, padded, grows=True)
    if page.height != height:
        raise FormatError("An inner page has the wrong height.")
    _check_entries(page.entries, parent.length, root.chunk_size, height, shape)
    return page


def _utf8_size(text: str, what: str) -> int:
    try:
        return len(text.encode())
    except UnicodeEncodeError:
        raise FormatError(f"{what} is not valid Unicode.") from None


def check_name(name: str) -> None:
    """Raise `FormatError` unless `name` is one safe last part of a path: never a way out of a folder."""
    if name in ("", ".", "..") or "/" in name:
        raise FormatError("A file's name is not a single part of a path.")
    size = _utf8_size(name, "A file's name")
    if size > NAME_SIZE_MAX:
        raise FormatError(f"A file's name has {size} bytes where at most {NAME_SIZE_MAX} are allowed.")
    # Nearly all names are printable ASCII, and need no search for control characters.
    plain = name.isascii() and name.isprintable()
    if not plain and CONTROLS.search(name):
        raise FormatError("A file's name has control characters.")


def name_on_page(part: str) -> str:
    """Return the file name to store in a root page, given the last component of the stored path.

    Escaping makes a name up to four times longer, so an escaped name is truncated to fit.
    """
    return part.encode()[:NAME_SIZE_MAX].decode(errors="ignore") if has_escaped_bytes(part) else part


def check_link_target(target: str) -> None:
    """Raise `FormatError` unless a symbolic link's target is well-formed. Where it leads is checked on restoring."""
    if not 0 < _utf8_size(target, "A link's target") <= LINK_TARGET_SIZE_MAX or "\0" in target:
        raise FormatError("A link's target is empty, too long, or has a zero byte.")


def check_media_type(media_type: str) -> None:
    """Raise `FormatError` unless `media_type` is a bare lower-case `type/subtype`."""
    if not _MEDIA_TYPE.fullmatch(media_type):
        raise FormatError("A media type is malformed.")


def height_of(size: int, shape: Shape) -> int:
    """Return the height of the tree for a non-empty file of this size. Raises `FormatError` above `HEIGHT_MAX`."""
    height, reach = 0, shape.chunk_size * shape.fanout
    while reach < size:
        height, reach = height + 1, reach * shape.fanout
    if height > HEIGHT_MAX:
        raise FormatError("A file is too large for the highest tree that is allowed.")
    return height


def _check_content(root: Root, shape: Shape) -> None:
    if root.link_target:
        raise FormatError("A file has a link target.")
    if not root.entries if isinstance(root, PackedRoot) else root.size <= shape.inline_max:
        if len(root.inline) != root.size or root.entries or root.height:
            raise FormatError("A small file is not stored in its root page.")
        if blake3(root.inline).digest() != root.digest:
            raise FormatError("A small file does not match its digest.")
        return
    if root.inline:
        raise FormatError("A large file is stored in its root page.")
    _check_entries(root.entries, root.size, root.chunk_size, root.height, shape)


def _check_without_content(root: Root) -> None:
    if root.size or root.inline or root.entries or root.height or root.digest != blake3(b"").digest():
        raise FormatError("A link or folder has content.")
    if root.kind is Kind.FOLDER and root.link_target:
        raise FormatError("A folder has a link target.")
    if root.kind is Kind.LINK:
        check_link_target(root.link_target)


def _check_entries(entries: tuple[BlockRef, ...], size: int, chunk_size: int, height: int, shape: Shape) -> None:
    """Raise `FormatError` unless entries cover `size` bytes together, none of them empty or too long."""
    full = chunk_size * shape.fanout**height
    if len(entries) > shape.fanout:
        raise FormatError("A page has too many entries.")
    for entry in entries:
        if entry.codec != (CODEC_PIECE if isinstance(entry, PieceRef) else CODEC_PLAIN):
            raise FormatError(f"A file is stored with the unknown codec {entry.codec}.", _UPDATE)
        if not 0 < entry.length <= full:
            raise FormatError("A chunk or page has an invalid length.")
    if sum(entry.length for entry in entries) != size:
        raise FormatError("The lengths on a page are inconsistent.")
