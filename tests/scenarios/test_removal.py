"""Removing while things go wrong: nobody is told of files that were let go of, and what goes, goes everywhere."""

from __future__ import annotations

import asyncio
from collections.abc import Sequence

import pytest
from msgspec.structs import replace

from capsa.client.commit.removal import Removed
from capsa.client.scan.jobs import PutOptions
from capsa.core.catalog.heads import Head
from capsa.core.control.commands import Copies
from capsa.core.ids import ClaimId
from capsa.errors import CapsaError, LostConnectionError, NotFoundError
from capsa.node.state.tables import State
from capsa.testing.world.inspection import copy_disk
from capsa.testing.world.members import TIMING, Grid, SimulatedClient
from capsa.testing.world.world import Host, World, simulate
from tests.scenarios.removals import claim_of, claims_at, remove, view_of

NAMES = ["ann", "ben", "cat"]
DATA = bytes(range(256)) * 20


async def newest_head_at(grid: Grid, name: str) -> int:
    """The number of the newest head of Ann's device that lies on the disk of a node that does not run."""
    found: list[int] = []

    async def look(host: Host) -> None:
        state = State.open(host.disk)
        heads = [Head.parse(signed, grid.network) for signed in state.known()[2]]
        found.extend(head.sequence for head in heads if head.device == grid.members["ann"].device.node)
        state.close()

    grid.host(name).start(look)
    await grid.host(name).ended()
    return max(found, default=0)


async def released_everywhere(grid: Grid, claim: ClaimId, *names: str) -> None:
    """Stop all nodes; none of them keeps a block for this claim."""
    for name in names:
        await grid.cut_power(name)
    for name in names:
        assert claim not in await claims_at(grid, name), f"{name} was not told of the release"


@pytest.mark.safety
@pytest.mark.parametrize("step", range(1, 42, 3))
def test_a_power_failure_during_rm_leaves_no_catalog_entry_without_its_blocks(step: int) -> None:
    """Ann's machine may be lost for good at that step: what the others know is all that is left."""

    async def main(world: World) -> None:
        grid = Grid(world, NAMES, copies=2)
        await grid.gather()
        await grid.put("ann", {"sea": DATA, "song": b"la"})
        claim = await claim_of(grid, "ann", "sea")
        ann = grid.host("ann")
        ann.fail_power_after(step)
        outcome = await grid.attempt("ann", lambda client: remove(client, "sea"))
        if ann.running:
            assert isinstance(outcome, Removed) and outcome.error is None, "the steps go on beyond the end"
            ann.power_off()
        await ann.ended()
        await asyncio.sleep(5)
        for name in ("ben", "cat"):
            await grid.cut_power(name)
            if claim not in await claims_at(grid, name):
                assert await newest_head_at(grid, name) >= 2, f"{name} lists what it was let go of"
        grid.start()
        await grid.wait_connected()
        again = await grid.run("ann", lambda client: remove(client, "sea"))
        assert again.error is None or isinstance(again.error, NotFoundError)
        assert not (await view_of(grid, "ann", "sea")).versions
        assert await grid.get_path("ann", "song") == b"la"
        await asyncio.sleep(10)
        await released_everywhere(grid, claim, *NAMES)

    simulate(main, step)


@pytest.mark.full
@pytest.mark.parametrize("moment", [0.0005, 0.001, 0.002, 0.005, 0.01, 0.02, 0.04, 0.08])
def test_a_command_that_is_killed_needs_no_second_one(moment: float) -> None:
    """Once the head is out, the node alone lets go of what it ends; before that, nothing is."""

    async def main(world: World) -> None:
        grid = Grid(world, NAMES, copies=2)
        await grid.gather()
        await grid.put("ann", {"sea": DATA})
        claim = await claim_of(grid, "ann", "sea")
        command = grid.command("ann", lambda client: remove(client, "sea"))
        await asyncio.sleep(moment)
        command.power_off()
        await command.ended()
        await asyncio.sleep(10)
        if (await view_of(grid, "ann", "sea")).versions:
            assert await grid.get_path("ann", "sea") == DATA
            for name in NAMES:
                await grid.cut_power(name)
                assert claim in await claims_at(grid, name)
        else:
            await released_everywhere(grid, claim, *NAMES)

    simulate(main, 1)


