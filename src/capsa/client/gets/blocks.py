"""Fetch the blocks of files: wait for those that cannot be reached, report lost ones, cache opened pages."""

from __future__ import annotations

import asyncio
from collections import OrderedDict
from collections.abc import Callable, Mapping, Sequence
from functools import partial
from typing import Final, Protocol

from capsa.advice import at_terminal
from capsa.core.encryption import unseal
from capsa.core.files.chunks import open_page
from capsa.core.files.pages import BlockRef
from capsa.core.ids import BlockId, Buffer
from capsa.core.keys import Label
from capsa.core.text.advice import may_be_on_target
from capsa.errors import IntegrityError, LostConnectionError, NotFoundError, UnreachableError

PATIENCE_SECONDS: Final = 10.0
"""How long to keep retrying a block that no reachable node has."""
_AGAIN_SECONDS: Final = 0.25


class BlockSource(Protocol):
    """A source of blocks."""

    async def fetch_run(self, sizes: Mapping[BlockId, int], /) -> Mapping[BlockId, memoryview]:
        """Return those of some consecutive blocks of a file that come at once, checked against their ids.

        `sizes` has their approximate sizes, which must fit into one message together. Use `fetch` for the rest.
        """
        ...

    async def fetch(self, block: BlockId, size: int = 0, /) -> memoryview:
        """Return a block's bytes, checked against its id. `size` is their approximate number, if known.

        Raises `NotFoundError`, `UnreachableError`.
        """
        ...


class BatchBlockSource(BlockSource, Protocol):
    """A source that returns many small blocks at once."""

    async def fetch_several(self, blocks: Sequence[BlockId], /) -> Mapping[BlockId, memoryview]:
        """Return the blocks that are immediately available, verified against their ids. Use `fetch` for the rest."""
        ...


class StalledError(UnreachableError):
    """A block stayed unreachable while no other block arrived either, so the connection is probably down."""


class PostponedError(UnreachableError):
    """A block's holder is offline, so the restore postpones the file instead of waiting now."""


class RetryingBlocks:
    """A block source that retries unreachable blocks for a limited time."""

    def __init__(self, blocks: BatchBlockSource, *, patience: float = PATIENCE_SECONDS) -> None:
        self._blocks = blocks
        self._patience = patience
        self._came = 0

    async def fetch_several(self, blocks: Sequence[BlockId], /) -> Mapping[BlockId, memoryview]:
        """Return the blocks that are immediately available, without retrying."""
        found = await self._blocks.fetch_several(blocks)
        self._came += len(found)
        return found

    async def fetch_run(self, sizes: Mapping[BlockId, int], /) -> Mapping[BlockId, memoryview]:
        """Return the blocks of a run that are immediately available, without retrying."""
        found = await self._blocks.fetch_run(sizes)
        self._came += len(found)
        return found

    async def fetch(self, block: BlockId, size: int = 0, /) -> memoryview:
        """Return a block's bytes, retrying for up to `patience` seconds while it is unreachable.

        After that, this raises `UnreachableError`, or `StalledError` if no other block arrived meanwhile.
        `LostConnectionError` is raised at once, because `ControlClient` has already waited for the local node.
        """
        loop = asyncio.get_running_loop()
        failed_at: float | None = None
        came_before = 0
        while True:
            try:
                found = await self._blocks.fetch(block, size)
            except LostConnectionError, PostponedError:
                raise
            except UnreachableError as error:
                if failed_at is None:
                    failed_at, came_before = loop.time(), self._came
                if loop.time() >= failed_at + self._patience:
                    if self._came == came_before:
                        raise StalledError(error.message, error.advice) from None
                    raise
                await asyncio.sleep(_AGAIN_SECONDS)
            else:
                self._came += 1
                return found


class RequiredBlocks:
    """A block source for data that must exist. It reports a missing block as data loss, with `IntegrityError`."""

    def __init__(self, blocks: BatchBlockSource) -> None:
        self._blocks = blocks

    async def fetch(self, block: BlockId, size: int = 0, /) -> memoryview:
        """Return a block's bytes, checked against its id; `IntegrityError` if no node has it, or `UnreachableError`."""
        try:
            return await self._blocks.fetch(block, size)
        except NotFoundError as error:
            if may_be_on_target(error.hint):
                raise IntegrityError(error.message, error.advice) from None
            raise IntegrityError(
                "A block of this file is lost: no node of the network has it.",
                "If you have the file elsewhere, put it again."
                + at_terminal("`capsa history PATH` lists its other versions."),
            ) from None

    async def fetch_several(self, blocks: Sequence[BlockId], /) -> Mapping[BlockId, memoryview]:
        return await self._blocks.fetch_several(blocks)

    async def fetch_run(self, sizes: Mapping[BlockId, int], /) -> Mapping[BlockId, memoryview]:
        return await self._blocks.fetch_run(sizes)


PAGES_KEPT_MAX: Final = 32
SIZE_KEPT_MAX: Final = 128 * 1024
"""The size in bytes of the largest Merkle tree page that is cached. This version of capsa writes no larger pages."""


class PageCache:
    """An LRU cache of the decrypted pages (Merkle tree nodes) of files, so that random access fetches them once."""

    def __init__(self, blocks: BlockSource) -> None:
        self._blocks = blocks
        self._kept: OrderedDict[tuple[BlockId, bytes], Buffer] = OrderedDict()

    async def open(self, page: BlockId, key: bytes) -> Buffer:
        """Fetch and decrypt a page of a file's Merkle tree, unless it is cached, and return its padded bytes.

        Raises `NotFoundError`, `UnreachableError`, or `IntegrityError` if the key is wrong.
        """
        return await self._open(page, key, partial(unseal, key, Label.SEAL_PAGE))

    async def open_inner(self, entry: BlockRef) -> Buffer:
        """Return the decrypted bytes of a non-root page of a file's Merkle tree, which may be stored in a pack.

        Raises the same errors as `open`.
        """
        return await self._open(entry.id, entry.key, partial(open_page, entry))

    async def _open(self, page: BlockId, key: bytes, decrypt: Callable[[Buffer], bytes]) -> Buffer:
        found = self._kept.get((page, key))
        if found is None:
            found = decrypt(await self._blocks.fetch(page))
            if len(found) <= SIZE_KEPT_MAX:
                self._kept[page, key] = found
            if len(self._kept) > PAGES_KEPT_MAX:
                self._kept.popitem(last=False)
        else:
            self._kept.move_to_end((page, key))
        return found
