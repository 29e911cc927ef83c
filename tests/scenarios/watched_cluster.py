"""A simulated cluster in which every deletion of a copy is checked at once."""

from __future__ import annotations

import asyncio
import random
from functools import partial

from capsa.api.copies.verification import verify_copies
from capsa.api.health.assessment import assess
from capsa.client.scan.jobs import Job, PutOptions
from capsa.core.claims import ClaimPart, is_page_claim
from capsa.core.control.commands import Commit
from capsa.stores.segments import SegmentStore
from capsa.testing.swarm.servers.cluster import SMALL_CAPACITY, Servers
from capsa.testing.swarm.servers.deletions import DeletionWatch
from capsa.testing.swarm.servers.surplus import LOOK_SECONDS
from capsa.testing.world.members import PAGE_SIZE, Content
from capsa.testing.world.world import simulate

CROWDED = 0.15


class Cluster:
    """Hosts of one owner. A deletion that costs a block a copy fails the test at once."""

    def __init__(self, servers, copies):
        self.servers = servers
        self.grid = servers.grid
        self.watch = DeletionWatch(servers.grid, copies=1 + copies)
        self.files = {}
        self.blocks = set()
        """The blocks with the content of all files."""
        servers.observer = self

    def asked(self, home, message):
        if isinstance(message, Commit):
            listed = ClaimPart.parse(message.part, self.grid.network).blocks
            self.blocks |= {block for block, size, item in listed if size > PAGE_SIZE and not is_page_claim(item.claim)}

    def answered(self, home, message, answer):
        pass

    async def put(self, home, path, *, like="", size=3_072):
        data = random.Random(like or path).randbytes(size)
        job = Job(path, partial(Content, data), len(data), repeatable=True)

        async def put(client):
            return [stored.error async for stored in client.files.put([job], PutOptions())]

        assert await self.grid.run(home, put) == [None]
        self.files[path] = data

    async def add(self, **settings):
        home = self.servers.add_host(via=self.servers.groups[0][0])
        self.grid.change(home, **settings)
        self.watch.watch(home)
        await self.servers.settle()
        return home

    def crowd(self, *homes):
        for home in homes:
            self.servers.set_free_space(home, CROWDED)

    def held_by(self, home):
        return self.blocks & self.watch.stored[home]

    def holders(self):
        """The sets of hosts that have a block, as texts such as `n1 n2`."""
        return {" ".join(sorted(self.watch.holders(block))) for block in self.blocks}

    async def check_files(self, home):
        await self.servers.catch_up()
        for path, data in self.files.items():
            assert await self.grid.get_path(home, path) == data
        assert not (await self.servers.command(home, verify_copies)).lacking

    async def health(self, home):
        return (await self.servers.command(home, lambda connection: assess(connection, None))).health_status


def run_in_cluster(scratch, story, *, hosts=2, copies=1, zones=(), repairs_soon=False, **settings):
    """Run a story in a new cluster, whose nodes all have the given settings."""

    async def main(world):
        homes = [f"n{number + 1}" for number in range(len(zones) or hosts)]
        servers = Servers(world, homes, copies, scratch, repairs_soon=repairs_soon)
        cluster = Cluster(servers, copies)
        for home, zone in zip(servers.homes, zones or [""] * hosts, strict=True):
            servers.grid.change(home, **{"capacity": SMALL_CAPACITY, "zone": zone} | settings)
            servers.change_timing(home, surplus=LOOK_SECONDS)
            cluster.watch.watch(home)
        await servers.gather()
        await story(cluster, servers)

    simulate(main, 1)


def delay_deletions(monkeypatch):
    """Let twenty seconds pass between the proofs and each deletion, so that the hosts' attempts overlap."""

    async def give_up(store, blocks, *more, give_up=SegmentStore.give_up):
        await asyncio.sleep(20 if blocks else 0)
        await give_up(store, blocks, *more)

    monkeypatch.setattr(SegmentStore, "give_up", give_up)
