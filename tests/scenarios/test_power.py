"""Power failures at any step of a put: nothing that was acknowledged is lost, and a repeat succeeds."""

from __future__ import annotations

import asyncio
from typing import Any, Final

import pytest

from capsa.client.scan.jobs import Stored
from capsa.errors import CapsaError
from capsa.testing.world.members import Grid, SimulatedClient
from capsa.testing.world.world import Host, World, simulate
from tests.variants import few

NAMES = ["ann", "ben", "cat", "dan"]
OLD = {"old": b"put before, " * 300}
NEW = {"x/new": b"put when the power failed, " * 150, "small": b"small"}

HOME_STEPS: Final = 480
"""About so many changes and syncs does the home's disk see in a put of `NEW`, and a holder's disk:"""
HOLDER_STEPS: Final = 250
LINE_SEGMENTS: Final = 40
"""About so many segments does a command exchange with its node in a put of `NEW`."""


class Run:
    """One world: a grid with old files, and a put of `NEW` that is to be disturbed."""

    def __init__(self, world: World) -> None:
        self.world = world
        self.grid = Grid(world, NAMES, copies=2)
        self.acknowledged: list[Stored] = []
        self.error: CapsaError | None = None

    async def begin(self) -> None:
        await self.grid.gather()
        await self.grid.put("ann", OLD)

    def put(self) -> Host:
        """Begin the put; returns the host of its command."""
        return self.grid.command("ann", self._put)

    async def _put(self, client: SimulatedClient) -> None:
        try:
            async for stored in client.put_each(NEW):
                self.acknowledged.append(stored)
        except CapsaError as error:
            self.error = error

    async def finish(self) -> None:
        """Put again; then everything is there and right, read by key at home and by cap elsewhere, in all copies."""
        again = await self.grid.put("ann", NEW)
        assert [one.error for one in again.values()] == [None, None]
        for stored in self.acknowledged:
            assert stored.error is None
            assert again[stored.path].unchanged
            assert again[stored.path].cap == stored.cap
        for path, content in {**OLD, **NEW}.items():
            assert await self.grid.get_path("ann", path) == content
        await self.grid.wait_replicated("ann", within=120)
        await self.grid.cut_power("ann")
        for path, content in NEW.items():
            cap = again[path].cap
            assert cap is not None
            assert await self.grid.get("dan", cap) == content


async def first_ended(*hosts: Host) -> Host:
    """Wait for the first of several hosts to end."""
    while True:
        for host in hosts:
            if not host.running:
                return host
        await asyncio.sleep(0.001)


async def machine_fails(world: World, step: int) -> bool:
    """The home's machine fails at a step of its disk, and its command with it; whether that came to pass."""
    run = Run(world)
    await run.begin()
    home = run.grid.host("ann")
    home.fail_power_after(step)
    command = run.put()
    await first_ended(home, command)
    failed = not home.running
    await run.grid.cut_power("ann")
    await asyncio.sleep(world.rng.uniform(0, 20))
    home.start()
    await run.finish()
    return failed


async def node_fails(world: World, step: int) -> bool:
    """The node is gone at a step of its disk, and back before its command loses patience: the put goes through."""
    run = Run(world)
    await run.begin()
    home = run.grid.host("ann")
    home.fail_power_after(step)
    command = run.put()
    failed = await first_ended(home, command) is home
    if failed:
        await home.ended()
        await asyncio.sleep(world.rng.uniform(0, 10))
        home.start()
        await command.ended()
    home.disk.power_fails_at = None
    assert run.error is None
    assert len(run.acknowledged) == len(NEW)
    await run.finish()
    return failed


async def holder_fails(world: World, step: int) -> bool:
    """A holder's machine fails at a step of its disk: the put goes through, and the holder's copies are made good."""
    run = Run(world)
    await run.begin()
    holder = run.grid.host("ben")
    holder.fail_power_after(step)
    await run.put().ended()
    assert run.error is None
    assert len(run.acknowledged) == len(NEW)
    failed = not holder.running
    if failed:
        await asyncio.sleep(world.rng.uniform(0, 60))
        holder.start()
    holder.disk.power_fails_at = None
    await run.finish()
    return failed


async def command_dies(world: World, segment: int) -> bool:
    """The command is killed when so many segments have passed between it and its node."""
    run = Run(world)
    await run.begin()
    loop = asyncio.get_running_loop()
    passed = 0

    def count(source: str, target: str, data: bytes) -> None:
        nonlocal passed
        if command.name in {source, target}:
            passed += 1
            if passed == segment:
                loop.call_soon(command.power_off)

    world.network.tap = count
    command = run.put()
    await command.ended()
    await run.finish()
    return passed >= segment


def some_of(steps: range, *, safety: bool = False) -> list[Any]:
    """Select every eighth step for `make test-all`, and all for `make long`.

    With `safety`, every 32nd step is also a safety test.
    """
    guarded = steps[::32] if safety else ()
    usual = [pytest.param(step, marks=pytest.mark.safety if step in guarded else ()) for step in steps[::8]]
    return [*usual, *few((step for step in steps if step not in steps[::8]), 0, rest="long")]


@pytest.mark.full
@pytest.mark.parametrize("step", some_of(range(1, HOME_STEPS, 2), safety=True))
def test_a_power_failure_on_the_owners_computer_during_a_put_loses_no_acknowledged_file(step: int) -> None:
    simulate(lambda world: machine_fails(world, step), step)


@pytest.mark.full
@pytest.mark.parametrize("step", some_of(range(2, HOME_STEPS, 4)))
def test_the_node_of_a_home_fails_and_its_command_lives(step: int) -> None:
    simulate(lambda world: node_fails(world, step), step)


@pytest.mark.full
@pytest.mark.parametrize("step", some_of(range(1, HOLDER_STEPS, 2), safety=True))
def test_a_put_succeeds_and_gets_all_copies_despite_a_power_failure_at_a_holder(step: int) -> None:
    simulate(lambda world: holder_fails(world, step), step)


@pytest.mark.full
@pytest.mark.parametrize("segment", some_of(range(1, LINE_SEGMENTS)))
def test_a_command_dies(segment: int) -> None:
    simulate(lambda world: command_dies(world, segment), segment)
