"""Read several snapshots as one: some folders are kept every night, others now and then."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from capsa.client.catalog.contents import Contents
from capsa.client.link import HomeLink
from capsa.client.snapshots.lookup import LISTING, StoredSnapshot, open_snapshot
from capsa.client.snapshots.spans import spans_of
from capsa.core.catalog.entries import VersionEntry
from capsa.core.catalog.pages import Leaf, Page, Place, fetch
from capsa.core.catalog.scan import KeyRange
from capsa.core.ids import BlockId
from capsa.core.snapshots.layers import layers
from capsa.core.snapshots.listing import UNCLAIMED, ListingWriter, pages_of

_IN_MEMORY: Final = bytes(32)
"""A key for pages that are never stored."""


async def open_snapshots(link: HomeLink, snapshots: Sequence[StoredSnapshot]) -> Contents:
    """Return what snapshots show together, the oldest first: of each key, what the last that covers it says.

    A listing of its own is made in memory, with the leaves of theirs.
    """
    if len(snapshots) == 1:
        return open_snapshot(link, snapshots[0])
    writer = ListingWriter(_IN_MEMORY, lambda: UNCLAIMED, {})
    pages: dict[BlockId, Page] = {}
    opened = [open_snapshot(link, one, pages) for one in snapshots]
    for keys, place in layers([one.prefix for one in snapshots]):
        contents = opened[place]
        leaves, _ = await contents.drive(pages_of(snapshots[place].record.listing))
        for span, leaf in spans_of(leaves):
            if leaf is not None and keys.common(span) is not None:
                await _add(writer, contents, leaf, keys)
    root = writer.finish()
    return Contents(link, {LISTING: root}, made={page.id: page.block for page in writer.take_pages()})


async def _add(writer: ListingWriter, contents: Contents, leaf: Place, keys: KeyRange) -> None:
    """Add what a leaf has of a range of keys."""
    is_whole = leaf.child.key in keys and leaf.below is not None and (keys.high is None or leaf.below[0] <= keys.high)
    if is_whole and writer.at_cut:
        writer.take_over(leaf.child)
        return
    page = await contents.drive(fetch(leaf))
    assert isinstance(page, Leaf)
    for entry in page.items:
        if entry.key in keys and isinstance(entry, VersionEntry):
            writer.add(entry)
