"""Scrubbing goes on where it was, whatever the clock shows; `status` tells of it. What it finds is in test_mending."""

from __future__ import annotations

import asyncio
from contextlib import suppress

import pytest

from capsa.core.ids import BlockId
from capsa.errors import DiskError
from capsa.node.store.scrubber import Scrubber
from capsa.stores.base import Scrubbed, StoreStats
from capsa.testing.world.loop import run
from tests.node.caring import Stage
from tests.node.stubs import stub_context
from tests.stores.memory_store import MemoryStore

DAY = 86400.0
MB = 1_000_000


class Long(MemoryStore):
    """A store of so many megabytes, one a position; `read` are the positions that were asked for."""

    def __init__(self, stage: Stage, megabytes: int, damaged: int = -1) -> None:
        super().__init__(clock=stage.clock)
        self.megabytes = megabytes
        self.damaged_at = damaged
        self.read: list[int] = []
        self.failing = False

    async def stats(self, without: object = None) -> StoreStats:
        return StoreStats(self.megabytes, self.megabytes * MB, 0, 0)

    async def scrub(self, position: int, size: int) -> Scrubbed:
        if self.failing:
            raise DiskError("It cannot be read.")
        self.read.append(position)
        step = min(max(1, size // MB), self.megabytes - position)
        wrong = (BlockId(bytes(32)),) if position <= self.damaged_at < position + step else ()
        end = position + step
        return Scrubbed(0 if end == self.megabytes else end, step, step * MB, wrong)


def scrubber(stage: Stage, store: Long, found: list[str]) -> Scrubber:
    context = stub_context(stage.config, guests=store, state=stage.state, workers=stage.workers, clock=stage.clock)
    return Scrubber(context, found=lambda: found.append("found"))


async def for_seconds(one: Scrubber, seconds: float) -> None:
    """Let it run for so long, then kill it."""
    task = asyncio.ensure_future(one.run())
    await asyncio.sleep(seconds)
    task.cancel()
    with suppress(asyncio.CancelledError):
        await task


@pytest.mark.gate
@pytest.mark.parametrize("jump", [0.0, -365 * DAY, 365 * DAY], ids=["right", "behind", "ahead"])
def test_a_pass_goes_on_after_a_restart(jump: float) -> None:
    async def main() -> None:
        stage, found = Stage(), list[str]()
        store = Long(stage, 3000, damaged=100)
        await for_seconds(scrubber(stage, store, found), 1000.0)
        reached = max(store.read)
        assert 100 < reached < 2000
        stage.clock.time += jump
        store.read.clear()
        one = scrubber(stage, store, found)
        progress = await one.progress()
        assert (progress.under_way, progress.damaged, found) == (True, 1, ["found"])
        await for_seconds(one, 130.0)
        assert reached - 70 <= store.read[0] <= reached, "a minute's worth is read again at the most"
        await for_seconds(scrubber(stage, store, found), 3500.0)
        assert (await scrubber(stage, store, found).progress()).finished == int(stage.clock.time)

    run(main())


@pytest.mark.gate
def test_every_period_has_its_pass() -> None:
    async def main() -> None:
        stage = Stage()
        store = Long(stage, 10)
        await for_seconds(scrubber(stage, store, []), 95 * DAY)
        assert store.read.count(0) == 4

    run(main())


@pytest.mark.gate
def test_a_store_that_cannot_be_read_is_tried_again() -> None:
    async def main() -> None:
        stage = Stage()
        store = Long(stage, 10)
        store.failing = True
        one = scrubber(stage, store, [])
        task = asyncio.ensure_future(one.run())
        await asyncio.sleep(3600.0)
        assert not task.done()
        store.failing = False
        await asyncio.sleep(3600.0)
        assert (await one.progress()).percent(10 * MB) == 100
        task.cancel()
        with suppress(asyncio.CancelledError):
            await task

    run(main())


@pytest.mark.gate
def test_what_cannot_be_read_of_its_progress_begins_anew() -> None:
    async def main() -> None:
        stage = Stage()
        stage.state.set_value("scrub", b"\xff")
        assert not (await scrubber(stage, Long(stage, 10), []).progress()).under_way

    run(main())
