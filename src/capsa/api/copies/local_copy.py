"""Decide whether a backup keeps a copy of its files in this computer's store."""

from __future__ import annotations

from pathlib import Path
from typing import Final

from blake3 import blake3

from capsa.api.files.sources import PutSources
from capsa.api.home.connection import HomeConnection
from capsa.api.snapshots.notes import HomeNotes
from capsa.client.batches import abatched
from capsa.client.catalog.contents import Contents
from capsa.client.copies.counts import BATCH_MAX
from capsa.client.needs.offload import ask_room
from capsa.client.scan.jobs import Batches, Job
from capsa.core.catalog.entries import VersionEntry
from capsa.core.copies.offload import TINY_SIZE_MAX

_SAMPLE: Final = 64
"""The first files of a folder tell how it is kept: a run sheds all of them, or none."""
_KEEPS, _DROPS = b"yes", b"no"


async def wants_local_copy(
    connection: HomeConnection, sources: PutSources, choice: str, size: int | None = None
) -> bool:
    """Return the value for `PutOptions.local_copy`; the `choice` is auto, yes or no.

    With `auto` it is false if a folder is kept without one already, or if its new and changed files would take over
    half of the room on the home's disk. `size` is that of all its files, if it is known.
    """
    notes, names = HomeNotes(connection.home.root), [_note_of(key) for key in sources.keys]
    earlier = {notes.read(name) for name in names}
    wants = await _choose(connection, sources, size, earlier) if choice == "auto" else choice == "yes"
    if earlier != {chosen := _KEEPS if wants else _DROPS}:
        for name in names:
            notes.write(name, chosen)
    return wants


def keeps_local_copy(root: Path, key: str, choice: str) -> bool:
    """Whether the backups of a key keep a local copy with this `choice`; for `auto`, whether the last one did."""
    return HomeNotes(root).read(_note_of(key)) != _DROPS if choice == "auto" else choice == "yes"


def _note_of(key: str) -> str:
    """Return the name of the note that says whether this computer's last backup of a folder kept a local copy."""
    return f"local-copy-{blake3(key.encode()).hexdigest()[:16]}"


async def _choose(connection: HomeConnection, sources: PutSources, size: int | None, earlier: set[bytes]) -> bool:
    """Make the choice of `auto`, given the notes of the `earlier` choices."""
    contents = await connection.contents()
    sample = [version for key in sources.keys for version in await _first_versions(contents, key)][:BATCH_MAX]
    if (room := await ask_room(connection.link, [version.claim for version in sample])) is None:
        return True
    if room.shed:
        # A recovery also leaves content on the target alone, which says nothing about what the owner wants.
        was_recovered = not any(earlier) and any(version.dot.device != connection.home.node for version in sample)
        if not (room.to_targets and (was_recovered or earlier == {_KEEPS})):
            return False
    # Most folders fit as a whole, which needs no look into the catalog.
    fits = await _fits(sources, room.room // 2) if size is None else size <= room.room // 2
    return fits or await _fits(sources, room.room // 2, contents)


async def _first_versions(contents: Contents, key: str) -> list[VersionEntry]:
    files = (view.current async for view in contents.scan_folder(key) if view.current)
    droppable = (one async for one in files if one.packing or one.size > TINY_SIZE_MAX)
    async for versions in abatched(droppable, _SAMPLE):
        return versions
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
