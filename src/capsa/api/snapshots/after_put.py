"""What follows a put of folders, if that is wanted: a snapshot of them, and a view without what is gone."""

from __future__ import annotations

from collections.abc import AsyncIterator
from contextlib import suppress

from capsa.api.files.mirror import Mirror
from capsa.api.files.sources import PutSources
from capsa.api.home.connection import HomeConnection
from capsa.api.results import FailedFile, RemovedFile, removal_result
from capsa.api.snapshots.create import make_snapshot
from capsa.api.snapshots.listing import Snapshot, find_snapshots
from capsa.core.files.mirror import MirrorLimit
from capsa.errors import CapsaError, NotFoundError, UnreachableError


async def finish_put(
    connection: HomeConnection,
    sources: PutSources,
    *,
    snapshot: bool = False,
    mirror: MirrorLimit | None = None,
    dry_run: bool = False,
) -> AsyncIterator[Snapshot | RemovedFile | FailedFile]:
    """Yield each snapshot that is made, and each key that is taken out of the view, as `Mirror.carry_out` does.

    There is one before anything goes, and with `snapshot` one of what is left: so each shows what the folder held.
    Raises as `Mirror.carry_out`; the snapshot is made all the same. A `dry_run` only yields the keys.
    """
    made: list[Snapshot] = []
    reported = gone = 0
    failure: CapsaError | None = None

    async def make() -> None:
        known = {one.prefix for one in await find_snapshots(connection)}
        for key in sources.keys:
            with suppress(NotFoundError):  # nothing was ever stored there, as of a folder that is mistyped
                made.append(await make_snapshot(connection, key, maybe_empty=key in known))

    async def be_whole() -> None:
        await make()
        if any(one.lacking for one in made):
            raise UnreachableError("Not all files have their copies.", "Run 'capsa wait', and then this command again.")

    if mirror is not None:
        try:
            folders = Mirror(connection.files(), sources, mirror)
            async for removed in folders.preview() if dry_run else folders.carry_out(be_whole):
                for one in made[reported:]:
                    yield one
                reported = len(made)
                gone += removed.error is None
                yield removal_result(removed)
        except CapsaError as error:
            failure = error
    if snapshot and not dry_run and (gone or not made):
        await make()
    for one in made[reported:]:
        yield one
    if failure is not None:
        raise failure
