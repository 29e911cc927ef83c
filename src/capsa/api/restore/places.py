"""Find the backup that a name or path on the command line means, and the path that a backup came from."""

from __future__ import annotations

import os
from collections.abc import Sequence
from pathlib import Path

from capsa.advice import at_terminal
from capsa.api.home.connection import CommandContext
from capsa.api.home.places import (
    explain_unsafe_path,
    find_source_folder,
    is_typed_path,
    local,
    normalize_typed_path,
    without_links,
)
from capsa.api.snapshots.listing import last_backup
from capsa.client.catalog.contents import CatalogView
from capsa.client.files.blocks import unless_unreadable
from capsa.client.files.disk_paths import decode_name, name_of, part_of, status_of
from capsa.client.gets.order import selected
from capsa.client.listings.snapshots import StoredSnapshot, open_snapshot
from capsa.client.scan.walk import shown
from capsa.client.snapshots.series import newest_first
from capsa.core.catalog.disk_names import exact_names
from capsa.core.files.long_paths import shorten
from capsa.core.files.names import PATH_SIZE_MAX, SEPARATOR, as_stored_path, folders_of, overlap
from capsa.core.files.restore_paths import Selection
from capsa.core.snapshots.selector import shows
from capsa.errors import NotFoundError, RefusedError, UsageError
from capsa.shell import quote


async def find_stored_path(
    connection: CommandContext, what: str, snapshots: Sequence[StoredSnapshot], *, in_place: bool, at: object = None
) -> tuple[str, Path | None]:
    """Resolve a command-line argument, which is a backup's name or a local path, to a stored path.

    Also returns the local path if the argument was taken as one, and otherwise None. A bare name means a stored path if
    anything is stored under it.
    """
    contents = await connection.contents()
    is_path = what in (".", "..") or is_typed_path(what)
    try:
        path = normalize_typed_path(local(what) if is_path else what)
        names = _names_at(connection.home.root, path, snapshots) if what else []
    except FileNotFoundError:  # the working directory was deleted, which may be why the owner restores
        path, names = Path(what), []
    stored_paths = [await _spelled(contents, name) for name in names]
    if is_path and stored_paths:
        return await _with_newest_backup(connection, stored_paths, snapshots, at), path
    if is_path and in_place:
        hint = at_terminal(
            "`capsa snapshots` lists the backups. To restore one there, give its name and --into {what}.",
            what=quote(what),
        )
        raise NotFoundError(f"No backup was made of {shown(str(path))}.", hint)
    if not (stored_path := await _spelled(contents, what)):
        raise UsageError("No backup was named.", at_terminal("`capsa snapshots` lists the folders that have one."))
    if not stored_paths or stored_path in stored_paths:
        return stored_path, None
    if not any(overlap(stored_path, one.prefix) for one in snapshots) and not await anext(
        contents.scan_folder(stored_path), None
    ):
        return await _with_newest_backup(connection, stored_paths, snapshots, at), path
    if in_place and status_of(path):
        raise RefusedError(
            f"{stored_path} is the name of one backup, but the path of another one, {stored_paths[0]}.",
            f"Write {quote(f'./{what}')} for the path here, or the full path of the other.",
        )
    return stored_path, None


def _names_at(root: Path, path: Path, snapshots: Sequence[StoredSnapshot]) -> list[str]:
    """Return the stored paths of a local path in all backups that contain it, preferring this computer's backups."""
    paths = (path, without_links(path.parent) / path.name)
    around = [(there, folder) for there in paths for folder in (there, *there.parents)]
    folders = dict(filter(None, (find_source_folder(root, folder) for _, folder in around)))
    folders = folders or {folder: one.prefix for one in snapshots if (folder := folder_of(one))}
    names = (SEPARATOR.join((folders[top], *there.relative_to(top).parts)) for there, top in around if top in folders)
    return [*dict.fromkeys(names)]


