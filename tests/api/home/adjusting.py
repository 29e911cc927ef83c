"""Change the settings of a running node, and wait for its copies."""

from __future__ import annotations

from capsa.api.home.adjustments import adjust_node, paused_until
from capsa.api.home.connection import connect_home
from tests.node.network import until


async def adjust(root, **changes):
    async with connect_home(root) as connection:
        await adjust_node(connection, **changes)
        return await paused_until(connection)


async def complete(client):
    async def lacks_none():
        return not (await client.status()).underreplicated

    await until(lacks_none)
