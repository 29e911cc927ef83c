"""Work out what the deletion of extra files really removes, and whether that frees the path of a restored file."""

from __future__ import annotations

import os
from collections.abc import Iterable, Sequence
from contextlib import suppress
from pathlib import Path

from capsa.client.files.disk_paths import status_of
from capsa.client.scan.jobs import Job
from capsa.platform.files import open_folder
from capsa.platform.folders import list_folder
from capsa.platform.status import is_same_file


def without_occupied_folders(extra: Sequence[Job]) -> list[Job]:
    """Filter the entries that a restore would delete: omit each folder that contains anything to keep.

    Such a folder may contain a target, for example. This reads the disk.
    """
    deleted = {job.local_path for job in extra}
    # The innermost folders come first, because a folder that stays also keeps its parents from being deleted.
    for folder in sorted((job.local_path for job in extra if job.is_folder), key=len, reverse=True):
        with suppress(OSError):  # the attempt to delete the folder reports this
            if any(f"{folder}{os.sep}{name}" not in deleted for name in _names_in(folder)):
                deleted.remove(folder)
    return [job for job in extra if job.local_path in deleted]


def find_freed(paths: Iterable[Path], deleted: Sequence[Job]) -> set[Path]:
    """Return the blocked destination paths that become free when the given entries are deleted.

    A path is freed if it or one of its parents is deleted. This reads the disk, which may ignore letter case.
    """
    spellings: dict[str, list[str]] = {}
    for job in deleted:
        spellings.setdefault(job.local_path.casefold(), []).append(job.local_path)

    def is_deleted(path: Path) -> bool:
        return any(_is_same_entry(path, other) for other in spellings.get(str(path).casefold(), ()))

    return {path for path in paths if any(map(is_deleted, (path, *path.parents)))}


def _names_in(folder: str) -> list[str]:
    descriptor = open_folder(folder, follow=False, keep_access_time=True)
    try:
        return list(list_folder(descriptor))
    finally:
        os.close(descriptor)


def _is_same_entry(path: Path, other: str) -> bool:
    first, second = status_of(path, follow=False), status_of(other, follow=False)
    return first is not None and second is not None and is_same_file(first, second)
