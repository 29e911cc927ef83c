"""A household whose laptop leaves with a catalog that no other node has."""

from __future__ import annotations

from capsa.client.members import publish
from capsa.client.snapshots.maker import SnapshotService
from capsa.core.members.statements import revoke
from capsa.testing.world.members import SHAPE, Circle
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
    circle = Circle(world, ["ann", "ben"], bare=["ann"], copies=1)
    await circle.gather()
    await settle_again(circle, "laptop", of="ann", via="ben", capacity=0)
    await circle.met()
    await circle.put("ann", {"thesis": b"thesis" * 500})
    await circle.put("laptop", earlier or {"early": b"early"})
    await restart(circle, "ben", capacity=0)
    return circle


async def restart(circle, name, **settings):
    await circle.host(name).stop()
    circle.change(name, **settings)
    circle.start(name)
    await circle.met()


async def seen(circle, name="ann"):
    """The keys that a home lists, and the computers that it names."""

    async def look(client):
        contents = await client.files.catalog.contents()
        return {view.path async for view in contents.scan()}, [gap.name for gap in client.link.gaps.since()]

    return await circle.run(name, look)


async def revoke_laptop(circle):
    subject = circle.members["laptop"].device.node
    statement = revoke(circle.members["ann"].keys.signing, circle.network, subject=subject, created=int(START))
    await circle.run("ann", lambda client: publish(client.link, [statement]))


async def leave_with_note(circle):
    await circle.put("laptop", {"note": b"note"})
    await circle.cut_power("laptop")
