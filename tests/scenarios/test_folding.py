"""A silent device's catalog is taken over by a living one: the same is listed, from fewer catalogs."""

from __future__ import annotations

import asyncio

import pytest

from capsa.core.catalog import folds
from capsa.core.catalog.heads import Head
from capsa.core.control import commands as c
from capsa.testing.world.members import Circle, SimulatedClient
from capsa.testing.world.world import World, simulate
from tests.scenarios.devices import listed, only, recovered, settle_again

NAMES = ["ann", "ben", "cat"]


async def read_of(circle: Circle, name: str) -> list[str]:
    """The devices whose catalogs a home reads."""

    async def work(client: SimulatedClient) -> list[str]:
        heads = (await client.link.ask(c.Heads(), c.HeadsReply)).heads
        devices = {member.device.node: host for host, member in circle.members.items()}
        return sorted(devices[Head.parse(head, circle.network).device] for head in heads)

    return await circle.run(name, work)


@pytest.fixture(autouse=True)
def _every_device_counts_as_silent(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(folds, "SILENT_SECONDS", -(10**9))


@pytest.mark.full
def test_a_lost_devices_catalog_is_taken_over_and_one_that_speaks_again_is_read_again() -> None:
    async def main(world: World) -> None:
        circle = Circle(world, NAMES, copies=1)
        await circle.gather()
        files = {f"folder/{number}": world.chance.randbytes(40) for number in range(5)}
        await circle.put("ann", files)
        await settle_again(circle, "anew", of="ann", via="ben")
        assert await read_of(circle, "anew") == ["ann"]
        await circle.cut_power("ann")
        files["new"] = b"from the new one"
        await circle.put("anew", {"new": files["new"]})
        assert await read_of(circle, "anew") == ["anew"]
        assert await listed(circle, "anew") == only(files)
        await circle.cut_power("anew")
        circle.start("anew")
        assert await read_of(circle, "anew") == ["anew"], "it is known after a power cut, too"
        assert await listed(circle, "anew") == only(files)
        circle.start("ann")
        await circle.met("ann", "ben", "anew")
        files["back"] = b"from the old one"
        await circle.put("ann", {"back": files["back"]})
        assert await read_of(circle, "anew") == ["anew", "ann"]
        assert await listed(circle, "anew") == await listed(circle, "ann") == only(files)
        await settle_again(circle, "third", of="ann", via="ben")
        assert (await recovered(circle, "third")).paths == len(files)

    simulate(main, 0)


@pytest.mark.full
@pytest.mark.parametrize("seed", range(6))
def test_nothing_is_missing_after_a_power_cut_at_any_moment(seed: int) -> None:
    async def main(world: World) -> None:
        circle = Circle(world, NAMES, copies=1)
        await circle.gather()
        files = {f"folder/{number}": world.chance.randbytes(40) for number in range(5)}
        await circle.put("ann", files)
        await settle_again(circle, "anew", of="ann", via="ben")
        for number in range(4):
            content = {f"new/{number}": b"%d" % number}

            async def put(client: SimulatedClient, content: dict[str, bytes] = content) -> None:
                await client.put(content)

            circle.command("anew", put, failed=lambda error: None)
            await asyncio.sleep(world.chance.random() * 0.5)
            await circle.cut_power("anew")
            circle.start("anew")
            await circle.met("anew", "ben")
            there = await listed(circle, "anew")
            assert there.items() >= only(files).items()
            await circle.put("anew", content)
            files |= content
            assert await listed(circle, "anew") == only(files)

    simulate(main, seed)
