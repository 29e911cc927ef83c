"""Add computers to an owner, and compare what they list."""

from __future__ import annotations

import asyncio

from capsa.client.catalog.current import Owner
from capsa.client.catalog.recovery import Recovered, recover
from capsa.testing.world.members import Grid, SimulatedClient


async def listed(grid: Grid, name: str) -> dict[str, list[bytes]]:
    """What a device lists: the contents of each key's versions, the current one first."""

    async def work(client: SimulatedClient) -> dict[str, list[bytes]]:
        contents = await client.files.catalog.contents()
        views = [view async for view in contents.scan()]
        return {view.path: [await client.get(version.cap) for version in view.versions] for view in views}

    return await grid.run(name, work)


async def agree(grid: Grid, *names: str) -> dict[str, list[bytes]]:
    """Wait until these devices list the same; what that is."""
    async with asyncio.timeout(120):
        while True:
            lists = [await listed(grid, name) for name in names]
            if all(one == lists[0] for one in lists):
                return lists[0]
            await asyncio.sleep(1)


async def recovered(grid: Grid, name: str) -> Recovered:
    """Ask everybody, as the command does."""
    member = grid.members[name]

    async def work(client: SimulatedClient) -> Recovered:
        return await recover(client.link, Owner(member.keys, grid.network, member.device.node, 2))

    return await grid.run(name, work)


async def settle_again(grid: Grid, name: str, *, of: str, via: str, **settings: object) -> None:
    """A new device of an owner comes in; `settings` are those of its node that are not as usual."""
    grid.add(grid.new_device(name, of=of, via=via))
    grid.change(name, **settings)
    grid.start(name)
    await grid.wait_connected(name, via)


def only(added: dict[str, bytes]) -> dict[str, list[bytes]]:
    return {path: [content] for path, content in sorted(added.items())}