async def _with_newest_backup(
    connection: CommandContext, stored_paths: Sequence[str], snapshots: Sequence[StoredSnapshot], at: object
) -> str:
    """Choose among several stored paths of the same local path, by which of them the newest snapshot contains.

    If `at` is the id of a snapshot, that snapshot decides instead.
    """
    named = [one for one in snapshots if at and one.id.startswith(str(getattr(at, "id", at)))]
    for snapshot in newest_first(named or snapshots) if stored_paths[1:] else ():
        for stored_path in (one for one in stored_paths if shows(snapshot, one)):
            with unless_unreadable():
                if not await anext(selected(open_snapshot(connection.link, snapshot), Selection(stored_path)), None):
                    continue
            return stored_path
    return stored_paths[0]


async def _spelled(contents: CatalogView, name: str) -> str:
    stored_path = SEPARATOR.join(map(part_of, as_stored_path(name).rstrip(SEPARATOR).split(SEPARATOR)))
    return (
        stored_path if len(stored_path.encode()) > PATH_SIZE_MAX else await contents.spelling(Selection.spellings(name))
    )


def folder_of(snapshot: StoredSnapshot | None) -> Path | None:
    """Return the local folder from which a snapshot was made; None if it is unknown or the snapshot was imported.

    An import reads from a temporary folder.
    """
    run = snapshot.run if snapshot else None
    return local(run.folder) if run and run.folder and not run.imported else None


def made_from(typed: Path | None, showing: Sequence[StoredSnapshot]) -> Sequence[StoredSnapshot]:
    """Narrow snapshots to those of the typed local path, if another folder has since taken over its stored path."""
    folders = {folder for folder in map(folder_of, showing) if folder}
    real = without_links(typed.parent) / typed.name if typed else None
    matching = {
        one
        for one in folders
        if typed and real and (typed.is_relative_to(one) or real.is_relative_to(without_links(one)))
    }
    last = folder_of(last_backup(showing))
    return [one for one in showing if folder_of(one) in matching] if matching and last not in matching else showing


async def names_on_disk(contents: CatalogView, stored_path: str) -> list[str]:
    """Return the original file name of each component of a stored path, exactly as it was spelled on the disk."""
    stored_paths, names = (
        [*map(shorten, (*folders_of(stored_path), stored_path))],
        [*map(name_of, stored_path.split(SEPARATOR))],
    )
    with unless_unreadable():
        views = await contents.look_up_all(stored_paths)
        for place, view in enumerate(map(views.__getitem__, stored_paths)):
            for entry in (*view.metadata, *view.versions)[:1]:
                if part_of(name := decode_name(exact_names(entry)[-1])) == part_of(names[place]):
                    names[place] = name
    return names


def find_origin(
    root: Path,
    stored_path: str,
    names: Sequence[str],
    typed: Path | None,
    snapshot: StoredSnapshot | None,
    showing: Sequence[StoredSnapshot],
) -> Path:
    """Return the destination of an in-place restore: the local path that the user typed, or the backup's source.

    `names` contains the exact names of the stored path's components. A sensitive location is refused if only a snapshot
    names it, because a thief may have made that snapshot.
    """
    source = snapshot if folder_of(snapshot) else last_backup(showing)
    if typed is not None:
        noted = find_source_folder(root, typed)
        inner = names[(source.prefix if source else noted[1] if noted else stored_path).count(SEPARATOR) + 1 :]
        top = (typed, *typed.parents)[min(len(inner), len(typed.parents))]
        inner = typed.relative_to(top).parts if os.path.lexists(typed) else inner
    elif source and (folder := folder_of(source)):
        top, inner, noted = folder, names[source.prefix.count(SEPARATOR) + 1 :], find_source_folder(root, folder)
        doubt = (
            f"{top} is backed up as {noted[1]} here" if noted and noted[0] == top else explain_unsafe_path(top, root)
        )
        if noted != (top, source.prefix) and doubt:
            raise RefusedError(
                f"{doubt}.", at_terminal("Give its local path instead of its name, or choose another location with -o.")
            )
    else:
        raise RefusedError(
            f"The original location of {stored_path} is not known.", at_terminal("Name its parent folder with -o.")
        )
    path = without_links(top).joinpath(*inner)
    if not path.name or without_links(path.parent) != path.parent:
        raise RefusedError(
            f"{shown(str(path))} is the root directory, or its path contains a symbolic link.",
            at_terminal("Choose another place with -o."),
        )
    return path
