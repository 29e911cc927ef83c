"""Commands that the tests of simulated servers share."""

from __future__ import annotations

from functools import partial

from capsa.api.members.revoke import revoke
from capsa.client.scan.jobs import PutOptions
from capsa.core.ids import format_id

NEW_VERSION = PutOptions(new_version=True)


async def listed(servers, home):
    async def list_paths(connection):
        return [view.path async for view in (await connection.contents()).scan()]

    return await servers.command(home, list_paths)


async def revoke_at(servers, home, other, **options):
    node = format_id(servers.grid.members[other].device.node)
    return await servers.command(home, partial(revoke, name=node, **options))
