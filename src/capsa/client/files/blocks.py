"""Walk through a stored version, and tell its blocks and their sizes."""

from __future__ import annotations

from collections.abc import AsyncGenerator, Awaitable, Callable

from msgspec import Struct

from capsa.core.catalog.entries import VersionEntry
from capsa.core.encryption import sealed_size, unseal
from capsa.core.files.pages import Shape, parse_root
from capsa.core.files.tree import TreeWalk, WantedPage
from capsa.core.ids import BlockId
from capsa.core.keys import Label


class BlockInfo(Struct, frozen=True):
    """A block of a version: its size and, if it is a chunk, which plaintext bytes it holds."""

    block: BlockId
    size: int
    start: int = 0
    stop: int = 0


async def blocks_of(
    version: VersionEntry, fetch: Callable[[BlockId], Awaitable[memoryview]], shape: Shape
) -> AsyncGenerator[BlockInfo, None]:
    """Yield the blocks of a version: its root, then pages and chunks in order. `fetch` gets the pages."""
    block = await fetch(BlockId(version.root))
    root = parse_root(unseal(version.root_key, Label.SEAL_PAGE, block), shape)
    yield BlockInfo(BlockId(version.root), len(block))
    walk = TreeWalk(root, shape=shape)
    while (wanted := walk.next()) is not None:
        entry = wanted.entry
        if isinstance(wanted, WantedPage):
            block = await fetch(entry.id)
            walk.feed(unseal(entry.key, Label.SEAL_PAGE, block))
            yield BlockInfo(entry.id, len(block))
        else:
            size = sealed_size(entry.length)
            yield BlockInfo(entry.id, size, wanted.offset, wanted.offset + entry.length)
