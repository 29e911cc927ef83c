"""Asking a store: whether blocks are here, and for their bytes. What comes back is compared with what was put."""

from __future__ import annotations

import asyncio
import random
import statistics
import time
from typing import Any, Final

from benchmarks.processes import FailedError
from benchmarks.store.blocks import Blocks
from capsa.stores.segments import SegmentStore

_SAMPLES: Final = 4096
_AT_ONCE: Final = 16
"""Gets under way at once when all is fetched, as a get of a file has them."""


async def holds(store: SegmentStore, blocks: Blocks, total: int, more: list[str]) -> dict[str, Any]:
    """Fails unless the last so many of `total` blocks are all here, `more` says how many, else one."""
    looked = int(more[0]) if more else 1
    ids = [blocks.id(number) for number in range(total - looked, total)]
    if missing := await store.missing(ids):
        raise FailedError(f"{len(missing)} blocks that were acknowledged are not here.")
    return {"blocks": total}


async def look(store: SegmentStore, blocks: Blocks, total: int, more: list[str]) -> dict[str, Any]:
    """Look up and get blocks by chance: microseconds each, through the reading lane and back.

    What it costs to ask for none is that way alone.
    """
    rng = random.Random(total)
    samples = min(_SAMPLES, total)
    ways: list[float] = []
    ones: list[float] = []
    for _ in range(samples):
        began = time.perf_counter()
        await store.missing([])
        ways.append(time.perf_counter() - began)
        here = rng.randrange(total)
        for number, is_here in ((here, True), (total * 2 + here, False)):
            block = blocks.id(number)
            began = time.perf_counter()
            missing = await store.missing([block])
            ones.append(time.perf_counter() - began)
            if bool(missing) is is_here:
                raise FailedError(f"The store is wrong about whether block {number} is here.")
    many: list[float] = []
    for _ in range(max(1, samples // 1024)):
        ids = [blocks.id(rng.randrange(total)) for _ in range(1024)]
        began = time.perf_counter()
        await store.missing(ids)
        many.append((time.perf_counter() - began) / len(ids))
    gets: list[float] = []
    for number in (rng.randrange(total) for _ in range(samples)):
        block = blocks.id(number)
        began = time.perf_counter()
        data = await store.get(block)
        gets.append(time.perf_counter() - began)
        _check(blocks, number, data)
    return {
        "blocks": total,
        "samples": samples,
        "missing_of_none_us": _microseconds(ways),
        "missing_of_one_us": _microseconds(ones),
        "missing_of_1024_us_each": _microseconds(many),
        "get_us": _microseconds(gets),
    }


async def get_all(store: SegmentStore, blocks: Blocks, total: int, more: list[str]) -> dict[str, Any]:
    """Get all blocks in an order of chance, some at once."""
    numbers = list(range(total))
    random.Random(total).shuffle(numbers)
    ids = {number: blocks.id(number) for number in numbers}
    seconds = 0.0
    for start in range(0, total, _AT_ONCE):
        some = numbers[start : start + _AT_ONCE]
        began = time.perf_counter()
        got = await asyncio.gather(*(store.get(ids[number]) for number in some))
        seconds += time.perf_counter() - began
        for number, data in zip(some, got, strict=True):
            _check(blocks, number, data)
    size = total * blocks.size
    return {
        "blocks": total,
        "bytes": size,
        "seconds": round(seconds, 3),
        "blocks_per_second": round(total / seconds),
        "mb_per_second": round(size / 1e6 / seconds, 1),
    }


def _check(blocks: Blocks, number: int, data: object) -> None:
    if data != blocks.data(number):
        raise FailedError(f"Block {number} did not come back as it was put.")


def _microseconds(seconds: list[float]) -> dict[str, float]:
    ordered = sorted(seconds)
    return {
        "median": round(statistics.median(ordered) * 1e6, 1),
        "mean": round(statistics.fmean(ordered) * 1e6, 1),
        "p99": round(ordered[int(len(ordered) * 0.99)] * 1e6, 1),
    }
