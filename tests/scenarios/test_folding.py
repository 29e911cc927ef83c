"""A silent device's catalog is taken over by a living one: the same is listed, from fewer catalogs."""

from __future__ import annotations

import asyncio

import pytest

from capsa.core.catalog import folds
from capsa.core.catalog.heads import Head
from capsa.core.control import commands as c
from capsa.testing.world.members import Grid, SimulatedClient
from capsa.testing.world.world import World, simulate
from tests.scenarios.devices import listed, only, recovered, settle_again

NAMES = ["ann", "ben", "cat"]


async def read_of(grid: Grid, name: str) -> list[str]:
    """The devices whose catalogs a home reads."""

    async def work(client: SimulatedClient) -> list[str]:
        heads = (await client.link.ask(c.Heads())).heads
        devices = {member.device.node: host for host, member in grid.members.items()}
        return sorted(devices[Head.parse(head, grid.network).device] for head in heads)

    return await grid.run(name, work)


@pytest.fixture(autouse=True)
def _every_device_counts_as_silent(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(folds, "SILENT_SECONDS", -(10**9))


@pytest.mark.full
def test_a_lost_devices_catalog_is_taken_over_and_one_that_speaks_again_is_read_again() -> None:
    async def main(world: World) -> None:
        grid = Grid(world, NAMES, copies=1)
        await grid.gather()
        files = {f"folder/{number}": world.rng.randbytes(40) for number in range(5)}
        await grid.put("ann", files)
        await settle_again(grid, "anew", of="ann", via="ben")
        assert await read_of(grid, "anew") == ["ann"]
        await grid.cut_power("ann")
        files["new"] = b"from the new one"
        await grid.put("anew", {"new": files["new"]})
        assert await read_of(grid, "anew") == ["anew"]
        assert await listed(grid, "anew") == only(files)
        await grid.cut_power("anew")
        grid.start("anew")
        assert await read_of(grid, "anew") == ["anew"], "it is known after a power cut, too"
        assert await listed(grid, "anew") == only(files)
        grid.start("ann")
        await grid.wait_connected("ann", "ben", "anew")
        files["back"] = b"from the old one"
        await grid.put("ann", {"back": files["back"]})
        assert await read_of(grid, "anew") == ["anew", "ann"]
        assert await listed(grid, "anew") == await listed(grid, "ann") == only(files)
        await settle_again(grid, "third", of="ann", via="ben")
        assert (await recovered(grid, "third")).paths == len(files)

    simulate(main, 0)


@pytest.mark.full
@pytest.mark.parametrize("seed", range(6))
def test_nothing_is_missing_after_a_power_cut_at_any_moment(seed: int) -> None:
    async def main(world: World) -> None:
        grid = Grid(world, NAMES, copies=1)
        await grid.gather()
        files = {f"folder/{number}": world.rng.randbytes(40) for number in range(5)}
        await grid.put("ann", files)
        await settle_again(grid, "anew", of="ann", via="ben")
        for number in range(4):
            content = {f"new/{number}": b"%d" % number}

            async def put(client: SimulatedClient, content: dict[str, bytes] = content) -> None:
                await client.put(content)

            grid.command("anew", put, failed=lambda error: None)
            await asyncio.sleep(world.rng.random() * 0.5)
            await grid.cut_power("anew")
            grid.start("anew")
            await grid.wait_connected("anew", "ben")
            there = await listed(grid, "anew")
            assert there.items() >= only(files).items()
            await grid.put("anew", content)
            files |= content
            assert await listed(grid, "anew") == only(files)

    simulate(main, seed)
