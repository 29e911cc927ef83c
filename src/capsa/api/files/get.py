"""Getting files out of a home."""

from __future__ import annotations

import asyncio
import os
from collections.abc import AsyncIterator
from functools import partial
from pathlib import Path

from capsa.api.catalog.lookup import find_version
from capsa.api.files.open_file import AsyncStoredFile
from capsa.api.files.put import Progress
from capsa.api.home.connection import HomeConnection
from capsa.api.results import FailedFile, FetchedFile, FileDetails
from capsa.client.files.disk_paths import name_of
from capsa.client.files.media import own_name
from capsa.client.gets.restore import Order, Restored, Restorer, selected
from capsa.client.puts.metadata import is_private
from capsa.core.files.caps import Cap, looks_like_cap, parse_cap
from capsa.core.files.names import nothing_under, spellings
from capsa.core.files.pages import Root
from capsa.core.files.restore_paths import Selection
from capsa.errors import NotFoundError


async def find_cap(connection: HomeConnection, what: str, version: str | None) -> tuple[str | None, Cap]:
    """Return the key, unless `what` is a cap itself, and the cap of the version that is meant; `NotFoundError`."""
    if looks_like_cap(what):
        return None, parse_cap(what)
    found = await find_version(connection, spellings(what), version)
    return found.key, found.cap


async def get_file(
    connection: HomeConnection,
    what: str,
    target: str | os.PathLike[str] | None,
    *,
    version: str | None,
    overwrite: bool,
    progress: Progress,
) -> FetchedFile:
    """Fetch a file to `target`, into it if that is a folder; by default here, under its own name."""
    key, cap = await find_cap(connection, what, version)
    reader = connection.reader(listed=key is not None)
    root = await reader.open(cap)
    path = place_for(target, root, key or "")
    await reader.fetch_to(cap, root, path, overwrite=overwrite, progress=progress)
    return FetchedFile(key, str(path.absolute()), root.size, root.media_type)


def place_for(target: str | os.PathLike[str] | None, root: Root, key: str = "") -> Path:
    """Return where a file goes: the path as given; within a folder, or without one here, under its own name."""
    if target is None:
        return Path(own_name(root, key))
    path = Path(target)
    if path.is_dir():
        return path / own_name(root, key)
    if os.fspath(target).endswith("/"):
        raise NotFoundError(f"There is no folder {target}.", "Create it first, or leave out the final slash.")
    return path


async def open_file(connection: HomeConnection, what: str, version: str | None) -> AsyncStoredFile:
    """Open a stored file for reading."""
    key, cap = await find_cap(connection, what, version)
    reader = connection.reader(listed=key is not None, workers=connection.file_workers)
    return AsyncStoredFile(reader, await reader.open(cap), connection.room)


async def read_details(connection: HomeConnection, key: str) -> FileDetails:
    """Return what only the root page of a file's current version tells."""
    version = await find_version(connection, spellings(key))
    root = await connection.reader(listed=True).open(version.cap)
    private = is_private(connection.keys.convergence, root, version.cap)
    return FileDetails(private, version.copies, name_of(root.link_target))


async def get_folder(
    connection: HomeConnection, prefix: str, target: str | os.PathLike[str], *, overwrite: bool, progress: Progress
) -> AsyncIterator[FetchedFile | FailedFile]:
    """Fetch all that lies under a prefix into a folder; a file that fails does not stop the rest."""
    contents = await connection.shown()
    selection = Selection(await contents.spelling(Selection.spellings(prefix)))
    done: asyncio.Queue[Restored | None] = asyncio.Queue()
    order = Order(selection, Path(target), overwrite, done.put_nowait, progress)
    restorer = Restorer(connection.link, workers=connection.workers)
    # No task group: the caller may take each item in a task of its own.
    restoring = asyncio.create_task(restorer.restore(partial(selected, contents, selection), order))
    restoring.add_done_callback(lambda _: done.put_nowait(None))
    found = False
    try:
        while (restored := await done.get()) is not None:
            found = True
            yield _told(restored)
        await restoring
    finally:
        restoring.cancel()
        await asyncio.wait([restoring])
    if not found:
        raise nothing_under(selection.key)


def _told(restored: Restored) -> FetchedFile | FailedFile:
    version = restored.version
    if restored.error is not None:
        return FailedFile(version.key, restored.error)
    assert restored.path is not None
    return FetchedFile(version.key, str(restored.path.absolute()), version.size, version.media_type, restored.unchanged)
