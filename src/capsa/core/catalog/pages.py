"""The nodes of a catalog's tree, and their one encoding.

Pages are framed, padded and sealed as a file's pages are (`capsa.core.files.pages`), under a label of their own. A leaf
holds entries; an inner page holds children, each with its first entry's place in the order, where it is and how to
open it, its claim, and how many entries lie below. A *compact* page is compressed before that, and small: a change
costs little.
"""

from __future__ import annotations

from collections.abc import Generator
from dataclasses import dataclass, field
from operator import attrgetter, ge
from typing import Annotated, Any, Final, TypeAlias, TypeVar, cast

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
    check_entries,
    encode_entry,
    order_of,
    read_entry,
    unless_packed,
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
"""Bytes of a page's plaintext; a writer may make smaller ones."""
COMPACT_SIZE: Final = 12 * 1024
"""What compact pages aim at, before they are compressed."""
HEIGHT_MAX: Final = 8
"""Levels above the leaves. A million entries need two."""

_ENTRIES_OF: Final = attrgetter("entries")

T = TypeVar("T")
Steps: TypeAlias = "Generator[PageRef, Page, T]"
"""Yields where a page is, is sent that page (`open_page`, which the driver may remember), returns a `T`."""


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
    """A page as its parent knows it: the key and dot of its first entry, and the number of entries below."""

    key: str
    dot: Dot
    page: PageRef
    entries: Annotated[int, Meta(ge=1, le=2**63 - 1)]

    @property
    def first(self) -> Order:
        return self.key, self.dot


class Leaf(Struct, frozen=True):
    """The lowest level: entries, one at least, strictly ascending."""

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
    """A level above: children of height - 1, strictly ascending."""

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
    """A leaf without entries of later versions, as nearly all are."""

    items: Annotated[tuple[PackedVersion | RemovalEntry, ...], Meta(min_length=1)]


class _AnyLeaf(msgspec.Struct, frozen=True, array_like=True, tag=1):
    """A leaf whose entries are decoded one by one."""

    items: Annotated[tuple[msgspec.Raw, ...], Meta(min_length=1)]


class _Frame(msgspec.Struct, frozen=True, array_like=True):
    """The encoded form of a page: the version of the format, and the page, whose tag tells its type."""

    version: Version
    page: _KnownLeaf | Inner


class _AnyFrame(msgspec.Struct, frozen=True, array_like=True):
    """A frame around a leaf with entries of any version."""

    version: Version
    page: _AnyLeaf


_DECODER: Final = msgspec.msgpack.Decoder(_Frame)


@dataclass(frozen=True, slots=True)
class NewPage:
    """A sealed page, to be stored under a claim of its own."""

    id: BlockId
    block: bytes = field(repr=False)
    claim: ClaimId


def page_size(items_size: int) -> int:
    """Return an upper bound of a page's plaintext before padding, given the size of its encoded items, in bytes."""
    return items_size + 16


def parse_page(padded: Buffer) -> Page:
    """Return the page in an unsealed block; `FormatError` if `seal_page` would not have sealed exactly this."""
    return _parse(bytes(unframe(padded, PAGE_SIZE_MAX)))


def _parse(encoded: bytes) -> Page:
    page = _parse_known(encoded) or _parse_any(encoded)  # entry by entry, which takes far longer
    places = [(item.key, item.dot) for item in page.items]
    if any(map(ge, places, places[1:])):
        raise FormatError("The entries of a catalog page are out of order.")
    return page


def _parse_known(encoded: bytes) -> Page | None:
    """Parse a page that has nothing of later versions; None for any other."""
    try:
        page: Page | _KnownLeaf = _DECODER.decode(encoded).page
        if isinstance(page, _KnownLeaf):
            entries = [unless_packed(one) if isinstance(one, PackedVersion) else one for one in page.items]
            check_entries(entries)
            page = Leaf(tuple(entries))
    except (msgspec.DecodeError, UnicodeDecodeError, RecursionError, FormatError):
        return None
    return page if _encode_known(page) == encoded else None


def _parse_any(encoded: bytes) -> Leaf:
    """Parse a leaf that has entries of later versions."""
    try:
        written = decode(_AnyFrame, encoded, size_max=PAGE_SIZE_MAX).page.items
    except FormatError:
        decode(_Frame, encoded, size_max=PAGE_SIZE_MAX)  # tells better what is wrong with an inner page
        raise
    return Leaf(tuple(read_entry(bytes(entry)) for entry in written))


def _encode(page: Page) -> bytes:
    if isinstance(page, Leaf) and any(isinstance(entry, NewerEntry) for entry in page.items):
        return encode(_AnyFrame(VERSION, _AnyLeaf(tuple(msgspec.Raw(encode_entry(one)) for one in page.items))))
    return _encode_known(page)


def _encode_known(page: Page) -> bytes:
    return encode(_Frame(VERSION, page if isinstance(page, Inner) else _KnownLeaf(cast(Any, page.items))))


def seal_page(page: Page, secret: bytes, claim: ClaimId, compressor: Compressor | None = None) -> tuple[Child, NewPage]:
    """Seal a page, with a `compressor` as a compact one; return it as its parent refers to it, and its block.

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
    """Decrypt a block that was checked against `ref.id`; `IntegrityError` if it does not open or is no page."""
    padded = unseal(ref.key, Label.SEAL_CATALOG_PAGE, block)
    if block[0] != SUITE_COMPRESSED:
        return parse_page(padded)
    return _parse(decompress(unframe(padded, PAGE_SIZE_MAX), PAGE_SIZE_MAX - len(frame(b""))))


def fetch_root(ref: PageRef) -> Steps[Page]:
    """Return the page at the top of a tree."""
    page = yield ref
    return page


class Place(Struct, frozen=True):
    """A child, with what its ancestors say of it: its height, and the place that its entries stay below."""

    child: Child
    height: int
    below: Order | None


def places_in(parent: Inner, below: Order | None, start: int = 0, end: int | None = None) -> list[Place]:
    """Return the children of an inner page that itself stays `below`, or those from `start` up to `end`."""
    children, height = parent.items, parent.height - 1
    bounds = [(child.key, child.dot) for child in children[start + 1 : None if end is None else end + 1]]
    return [Place(child, height, bound) for child, bound in zip(children[start:end], (*bounds, below), strict=False)]


def fetch_at(place: Place | PageRef) -> Steps[tuple[Page, Order | None]]:
    """Return a root or the page at a place, and the place that its entries stay below. Raises as `fetch`."""
    if isinstance(place, Place):
        return (yield from fetch(place)), place.below
    return (yield from fetch_root(place)), None


def fetch(place: Place) -> Steps[Page]:
    """Return the page at a place. Raises as `fetch_root`, and `FormatError` if its parent describes another page."""
    page = yield from fetch_root(place.child.page)
    last = order_of(page.items[-1]) if isinstance(page, Leaf) else page.items[-1].first
    described = (place.height, place.child.first, place.child.entries)
    if (page.height, page.first, page.entries) != described or (place.below is not None and last >= place.below):
        raise FormatError("A catalog page does not match its parent.")
    return page
