"""Detect late backups: backups by a replaced computer that are newer than the backup which was restored here.

`capsa.core.snapshots.lineage` defines a late backup. The folder lacks its changes, so keep rules spare it, and the
health status names it, until the owner acknowledges it. The data directory has a note of each folder's version vector
and of its late backups, because a restore makes no snapshot, and because the status must work with locked keys.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Sequence
from pathlib import Path
from typing import Final

from blake3 import blake3
from msgspec import Struct
from msgspec.structs import replace

from capsa.advice import advise
from capsa.api.home.connection import CommandContext
from capsa.api.snapshots.listing import find_recorded_snapshots
from capsa.client.listings.snapshots import StoredSnapshot
from capsa.core.health.diagnosis.findings import Finding, Level
from capsa.core.ids import NodeId
from capsa.core.members.roster import Roster
from capsa.core.snapshots.lineage import (
    Vector,
    continued_by,
    find_late,
    find_vector,
    last_runs,
    marks_of,
    merge,
    vector_of,
)
from capsa.core.snapshots.runs import RunMark
from capsa.core.snapshots.selector import ID_SHOWN
from capsa.core.text.quantities import join
from capsa.errors import CapsaError
from capsa.stores.health_records import Reading, RecordKind, as_msgpack
from capsa.suppression import log_suppressed, suppress_and_log

_NAMED_MAX: Final = 10


class _Folder(Struct, frozen=True, array_like=True):
    """The saved record of which backups by lost and replaced computers were restored into a local folder.

    It also names the newer backups whose changes the folder lacks, so that the owner can be warned of them.
    """

    lamport: int = 0
    """The Lamport time (logical clock) of the newest backup whose changes the folder includes.

    capsa 0.4.0 saves only this time, for all computers together, instead of the version vector `continues`.
    """
    late: str = ""
    """The id of the newest backup by a replaced computer whose changes the folder lacks."""
    continues: tuple[RunMark, ...] = ()
    """The folder's version vector: for each computer, the last backup whose changes the folder includes."""
    further_late: tuple[str, ...] = ()
    """The ids of replaced computers' backups whose changes the folder lacks, except the newest, from new to old."""
    is_in_use: bool = True
    """Whether this computer has restored the folder or backed it up.

    If not, this record only names the unrestored backups of replaced computers.
    """


LINEAGE: Final = RecordKind(
    "the backups that it has restored",
    "snapshots/inherited backups",
    as_msgpack(dict[bytes, _Folder]),
    "In doubt, the backups of replaced computers count as not restored, and are kept.",
)


class _Series(Struct, frozen=True):
    """The backups that a computer and the computers which it replaces made of one folder."""

    computer: NodeId
    backups: Sequence[StoredSnapshot]

    def vector(self, roster: Roster, note: _Folder | None = None) -> dict[NodeId, int]:
        """Return for each computer the Lamport time of its last backup whose changes the folder includes.

        This version vector is computed from the folder's backups, and from its saved record `note` if there is one.
        """
        return find_vector(self.computer, self.backups, roster.predecessors, self.noted(note))

    def noted(self, note: _Folder | None) -> Vector:
        """Return for each computer the last backup that a local folder includes, according to its saved record.

        The result is empty without a record, or if this computer has neither restored nor backed up the folder.
        """
        if note is None or not note.is_in_use:
            return {}
        if note.continues:
            return vector_of(note.continues)
        recorded = [vector_of(one.run.continues) for one in self.backups if one.run and one.maker == self.computer]
        nothing = {one.maker: 0 for one in self.backups}
        return nothing | last_runs(self.backups, note.lamport) | merge(*recorded)


async def find_late_backups(
    connection: CommandContext, snapshots: Sequence[StoredSnapshot], *, must_note: bool = False
) -> list[StoredSnapshot]:
    """Find the backups by replaced computers whose changes this computer's folders lack, newest first per folder.

    The result is saved for `check_late_backups`. A failure to save it raises `CapsaError` only if `must_note` is true.
    """
    root, here, roster = connection.home.root, connection.home.node, await connection.roster()
    if not roster.predecessors(here):
        return []
    reading, late = LINEAGE.read(root), list[StoredSnapshot]()
    stored, before = reading.records.get("", {}), _notes_in(reading, snapshots)
    folders = {name: replace(note, late="", further_late=()) for name, note in before.items() if note.is_in_use}
    for (computer, prefix), series in _group(snapshots, roster).items():
        if computer == here:
            vector = series.vector(roster, before.get(name := _name_of(prefix)))
            late += (found := find_late(series.backups, vector))
            if name in folders or any(one.maker == here for one in series.backups):
                folders[name] = _note_of({**series.noted(before.get(name)), **vector}, found)
            elif found:
                folders[name] = replace(_note_of(vector, found), is_in_use=False)
    try:
        # Changes that another command has recorded meanwhile, such as an acknowledgement, take precedence.
        if folders != stored:
            LINEAGE.update(root, lambda latest: folders | latest if latest and latest != stored else folders)
    except CapsaError as error:
        if must_note:
            raise
        log_suppressed(error, reason="A full disk must not prevent the keep rules from freeing space.")
        if late:
            LINEAGE.note_unsaved(root)
    return late


async def refresh_late_backups(connection: CommandContext) -> None:
    """Update the saved list of replaced computers' unrestored backups. This needs unlocked keys, and ignores errors."""
    with suppress_and_log(CapsaError, reason="The next backup looks for late backups again."):
        if (await connection.roster()).predecessors(connection.home.node):
            await find_late_backups(connection, await find_recorded_snapshots(connection))


