"""A node whose hello lacks a flag of the previous release counts as offline, however long that lasts."""

from __future__ import annotations

import asyncio

import pytest
from msgspec.structs import replace

from capsa.core.control.status import Status
from capsa.node.peer_stack import PeerStack
from capsa.testing.world.members import Grid
from capsa.testing.world.world import simulate


@pytest.fixture
def outdated(monkeypatch):
    """The names of the computers that announce what release 0.5.0 did."""
    names, greet = set(), PeerStack._greet

    def greet_as_outdated(peers, session):
        hello = greet(peers, session)
        if peers.members._config.name not in names:
            return hello
        return replace(hello, features=tuple(set(hello.features) - {"disk-checks", "quorum", "claim-blocks"}))

    monkeypatch.setattr(PeerStack, "_greet", greet_as_outdated)
    return names


async def restart(grid, name):
    await grid.host(name).stop()
    grid.start(name)


async def status_of(grid, name):
    return await grid.run(name, lambda client: client.link.ask(Status()))


@pytest.mark.safety
def test_an_outdated_holder_is_named_keeps_its_blocks_and_counts_again_after_its_upgrade(outdated, caplog):
    async def main(world):
        grid = Grid(world, ["ann", "ben", "cat"], copies=2)
        await grid.gather()
        await grid.put("ann", {"thesis": world.rng.randbytes(20_000)})
        await grid.wait_replicated("ann", within=60)
        blocks = (await status_of(grid, "ben")).blocks

        outdated.add("ben")
        await restart(grid, "ben")
        await asyncio.sleep(30)
        for _ in range(60):
            await asyncio.sleep(1)
            at_anns, at_bens = await status_of(grid, "ann"), await status_of(grid, "ben")
            assert ([one.name for one in at_anns.outdated], at_anns.alive, at_anns.gone) == (["ben"], 1, 1)
            assert not at_anns.shut_out and not at_bens.shut_out
        assert at_bens.blocks == blocks
        assert caplog.text.count("until it is upgraded") == 2, "once at each of the other nodes"

        outdated.clear()
        await restart(grid, "ben")
        await grid.wait_connected()
        await grid.wait_replicated("ann", within=60)
        assert not (await status_of(grid, "ann")).outdated
        assert (await status_of(grid, "ben")).blocks == blocks

    simulate(main, 0)
