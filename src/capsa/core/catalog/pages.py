"""Catalog pages, which are the nodes of a catalog's B-tree, and their canonical encoding.

They are framed, padded and encrypted like a file's pages (`capsa.core.files.pages`), under their own label. A leaf
contains entries. An inner page lists its children, each with its first sort key, block id, decryption key, claim and
number of entries. A *compact* page is small and compressed, so that a change uploads little.
"""

from __future__ import annotations

from collections.abc import Generator
from dataclasses import dataclass, field
from operator import attrgetter, ge
from typing import Annotated, Any, Final, TypeAlias, cast

import msgspec
from msgspec import Meta, Struct

from capsa.core.catalog.entries import (
    Claim,
    Dot,
    NewerEntry,
    Order,
    PackedVersion,
    RemovalEntry,
    StoredEntry,
    as_plain_if_unpacked,
    check_entries,
    encode_entry,
    order_of,
    read_entry,
)
from capsa.core.compression import Compressor, decompress
from capsa.core.encoding import decode, encode
from capsa.core.encryption import SUITE_COMPRESSED, seal, unseal
from capsa.core.files.pages import Id, Key, frame, unframe
from capsa.core.ids import BlockId, Buffer, ClaimId, block_id
from capsa.core.keys import Label
from capsa.errors import FormatError

VERSION: Final = 1
PAGE_SIZE_MAX: Final = 64 * 1024
"""The maximum size of a catalog page's plaintext, in bytes."""
COMPACT_SIZE: Final = 12 * 1024
"""The target size of a compact catalog page before compression, in bytes."""
HEIGHT_MAX: Final = 8
"""The maximum number of levels above the leaves of a catalog tree. A million entries need two."""

_ENTRIES_OF: Final = attrgetter("entries")

type Steps[T] = Generator[PageRef, Page, T]
"""A generator that reads a catalog without doing I/O: it yields page references, is sent the pages, and returns a `T`.

The driver decrypts each page with `open_page`, and may cache it.
"""


