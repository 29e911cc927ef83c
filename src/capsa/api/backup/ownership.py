"""Check whether a folder may be backed up under a stored path. Each path belongs to one folder of one computer."""

from __future__ import annotations

import os
from pathlib import Path
from typing import Final

from capsa.advice import at_terminal
from capsa.api.home.connection import CommandContext
from capsa.api.home.places import absolute, find_source_folder, local, without_links
from capsa.api.snapshots.listing import find_recorded_snapshots, last_backup
from capsa.client.batches import abatched
from capsa.client.catalog.contents import CatalogView
from capsa.client.files.blocks import unless_unreadable
from capsa.client.files.disk_paths import decode_name, part_of, status_of
from capsa.client.gets.order import selected
from capsa.client.listings.snapshots import open_snapshot
from capsa.client.scan.walk import shown
from capsa.core.catalog.disk_names import DiskNames
from capsa.core.catalog.entries import VersionEntry
from capsa.core.files.names import SEPARATOR
from capsa.core.files.restore_paths import Selection
from capsa.core.ids import NodeId, format_id
from capsa.errors import RefusedError
from capsa.shell import quote

_SAMPLE: Final = 100


async def find_clash(connection: CommandContext, folder: str, stored_path: str) -> RefusedError | None:
    """Return an error if a stored path holds another folder's files; None if this folder may use it.

    A folder that was moved, or restored to a replacement computer, is recognised by the file names in it. `folder` is
    empty for the output of a command.
    """
    roster, here, path = await connection.roster(), connection.home.node, absolute(folder)
    own = roster.predecessors(here) | {here}
    last = last_backup(one for one in await find_recorded_snapshots(connection) if one.prefix == stored_path)
    other: NodeId | None
    if last and last.run:
        other, before = None if last.maker in own else last.maker, local(last.run.folder)
        if other is None and without_links(before) == without_links(path):
            return None
        may_have_moved = other is None and (last.maker != here or not status_of(before))
        with unless_unreadable():
            if may_have_moved and _resembles(
                path, stored_path, await _sample(open_snapshot(connection.link, last), stored_path)
            ):
                return None
        what = f"the backup of {shown(str(before))}" if other is None and last.run.folder else "a backup"
    else:
        sample, what = await _sample(await connection.contents(), stored_path), "a folder with other files"
        other = next((one.dot.device for one in sample if one.dot.device not in own), None)
        if other is None and (
            find_source_folder(connection.home.root, path) == (path, stored_path)
            or _resembles(path, stored_path, sample)
        ):
            return None
    apart = roster.device_name(here) if other else path.parent.name
    if other is not None:
        what = f"a folder of another computer, {roster.device_name(other) or format_id(other)[:12]}"
    return path_in_use_error(stored_path, what, apart)


def path_in_use_error(stored_path: str, what: str, apart: str) -> RefusedError:
    """Return the error for a stored path that is already in use, with a suggestion for another name.

    `what` describes the path's current use. `apart` is a distinguishing word that is put before the suggested name.
    """
    free = f"{part_of(apart.replace(SEPARATOR, '-')) if apart.strip('.') else 'other'}-{stored_path}"
    return RefusedError(
        f"{stored_path} is {what}.",
        at_terminal(
            "Add --as {free} to use another name, or --adopt to continue the existing backup from this folder.",
            free=quote(free),
        ),
    )


async def _sample(contents: CatalogView, stored_path: str) -> list[VersionEntry]:
    """Return the first few file and folder entries under a stored path."""
    inner = (one async for one in selected(contents, Selection(stored_path)) if one.key != stored_path)
    return await anext(abatched(inner, _SAMPLE), [])


def _resembles(folder: Path, stored_path: str, sample: list[VersionEntry]) -> bool:
    """Whether at least half of a sample of stored files exist, by name, in a local folder."""
    names, depth = DiskNames(), stored_path.count(SEPARATOR) + 1
    for one in sample:
        names.learn(one)
    files = [one for one in sample if not one.is_folder_metadata] or sample
    paths = (folder.joinpath(*map(decode_name, names.of(one)[depth:])) for one in files)
    return 2 * sum(map(os.path.lexists, paths)) >= len(files)
