"""An owner whose files are destroyed by a thief with the open keys."""

from __future__ import annotations

import asyncio

from msgspec.structs import replace

from capsa.client.catalog.versions import number_versions
from capsa.client.listings.snapshots import open_snapshot, read_snapshots
from capsa.client.scan.jobs import PutOptions, Stored, ignore_progress
from capsa.client.snapshots.maker import SnapshotService
from capsa.client.snapshots.revival import Revival
from capsa.client.snapshots.rewind import read_past, rewind
from capsa.core.catalog.heads import make_head
from capsa.core.catalog.scan import PathRange
from capsa.core.control import commands as c
from capsa.testing.world.members import SHAPE, TIMING, Grid
from capsa.testing.world.world import simulate
from tests.client.snapshots.archives import Notes

BIN, ROUND = 150.0, 30.0
FIRST, SECOND, GONE, NOTE = b"first " * 500, b"second " * 500, b"gone " * 600, b"a note"
GARBAGE = {"docs/thesis": b"#" * 3000, "docs/note": b"###"}
FURTHER = PutOptions(new_version=True)


def snapshots_of(client):
    return SnapshotService(client.files, Notes(), shape=SHAPE)


class Story:
    """Ann keeps two versions of a thesis and two snapshots at Ben's. One file is only in the first of them."""

    def __init__(self, world, names="ann ben", **at_ben):
        self.grid = Grid(world, names.split(), copies=len(names.split()) - 1)
        self.timing = replace(TIMING, tick=4.0, sync=30.0, collect=ROUND, bin=BIN)
        for name in names.split():
            self.grid.change(name, timing=self.timing)
        self.grid.change("ben", **at_ben)
        self.good = 0.0

    async def begin(self):
        async def work(client):
            await client.put({"docs/thesis": FIRST, "docs/note": NOTE, "docs/gone": GONE})
            await snapshots_of(client).make("docs", "monday")
            await client.put({"docs/thesis": SECOND}, FURTHER)
            assert [one.error async for one in client.files.remover.remove(["docs/gone"])] == [None]
            await snapshots_of(client).make("docs", "tuesday")

        await self.grid.gather()
        await self.grid.run("ann", work)
        await asyncio.sleep(5)
        self.good = self.grid.host("ben").clock.now()
        await asyncio.sleep(5)
        return self

    async def ravage(self):
        async def work(client):
            await client.put(GARBAGE, FURTHER)
            service = snapshots_of(client)
            await service.make("docs")
            await service.remove_paths([PathRange.under("docs/")], await self.snapshots(client))
            assert not [one async for one in client.files.remover.remove(list(GARBAGE)) if one.error]
            await service.forget(await self.snapshots(client))
            await client.link.ask(c.EmptyBin())

        await self.grid.run("ann", work)
        await asyncio.sleep(20)

    async def sign_empty_heads(self, count):
        """Sign heads without a catalog, one a second, that say they are from long ago."""

        async def work(client):
            owner = client.files.recorder.owner
            for _ in range(count):
                taken = await client.link.ask(c.TakeHeadLock())
                previous = (await client.files.catalog.contents()).newest[owner.device].ref
                fields = {"root": None, "entries": 0, "complete": previous, "seen": {}, "created": 1, "lamport": 0}
                head = make_head(
                    owner.keys, owner.network, device=owner.device, sequence=taken.sequence, previous=previous, **fields
                )
                await client.link.ask(c.PublishHead(head.signed, (), True))
                await asyncio.sleep(1)

        await self.grid.run("ann", work)

    async def replace_computer(self):
        await self.grid.cut_power("ann")
        self.grid.add(self.grid.new_device("new", of="ann", via="ben"))
        self.grid.change("new", timing=self.timing)
        self.grid.start("new")
        await self.grid.wait_connected("new", "ben")

    def going_back(self, folder="", **how):
        async def work(client):
            files = client.files
            past, lacking = await read_past(client.link, files.recorder.owner, self.good, **how)
            if lacking:
                return None
            done = [one async for one in rewind(files, past, folder, ignore_progress)]
            return done + [one async for one in Revival(files, snapshots_of(client), ignore_progress).run(past, folder)]

        return work

    async def go_back(self, name, folder=""):
        done = await self.grid.run(name, self.going_back(folder))
        assert not [one.error for one in done if isinstance(one, Stored) and one.error]
        return done

    async def snapshots(self, client):
        return await read_snapshots(client.link, await client.files.catalog.contents())

    async def read(self, name):
        """Return all versions with their numbers, and what each snapshot shows."""

        async def work(client):
            versions = {
                view.path: [(one.number, await client.get(one.version.cap)) for one in number_versions(view)]
                async for view in (await client.files.catalog.contents()).scan()
            }
            snapshots = []
            for one in await self.snapshots(client):
                views = open_snapshot(client.link, one).scan()
                snapshots.append((one.name, {view.path: await client.get(view.current.cap) async for view in views}))
            return versions, snapshots

        return await self.grid.run(name, work)

    async def lasts(self, name):
        """Return what Ben alone still has of it when all bins are empty."""
        await asyncio.sleep(BIN + 3 * ROUND)
        await self.grid.cut_power(name)
        self.grid.add(self.grid.new_device("third", of="ann", via="ben"))
        self.grid.start("third")
        await self.grid.wait_connected("third", "ben")
        return await self.read("third")


def story(test):
    def run():
        simulate(test, seed=1)

    run.__name__, run.__doc__ = test.__name__, test.__doc__
    return run
