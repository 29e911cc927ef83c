"""A simulated network in which one node's store is a bucket."""

from __future__ import annotations

from dataclasses import replace
from functools import partial

from capsa.core.control.status import Status
from capsa.node.app import Node
from capsa.testing.world.bucket import SimBucket
from capsa.testing.world.world import simulate
from tests.scenarios.departures import Members
from tests.stores.bucket.steps import HOUR


class Friends:
    """Ann, Ben and the node `cloud`; each file has a copy at both others."""

    def __init__(self, world):
        self.world, self.bucket, self.files = world, SimBucket(latency_s=0.05), {}
        members = Members(world, ["cloud", "ann", "ben"], copies=2, repair_after=12 * HOUR)
        self.grid, self.promises = members.grid, members.promises
        members.excused.add("cloud")  # its copies are on no disk
        self.grid.add(replace(self.grid.members["cloud"], make_node=partial(Node, bucket=self.bucket)))

    async def put(self, path, size=60_000):
        """Store a file of Ann's; remember it if all confirmed it."""
        data = self.world.rng.randbytes(size)
        stored = (await self.grid.put("ann", {path: data}))[path]
        if stored.durable == 3:
            self.files[stored.cap] = data
        return stored.durable

    async def status(self, name):
        return await self.grid.run(name, lambda client: client.link.ask(Status()))

    async def check_bucket_alone(self):
        for name in self.grid.members:
            await self.grid.cut_power(name)
        self.grid.host("cloud").disk.replace("store")
        self.grid.start("cloud")
        assert self.files and {cap: await self.grid.get("cloud", cap) for cap in self.files} == self.files


def scenario(main, seed=0):
    async def gathered(world):
        friends = Friends(world)
        await friends.grid.gather()
        assert await friends.put("first") == 3
        await main(friends)
        await friends.check_bucket_alone()

    simulate(gathered, seed)
