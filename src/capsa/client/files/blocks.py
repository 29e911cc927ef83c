"""Walk through the tree of a stored version, and list its blocks."""

from __future__ import annotations

from collections.abc import AsyncGenerator, AsyncIterator, Awaitable, Callable

from msgspec import Struct

from capsa.client.link import HomeLink
from capsa.core.encryption import sealed_size, unseal
from capsa.core.files.caps import Cap
from capsa.core.files.pages import DEFAULT_SHAPE, Shape, parse_root
from capsa.core.files.tree import TreeWalk, WantedPage
from capsa.core.ids import BlockId
from capsa.core.keys import Label
from capsa.errors import CapsaError, FormatError


class BlockInfo(Struct, frozen=True):
    """A block of a version: its size and, if it is a chunk, which plaintext bytes it holds."""

    block: BlockId
    size: int
    start: int = 0
    stop: int = 0


async def blocks_of(
    cap: Cap, fetch: Callable[[BlockId], Awaitable[memoryview]], shape: Shape
) -> AsyncGenerator[BlockInfo, None]:
    """Yield the blocks of a version: its root, then pages and chunks in order. `fetch` gets the pages."""
    block = await fetch(cap.root)
    root = parse_root(unseal(cap.key, Label.SEAL_PAGE, block), shape)
    yield BlockInfo(cap.root, len(block))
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


async def block_ids(
    link: HomeLink, cap: Cap, *, shape: Shape = DEFAULT_SHAPE, whole: bool = False
) -> AsyncIterator[BlockId]:
    """Yield the ids of `blocks_of`, some maybe repeated. A page that cannot be read comes last, before its error.

    If a later capsa stored the file, yields only those that this one can find; with `whole`, raises `FormatError`.
    """
    unread: list[BlockId] = []

    async def fetch(page: BlockId) -> memoryview:
        unread.append(page)
        return await link.fetch(page)

    try:
        async for info in blocks_of(cap, fetch, shape):
            unread.clear()
            yield info.block
    except CapsaError as error:
        for page in unread:
            yield page
        if whole or not isinstance(error, FormatError):
            raise
