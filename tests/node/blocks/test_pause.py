"""No clock makes a pause longer. Time is virtual."""

from __future__ import annotations

import asyncio
from types import SimpleNamespace

import pytest

from capsa.core.pause import Conditions, PauseRules
from capsa.node.blocks.pause import Pause
from capsa.node.settings import Timing
from capsa.runtime import loop_time
from capsa.testing.world.loop import run
from tests.machines import METERED, Laptop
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

    async def start(self, probe=None):
        config = SimpleNamespace(timing=Timing(), pause_rules=PauseRules())
        pause = Pause(stub_context(config, workers=self, clock=self, state=self), probe)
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


@pytest.mark.parametrize(
    "steps",
    [
        [(20, None), (19, "battery"), (21, "battery"), (25, None), (21, None)],
        [(19, "battery"), (None, None), (21, None)],
        [(19, "battery"), ("override", None), (3, None), ("metered", "metered"), (3, "battery")],
        [("metered", "metered"), ("override", None), ("metered", None), (None, None), ("metered", "metered")],
        [(None, None), ("override", None), ("metered", "metered")],
        [(1, "battery"), ("never", None), (0, None), ("metered", None)],
    ],
    ids=["a wavering level", "a charger", "another reason", "the same reason again", "nothing to override", "rules"],
)
def test_the_automatic_pause_follows_the_machine_and_its_owner(steps):
    async def story():
        pause = await Computer().start(laptop := Laptop())
        watching = asyncio.create_task(pause.watch())
        for step, reason in steps:
            if step == "override":
                pause.override()
            elif step == "never":
                pause.change_rules(False, 0)
            else:
                laptop.reports = METERED if step == "metered" else Conditions(battery_percent=step)
            await asyncio.sleep(60)
            assert pause.reason == reason, step
        watching.cancel()

    run(story())
