"""Catalog pages that are replaced go sooner or later, on all disks, and never while anybody may have to read them."""

from __future__ import annotations

import asyncio
from functools import partial
from typing import Any

import pytest

from capsa.client.catalog.recovery import Recovered
from capsa.client.commit.removal import Removed
from capsa.core.ids import BlockId
from capsa.errors import NotFoundError
from capsa.node.blocks.fetcher import Fetcher
from capsa.testing.world.inspection import holdings
from capsa.testing.world.members import Grid, SimulatedClient
from capsa.testing.world.world import World, simulate
from tests.scenarios.devices import listed, recovered, settle_again
from tests.scenarios.removals import claims_at, remove

pytestmark = pytest.mark.full

ROUNDS = 12


async def remove_path(path: str, client: SimulatedClient) -> Removed:
    return await remove(client, path)


async def put_and_remove(grid: Grid, rounds: int) -> None:
    """Fill and empty Ann's catalog again and again; each round publishes two heads."""
    for number in range(rounds):
        path = f"key {number}"
        assert (await grid.put("ann", {path: b"little"}))[path].error is None
        assert (await grid.run("ann", partial(remove_path, path))).error is None


async def kept_by(grid: Grid, *names: str) -> set[BlockId]:
    """What claims keep on the disks of these nodes, which are started anew. Nothing that lies in a bin."""
    found: set[BlockId] = set()
    for name in names:
        await grid.cut_power(name)
        found |= {block for _, block in await holdings(grid, name)}
    grid.start(*names)
    await grid.wait_connected(*names)
    return found


def lose_all_but(kept: set[BlockId], monkeypatch: pytest.MonkeyPatch) -> None:
    """No other blocks can be had from anywhere: bins were emptied."""
    fetch = Fetcher.fetch

    async def lacking(self: Fetcher, block: BlockId, **options: Any) -> Any:
        if block not in kept:
            raise NotFoundError("It is nowhere to be found.")
        return await fetch(self, block, **options)

    monkeypatch.setattr(Fetcher, "fetch", lacking)


async def pages_of(grid: Grid, name: str) -> list[BlockId]:
    """The root of each catalog that a member's home knows of its owner's."""

    async def look(client: SimulatedClient) -> list[BlockId]:
        contents = await client.files.catalog.contents()
        return [root.id for root in contents.roots.values() if root is not None]

    return await grid.run(name, look)


@pytest.mark.parametrize(
    ("names", "copies"),
    [(["ann"], 3), (["ann", "ben"], 3), (["ann", "ben"], 1)],
    ids=["alone", "too few nodes", "as many nodes as it takes"],
)
def test_many_puts_and_removals_leave_a_few_claims(names: list[str], copies: int) -> None:
    async def main(world: World) -> None:
        grid = Grid(world, names, copies=copies)
        await grid.gather()
        await put_and_remove(grid, ROUNDS)
        await asyncio.sleep(10)
        for name in names:
            await grid.cut_power(name)
        for name in names:
            assert 1 <= len(await claims_at(grid, name)) <= 3, name

    simulate(main, 1)


def test_what_was_kept_while_a_holder_was_away_goes_when_it_is_back() -> None:
    async def main(world: World) -> None:
        grid = Grid(world, ["ann", "ben", "cat"], copies=2)
        await grid.gather()
        await grid.put("ann", {"sea": b"salt"})
        await grid.cut_power("ben")
        await put_and_remove(grid, ROUNDS)
        await asyncio.sleep(10)
        for name in ("ann", "cat"):
            await grid.cut_power(name)
            assert len(await claims_at(grid, name)) <= 5, "the file, two trees and what waits for the next head"
        grid.start()
        await grid.wait_connected()
        await grid.wait_replicated("ann", within=60)
        await grid.put("ann", {"song": b"la"})
        await asyncio.sleep(10)
        for name in ("ann", "ben", "cat"):
            await grid.cut_power(name)
            assert len(await claims_at(grid, name)) == 3, "two files and a page"

    simulate(main, 1)


@pytest.mark.parametrize("away", ["ben", "cat"])
def test_the_last_complete_catalog_can_be_read_after_any_number_of_incomplete_ones(
    away: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The others are told of new heads, and lose their pages; all that is left is what they have."""

    async def main(world: World) -> None:
        grid = Grid(world, ["ann", "ben", "cat"], copies=2)
        await grid.gather()
        await grid.put("ann", {name: world.rng.randbytes(900) for name in ("sand", "sea", "song")})
        of_complete = await kept_by(grid, "ben", "cat")
        await grid.wait_connected()
        await grid.cut_power(away)
        await put_and_remove(grid, 3)
        grid.start(away)  # to be told of all that was released
        await grid.wait_connected()
        await asyncio.sleep(10)
        await grid.cut_power("ann")
        lose_all_but(await kept_by(grid, "ben", "cat") & of_complete, monkeypatch)
        await settle_again(grid, "anew", of="ann", via="ben")
        found = await recovered(grid, "anew")
        assert (found.paths, found.unreadable) == (3, ())
        assert found.fallen_back == (grid.members["ann"].device.node,)
        assert set(await listed(grid, "anew")) == {"sand", "sea", "song"}

    simulate(main, 0)


@pytest.mark.parametrize("step", range(1, 60, 4))
def test_a_home_that_burns_at_any_step_leaves_a_catalog_that_can_be_read(
    step: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Where Ben was away for some heads, and is back for the one that makes up for them."""

    async def main(world: World) -> None:
        grid = Grid(world, ["ann", "ben", "cat"], copies=2)
        await grid.gather()
        await grid.put("ann", {"sea": world.rng.randbytes(900)})
        await grid.cut_power("ben")
        await put_and_remove(grid, 2)
        grid.start("ben")
        await grid.wait_connected()
        ann = grid.host("ann")
        ann.fail_power_after(step)
        await grid.attempt("ann", lambda client: client.put({"song": b"la"}))
        if ann.running:
            ann.power_off()
        await ann.ended()
        await asyncio.sleep(10)
        lose_all_but(await kept_by(grid, "ben", "cat"), monkeypatch)
        await settle_again(grid, "anew", of="ann", via="ben")
        found: Recovered = await recovered(grid, "anew")
        assert (found.unreadable, found.behind) == ((), ())
        assert {"sea"} <= set(await listed(grid, "anew")) <= {"sea", "song"}

    simulate(main, step)


@pytest.mark.parametrize("step", range(1, 30, 2))
def test_a_power_failure_at_any_step_takes_no_page_from_a_home_that_is_alone(
    step: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def main(world: World) -> None:
        grid = Grid(world, ["ann"], copies=3)
        await grid.gather()
        await grid.put("ann", {"sea": b"salt"})
        await put_and_remove(grid, 1)
        ann = grid.host("ann")
        ann.fail_power_after(step)
        await grid.attempt("ann", lambda client: client.put({"song": b"la"}))
        if ann.running:
            ann.power_off()
        await ann.ended()
        grid.start("ann")
        await grid.wait_connected()
        await grid.put("ann", {"tune": b"la la"})
        await asyncio.sleep(10)
        kept = await kept_by(grid, "ann")
        lose_all_but(kept, monkeypatch)
        assert {"sea", "tune"} <= set(await listed(grid, "ann")) <= {"sea", "song", "tune"}
        await grid.cut_power("ann")
        assert len(await claims_at(grid, "ann")) <= 6, "three files, two pages, and one of a command that was killed"

    simulate(main, step)
