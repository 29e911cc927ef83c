"""Files that were removed, and that snapshots still show."""

from __future__ import annotations

from collections.abc import Sequence

from msgspec import Struct

from capsa.api.home.connection import HomeConnection
from capsa.api.snapshots.create import snapshot_service
from capsa.api.snapshots.listing import find_snapshots
from capsa.client.snapshots.lookup import StoredSnapshot, open_snapshot
from capsa.core.catalog.pages import Page
from capsa.core.catalog.scan import KeyRange
from capsa.core.ids import BlockId
from capsa.core.snapshots.layers import ranges_of


class ShownKeys(Struct, frozen=True):
    """The snapshots that show some keys: those of this computer, and those that another one made, the oldest first."""

    own: list[StoredSnapshot]
    others: list[StoredSnapshot]


def ranges_for(keys: Sequence[str], prefixes: Sequence[str]) -> list[KeyRange]:
    """Return the range of each key, and all that lies in these folders."""
    return [*map(KeyRange.only, keys), *(keys for prefix in prefixes for keys in ranges_of(prefix))]


async def find_showing(connection: HomeConnection, ranges: Sequence[KeyRange]) -> ShownKeys:
    """Return the snapshots that show any file in these ranges."""
    pages: dict[BlockId, Page] = {}
    found = ShownKeys([], [])
    for snapshot in await find_snapshots(connection):
        contents = open_snapshot(connection.link, snapshot, pages)
        for keys in ranges:
            if await contents.views(keys, 1):
                (found.own if snapshot.device == connection.home.node else found.others).append(snapshot)
                break
    return found


async def take_out(connection: HomeConnection, ranges: Sequence[KeyRange]) -> ShownKeys:
    """Remove files from the snapshots of this computer, and return what showed them."""
    async with snapshot_service(connection) as service:
        showing = await find_showing(connection, ranges)
        if showing.own:
            await service.take_out(ranges, showing.own)
    return showing
