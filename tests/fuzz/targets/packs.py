"""Packs, their pages and compact catalog pages, as a thief with the keys may have written them."""

from __future__ import annotations

from contextlib import suppress
from functools import cache
from typing import Final

from capsa.core.catalog import pages as catalog
from capsa.core.catalog.entries import NewerEntry, encode_entry, read_entry
from capsa.core.catalog.view import PathView
from capsa.core.compression import Compressor
from capsa.core.encoding import encode
from capsa.core.encryption import SUITE_COMPRESSED, seal
from capsa.core.files.caps import format_cap, parse_cap
from capsa.core.files.chunks import open_page, open_root
from capsa.core.files.packs import COMPRESSED, expand, extract_piece, unseal_piece
from capsa.core.files.pages import frame, parse_packed_root, parse_page
from capsa.core.files.tree import TreeWalk, WantedChunk, WantedPage
from capsa.core.ids import block_id
from capsa.core.keys import Label
from capsa.errors import CapsaError
from tests.core.files.packed import SECRET, SHAPE, pack_file, read_file, text
from tests.core.genuine import CLAIMS, IDS
from tests.fuzz.mutations import odd_fields
from tests.fuzz.target import Target
from tests.fuzz.targets.notes import vectors_of

_CONTENT: Final = text(2000)
_SIZE_MAX: Final = 1000


@cache
def _file():
    """Return the cap, the one pack and the root of a file that has inner pages."""
    cap, packs = pack_file(_CONTENT)
    [pack] = packs.values()
    return cap, pack, open_root(cap, pack, SHAPE)


def _pack(data: bytes) -> None:
    cap = _file()[0]
    assert read_file(cap, {cap.root: data}, SHAPE) == _CONTENT


def _content(data: bytes) -> None:
    assert len(expand(data, _SIZE_MAX)) <= _SIZE_MAX


def _contents() -> list[bytes]:
    frames = [Compressor().shrink(plain) for plain in (text(_SIZE_MAX), b"sea " * 100, bytes(1001), bytes(10**7))]
    return [b"\0the sea", *(COMPRESSED + one for one in frames)]


def _check_places(entries) -> None:
    assert all(len(one.id) == len(IDS[0]) and one.offset + one.stored <= one.pack_size for one in entries)


def _root(data: bytes) -> None:
    root = parse_packed_root(data, IDS[0], SHAPE.pack_size, SHAPE)
    assert parse_packed_root(encode(root), IDS[1], 0, SHAPE) == root
    _check_places(root.entries)
    walk, end = TreeWalk(root, shape=SHAPE), 0
    while isinstance(wanted := walk.next(), WantedChunk):
        assert wanted.offset == end and wanted.entry.length <= root.chunk_size
        end += wanted.entry.length
    assert isinstance(wanted, WantedPage) or end == root.size - len(root.inline)


def _roots() -> list[bytes]:
    def root_of(size: int) -> bytes:
        cap, packs = pack_file(text(size))
        sealed = extract_piece(packs[cap.root], cap.offset, cap.stored)
        return expand(unseal_piece(cap.key, Label.SEAL_PACKED_PAGE, *sealed), SHAPE.pack_size)

    return _with_odd_fields([root_of(0), root_of(50), encode(_file()[2])])  # the last as if in another pack


def _page(data: bytes) -> None:
    root = _file()[2]
    for parent in root.entries:
        with suppress(CapsaError):
            page = parse_page(data, parent, 0, root, SHAPE)
            assert sum(entry.length for entry in page.entries) == parent.length
            _check_places(page.entries)


def _pages() -> list[bytes]:
    _, pack, root = _file()
    return _with_odd_fields([open_page(root.entries[-1], pack)])


def _compact_page(data: bytes) -> None:
    """Take the bytes as the frame, and as what is compressed in it."""
    for compressed in (data, Compressor().shrink(data) or b""):
        block, key = seal(SECRET, Label.SEAL_CATALOG_PAGE, frame(compressed), SUITE_COMPRESSED)
        try:
            page = catalog.open_page(catalog.PageRef(block_id(block), key, CLAIMS[0]), block)
        except CapsaError:
            continue
        child, again = catalog.seal_page(page, SECRET, CLAIMS[0], Compressor())
        assert catalog.open_page(child.page, again.block) == page


def _compact_pages() -> list[bytes]:
    plain = [bytes.fromhex(vector["plain"]) for vector in vectors_of("packed_catalog")["pages"]]
    return [*plain, *map(Compressor().shrink, plain)]


def _entry(data: bytes) -> None:
    entry = read_entry(data)
    assert encode_entry(entry) == data
    if not isinstance(entry, NewerEntry) or entry.known:
        for version in PathView.of(entry.key, [entry]).versions:
            assert parse_cap(format_cap(version.cap)) == version.cap


def _entries() -> list[bytes]:
    return _with_odd_fields([bytes.fromhex(vectors_of("packed_catalog")["versions"][0]["entries"][0])])


def _with_odd_fields(values: list[bytes]) -> list[bytes]:
    return [*values, *(odd for value in values for odd in odd_fields(value))]


TARGETS: Final = [
    Target("pack", _pack, lambda: [_file()[1]], 500),
    Target("content of a piece", _content, _contents, 2_000),
    Target("root of a packed file", _root, _roots, 2_000),
    Target("page of a packed file", _page, _pages, 1_000),
    Target("compact page of a catalog", _compact_page, _compact_pages, 500),
    Target("packed version in a catalog", _entry, _entries, 1_000),
]
