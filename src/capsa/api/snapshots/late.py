"""Notice a backup of a replaced computer that is later than the one which this computer continues from.

If holders are not online together, the lost computer's last backup may be found only after an earlier one was restored.
The folder then lacks its changes. Keep rules spare such a late backup, and the health status names it, until the owner
acknowledges it.
"""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path
from typing import Final

import msgspec
from blake3 import blake3
from msgspec import Struct

from capsa.api.home.connection import HomeConnection
from capsa.api.snapshots.notes import HomeNotes
from capsa.client.listings.snapshots import StoredSnapshot
from capsa.client.snapshots.series import newest_first
from capsa.core.health.diagnosis.findings import Finding, Level
from capsa.core.snapshots.selector import ID_SHOWN
from capsa.errors import CapsaError

_NOTE: Final = "inherited backups"


class _Folder(Struct, frozen=True, array_like=True):
    """What this computer knows of the backups that the computers which it replaces made of one folder."""

    lamport: int
    """The catalog's time of the run that this computer continues from."""
    late: str = ""
    """The id of the newest snapshot of a later run."""


def note_continued_from(root: Path, snapshot: StoredSnapshot, *, complete: bool = True) -> None:
    """Note that the owner has the files of another computer's snapshot, or does without them.

    A restore that is not `complete` acknowledges no late backup.
    """
    folders, name = _read(root), _name_of(snapshot.prefix)
    if name in folders and not complete:
        return
    if snapshot.run and snapshot.run.lamport > folders.get(name, _Folder(-1)).lamport:
        _write(root, folders | {name: _Folder(snapshot.run.lamport)})


async def find_late_backups(connection: HomeConnection, snapshots: Sequence[StoredSnapshot]) -> list[StoredSnapshot]:
    """Return the late backups among all `snapshots`, one for each folder, and note them for `check_late_backups`."""
    root, here = connection.home.root, connection.home.node
    if not (predecessors := (await connection.roster()).predecessors(here)):
        return []
    runs = newest_first(one for one in snapshots if one.run and not one.imported)
    inherited = {one.prefix: one for one in reversed(runs) if one.maker in predecessors}
    before, late = _read(root), list[StoredSnapshot]()
    folders = {name: _Folder(folder.lamport) for name, folder in before.items()}
    for prefix in dict.fromkeys(one.prefix for one in runs if one.maker == here):
        last, name = inherited.get(prefix), _name_of(prefix)
        lamport = last.run.lamport if last and last.run else 0
        known = folders.setdefault(name, _Folder(lamport)).lamport
        if last and lamport > known:
            folders[name] = _Folder(known, last.id)
            late.append(last)
    if folders != before:
        with suppress(CapsaError):  # a full disk must not keep the rules from freeing space
            _write(root, folders)
    return late


def check_late_backups(root: Path) -> list[Finding]:
    """Return a finding for each late backup that was noted. That takes no keys."""
    return [
        Finding(
            "backup",
            Level.WARNING,
            f"Snapshot {snapshot} of the computer that this one replaces is later than the backup that was restored.",
            f"Get its files with 'capsa restore FOLDER --at {snapshot} -o DIR', then run 'capsa acknowledge FOLDER'.",
        )
        for snapshot in (folder.late[:ID_SHOWN] for folder in _read(root).values() if folder.late)
    ]


def _name_of(prefix: str) -> bytes:
    return blake3(prefix.encode()).digest(16)


def _read(root: Path) -> dict[bytes, _Folder]:
    with suppress(msgspec.DecodeError):
        return msgspec.msgpack.decode(HomeNotes(root).read(_NOTE), type=dict[bytes, _Folder])
    return {}


def _write(root: Path, folders: dict[bytes, _Folder]) -> None:
    HomeNotes(root).write_durably(_NOTE, msgspec.msgpack.encode(folders))
