"""The bin as file managers show it: one row for a removed folder, and one for a file with all its versions."""

from __future__ import annotations

from collections.abc import AsyncIterator, Sequence
from datetime import datetime
from itertools import count
from pathlib import Path
from posixpath import commonpath, splitext

from msgspec import Struct

from capsa.api.files.bin import BinDetails, list_bin, restore
from capsa.api.home.connection import CommandContext
from capsa.api.restore.removed_files import BackupFolders, write_to_disk
from capsa.api.results import FailedFile, StoredFile
from capsa.client.bin.listing import removed_versions_of
from capsa.client.catalog.contents import CatalogView
from capsa.core.catalog.scan import PathRange
from capsa.core.files.names import SEPARATOR, folders_of, prefix_spellings, spellings
from capsa.core.files.restore_paths import Selection
from capsa.runtime import Lane


class BinRow(Struct):
    """One row in the web UI's bin: a removed file, or a folder that was removed completely."""

    key: str
    """The stored path. A folder's path ends in a slash."""
    state: str
    """How much can be restored: `whole`, `partly`, `gone` or `unknown`."""
    files: int = 0
    size: int = 0
    """The total size of the files in bytes."""
    removed: datetime | None = None
    """When the last of the files was removed."""
    until: datetime | None = None
    """The time until which all the files can be restored, if known."""


class BinRows(Struct, frozen=True):
    """One page of the bin's rows, sorted by path."""

    rows: tuple[BinRow, ...]
    next: str | None = None
    """The value to pass as `after` to get the next page; None on the last page."""
    silent: tuple[str, ...] = ()
    """The names of the computers that did not answer, and may have more removed files."""


class TakenBack(Struct):
    """The result of restoring a file or folder from the bin."""

    key: str
    """The stored path under which it was restored."""
    files: int = 0
    """The number of restored files."""
    failed: int = 0
    """The number of files that could not be restored."""
    failure: str = ""
    """The error message of the first file that failed."""
    path: str = ""
    """The local path to which the files were written, if they belong to a backed-up folder."""


async def list_rows(connection: CommandContext, folder: str = "", *, after: str = "", limit: int) -> BinRows:
    """Return one page of the removed files and folders under a folder, by default of the whole bin."""
    contents, prefix = await connection.contents(), Selection.of(folder).prefix
    rows, last, silent = list[BinRow](), "", set[str]()
    async for entry in list_bin(connection, prefix_spellings(prefix), after, on_silent=silent.update):
        # Skip the older versions of the file that was just counted.
        if entry.key == last:
            continue
        if not (rows and rows[-1].key.endswith(SEPARATOR) and entry.key.startswith(rows[-1].key)):
            if len(rows) == limit:
                return BinRows(tuple(rows), last, tuple(sorted(silent)))
            stored_path = await _row_path(contents, entry, prefix)
            # A folder has a row already if it was first stored empty, and got its files later. Replace that row.
            rows = [row for row in rows if row.key != stored_path]
            rows.append(BinRow(stored_path, entry.state, until=entry.until))
        _add(rows[-1], entry)
        last = entry.key
    return BinRows(tuple(rows), None, tuple(sorted(silent)))


async def _row_path(contents: CatalogView, entry: BinDetails, prefix: str) -> str:
    """Return the path of the row for a removed file: its topmost removed folder below the prefix, or its own path."""
    for folder in folders_of(entry.key):
        if len(folder) >= len(prefix) and not await contents.is_folder(folder):
            return folder + SEPARATOR
    return entry.key + SEPARATOR * (entry.kind == "folder")


def _add(row: BinRow, entry: BinDetails) -> None:
    row.files += entry.kind != "folder"
    row.size += entry.size
    if row.state != entry.state:
        row.state = "unknown" if "unknown" in (row.state, entry.state) else "partly"
    row.removed = max(filter(None, (row.removed, entry.removed)), default=None)
    row.until = row.until and entry.until and min(row.until, entry.until)


async def take_back(connection: CommandContext, row: str, *, to_disk: bool = False) -> TakenBack:
    """Restore a file or folder from the bin with all its versions. `row` is the path of its `BinRow`.

    If the name is in use again, it is restored as `NAME (restored)`. If `to_disk` is set, files that belong to a backup
    of this computer are also written into the local folder. Raises `NotFoundError` if nothing can be restored.
    """
    Selection.check_named(row)
    contents, is_folder = await connection.contents(), row.endswith(SEPARATOR)
    stored_path = await contents.spelling(Selection.spellings(row))
    is_taken = await _is_taken(contents, stored_path) and not (is_folder and await contents.is_folder(stored_path))
    folders = await BackupFolders.find(connection) if to_disk else BackupFolders({})
    removed = [one.version for one in removed_versions_of(await contents.look_up(stored_path), contents)]
    newest = next(iter(removed), None)
    is_in_the_way = not is_folder and await connection.workers.run(Lane.SEAL, folders.has_other, stored_path, newest)
    to = await _free_stored_path(contents, folders, stored_path) if is_taken or is_in_the_way else None
    done = TakenBack(to or stored_path)
    restored = await _count(restore(connection, [(stored_path,)], recursive=is_folder or not is_taken, to=to), done)
    if to_disk:
        await _count(write_to_disk(connection, [done.key], restored), done)
    return done


async def undo_removal(connection: CommandContext, stored_paths: Sequence[str]) -> TakenBack:
    """Restore exactly the given files, with all versions. Files that were removed earlier stay in the bin."""
    await _count(
        restore(connection, [spellings(stored_path) for stored_path in stored_paths], history=True),
        done := TakenBack(""),
    )
    return done


async def _count(results: AsyncIterator[object], done: TakenBack) -> list[str]:
    """Add the results of a restore to the totals in `done`, and return the restored paths."""
    restored = []
    async for result in results:
        if isinstance(result, StoredFile):
            done.files += 1
            restored.append(result.key)
        elif isinstance(result, FailedFile):
            done.failed, done.failure = done.failed + 1, done.failure or result.error.message
        elif isinstance(result, Path):
            done.path = commonpath([done.path or result, result])
    return restored


async def _is_taken(contents: CatalogView, stored_path: str) -> bool:
    return any([await contents.views(stored_paths, 1) for stored_paths in PathRange.of_folder(stored_path)])


async def _free_stored_path(contents: CatalogView, folders: BackupFolders, stored_path: str) -> str:
    stem, extension = splitext(stored_path)
    names = (f"{stem} (restored{f' {number}' * (number > 1)}){extension}" for number in count(1))
    return await anext(name for name in names if not (folders.has_other(name, None) or await _is_taken(contents, name)))
