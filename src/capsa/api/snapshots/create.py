"""Make snapshots, one command at a time: to keep a folder, or to share it."""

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
    """Wait until no other command of this home makes or forgets snapshots; yield what does so."""
    async with named_lock(connection.home.root):
        revoked = (await connection.roster()).revoked_devices(connection.home.owner)
        yield SnapshotService(connection.files(), StateFiles(connection.home.root), is_gone=revoked.__contains__)


async def make_snapshot(
    connection: CommandContext, prefix: str = "", name: str = "", *, maybe_empty: bool = False
) -> Snapshot:
    """Make a snapshot of all that is stored under a key, or of everything; return once it is whole.

    Raises `NotFoundError` if nothing is stored there, unless it is `maybe_empty`: the key may be mistyped.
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
    """Return the snapshots that this computer has pinned of a folder and of those in it; without a key, all."""
    pinned = [
        one for one in await find_snapshots(connection) if (one.name, one.device) == (PINNED, connection.home.node)
    ]
    return [one for one in pinned if not path or f"{one.prefix}/".startswith(f"{path}/")]


async def unpin(connection: CommandContext, path: str) -> None:
    """Let the keep rules forget the snapshots that `find_own_pins` returns."""
    if pinned := await find_own_pins(connection, path):
        async with snapshot_service(connection) as service:
            await service.rename(pinned, "")


async def share_folder(connection: CommandContext, path: str, when: str | None = None) -> str:
    """Return a cap of all that is stored under a key, or was at some time: for as long as its snapshot is kept.

    That snapshot shows only this folder, and has a name, so that rules do not forget it.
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
