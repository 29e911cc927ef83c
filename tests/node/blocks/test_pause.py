"""No clock makes a pause longer. Time is virtual."""

from __future__ import annotations

import asyncio
from types import SimpleNamespace

import pytest

from capsa.node.blocks.pause import Pause
from capsa.node.settings import Timing
from capsa.runtime import loop_time
from capsa.testing.world.loop import run
from tests.node.stubs import stub_context


class Computer:
    """Its clock, its workers and its state."""

    def __init__(self):
        self.offset, values = 10**9, {}
        self.value, self.set_value = values.get, values.__setitem__

    def now(self):
        return self.offset + loop_time()

    async def run(self, lane, job, *arguments):
        return job(*arguments)

    async def start(self):
        pause = Pause(stub_context(SimpleNamespace(timing=Timing()), workers=self, clock=self, state=self))
        await pause.open()
        return pause


@pytest.mark.parametrize(
    ("jump", "left", "after_restart"), [(0, 3000, 3000), (1000, 2000, 2000), (10**6, 0, 0), (-(10**6), 3000, 0)]
)
def test_a_pause_ends_whatever_the_clock_does(jump, left, after_restart):
    async def story():
        computer, ended = Computer(), asyncio.Event()
        pause = await computer.start()
        await pause.set(3600)
        await asyncio.sleep(600)
        middle = computer.now()
        computer.offset += jump
        assert (pause.seconds_left(), (await computer.start()).seconds_left()) == pytest.approx((left, after_restart))
        running = asyncio.create_task(pause.run(ended.set))
        await ended.wait()
        running.cancel()
        computer.offset += middle - computer.now()
        assert pause.seconds_left() == (await computer.start()).seconds_left() == 0

    run(story())
