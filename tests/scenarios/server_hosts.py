"""A simulated cluster of servers that have the timeouts of real nodes."""

from __future__ import annotations

import asyncio
from functools import partial

from capsa.api.files.put import write
from capsa.api.files.remove import remove
from capsa.client.scan.jobs import Job, PutOptions, ignore_progress
from capsa.node.settings import Timing
from capsa.testing.swarm.servers.cluster import SMALL_CAPACITY, Servers
from capsa.testing.world.members import Content
from capsa.testing.world.world import simulate

OPTIONS = PutOptions(new_version=True, needs_holder=True)


class Hosts(Servers):
    """Servers with the timeouts of real nodes, on which programs write as through S3."""

    def in_queue_order(self):
        """Return the hosts, beginning with the one that keeps the queue of turns."""
        return sorted(self.homes, key=lambda home: self.grid.members[home].device.node)

    async def write(self, home, path, size=100):
        """Store an object, and return its number of copies."""
        data = self.world.rng.randbytes(size)
        file = await self.command(home, lambda connection: write(connection, path, data, OPTIONS, ignore_progress))
        return file.copies.durable

    async def put(self, home, path, size=2_500_000):
        """Store a file that is uploaded before it is claimed, as the parts of a multipart upload are."""
        data = self.world.rng.randbytes(size)

        async def put(connection):
            files = connection.files()
            files.catalog.needs_holder = True
            return [one async for one in files.put([Job(path, partial(Content, data), size)], OPTIONS)]

        [stored] = await self.command(home, put)
        assert stored.error is None
        return stored.durable

    async def write_and_delete(self, home, path):
        await self.write(home, path)
        await self.command(home, partial(remove, path=path, version=None, recursive=False, expected=None))

    async def read_all(self, home, path):
        for writer in self.homes:
            await self.grid.get_path(home, f"of {writer}")


def run_on_hosts(scratch, names="a b c", *, copies=2):
    """Return a decorator that runs its function in a new cluster."""

    def decorate(story):
        async def main(world):
            hosts = Hosts(world, names.split(), copies, scratch)
            for home in hosts.homes:
                hosts.grid.change(home, timing=Timing(), is_server=True, capacity=SMALL_CAPACITY)
            await hosts.gather()
            await asyncio.sleep(5)
            await story(hosts)

        simulate(main, 0)

    return decorate
