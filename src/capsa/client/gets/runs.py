"""Fetch the blocks of a file one by one or, while they arrive very fast, in runs of several blocks for each request.

A run costs the command, its node and the holder little more CPU time than one block. On a slower connection it would
only delay the first bytes, and make a hedged request repeat more data.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from capsa.client.gets.blocks import BlockSource
from capsa.core.batches import BATCH_MAX
from capsa.core.encryption import sealed_size
from capsa.core.files.pages import BlockRef
from capsa.core.messages import PAYLOAD_SIZE_MAX
from capsa.core.meters import RecentRate
from capsa.runtime import flat_task_group, loop_time

WINDOW: Final = 16
"""The maximum number of single blocks of one file that are fetched concurrently."""
_RUNS_AT_ONCE: Final = 8
RUN_RATE: Final = 128
"""The number of blocks per second from which runs are requested. For full blocks, it exceeds a gigabit a second."""
_MEASURED_SECONDS: Final = 0.25
"""The time constant of the rate. With it, a whole window that arrives at once does not count as a fast connection."""
_PAUSE_SECONDS: Final = 30.0
"""How long only single blocks are requested after an empty run. Buckets and targets give no runs."""


class RunFetcher:
    """Fetches consecutive blocks, and chooses from their recent rate how many to request together."""

    def __init__(self, blocks: BlockSource, run_rate: int | None = None) -> None:
        self._blocks = blocks
        self._run_rate = RUN_RATE if run_rate is None else run_rate
        self._rate = RecentRate(_MEASURED_SECONDS)
        self._paused_until = float("-inf")

    def plan(self, chunk_size: int) -> tuple[int, int]:
        """Return the number of blocks for the next request, and the maximum number of blocks in flight."""
        now = loop_time()
        if now < self._paused_until or self._rate.at(now) < self._run_rate:
            return 1, WINDOW
        length = min(BATCH_MAX, PAYLOAD_SIZE_MAX // sealed_size(chunk_size))
        return length, max(WINDOW, length * _RUNS_AT_ONCE)

    async def fetch(self, run: Sequence[BlockRef]) -> list[memoryview]:
        """Return the verified blocks of a run, in order. Raises the errors of `BlockSource.fetch`."""
        if len(run) == 1:
            return [await self._fetch_one(run[0])]
        entries = {entry.id: entry for entry in run}
        found = dict(await self._blocks.fetch_run({block: entry.length for block, entry in entries.items()}))
        self._rate.note(len(found), loop_time())
        if not found:
            self._paused_until = loop_time() + _PAUSE_SECONDS
        # A run is best effort. Only the request for a single block searches all holders, waits, and reports errors.
        if lacking := [entry for block, entry in entries.items() if block not in found]:
            async with flat_task_group() as group:
                late = {entry.id: group.create_task(self._fetch_one(entry)) for entry in lacking}
            found |= {block: task.result() for block, task in late.items()}
        return [found[entry.id] for entry in run]

    async def _fetch_one(self, entry: BlockRef) -> memoryview:
        block = await self._blocks.fetch(entry.id, entry.length)
        self._rate.note(1, loop_time())
        return block
