"""Remember the files that the last backup could not read, or that kept changing, so that `status` can name them."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from functools import partial
from pathlib import Path
from typing import Final

from msgspec import Struct
from msgspec.structs import replace

from capsa.advice import advise
from capsa.client.listings.snapshots import StoredSnapshot
from capsa.client.snapshots.series import newest_first
from capsa.core.health.diagnosis.findings import Finding, Level
from capsa.core.ids import NodeId
from capsa.errors import CapsaError
from capsa.stores.health_records import RecordKind, as_msgpack, name_for
from capsa.suppression import log_suppressed

_CHANGING: Final = "changed during the last backup, so the stored content may be inconsistent."
_FAILED: Final = "could not be stored by the last backup."
_IN_CLOUD: Final = "could not be backed up, because the content is only in the cloud."
_SOME_IN_CLOUD: Final = "has files that could not be backed up, because their content is only in the cloud."
_REMEDY: Final = "Remove the cause and back up again"
DOWNLOAD_REMEDY: Final = advise(
    "Keep such files on this computer, or back up with --download-cloud-files", web="Keep such files on this computer"
)


class FileWarnings(Struct, frozen=True, array_like=True):
    """The files that the last backup of a folder did not store properly."""

    key: str
    """The folder's stored path."""
    changing: frozenset[str] = frozenset()
    """The files that changed while they were read."""
    failed: frozenset[str] = frozenset()
    """The files that could not be stored."""
    acknowledged: frozenset[str] = frozenset()
    """The files for which the owner has accepted that they change during backups."""
    snapshot: str = ""
    """The id of the snapshot from which these warnings were read, if another computer made the backup."""
    in_cloud: frozenset[str] = frozenset()
    """The cloud placeholders that are not backed up. For another computer's backup, it has only the folder's path."""
    acknowledged_in_cloud: frozenset[str] = frozenset()
    """The cloud placeholders for which the owner has accepted that they are not backed up."""

    def findings(self) -> list[Finding]:
        """Return health warnings for the failed, changing and cloud-only files that the owner has not acknowledged."""
        return [
            Finding(
                "backup",
                Level.WARNING,
                _describe(files, flaw),
                advise(
                    "{remedy}{where}, or accept it with: `capsa acknowledge {path}`",
                    web="{remedy}{where}, or accept it.",
                    remedy=remedy,
                    where=" on the computer that has the folder" * bool(self.snapshot),
                    path=self.key,
                ),
            )
            for files, flaw, remedy in (
                (self.failed, _FAILED, _REMEDY),
                (self.changing - self.acknowledged, _CHANGING, _REMEDY),
                (
                    self.in_cloud - self.acknowledged_in_cloud,
                    _SOME_IN_CLOUD if self.snapshot else _IN_CLOUD,
                    DOWNLOAD_REMEDY,
                ),
            )
            if files
        ]

    def accepted(self) -> FileWarnings:
        """Return a copy in which all current warnings are acknowledged. A file that fails again is reported again."""
        acknowledged = self.acknowledged | self.changing
        return replace(self, failed=frozenset(), acknowledged=acknowledged, acknowledged_in_cloud=self.in_cloud)


FILE_WARNINGS: Final = RecordKind("the files that a backup missed", "snapshots/warnings-*", as_msgpack(FileWarnings))


def note_file_warnings(
    root: Path, path: str, changing: Iterable[str], failed: Iterable[str], in_cloud: Iterable[str] = ()
) -> None:
    """Record which files kept changing, failed or were cloud-only in this computer's last backup of a folder."""
    found = FileWarnings(path, frozenset(changing), frozenset(failed), in_cloud=frozenset(in_cloud))
    _update(root, _name_of(path, elsewhere=False), partial(_next_record, found))
    _update(root, _name_of(path, elsewhere=True), lambda _: None)


def note_warnings_elsewhere(root: Path, snapshots: Iterable[StoredSnapshot], here: NodeId) -> None:
    """Record the file warnings of folders that another computer backed up last, taking them from the snapshots."""
    last = {one.prefix: one for one in reversed(newest_first(snapshots)) if one.run and one.run.owns}
    others = {path: one for path, one in last.items() if one.maker != here}
    for name, note in FILE_WARNINGS.read(root).records.items():
        if note.snapshot and note.key not in others:
            _update(root, name, lambda _: None)
    for path, snapshot in others.items():
        if run := snapshot.run:
            failed, in_cloud = frozenset(run.unread if run.failed else ()), frozenset([path] if run.in_cloud else ())
            found = FileWarnings(path, frozenset(run.changing), failed, snapshot=snapshot.id, in_cloud=in_cloud)
            _update(root, _name_of(path, elsewhere=True), partial(_next_record, found))


def describe_cloud_only(root: Path, path: str) -> str:
    """Say which placeholders of a backup are not backed up; nothing if all of them were acknowledged."""
    note = _read_own(root, path)
    return _describe(files, _IN_CLOUD) if (files := note.in_cloud - note.acknowledged_in_cloud) else ""


def read_acknowledged_placeholders(root: Path, path: str) -> frozenset[str]:
    """Return the cloud-only files of a backup that the owner has accepted."""
    return _read_own(root, path).acknowledged_in_cloud


def _next_record(found: FileWarnings, before: FileWarnings | None) -> FileWarnings | None:
    """Combine a backup's new warnings with the earlier acknowledgements that still apply."""
    if before is None:
        return found if found.changing or found.failed or found.in_cloud else None
    if found.snapshot and found.snapshot == before.snapshot:
        return before
    # A placeholder that was accepted and then stored must be accepted again.
    in_cloud = before.acknowledged_in_cloud & found.in_cloud
    return replace(found, acknowledged=before.acknowledged, acknowledged_in_cloud=in_cloud)


def _describe(files: frozenset[str], flaw: str) -> str:
    return f"{min(files)}{f' and {len(files) - 1:,} more' * (len(files) > 1)} {flaw}"


def _read_own(root: Path, path: str) -> FileWarnings:
    return FILE_WARNINGS.get(root, _name_of(path, elsewhere=False)) or FileWarnings(path)


def _update(root: Path, name: str, change: Callable[[FileWarnings | None], FileWarnings | None]) -> None:
    try:
        FILE_WARNINGS.update(root, change, name)
    except CapsaError as error:
        log_suppressed(error, reason="The backup's summary and its snapshot still name the files.")
        if (unsaved := change(FILE_WARNINGS.get(root, name))) and unsaved.findings():
            FILE_WARNINGS.note_unsaved(root, name)


def _name_of(path: str, *, elsewhere: bool) -> str:
    return "elsewhere-" * elsewhere + name_for(path)
