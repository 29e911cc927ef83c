"""Friends whose commands go through `capsa.api`."""

from __future__ import annotations

import asyncio
from contextlib import suppress
from functools import partial

import pytest
from msgspec.structs import replace

from capsa.api.copies.offload import offload
from capsa.api.files.remove import remove
from capsa.api.members.roster import ask_members
from capsa.client.scan.jobs import Job, PutOptions
from capsa.core.ids import format_id
from capsa.errors import CapsaError
from capsa.testing.world.homes import connect, create_data_directory
from capsa.testing.world.members import TIMING, Content, Grid
from capsa.testing.world.world import simulate

LARGE = 140_000
"""Can be offloaded."""
QUICK = replace(TIMING, tick=4.0, sync=15.0, announce=20.0, replicate=10.0, collect=100.0)


class Friends:
    """Simulated members, at whose homes the functions of the API run."""

    def __init__(self, world, folder, names, copies, bare):
        self.world, self.folder, self.homes = world, folder, {}
        self.grid = Grid(world, names.split(), copies=copies, bare=bare.split())
        for name in names.split():
            self.grid.change(name, timing=QUICK)

    async def at(self, name, work, *arguments, **options):
        """What a function returns at a home, or the list of what it yields; raises what it raises."""
        if name not in self.homes:
            self.homes[name] = create_data_directory(self.grid, name, self.folder / name)

        async def main(client):
            connection = await connect(client, self.homes[name], self.grid.members[name].keys, client.host.clock)
            running = work(connection, *arguments, **options)
            return [one async for one in running] if hasattr(running, "__aiter__") else await running

        if isinstance(outcome := await self.grid.attempt(name, main), CapsaError):
            raise outcome
        return outcome

    async def put(self, name, path, size=LARGE, *, data=None, **options):
        data = data or self.world.rng.randbytes(size)
        job = Job(path, partial(Content, data), len(data))
        [stored] = await self.at(name, lambda home: home.files().put([job], PutOptions(**options)))
        assert stored.error is None
        return data

    async def offload(self, name, *paths):
        assert all(one.offloaded for one in await self.at(name, offload, paths))

    async def remove(self, name, path):
        await self.at(name, remove, path, version=None, recursive=False, expected=None)

    async def can_read(self, name, path):
        """Whether all versions of a key can be read."""

        class Nowhere:
            write = staticmethod(len)

        async def read(home):
            for version in (await (await home.contents()).look_up(path)).versions:
                await home.reader().read(await home.reader().open(version.cap), Nowhere())
                yield version

        with suppress(CapsaError):
            return bool(await self.at(name, read))
        return False

    async def add(self, name, *, of, **settings):
        """Start another computer of an owner."""
        self.grid.add(self.grid.new_device(name, of=of, via="ben"))
        self.grid.change(name, timing=QUICK, **settings)
        self.grid.start(name)
        await self.grid.wait_connected(name, "ben")
        await asyncio.sleep(20)

    async def switch_off(self, name):
        await self.grid.cut_power(name)
        await asyncio.sleep(60)

    def node(self, name):
        return format_id(self.grid.members[name].device.node)

    async def members(self):
        return [one.name for one in await self.at("ann", ask_members)]


@pytest.fixture
def among(tmp_path):
    """Runs the function that it decorates in a network of these members."""

    def run(names, *, copies=1, bare=""):
        def decorate(story):
            async def main(world):
                friends = Friends(world, tmp_path, names, copies, bare)
                await friends.grid.gather()
                await story(friends)

            simulate(main, 0)

        return decorate

    return run
