"""Split things into batches, and pack blocks into a message: ids and sizes into its body, bytes behind it."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Sequence
from math import inf
from typing import Final, TypeAlias, TypeVar

from capsa.core.ids import BlockId, Buffer
from capsa.errors import ProtocolError

T = TypeVar("T")
BlockBatch: TypeAlias = Sequence[tuple[BlockId, Buffer]]


def batched(
    items: Iterable[T], count_max: float = inf, *, size_max: int = 0, size: Callable[[T], int] = lambda item: 0
) -> Iterator[list[T]]:
    """Yield the items in order, at most `count_max` together, and `size_max` in size; a larger one goes alone."""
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
    """Return ids, sizes and bytes, as messages carry them."""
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
"""As many blocks of the usual size as fit into a message."""
BATCH_RATE: Final = 8_000_000
"""Bytes a second for each block of a batch: a line of 100 Mbit/s carries single ones."""
MEASURED_SECONDS: Final = 1.0


def batch_at(rate: float, batch_rate: int = BATCH_RATE) -> int:
    """Return how many blocks to send together while `rate` bytes a second reach their holders: 1 to `BATCH_MAX`."""
    return max(1, min(BATCH_MAX, int(rate / batch_rate)))
