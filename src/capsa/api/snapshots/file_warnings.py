"""Remember the files that the last backup could not read, or that kept changing, so that `status` can name them."""

from __future__ import annotations

from collections.abc import Iterable
from contextlib import suppress
from pathlib import Path
from typing import Final

import msgspec
from blake3 import blake3
from msgspec import Struct
from msgspec.structs import replace

from capsa.advice import advise
from capsa.api.snapshots.notes import HomeNotes
from capsa.client.listings.snapshots import StoredSnapshot
from capsa.client.snapshots.series import newest_first
from capsa.core.files.names import lies_in
from capsa.core.health.diagnosis.findings import Finding, Level
from capsa.core.ids import NodeId
from capsa.errors import CapsaError

_PREFIX: Final = "warnings-"
_CHANGING: Final = "changed during the last backup, so the stored content may be inconsistent."
_FAILED: Final = "could not be stored by the last backup."
_IN_CLOUD: Final = "could not be backed up, because the content is only in the cloud."
_SOME_IN_CLOUD: Final = "has files that could not be backed up, because their content is only in the cloud."
_REMEDY: Final = "Remove the cause and back up again"
DOWNLOAD_REMEDY: Final = advise(
    "Keep such files on this computer, or back up with --download-cloud-files", web="Keep such files on this computer"
)


class _Note(Struct, frozen=True, array_like=True):
    key: str
    changing: frozenset[str] = frozenset()
    failed: frozenset[str] = frozenset()
    acknowledged: frozenset[str] = frozenset()
    """The files of which the owner has said that they may change."""
    snapshot: str = ""
    """The id of the snapshot that the files were taken from, if another computer made the backup."""
    in_cloud: frozenset[str] = frozenset()
    """The cloud placeholders that are not backed up; only the folder's key, if another computer made the backup."""
    acknowledged_in_cloud: frozenset[str] = frozenset()


def note_file_warnings(
    root: Path, key: str, changing: Iterable[str], failed: Iterable[str], in_cloud: Iterable[str] = ()
) -> None:
    """Note the marked, the failed and the cloud-only files of this computer's last run over a folder."""
    before = _read(root, key, elsewhere=False)
    note = replace(before, changing=frozenset(changing), failed=frozenset(failed))
    _update(root, before, _with_cloud_only(note, in_cloud))
    HomeNotes(root).remove(_name_of(key, elsewhere=True))


def note_warnings_elsewhere(root: Path, snapshots: Iterable[StoredSnapshot], here: NodeId) -> None:
    """Note the same for the folders whose last backup another computer made, given all snapshots."""
    last = {one.prefix: one for one in reversed(newest_first(snapshots)) if one.run and one.run.owns}
    others = {key: one for key, one in last.items() if one.maker != here}
    for note in HomeNotes(root).read_all(_PREFIX, _Note):
        if note.snapshot and note.key not in others:
            HomeNotes(root).remove(_name_of(note.key, elsewhere=True))
    for key, snapshot in others.items():
        before, run = _read(root, key, elsewhere=True), snapshot.run
        if run and before.snapshot != snapshot.id:
            changing, failed = frozenset(run.changing), frozenset(run.unread if run.failed else ())
            if changing or failed or run.in_cloud or before.snapshot:
                note = replace(before, changing=changing, failed=failed, snapshot=snapshot.id)
                _update(root, before, _with_cloud_only(note, [key] if run.in_cloud else []))


def acknowledge_file_warnings(root: Path, key: str) -> None:
    """Accept the files that are noted for the backups under a key, or for all. A later failure is reported again."""
    for note in HomeNotes(root).read_all(_PREFIX, _Note):
        if not key or lies_in(note.key, key):
            accepted = replace(note, failed=frozenset(), acknowledged=note.acknowledged | note.changing)
            _write(root, replace(accepted, acknowledged_in_cloud=note.in_cloud))


def check_file_warnings(root: Path) -> list[Finding]:
    """Return the findings on files that were not acknowledged. That takes no keys."""
    return [
        Finding(
            "backup",
            Level.WARNING,
            _describe(files, flaw),
            advise(
                "{remedy}{where}, or accept it with: `capsa acknowledge {key}`",
                web="{remedy}{where}, or accept it.",
                remedy=remedy,
                where=" on the computer that has the folder" * bool(note.snapshot),
                key=note.key,
            ),
        )
        for note in HomeNotes(root).read_all(_PREFIX, _Note)
        for files, flaw, remedy in (
            (note.failed, _FAILED, _REMEDY),
            (note.changing - note.acknowledged, _CHANGING, _REMEDY),
            (
                note.in_cloud - note.acknowledged_in_cloud,
                _SOME_IN_CLOUD if note.snapshot else _IN_CLOUD,
                DOWNLOAD_REMEDY,
            ),
        )
        if files
    ]


def describe_cloud_only(root: Path, key: str) -> str:
    """Say which placeholders of a backup are not backed up; nothing if all of them were acknowledged."""
    note = _read(root, key, elsewhere=False)
    return _describe(files, _IN_CLOUD) if (files := note.in_cloud - note.acknowledged_in_cloud) else ""


def read_acknowledged_placeholders(root: Path, key: str) -> frozenset[str]:
    """Return the cloud-only files of a backup that the owner has accepted."""
    return _read(root, key, elsewhere=False).acknowledged_in_cloud


def _with_cloud_only(note: _Note, keys: Iterable[str]) -> _Note:
    """Return a note with these cloud-only files. One that was accepted and then stored must be accepted again."""
    in_cloud = frozenset(keys)
    return replace(note, in_cloud=in_cloud, acknowledged_in_cloud=note.acknowledged_in_cloud & in_cloud)


def _describe(files: frozenset[str], flaw: str) -> str:
    return f"{min(files)}{f' and {len(files) - 1:,} more' * (len(files) > 1)} {flaw}"


def _read(root: Path, key: str, *, elsewhere: bool) -> _Note:
    return next(iter(HomeNotes(root).read_all(_name_of(key, elsewhere=elsewhere), _Note)), _Note(key))


def _update(root: Path, before: _Note, note: _Note) -> None:
    if note != before:
        with suppress(CapsaError):  # if the data directory is full, the run and its snapshot still name the files
            _write(root, note)


def _write(root: Path, note: _Note) -> None:
    HomeNotes(root).write_durably(_name_of(note.key, elsewhere=bool(note.snapshot)), msgspec.msgpack.encode(note))


def _name_of(key: str, *, elsewhere: bool) -> str:
    return _PREFIX + "elsewhere-" * elsewhere + blake3(key.encode()).hexdigest(16)
