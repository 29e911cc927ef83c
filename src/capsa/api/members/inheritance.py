"""Keep a replacement computer from fetching local copies of backups that are too large for its disk.

This mirrors `--local-copy auto`. Claims do not record that the lost computer kept no local copy, so the new node would
fetch these files, and leave no space to restore them.
"""

from __future__ import annotations

from collections.abc import Container
from typing import Final

from capsa.api.home.connection import CommandContext
from capsa.api.home.node_status import ask_unfinished, status_polls
from capsa.client.batches import abatched
from capsa.client.copies.counts import BATCH_MAX
from capsa.client.listings.snapshots import read_snapshots
from capsa.client.needs.offload import ask_room
from capsa.client.snapshots.series import newest_first
from capsa.core.ids import NodeId

_SEARCH_SECONDS: Final = 600.0


async def drop_large_local_copies(connection: CommandContext, predecessors: Container[NodeId]) -> None:
    """Drop the local copies of replaced computers' largest backups, until the rest fits in half the free space.

    A file is left unchanged if a further member is available to store a copy in place of this computer.
    """
    link, contents = connection.link, await connection.contents()
    room = await ask_room(link)
    snapshots = newest_first(one for one in await read_snapshots(link, contents) if one.run)
    last = {one.prefix: one for one in reversed(snapshots) if one.run and one.run.owns}
    sizes, total = sorted((one.record.size, path) for path, one in last.items() if one.maker in predecessors), 0
    if not (large := [path for size, path in sizes if 2 * (total := total + size) > room.room]):
        return
    # Wait until the node has found the inherited claims, because only their local copies can be dropped.
    async for _ in status_polls(_SEARCH_SECONDS):
        if not (await ask_unfinished(link)).inheriting:
            break
    for path in large:
        views = contents.scan_folder(path)
        paths = (view.path async for view in views if view.current and view.current.copies >= room.takers)
        async for some in abatched(paths, BATCH_MAX):
            await connection.files().dropper.drop_files(some)
