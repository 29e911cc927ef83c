"""A simulated network that soon replaces the copies of absent members."""

from __future__ import annotations

import asyncio
from collections import Counter

from msgspec.structs import replace

from capsa.core.control.status import Holders
from capsa.core.ids import BlockId
from capsa.testing.swarm.disk_records import DiskRecords
from capsa.testing.swarm.promises import Promises
from capsa.testing.world.members import TIMING, Grid
from capsa.testing.world.world import Host, World

NAMES = ["ann", "ben", "cat", "dan", "eve", "fay", "gus", "hal"]
REPAIR_AFTER = 60.0
QUICK = replace(TIMING, repair_after=REPAIR_AFTER, confirm=120.0, tick=4.0, sync=15.0, announce=20.0, replicate=10.0)
REPAIRED_SECONDS = 1200.0


class Members:
    """A network in which files were put, and what lies on its disks."""

    def __init__(self, world: World, names: list[str], *, copies: int = 3, repair_after: float = REPAIR_AFTER) -> None:
        self.world = world
        self.grid = Grid(world, names, copies=copies)
        self.here = list(names)
        self.copies = copies
        for name in names:
            self.grid.change(name, timing=replace(QUICK, repair_after=repair_after))
        self.disk_records = DiskRecords()
        self.excused = set[str]()
        """Whose word is not taken for a copy."""
        self.promises = Promises(self.grid.network, self._hosts, self.excused, self.disk_records)
        self.grid.observer = self.promises
        self.sent = Counter[tuple[str, str]]()
        world.network.tap = self._count

    def _count(self, source: str, target: str, data: bytes) -> None:
        self.sent[source, target] += len(data)

    def _hosts(self) -> list[Host]:
        return [self.grid.host(name) for name in self.here]

    async def put(self, name: str, folder: str = "first", files: int = 6) -> None:
        rng = self.world.rng
        contents = {f"{folder}/{number}": rng.randbytes(rng.choice([600, 5_000, 20_000])) for number in range(files)}
        stored = await self.grid.put(name, contents)
        assert {one.durable for one in stored.values()} == {min(self.copies, len(self.here) - 1) + 1}

    async def leave(self, name: str) -> None:
        """A machine is gone for good, without a word."""
        await self.grid.cut_power(name)
        self.here.remove(name)

    def counts(self) -> dict[bytes, int]:
        """On how many disks of those who are left each block lies."""
        disks = [self.disk_records.records(host) for host in self._hosts()]
        return {block: sum(block in disk for disk in disks) for block in self.promises.blocks}

    async def claimed(self) -> Counter[BlockId]:
        """How many of the nodes that run say that they hold each block, whatever still lies in their segments."""
        blocks, counts = sorted(self.promises.blocks), Counter[BlockId]()
        ask = Holders(tuple(map(BlockId, blocks)), here_only=True)
        for name in self.here:
            reply = await self.grid.run(name, lambda client: client.link.ask(ask))
            counts.update(BlockId(blocks[index]) for line in reply.nodes for index in line.indexes)
        return counts

    def blocks_bytes(self) -> int:
        """Bytes in other nodes' traffic."""
        return sum(size for (source, target), size in self.sent.items() if "command" not in source + target)

    async def repaired(self) -> None:
        """Wait until all has as many copies as there were, or as there are members."""
        wanted = min(self.copies + 1, len(self.here))
        async with asyncio.timeout(REPAIRED_SECONDS):
            while min(self.counts().values()) < wanted:  # noqa: ASYNC110 (disks tell nobody)
                await asyncio.sleep(5)
