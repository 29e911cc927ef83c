"""Create, unpin and share snapshots, under a lock that admits one command at a time."""

from __future__ import annotations

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

from capsa.api.home.connection import CommandContext
from capsa.api.snapshots.borrowed import require_separate_copy
from capsa.api.snapshots.listing import Snapshot, check_snapshot, find_candidates, find_snapshots
from capsa.api.snapshots.notes import StateFiles, named_lock
from capsa.client.listings.snapshots import StoredSnapshot
from capsa.client.snapshots.maker import SnapshotService
from capsa.core.files.caps import format_cap
from capsa.core.files.names import nothing_under
from capsa.core.files.restore_paths import Selection
from capsa.core.members.statements import check_name
from capsa.core.snapshots.record import SHARED
from capsa.core.snapshots.runs import PINNED
from capsa.core.snapshots.selector import check_snapshot_name, means_now, select_snapshots, shows


@asynccontextmanager
async def snapshot_service(connection: CommandContext) -> AsyncIterator[SnapshotService]:
    """Take the data directory's snapshot lock, and yield the service that creates and forgets snapshots."""
    async with named_lock(connection.home.root):
        revoked = (await connection.roster()).revoked_devices(connection.home.owner)
        yield SnapshotService(connection.files(), StateFiles(connection.home.root), is_gone=revoked.__contains__)


async def make_snapshot(
    connection: CommandContext, prefix: str = "", name: str = "", *, maybe_empty: bool = False
) -> Snapshot:
    """Create a snapshot of a stored folder, or of all files if the prefix is empty.

    Raises `NotFoundError` if nothing is stored there, since the path may be mistyped. `maybe_empty` turns that check
    off.
    """
    contents = await connection.contents()
    path = await contents.spelling(Selection.spellings(prefix or "."))
    if path and not maybe_empty and not ((await contents.look_up(path)).versions or await contents.is_folder(path)):
        raise nothing_under(path)
    check_name(name)
    check_snapshot_name(name)
    async with snapshot_service(connection) as service:
        made = await service.make(path, name)
        await require_separate_copy(connection, path, made.id)
        return await check_snapshot(connection, Snapshot.of(made))


async def find_own_pins(connection: CommandContext, path: str) -> list[StoredSnapshot]:
    """Return this computer's pinned snapshots of a folder and its subfolders. An empty path means all folders."""
    pinned = [
        one for one in await find_snapshots(connection) if (one.name, one.device) == (PINNED, connection.home.node)
    ]
    return [one for one in pinned if not path or f"{one.prefix}/".startswith(f"{path}/")]


async def unpin(connection: CommandContext, path: str) -> None:
    """Unpin this computer's snapshots of a folder and its subfolders, so that the keep rules may forget them."""
    if pinned := await find_own_pins(connection, path):
        async with snapshot_service(connection) as service:
            await service.rename(pinned, "")


async def share_folder(connection: CommandContext, path: str, when: str | None = None) -> str:
    """Return a cap (read capability) for a stored folder, as it is now or as it was at a given time.

    The cap refers to a snapshot of only this folder, and works as long as that snapshot exists. The snapshot has a
    name, so keep rules do not forget it.
    """
    async with snapshot_service(connection) as service:
        earlier = None
        if when is not None and not means_now(when):
            showing = [one for one in await find_candidates(connection, when) if shows(one, path)]
            earlier = select_snapshots(when, showing, path, connection.clock.now())[-1]
        if earlier is None or (earlier.prefix, earlier.name) != (path, SHARED):
            earlier = await service.make(path, SHARED, earlier)
        await require_separate_copy(connection, path, earlier.id)
    return format_cap(earlier.entry.cap)
