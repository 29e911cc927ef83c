"""Decide which folders keep their owner, mode and ACLs: those that a restore only writes into, and did not create."""

from __future__ import annotations

import stat
from collections.abc import Container, Iterable
from typing import NamedTuple

from msgspec import Struct

from capsa.client.files.disk_paths import status_of
from capsa.core.files.attributes import Attributes
from capsa.core.files.names import folders_of
from capsa.platform.folders import HAS_MODES
from capsa.platform.status import Status


class EnclosingFolder(NamedTuple):
    """A folder of the backup that is not restored for its own sake, such as the parent of an included file."""

    stored_path: str
    path: str
    stored: Attributes | None
    """The attributes that the backup has for the folder, if any."""


class KeptFolders(Struct):
    """The enclosing folders of a restore, sorted by whether they existed before it first began."""

    paths: dict[str, str] = {}
    """The paths of the folders that existed, by their keys."""
    created: list[str] = []
    """The keys of the folders that the restore creates. They get the attributes of the backup."""
    more_open: list[str] = []
    """The paths of the existing folders that admit a group or other users whom the backup's mode kept out."""


def find_kept_folders(folders: Iterable[EnclosingFolder], created: Container[str]) -> KeptFolders:
    """Look for the folders on the disk. `created` has the keys of those that an interrupted run has made."""
    kept = KeptFolders()
    for stored_path, path, stored in folders:
        status = status_of(path, follow=False)
        if (
            status is None
            or not stat.S_ISDIR(status.st_mode)
            or any(one in created for one in (stored_path, *folders_of(stored_path)))
        ):
            kept.created.append(stored_path)
            continue
        kept.paths[stored_path] = path
        if HAS_MODES and stored is not None and _admits_more(status, stored):
            kept.more_open.append(path)
    return kept


def _admits_more(status: Status, stored: Attributes) -> bool:
    """Whether a folder can be entered by a group, or by other users, who could not enter the stored one."""
    if stored.mode & stat.S_IXOTH:
        return False
    admitted = stored.mode if status.st_gid == stored.group.number else 0
    return bool(status.st_mode & ~admitted & (stat.S_IXGRP | stat.S_IXOTH))
