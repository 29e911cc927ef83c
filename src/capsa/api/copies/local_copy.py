"""Decide whether a backup keeps a copy of its files in this computer's store."""

from __future__ import annotations

from typing import Final

from capsa.api.files.sources import PutSources
from capsa.api.home.connection import HomeConnection
from capsa.client.batches import abatched
from capsa.client.catalog.contents import Contents
from capsa.client.copies.counts import BATCH_MAX
from capsa.client.needs.offload import ask_room
from capsa.client.scan.jobs import Batches, Job
from capsa.core.catalog.entries import VersionEntry
from capsa.core.copies.offload import TINY_SIZE_MAX
from capsa.core.ids import ClaimId

_SAMPLE: Final = 64
"""The first files of a folder tell how it is kept: a run sheds all of them, or none."""


async def wants_local_copy(
    connection: HomeConnection, sources: PutSources, choice: str, size: int | None = None
) -> bool:
    """Return the value for `PutOptions.local_copy`; the `choice` is auto, yes or no.

    With `auto` it is false if a folder is kept without one already, or if its new and changed files would take over
    half of the room on the home's disk. `size` is that of all its files, if it is known.
    """
    if choice != "auto":
        return choice == "yes"
    contents = await connection.contents()
    sample = [claim for key in sources.keys for claim in await _first_claims(contents, key)]
    room = await ask_room(connection.link, sample[:BATCH_MAX])
    if room is None or room.shed:
        return room is None
    # Most folders fit as a whole, which needs no look into the catalog.
    fits = await _fits(sources, room.room // 2) if size is None else size <= room.room // 2
    return fits or await _fits(sources, room.room // 2, contents)


async def _first_claims(contents: Contents, key: str) -> list[ClaimId]:
    files = (view.current async for view in contents.scan_folder(key) if view.current)
    droppable = (one.claim async for one in files if one.packing or one.size > TINY_SIZE_MAX)
    async for claims in abatched(droppable, _SAMPLE):
        return claims
    return []


async def _fits(sources: PutSources, size: int, stored: Contents | None = None) -> bool:
    """Whether the files have at most `size` bytes, without those that are `stored` with the same size and time."""
    batches = Batches(job for job in sources.find() if isinstance(job, Job) and job.size)
    while size >= 0 and (batch := await batches.next()):
        views = await stored.look_up_all(job.key for job in batch) if stored else {}
        size -= sum(job.size or 0 for job in batch if not (views and _is_same(job, views[job.key].current)))
    return size >= 0


def _is_same(job: Job, version: VersionEntry | None) -> bool:
    return bool(
        version and job.fingerprint and job.size == version.size and job.fingerprint.has_mtime(version.mtime_ns)
    )
