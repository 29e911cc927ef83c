"""What is promised, checked by somebody who sees every disk and every wire."""

from __future__ import annotations

import asyncio
import logging
from collections import defaultdict

import pytest

from capsa.client.scan.jobs import Stored
from capsa.testing.world.inspection import copies
from capsa.testing.world.members import Grid, SimulatedClient
from capsa.testing.world.world import World, simulate
from tests.variants import few

NAMES = ["ann", "ben", "cat", "dan"]
CANARY = b"yellow-canary-sings-in-the-mine"


@pytest.mark.gate
@pytest.mark.parametrize("seed", few(range(8)))
def test_at_acknowledgement_every_block_is_on_as_many_disks_as_it_says(seed: int) -> None:
    """The power fails everywhere at that very moment. Some nodes may be cut off before or on the way."""

    async def main(world: World) -> None:
        grid = Grid(world, NAMES)
        await grid.gather()
        content = world.rng.randbytes(world.rng.choice([100, 5_000, 60_000]))
        acknowledged: list[Stored] = []

        async def put(client: SimulatedClient) -> None:
            async for stored in client.put_each({"key": content}):
                acknowledged.append(stored)
                for name in NAMES:
                    grid.host(name).power_off()

        command = grid.command("ann", put)
        if world.rng.random() < 0.5:
            await asyncio.sleep(world.rng.uniform(0, 1))
            world.network.partition(["ann"], world.rng.sample(NAMES[1:], world.rng.randint(1, 3)))
        await command.ended()
        [stored] = acknowledged
        assert stored.error is None
        for name in NAMES:
            await grid.host(name).ended()
        counts = await copies(grid, NAMES)
        assert len(counts) >= stored.blocks
        assert min(counts.values()) >= stored.durable
        world.network.heal()
        grid.start("ann")
        assert await grid.get_path("ann", "key") == content

    simulate(main, seed)


@pytest.mark.full
@pytest.mark.parametrize("seed", range(3))
def test_neither_content_nor_name_is_on_any_wire_or_disk_or_in_any_log(
    seed: int, caplog: pytest.LogCaptureFixture
) -> None:
    caplog.set_level(logging.DEBUG)
    sent: defaultdict[tuple[str, str], bytearray] = defaultdict(bytearray)

    def listen(source: str, target: str, data: bytes) -> None:
        sent[source, target] += data

    async def main(world: World) -> None:
        world.network.tap = listen
        grid = Grid(world, NAMES, bare=["dan"])
        await grid.gather()
        name = CANARY.decode()
        files = {
            f"{name}/small": b"short",
            f"small/{name}": b"short",
            "note": CANARY,
            f"large/{name}.txt": CANARY * 1_000,
        }
        stored = await grid.put("ann", files)
        for stored_path, content in files.items():
            cap = stored[stored_path].cap
            assert cap is not None
            assert await grid.get("dan", cap) == content
            assert await grid.get_path("ann", stored_path) == content
        await world.stop()
        everything = [*map(bytes, sent.values()), caplog.text.encode()]
        for host in world.hosts:
            for path, data in host.disk.contents().items():
                everything += [path.encode(), data]
        assert [data for data in everything if CANARY in data] == []
        assert any(b"ann" in data for data in everything), "nodes' names are no secret: the search finds nothing"

    simulate(main, seed)
