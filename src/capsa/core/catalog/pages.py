"""The nodes of a catalog's tree, and their one encoding.

Pages are framed, padded and sealed as a file's pages are (`capsa.core.files.pages`), under a label of their own. A leaf
holds entries; an inner page holds children, each with its first entry's place in the order, where it is and how to
open it, its claim, and how many entries lie below.
"""

from __future__ import annotations

from collections.abc import Generator
from dataclasses import dataclass, field
from itertools import pairwise
from typing import Annotated, Final, TypeAlias, TypeVar, cast

import msgspec
from msgspec import Meta, Struct

from capsa.core.catalog.entries import (
    Claim,
    Dot,
    Entry,
    NewerEntry,
    Order,
    StoredEntry,
    check_entry,
    encode_entry,
    order_of,
    read_entry,
)
from capsa.core.encryption import seal, unseal
from capsa.core.files.pages import Id, Key, decode_page, encode_page
from capsa.core.ids import BlockId, Buffer, ClaimId, block_id
from capsa.core.keys import Label
from capsa.errors import FormatError

VERSION: Final = 1
PAGE_SIZE_MAX: Final = 64 * 1024
"""Bytes of a page's plaintext; a writer may make smaller ones."""
HEIGHT_MAX: Final = 8
"""Levels above the leaves. A million entries need two."""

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
        return sum(child.entries for child in self.items)


Page: TypeAlias = Leaf | Inner


Version: TypeAlias = Annotated[int, Meta(ge=VERSION, le=VERSION)]


class _KnownLeaf(msgspec.Struct, frozen=True, array_like=True, tag=1):
    """A leaf without entries of later versions, as nearly all are."""

    items: Annotated[tuple[Entry, ...], Meta(min_length=1)]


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
    try:
        page = _parse_known(padded)
    except FormatError as error:  # only now entry by entry, which takes far longer
        page = _parse_any(padded, error)
    places = [item.first if isinstance(item, Child) else order_of(item) for item in page.items]
    if any(a >= b for a, b in pairwise(places)):
        raise FormatError("The entries of a catalog page are out of order.")
    return page


def _parse_known(padded: Buffer) -> Page:
    page = decode_page(_Frame, padded, size_max=PAGE_SIZE_MAX).page
    if isinstance(page, Inner):
        return page
    for entry in page.items:
        check_entry(entry)
    return Leaf(page.items)


def _parse_any(padded: Buffer, error: FormatError) -> Leaf:
    """Parse a leaf that has entries of later versions; raise `error` if it is no leaf."""
    try:
        written = decode_page(_AnyFrame, padded, size_max=PAGE_SIZE_MAX).page.items
    except FormatError:
        raise error from None
    return Leaf(tuple(read_entry(bytes(entry)) for entry in written))


def _encode(page: Page) -> bytes:
    if isinstance(page, Inner):
        return encode_page(_Frame(VERSION, page))
    if any(isinstance(entry, NewerEntry) for entry in page.items):
        return encode_page(_AnyFrame(VERSION, _AnyLeaf(tuple(msgspec.Raw(encode_entry(one)) for one in page.items))))
    return encode_page(_Frame(VERSION, _KnownLeaf(cast(tuple[Entry, ...], page.items))))


def seal_page(page: Page, secret: bytes, claim: ClaimId) -> tuple[Child, NewPage]:
    """Seal a page; return it as its parent refers to it, and its block. `secret` is the owner's convergence key."""
    plaintext = _encode(page)
    assert len(plaintext) <= PAGE_SIZE_MAX
    block, key = seal(secret, Label.SEAL_CATALOG_PAGE, plaintext)
    new = NewPage(block_id(block), block, claim)
    first_key, first_dot = page.first
    return Child(first_key, first_dot, PageRef(new.id, key, claim), page.entries), new


def open_page(ref: PageRef, block: Buffer) -> Page:
    """Decrypt a block that was checked against `ref.id`; `IntegrityError` if it does not open or is no page."""
    return parse_page(unseal(ref.key, Label.SEAL_CATALOG_PAGE, block))


def fetch_root(ref: PageRef) -> Steps[Page]:
    """Return the page at the top of a tree."""
    page = yield ref
    return page


class Place(Struct, frozen=True):
    """A child, with what its ancestors say of it: its height, and the place that its entries stay below."""

    child: Child
    height: int
    below: Order | None


def places_in(parent: Inner, below: Order | None) -> list[Place]:
    """Return the children of an inner page that itself stays `below`."""
    bounds = [*(child.first for child in parent.items[1:]), below]
    return [Place(child, parent.height - 1, bound) for child, bound in zip(parent.items, bounds, strict=True)]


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
