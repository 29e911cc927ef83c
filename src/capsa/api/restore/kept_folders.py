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
    """The parent folders of restored files, divided into existing folders and folders that the restore creates."""

    paths: dict[str, str] = {}
    """The local paths of the folders that existed before the restore, by stored path."""
    created: list[str] = []
    """The stored paths of the folders that the restore creates. They get the attributes from the backup."""
    more_open: list[str] = []
    """The paths of the existing folders whose permissions give more users access than in the backup."""


def find_kept_folders(folders: Iterable[EnclosingFolder], created: Container[str]) -> KeptFolders:
    """Check which parent folders existed before the restore, and so keep their own permissions.

    `created` contains the stored paths of the folders that an interrupted attempt has created.
    """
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
