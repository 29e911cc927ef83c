"""Listings of snapshots, whose pages are kept in memory."""

from __future__ import annotations

import itertools

from capsa.core.catalog.entries import VersionEntry
from capsa.core.catalog.pages import Leaf, PageRef, Place, fetch
from capsa.core.ids import ClaimId
from capsa.core.snapshots.listing import ListingWriter, pages_of
from tests.core.catalog.samples import SECRET, Shelf


class Listings:
    """Writes listings one after the other, as snapshots do: what lies in unchanged leaves is not read."""

    def __init__(self, *, compact: bool = False) -> None:
        self.compact = compact
        self.shelf = Shelf()
        self.claims = (ClaimId(number.to_bytes(16, "big")) for number in itertools.count())
        self.written = 0

    def write(self, entries: list[VersionEntry], before: PageRef | None = None) -> PageRef | None:
        leaves, known = self.shelf.drive(pages_of(before))
        writer = ListingWriter(SECRET, lambda: next(self.claims), known, compact=self.compact)
        ahead = list(entries)
        for leaf in leaves:
            items = self.items_of(leaf)
            if writer.at_cut and ahead[: len(items)] == items:
                writer.take_over(leaf.child)
                del ahead[: len(items)]
                continue
            while ahead and (leaf.below is None or ahead[0].key < leaf.below[0]):
                writer.add(ahead.pop(0))
        for entry in ahead:
            writer.add(entry)
        root = writer.finish()
        pages = writer.take_pages()
        self.written = len(pages)
        for page in pages:
            self.shelf.blocks[page.id] = page.block
        return root

    def items_of(self, leaf: Place) -> list[VersionEntry]:
        page = self.shelf.drive(fetch(leaf))
        assert isinstance(page, Leaf)
        return list(page.items)  # type: ignore[arg-type]

    def read(self, root: PageRef | None) -> list[VersionEntry]:
        leaves, _ = self.shelf.drive(pages_of(root))
        return [entry for leaf in leaves for entry in self.items_of(leaf)]
