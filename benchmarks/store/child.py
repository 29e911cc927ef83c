"""One measured phase in a process of its own, so that its memory and CPU time are its own.

    python -m benchmarks.store.child PHASE FOLDER BLOCKS SIZE PER_PUT SEGMENT_SIZE [MORE…]

The last line on stdout is the phase's figures, as JSON; progress goes to stderr.
"""

from __future__ import annotations

import asyncio
import json
import sys
import time
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager, suppress
from pathlib import Path
from typing import Any, Final, TypeAlias

from benchmarks.store import care, filling, reading
from benchmarks.store.blocks import Blocks
from benchmarks.telling import mb
from capsa.api.runtime import SystemClock, SystemEntropy, ThreadWorkers
from capsa.stores.disk import SystemDisk
from capsa.stores.segments import SegmentStore

Told: TypeAlias = dict[str, Any]
Phase: TypeAlias = Callable[[SegmentStore, Blocks, int, list[str]], Awaitable[Told]]

_PHASES: Final[dict[str, Phase]] = {
    "fill": filling.fill,
    "fill until killed": filling.fill_until_killed,
    "open": reading.holds,
    "look": reading.look,
    "get": reading.get_all,
    "release": care.release,
    "collect": care.collect,
    "compact": care.compact,
    "scrub": care.scrub,
}


@asynccontextmanager
async def _running(folder: Path, segment_size: int) -> AsyncIterator[tuple[SegmentStore, Told]]:
    """The store in a folder, and how long it took to open and, afterwards, to close."""
    workers = ThreadWorkers()
    store = SegmentStore(
        SystemDisk(folder),
        workers=workers,
        clock=SystemClock(),
        entropy=SystemEntropy(),
        segment_size=segment_size,
    )
    told: Told = {}
    began = time.perf_counter()
    await store.open()
    told["open_seconds"] = round(time.perf_counter() - began, 4)
    task = asyncio.ensure_future(store.run())
    try:
        yield store, told
    finally:
        task.cancel()
        with suppress(asyncio.CancelledError):
            await task
        began = time.perf_counter()
        await store.close()
        told["close_seconds"] = round(time.perf_counter() - began, 4)
        workers.close()


async def _measure(phase: Phase, folder: Path, segment_size: int, blocks: Blocks, total: int, more: list[str]) -> Told:
    async with _running(folder, segment_size) as (store, told):
        before = resident_bytes()
        figures = await phase(store, blocks, total, more)
        told["resident_mb"] = {"opened": mb(before), "afterwards": mb(resident_bytes())}
    return figures | told


def resident_bytes() -> int:
    """This process's resident size now."""
    for line in Path("/proc/self/status").read_text().splitlines():
        if line.startswith("VmRSS:"):
            return int(line.split()[1]) * 1024
    raise AssertionError("a process has a resident size")


def main() -> None:
    """Be the process of one phase."""
    name, folder, total, size, per_put, segment_size, *more = sys.argv[1:]
    blocks = Blocks(int(size), int(per_put))
    told = asyncio.run(_measure(_PHASES[name], Path(folder), int(segment_size), blocks, int(total), more))
    print(json.dumps(told))


if __name__ == "__main__":
    main()
