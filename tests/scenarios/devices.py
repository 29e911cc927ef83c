"""Add computers to an owner, and compare what they list."""

from __future__ import annotations

import asyncio

from capsa.client.catalog.current import Owner
from capsa.client.catalog.recovery import Recovered, recover
from capsa.testing.world.members import Circle, SimulatedClient


async def listed(circle: Circle, name: str) -> dict[str, list[bytes]]:
    """What a device lists: the contents of each key's versions, the current one first."""

    async def work(client: SimulatedClient) -> dict[str, list[bytes]]:
        contents = await client.files.catalog.contents()
        views = [view async for view in contents.scan()]
        return {view.path: [await client.get(version.cap) for version in view.versions] for view in views}

    return await circle.run(name, work)


async def agree(circle: Circle, *names: str) -> dict[str, list[bytes]]:
    """Wait until these devices list the same; what that is."""
    async with asyncio.timeout(120):
        while True:
            lists = [await listed(circle, name) for name in names]
            if all(one == lists[0] for one in lists):
                return lists[0]
            await asyncio.sleep(1)


async def recovered(circle: Circle, name: str) -> Recovered:
    """Ask everybody, as the command does."""
    member = circle.members[name]

    async def work(client: SimulatedClient) -> Recovered:
        return await recover(client.link, Owner(member.keys, circle.network, member.device.node, 2))

    return await circle.run(name, work)


async def settle_again(circle: Circle, name: str, *, of: str, via: str, **settings: object) -> None:
    """A new device of an owner comes in; `settings` are those of its node that are not as usual."""
    circle.add(circle.another(name, of=of, via=via))
    circle.change(name, **settings)
    circle.start(name)
    await circle.met(name, via)


def only(added: dict[str, bytes]) -> dict[str, list[bytes]]:
    return {path: [content] for path, content in sorted(added.items())}
