"""A household whose laptop leaves with a catalog that no other node has."""

from __future__ import annotations

from capsa.client.members import publish
from capsa.client.snapshots.maker import SnapshotService
from capsa.core.members.statements import revoke
from capsa.testing.world.members import SHAPE, Grid
from capsa.testing.world.sources import START
from tests.scenarios.devices import settle_again


class Notes(dict):
    def read(self, name):
        return self.get(name, b"")

    def write(self, name, note):
        self[name] = note


def snapshots_of(client):
    return SnapshotService(client.files, Notes(), shape=SHAPE)


async def household(world, earlier=None):
    """Ann's desktop and her laptop have stored a file each at Ben's, who takes nothing more after that."""
    grid = Grid(world, ["ann", "ben"], bare=["ann"], copies=1)
    await grid.gather()
    await settle_again(grid, "laptop", of="ann", via="ben", capacity=0)
    await grid.wait_connected()
    await grid.put("ann", {"thesis": b"thesis" * 500})
    await grid.put("laptop", earlier or {"early": b"early"})
    await restart(grid, "ben", capacity=0)
    return grid


async def restart(grid, name, **settings):
    await grid.host(name).stop()
    grid.change(name, **settings)
    grid.start(name)
    await grid.wait_connected()


async def seen(grid, name="ann"):
    """The keys that a home lists, and the computers that it names."""

    async def look(client):
        contents = await client.files.catalog.contents()
        return {view.path async for view in contents.scan()}, [gap.name for gap in client.link.gaps.since()]

    return await grid.run(name, look)


async def revoke_laptop(grid):
    subject = grid.members["laptop"].device.node
    statement = revoke(grid.members["ann"].keys.signing, grid.network, subject=subject, created=int(START))
    await grid.run("ann", lambda client: publish(client.link, [statement]))


async def leave_with_note(grid):
    await grid.put("laptop", {"note": b"note"})
    await grid.cut_power("laptop")