class PageRef(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """A reference to a page: its block, the key that opens it, and the claim that keeps it.

    The representation leaves out the key.
    """

    id: Id
    key: Key
    claim: Claim

    def __repr__(self) -> str:
        return f"PageRef(id={self.id.hex()}, claim={self.claim.hex()})"


class Child(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """A pointer to a subtree of the catalog's B-tree, with the subtree's number of entries.

    `key` and `dot` are the path and the id of the subtree's first entry.
    """

    key: str
    dot: Dot
    page: PageRef
    entries: Annotated[int, Meta(ge=1, le=2**63 - 1)]

    @property
    def first(self) -> Order:
        return self.key, self.dot


class Leaf(Struct, frozen=True):
    """A leaf page of the catalog tree: one or more entries in strictly ascending order."""

    items: tuple[StoredEntry, ...]

    @property
    def height(self) -> int:
        return 0

    @property
    def first(self) -> Order:
        return order_of(self.items[0])

    @property
    def entries(self) -> int:
        return len(self.items)


class Inner(msgspec.Struct, frozen=True, array_like=True, tag=2):
    """An inner page of the catalog tree: pointers to the pages one level below, in strictly ascending order."""

    height: Annotated[int, Meta(ge=1, le=HEIGHT_MAX)]
    items: Annotated[tuple[Child, ...], Meta(min_length=2)]

    @property
    def first(self) -> Order:
        return self.items[0].first

    @property
    def entries(self) -> int:
        return sum(map(_ENTRIES_OF, self.items))


Page: TypeAlias = Leaf | Inner


Version: TypeAlias = Annotated[int, Meta(ge=VERSION, le=VERSION)]


class _KnownLeaf(msgspec.Struct, frozen=True, array_like=True, tag=1):
    """The encoded form of a leaf page whose entries this release fully understands, which is the usual case."""

    items: Annotated[tuple[PackedVersion | RemovalEntry, ...], Meta(min_length=1)]


class _AnyLeaf(msgspec.Struct, frozen=True, array_like=True, tag=1):
    """The encoded form of a leaf page whose entries may be in a newer format, and so are decoded one by one."""

    items: Annotated[tuple[msgspec.Raw, ...], Meta(min_length=1)]


class _Frame(msgspec.Struct, frozen=True, array_like=True):
    """The encoded form of a page: the version of the format, and the page, whose tag tells its type."""

    version: Version
    page: _KnownLeaf | Inner


class _AnyFrame(msgspec.Struct, frozen=True, array_like=True):
    """The format version together with a leaf page whose entries may be in a newer format."""

    version: Version
    page: _AnyLeaf


_DECODER: Final = msgspec.msgpack.Decoder(_Frame)


@dataclass(frozen=True, slots=True)
class NewPage:
    """A newly encrypted catalog page, to be stored as a block under its own claim."""

    id: BlockId
    block: bytes = field(repr=False)
    claim: ClaimId


def page_size(items_size: int) -> int:
    """Return an upper bound of a page's plaintext before padding, given the size of its encoded items, in bytes."""
    return items_size + 16


def parse_page(padded: Buffer) -> Page:
    """Parse a decrypted, padded catalog page. Raises `FormatError` unless its encoding is valid and canonical."""
    return _parse(bytes(unframe(padded, PAGE_SIZE_MAX)))


def _parse(encoded: bytes) -> Page:
    # The general parser is only a fallback, because decoding entry by entry takes far longer.
    page = _parse_known(encoded) or _parse_any(encoded)
    places = [(item.key, item.dot) for item in page.items]
    if any(map(ge, places, places[1:], strict=False)):
        raise FormatError("The entries of a catalog page are out of order.")
    return page


def _parse_known(encoded: bytes) -> Page | None:
    """Parse a catalog page on the fast path; None if it is malformed or contains anything from a newer release."""
    try:
        page: Page | _KnownLeaf = _DECODER.decode(encoded).page
        if isinstance(page, _KnownLeaf):
            entries = [as_plain_if_unpacked(one) if isinstance(one, PackedVersion) else one for one in page.items]
            check_entries(entries)
            page = Leaf(tuple(entries))
    except msgspec.DecodeError, UnicodeDecodeError, RecursionError, FormatError:
        return None
    return page if _encode_known(page) == encoded else None


def _parse_any(encoded: bytes) -> Leaf:
    """Parse a leaf page entry by entry, preserving the entries that a newer release wrote."""
    try:
        written = decode(_AnyFrame, encoded, size_max=PAGE_SIZE_MAX).page.items
    except FormatError:
        # If this is an inner page, decoding it as such raises a more precise error.
        decode(_Frame, encoded, size_max=PAGE_SIZE_MAX)
        raise
    return Leaf(tuple(read_entry(bytes(entry)) for entry in written))


def _encode(page: Page) -> bytes:
    if isinstance(page, Leaf) and any(isinstance(entry, NewerEntry) for entry in page.items):
        return encode(_AnyFrame(VERSION, _AnyLeaf(tuple(msgspec.Raw(encode_entry(one)) for one in page.items))))
    return _encode_known(page)


def _encode_known(page: Page) -> bytes:
    return encode(_Frame(VERSION, page if isinstance(page, Inner) else _KnownLeaf(cast(Any, page.items))))


def seal_page(page: Page, secret: bytes, claim: ClaimId, compressor: Compressor | None = None) -> tuple[Child, NewPage]:
    """Encrypt a catalog page, compressed if a compressor is given. Return the parent's pointer to it, and its block.

    `secret` is the owner's convergence key.
    """
    encoded = _encode(page)
    assert len(frame(b"")) + len(encoded) <= PAGE_SIZE_MAX
    if compressor is not None and (compressed := compressor.shrink(encoded)) is not None:
        block, key = seal(secret, Label.SEAL_CATALOG_PAGE, frame(compressed), SUITE_COMPRESSED)
    else:
        block, key = seal(secret, Label.SEAL_CATALOG_PAGE, frame(encoded))
    new = NewPage(block_id(block), block, claim)
    first_path, first_dot = page.first
    return Child(first_path, first_dot, PageRef(new.id, key, claim), page.entries), new


def open_page(ref: PageRef, block: Buffer) -> Page:
    """Decrypt and parse a catalog page whose block id was already verified. Raises `IntegrityError` if that fails."""
    padded = unseal(ref.key, Label.SEAL_CATALOG_PAGE, block)
    if block[0] != SUITE_COMPRESSED:
        return parse_page(padded)
    return _parse(decompress(unframe(padded, PAGE_SIZE_MAX), PAGE_SIZE_MAX - len(frame(b""))))


def fetch_root(ref: PageRef) -> Steps[Page]:
    """Return the page at the top of a tree."""
    page = yield ref
    return page


class Place(Struct, frozen=True):
    """The position of a page in a catalog tree: its parent's pointer to it, its height and its upper bound."""

    child: Child
    height: int
    below: Order | None
    """The exclusive upper bound of the sort keys in the page's subtree; None for the rightmost subtree."""


def places_in(parent: Inner, below: Order | None, start: int = 0, end: int | None = None) -> list[Place]:
    """Return an inner page's children, or a slice of them, each with its height and upper bound.

    `below` is the exclusive upper bound of the parent's sort keys.
    """
    children, height = parent.items, parent.height - 1
    bounds = [(child.key, child.dot) for child in children[start + 1 : None if end is None else end + 1]]
    return [Place(child, height, bound) for child, bound in zip(children[start:end], (*bounds, below), strict=False)]


def fetch_at(place: Place | PageRef) -> Steps[tuple[Page, Order | None]]:
    """Read a root or child page, and return it with the upper bound of its sort keys. Raises the errors of `fetch`."""
    if isinstance(place, Place):
        return (yield from fetch(place)), place.below
    return (yield from fetch_root(place)), None


def fetch(place: Place) -> Steps[Page]:
    """Read a child page of a catalog tree. Raises `FormatError` if it does not match what its parent says about it."""
    page = yield from fetch_root(place.child.page)
    last = order_of(page.items[-1]) if isinstance(page, Leaf) else page.items[-1].first
    described = (place.height, place.child.first, place.child.entries)
    if (page.height, page.first, page.entries) != described or (place.below is not None and last >= place.below):
        raise FormatError("A catalog page does not match its parent.")
    return page
