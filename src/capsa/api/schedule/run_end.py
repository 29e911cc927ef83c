"""End a round: a snapshot of the folder, and a current view without what is gone from it."""

from __future__ import annotations

from collections.abc import Collection
from typing import Final

from msgspec.structs import replace

from capsa.api.catalog.entries import wait_for_copies
from capsa.api.files.sources import PutSources
from capsa.api.home.connection import HomeConnection
from capsa.api.snapshots.after_put import finish_put
from capsa.api.snapshots.operations import Snapshot
from capsa.core.files.mirror import MirrorLimit
from capsa.core.schedule import Run
from capsa.errors import CapsaError

_COPIES_S: Final = 120.0
"""How long to wait for the copies of what was just stored: a snapshot is made in any case, but without them nothing is
taken out of the view."""


async def finish_round(
    connection: HomeConnection,
    sources: PutSources,
    unstored: Collection[tuple[int, int]],
    mirror: MirrorLimit | None,
    done: Run,
) -> Run:
    """Make a snapshot if anything changed since the last one, and remove what is gone; return what became of it.

    A failure leaves it to a later round: all files are stored.
    """
    made, changed = False, done.changed
    kept_back = ""
    try:
        if done.changed:
            await wait_for_copies(connection, (), _COPIES_S)
        async for one in finish_put(connection, sources, unstored, snapshot=done.changed, mirror=mirror):
            if isinstance(one, Snapshot):
                made, changed = True, False
            elif one.error is None:
                changed = True
    except CapsaError as error:
        kept_back = error.message.rstrip(".")
    return replace(done, snapshot=made, changed=changed, kept_back=kept_back)