@pytest.mark.gate
def test_nothing_is_let_go_of_until_somebody_else_knows() -> None:
    async def main(world: World) -> None:
        grid = Grid(world, NAMES, copies=2)
        await grid.gather()
        await grid.put("ann", {"sea": DATA})
        claim = await claim_of(grid, "ann", "sea")
        for name in ("ben", "cat"):
            await grid.cut_power(name)
        await asyncio.sleep(60)
        removed = await grid.run("ann", lambda client: remove(client, "sea"))
        assert (removed.error, removed.versions, removed.withheld) == (None, 1, True)
        await asyncio.sleep(10)
        await grid.cut_power("ann")
        assert claim in await claims_at(grid, "ann"), "nobody else knows yet"
        grid.start("ann", "ben")
        await grid.wait_connected("ann", "ben")
        await asyncio.sleep(10)
        await released_everywhere(grid, claim, "ann", "ben")
        grid.start()
        await grid.wait_connected()
        await asyncio.sleep(10)
        await released_everywhere(grid, claim, "cat")

    simulate(main, 1)


@pytest.mark.full
def test_what_another_device_adds_meanwhile_stays() -> None:
    async def main(world: World) -> None:
        grid = Grid(world, NAMES, copies=2)
        await grid.gather()
        grid.add(grid.new_device("desk", of="ann", via="ben"))
        grid.start("desk")
        await grid.wait_connected()
        await grid.put("ann", {"sea": DATA})
        await asyncio.sleep(5)
        old = await claim_of(grid, "desk", "sea")
        world.network.partition(["ann"], ["desk", "ben", "cat"])
        removed = await grid.run("ann", lambda client: remove(client, "sea"))
        assert removed.versions == 1

        await grid.put("desk", {"sea": b"another"}, PutOptions(new_version=True))
        world.network.heal()
        await grid.wait_connected()
        await asyncio.sleep(30)
        for name in ("ann", "desk"):
            view = await view_of(grid, name, "sea")
            assert [version.claim == old for version in view.versions] == [False]
            assert await grid.get_path(name, "sea") == b"another"
        await released_everywhere(grid, old, *NAMES, "desk")

    simulate(main, 1)


@pytest.mark.full
def test_what_another_device_removes_is_not_short_any_more() -> None:
    async def main(world: World) -> None:
        grid = Grid(world, NAMES, copies=2)
        await grid.gather()
        grid.add(grid.new_device("desk", of="ann", via="ben"))
        grid.start("desk")
        await grid.wait_connected()

        await grid.put("ann", {"sea": DATA}, PutOptions(copies=9))
        claim = await claim_of(grid, "ann", "sea")

        async def short(client: SimulatedClient) -> bool:
            return (await client.link.ask(Copies((claim,)))).wanted != (0,)

        assert await grid.run("ann", short)
        await asyncio.sleep(5)
        await grid.run("desk", lambda client: remove(client, "sea"))
        await asyncio.sleep(10)
        assert not await grid.run("ann", short)

    simulate(main, 1)


@pytest.mark.full
def test_a_home_put_back_from_an_old_copy_uses_no_claim_a_second_time() -> None:
    """The copy was taken in the middle of a put, which was finished, and removed, since."""

    async def main(world: World) -> None:
        grid = Grid(world, NAMES, copies=2)
        grid.change("ann", timing=replace(TIMING, pending=60.0))
        await grid.gather()

        async def put_and_die(client: SimulatedClient) -> None:
            async def die(versions: Sequence[object]) -> dict[str, CapsaError]:
                raise LostConnectionError("Killed before the version was recorded.")

            client.files.catalog.add = die  # type: ignore[method-assign, assignment]
            await client.put({"sea": DATA})

        assert isinstance(await grid.attempt("ann", put_and_die), LostConnectionError)
        await grid.cut_power("ann")
        backup = copy_disk(world, grid.host("ann").disk)
        grid.start("ann")
        await grid.wait_connected()
        await grid.put("ann", {"sea": DATA})
        removed = await grid.run("ann", lambda client: remove(client, "sea"))
        assert removed.error is None
        await asyncio.sleep(10)
        await grid.cut_power("ann")
        grid.host("ann").disk = backup
        grid.start("ann")
        await grid.wait_connected()
        stored = (await grid.put("ann", {"sea": DATA}))["sea"]
        assert (stored.error, stored.durable, stored.wanted) == (None, 3, 3)
        claim = await claim_of(grid, "ann", "sea")
        await asyncio.sleep(100)
        await grid.put("ann", {"song": b"la"})  # releases what was never finished
        await asyncio.sleep(10)
        assert await grid.get_path("ann", "sea") == DATA
        for name in NAMES:
            await grid.cut_power(name)
            assert claim in await claims_at(grid, name)

    simulate(main, 1)
