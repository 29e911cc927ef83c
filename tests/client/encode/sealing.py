"""Seal a file without a home."""

from __future__ import annotations

from collections.abc import Iterator

from capsa.client.encode.sealer import FileSealer
from capsa.core.encryption import sealed_size
from capsa.core.ids import BlockId


def sealed_blocks(sealer: FileSealer, batch: int = 1) -> Iterator[tuple[BlockId, bytes]]:
    """Yield all blocks that come before `finish`, in the order in which they leave."""
    while chunks := sealer.read(batch):
        blocks, pages = sealer.seal(chunks, [bytearray(sealed_size(chunk.length)) for chunk in chunks])
        yield from ((block.id, bytes(block.data)) for block in blocks)
        yield from ((page.id, bytes(page.block)) for page in pages)