async def find_all_late_backups(
    connection: CommandContext, snapshots: Sequence[StoredSnapshot]
) -> list[StoredSnapshot]:
    """Find the backups by replaced computers whose changes their replacements lack, for all of the owner's computers.

    An acknowledgement on another computer is known here only after that computer's next backup of the folder.
    """
    roster = await connection.roster()
    others = [one for one in _group(snapshots, roster).values() if one.computer != connection.home.node]
    elsewhere = [late for series in others for late in find_late(series.backups, series.vector(roster))]
    return [*await find_late_backups(connection, snapshots), *elsewhere]


async def find_continued(
    connection: CommandContext, path: str, snapshots: Sequence[StoredSnapshot]
) -> tuple[RunMark, ...]:
    """Return the version vector for a folder's next snapshot, which says on which earlier backups the folder builds."""
    roster = await connection.roster()
    series = _own_series(connection, path, snapshots, roster)
    return marks_of(series.vector(roster, _notes_in(LINEAGE.read(connection.home.root), snapshots).get(_name_of(path))))


async def note_continued_from(connection: CommandContext, snapshot: StoredSnapshot, *, is_restored: bool) -> None:
    """Record that a local folder is based on another computer's snapshot, so that newer snapshots count as unrestored.

    If the snapshot itself was reported as unrestored, that warning ends only if it was now restored completely
    (`is_restored`), and if this computer has no backups of the folder yet. Such backups would show that the folder has
    changed in other ways.
    """
    root, here, path = connection.home.root, connection.home.node, snapshot.prefix
    if snapshot.run is None or snapshot.imported or snapshot.maker == here:
        return
    snapshots, roster = await find_recorded_snapshots(connection), await connection.roster()
    known = [one for one in snapshots if one.prefix == path and one.run and not one.imported]
    folders, series = _notes_in(LINEAGE.read(root), snapshots), _Series(here, known)
    note = folders.get(name := _name_of(path))
    if any(one.maker == here for one in known) or (note and note.is_in_use and not is_restored):
        return
    vector = merge(series.noted(note), continued_by(snapshot, known, roster.predecessors))
    _write(root, name, _note_of(vector))
    await find_late_backups(connection, snapshots)


async def acknowledge_late_backups(connection: CommandContext, path: str, snapshots: Sequence[StoredSnapshot]) -> None:
    """Mark a folder's unrestored backups by replaced computers as dealt with; `CapsaError` if that cannot be saved."""
    root, roster = connection.home.root, await connection.roster()
    folders, series = _notes_in(LINEAGE.read(root), snapshots), _own_series(connection, path, snapshots, roster)
    vector = series.vector(roster, folders.get(name := _name_of(path)))
    if late := find_late(series.backups, vector):
        _write(root, name, _note_of(merge(vector, last_runs(late))))


def check_late_backups(root: Path) -> list[Finding]:
    """Return a warning for each folder of which a replaced computer has an unrestored backup. This needs no keys."""
    return [
        Finding(
            "backup",
            Level.WARNING,
            f"Snapshot {newest} of the computer that this one replaces is later than the backup that was restored."
            + _name_further(folder.further_late),
            advise(
                "Get its files with `capsa restore FOLDER --at={newest} -o DIR`, then run `capsa acknowledge FOLDER`.",
                web="Restore its files from Earlier days, and then acknowledge this warning.",
                newest=newest,
            ),
        )
        for folder in (LINEAGE.get(root) or {}).values()
        if (newest := folder.late[:ID_SHOWN])
    ]


def _name_further(ids: Sequence[str]) -> str:
    if not ids:
        return ""
    more = [f"{len(ids) - _NAMED_MAX:,} more"] if len(ids) > _NAMED_MAX else []
    named = join([*(one[:ID_SHOWN] for one in ids[:_NAMED_MAX]), *more])
    return f" So are the snapshots {named}." if ids[1:] else f" So is snapshot {named}."


def _group(snapshots: Sequence[StoredSnapshot], roster: Roster) -> dict[tuple[NodeId, str], _Series]:
    """Group backup snapshots by computer and stored folder. A replaced computer's count as its replacement's."""
    groups = defaultdict[tuple[NodeId, str], list[StoredSnapshot]](list)
    for one in snapshots:
        if one.run and not one.imported:
            groups[roster.successor_of(one.maker), one.prefix].append(one)
    return {(computer, prefix): _Series(computer, backups) for (computer, prefix), backups in groups.items()}


def _own_series(connection: CommandContext, path: str, snapshots: Sequence[StoredSnapshot], roster: Roster) -> _Series:
    here = connection.home.node
    return _group(snapshots, roster).get((here, path), _Series(here, ()))


def _note_of(vector: Vector, late: Sequence[StoredSnapshot] = ()) -> _Folder:
    newest, *further = [one.id for one in late] or [""]
    marks = tuple(RunMark(device, vector[device]) for device in sorted(vector))
    return _Folder(max(vector.values(), default=0), newest, marks, tuple(further))


def _name_of(prefix: str) -> bytes:
    return blake3(prefix.encode()).digest(16)


def _notes_in(reading: Reading[dict[bytes, _Folder]], snapshots: Sequence[StoredSnapshot]) -> dict[bytes, _Folder]:
    """Return the saved records of which backups each local folder includes, or cautious defaults if unreadable.

    A folder without a record is assumed to include its newest backup, although that may be an unrestored backup by a
    replaced computer. So if the records are unreadable, each folder is assumed to include only what this computer's own
    backups have recorded.
    """
    assumed = {_name_of(one.prefix): _Folder() for one in snapshots if one.run} if reading.unreadable else {}
    return assumed | reading.records.get("", {})


def _write(root: Path, name: bytes, note: _Folder) -> None:
    LINEAGE.update(root, lambda folders: (folders or {}) | {name: note})
