"""Split items into batches, and convert batches of blocks to and from the form that messages carry."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Sequence
from math import inf
from typing import Final, TypeAlias

from capsa.core.ids import BlockId, Buffer
from capsa.errors import ProtocolError

BlockBatch: TypeAlias = Sequence[tuple[BlockId, Buffer]]


def batched[T](
    items: Iterable[T], count_max: float = inf, *, size_max: int = 0, size: Callable[[T], int] = lambda item: 0
) -> Iterator[list[T]]:
    """Yield the items in order, in batches that are limited in count and in total size.

    An item that is larger than `size_max` gets a batch of its own.
    """
    batch: list[T] = []
    taken = 0
    for item in items:
        if batch and (len(batch) == count_max or taken + size(item) > size_max):
            yield batch
            batch, taken = [], 0
        batch.append(item)
        taken += size(item)
    if batch:
        yield batch


def pack(batch: BlockBatch) -> tuple[tuple[BlockId, ...], tuple[int, ...], list[Buffer]]:
    """Split a batch of blocks into the ids and sizes for a message's body, and the data for its payload."""
    return tuple(block for block, _ in batch), tuple(len(data) for _, data in batch), [data for _, data in batch]


def unpack(ids: Sequence[bytes], sizes: Sequence[int], payload: memoryview) -> list[tuple[BlockId, memoryview]]:
    """Return the blocks in a payload; `ProtocolError` if there are none, or they do not fill it exactly."""
    if len(ids) != len(sizes) or sum(sizes) != len(payload) or not ids:
        raise ProtocolError("The payload of a message has the wrong size.")
    blocks: list[tuple[BlockId, memoryview]] = []
    start = 0
    for block, size in zip(ids, sizes, strict=True):
        blocks.append((BlockId(block), payload[start : start + size]))
        start += size
    return blocks


BATCH_MAX: Final = 3
"""The maximum number of blocks in one upload message, which is how many full-sized blocks fit into it."""
BATCH_RATE: Final = 8_000_000
"""The upload speed, in bytes per second, that is required for each block in a batch.

On a connection of 100 Mbit/s, blocks are therefore sent one at a time.
"""
MEASURED_SECONDS: Final = 1.0


def batch_size_for_rate(rate: float, batch_rate: int = BATCH_RATE) -> int:
    """Return how many blocks to send in one message at an upload rate in bytes per second: 1 to `BATCH_MAX`."""
    return max(1, min(BATCH_MAX, int(rate / batch_rate)))
