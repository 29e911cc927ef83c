"""Walk through the tree of a stored version, and list its blocks."""

from __future__ import annotations

from collections.abc import AsyncGenerator, AsyncIterator, Awaitable, Callable, Iterator
from contextlib import contextmanager
from typing import TypeAlias

from msgspec import Struct

from capsa.client.link import ControlClient
from capsa.core.catalog.entries import VersionEntry
from capsa.core.encryption import sealed_size
from capsa.core.files.caps import Cap
from capsa.core.files.chunks import open_page, open_root
from capsa.core.files.pages import DEFAULT_SHAPE, PieceRef, Shape
from capsa.core.files.tree import TreeWalk, WantedChunk, WantedPage
from capsa.core.ids import BlockId
from capsa.errors import (
    CapsaError,
    FormatError,
    IntegrityError,
    LostConnectionError,
    NotFoundError,
    UnreachableError,
)
from capsa.suppression import log_suppressed


class BlockInfo(Struct, frozen=True):
    """A block of a version: its size and, if it is a chunk, which plaintext bytes it holds."""

    block: BlockId
    size: int
    start: int = 0
    stop: int = 0


Fetch: TypeAlias = Callable[[BlockId], Awaitable[memoryview]]


async def entries_of(cap: Cap, fetch: Fetch, shape: Shape) -> AsyncGenerator[WantedPage | WantedChunk]:
    """Walk a stored file's Merkle tree, and yield a reference to each inner page and data chunk, in order.

    The root is not yielded. `fetch` loads the blocks with the tree's pages.
    """
    walk = TreeWalk(open_root(cap, await fetch(cap.root), shape), shape=shape)
    while (wanted := walk.next()) is not None:
        if isinstance(wanted, WantedPage):
            walk.feed(open_page(wanted.entry, await fetch(wanted.entry.id)))
        yield wanted


async def blocks_of(cap: Cap, fetch: Fetch, shape: Shape) -> AsyncGenerator[BlockInfo]:
    """Yield the id and size of each block that makes up a stored file, in the order of its Merkle tree, root first.

    Each pack is yielded only once. `fetch` loads the blocks with the tree's pages.
    """
    block = await fetch(cap.root)
    walk, packs = TreeWalk(open_root(cap, block, shape), shape=shape), {cap.root}
    yield BlockInfo(cap.root, len(block))
    while (wanted := walk.next()) is not None:
        entry = wanted.entry
        if isinstance(wanted, WantedPage):
            block = await fetch(entry.id)
            walk.feed(open_page(entry, block))
            info = BlockInfo(entry.id, len(block))
        else:
            size = entry.pack_size if isinstance(entry, PieceRef) else sealed_size(entry.length)
            info = BlockInfo(entry.id, size, wanted.offset, wanted.offset + entry.length)
        if entry.id not in packs:
            yield info
        if isinstance(entry, PieceRef):
            packs.add(entry.id)


async def block_ids(
    link: ControlClient, file: Cap | VersionEntry, *, shape: Shape = DEFAULT_SHAPE, whole: bool = False
) -> AsyncIterator[BlockId]:
    """Yield the ids of all blocks of a file, possibly with repeats.

    The id of an unreadable page is yielded last, before its error is raised. For a file in a newer format, only the
    blocks that can be found are yielded; with `whole`, `FormatError` is raised instead.
    """
    # A file within a single pack has no other block, so the pack need not be fetched.
    if isinstance(file, VersionEntry) and file.packing and file.blocks == 1:
        yield file.root
        return
    unread: list[BlockId] = []

    async def fetch(page: BlockId) -> memoryview:
        unread.append(page)
        return await link.fetch(page)

    try:
        async for info in blocks_of(file if isinstance(file, Cap) else file.cap, fetch, shape):
            unread.clear()
            yield info.block
    except CapsaError as error:
        for page in unread:
            yield page
        if whole or not isinstance(error, FormatError):
            raise


@contextmanager
def unless_unreadable() -> Iterator[None]:
    """Suppress the errors that mean that blocks are missing or in a newer format."""
    try:
        yield
    except LostConnectionError:
        raise
    except (FormatError, IntegrityError, NotFoundError, UnreachableError) as error:
        log_suppressed(error, reason="The step that needs the unreadable data is skipped.")
