"""Remember the restores that have begun and not finished: they were interrupted, or wait for holders.

Until one is finished or dismissed, a repeat continues with its snapshot, keep rules spare that snapshot, and backups of
the folder do not take the missing files for deleted.
"""

from __future__ import annotations

import os
import stat
from contextlib import suppress
from pathlib import Path
from typing import Final

from msgspec import Struct
from msgspec.structs import replace

from capsa.advice import advise
from capsa.api.home.places import without_links
from capsa.core.files.names import is_under, overlap
from capsa.core.files.restore_paths import PART_SUFFIX
from capsa.core.health.diagnosis.findings import Finding, Level
from capsa.errors import CapsaError
from capsa.platform.status import is_directory
from capsa.stores.health_records import RecordKind, as_msgpack, name_for
from capsa.suppression import suppress_and_log


class UnfinishedRestore(Struct, frozen=True, array_like=True):
    """The saved record of a restore that has begun but not finished, which allows it to be resumed."""

    key: str
    target: bytes
    """The destination path, with symbolic links resolved."""
    snapshot: str
    """The id of the snapshot being restored; empty if the restore does not use a single snapshot."""
    in_place: bool
    checkpoint: int = 0
    """The Lamport time up to which files that a watched folder stored after the snapshot are restored too, or 0."""
    patterns: str = ""
    """A text that identifies the restore's include and exclude patterns; empty if there are none."""
    mount_point: bytes = b"/"
    """The mount point of the destination's disk when the restore began."""
    created: tuple[str, ...] | None = None
    """The stored paths of the destination and parent folders that the restore creates; None means all of them."""

    @property
    def path(self) -> Path:
        return Path(os.fsdecode(self.target))

    def affects(self, stored_path: str, folder: str) -> bool:
        """Whether this restore writes files that belong to the backup with the given stored path and local folder."""
        return overlap(self.key, stored_path) and overlap(str(self.path), str(without_links(Path(folder))).rstrip("/"))


RESTORES: Final = RecordKind(
    "an unfinished restore",
    "snapshots/restore-*",
    as_msgpack(UnfinishedRestore),
    "Meanwhile, keep rules forget no snapshot, and missing files stay in backups.",
)


def read_unfinished(root: Path) -> list[UnfinishedRestore]:
    """Return the unfinished restores whose records can be read."""
    return list(filter(_is_unfinished, RESTORES.read(root).records.values()))


def read_all_unfinished(root: Path) -> list[UnfinishedRestore] | None:
    """Return the unfinished restores; None if a record is unreadable, so that any snapshot or file may be needed."""
    stored = RESTORES.read(root)
    return None if stored.unreadable else list(filter(_is_unfinished, stored.records.values()))


def _is_unfinished(restore: UnfinishedRestore) -> bool:
    """Whether a recorded restore is still unfinished. Deleting the files abandons a restore that is not in place."""
    return restore.in_place or not os.path.ismount(restore.mount_point) or _has_begun(restore.path)


def read_created_folders(root: Path, restore: UnfinishedRestore) -> set[str]:
    """Return the stored paths of the folders that earlier, unfinished attempts at the same restore have created."""
    same = (one for one in read_unfinished(root) if (one.key, one.target) == (restore.key, restore.target))
    return {stored_path for one in same for stored_path in ((one.key,) if one.created is None else one.created)}


def _has_begun(path: Path) -> bool:
    """Whether there is a trace of a restore to this path: a part file, a private folder, or a folder with content."""
    with suppress(OSError):
        # No folder has this mode on Windows, so only the other two traces apply there.
        is_private = stat.S_IMODE(path.lstat().st_mode) == stat.S_IRWXU
        return is_private or not is_directory(path) or any(path.iterdir())
    return os.path.lexists(path.with_name(f".{path.name}{PART_SUFFIX}"))


def note_begun(root: Path, restore: UnfinishedRestore) -> None:
    """Note a restore before it writes, in place of an earlier one of the same files to the same path.

    Raises `CapsaError` if the data directory cannot be written.
    """
    mount_point = next(filter(os.path.ismount, (restore.path, *restore.path.parents)), "/")
    RESTORES.put(root, replace(restore, mount_point=os.fsencode(mount_point)), _name_of(restore))


def note_finished(root: Path, restore: UnfinishedRestore) -> None:
    """Delete the record of a finished restore, and the records of unfinished restores whose files it included."""
    with suppress_and_log(CapsaError, reason="The restore has succeeded, and the health status reports its record."):
        RESTORES.put(root, None, _name_of(restore))
        for one in () if restore.patterns else read_unfinished(root):
            if is_under(one.key, restore.key) and one.path.is_relative_to(restore.path):
                RESTORES.put(root, None, _name_of(one))


def dismiss_unfinished(root: Path, stored_path: str) -> list[UnfinishedRestore]:
    """Delete and return the records of unfinished restores at or below a stored path. The restored files are kept."""
    dismissed = {name: one for name, one in RESTORES.read(root).records.items() if is_under(one.key, stored_path)}
    for name in dismissed:
        RESTORES.put(root, None, name)
    return list(dismissed.values())


def check_restores(root: Path) -> list[Finding]:
    """Return a health warning for each unfinished restore. This works while the keys are locked."""
    return [
        Finding(
            "restore",
            Level.WARNING,
            f"The restore of {one.key} to {one.target.decode(errors='backslashreplace')} is not finished.",
            advise(
                "If it is not running, repeat the command to continue, or abandon it: `capsa restore {path} --dismiss`",
                web="If it is not running, restore the folder again to continue.",
                path=one.key,
            ),
        )
        for one in read_unfinished(root)
    ]


def _name_of(restore: UnfinishedRestore) -> str:
    return name_for(ascii((restore.key, restore.target, restore.patterns)))
