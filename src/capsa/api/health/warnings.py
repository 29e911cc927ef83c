"""The table of stored warnings: how each kind is reported, acknowledged, and rebuilt after its record was damaged.

To add a warning about a folder, declare a `RecordKind` beside the code that writes the record, write a function that
returns the findings of one record, and add `_FolderWarnings(kind, check)` to `KINDS`. The health status then reports
the warning and any damage to its record, and `capsa.api.health.acknowledgement` ends it for all frontends.
"""

from __future__ import annotations

from collections.abc import Callable
from enum import Enum, auto
from pathlib import Path
from typing import Any, ClassVar, Final, Protocol

from msgspec import Struct

from capsa.api.backup.dropped_attributes import DROPPED_ATTRIBUTES, DroppedAttributes
from capsa.api.backup.jobs.listing import find_backups
from capsa.api.backup.jobs.status import OTHER_BACKUPS, RUNS
from capsa.api.backup.mass_changes import (
    FOLDER_CHANGES,
    WATCH,
    accept_changes,
    check_changes,
    find_new_rules,
    look_for_changes,
)
from capsa.api.catalog.conflicts import acknowledge_conflicts, find_conflicts
from capsa.api.copies.local_copy import LOCAL_COPIES
from capsa.api.drill.record import DRILLS, read_drills
from capsa.api.health.alerts import ALERT_FAILURES, check_alerts
from capsa.api.home.connection import CommandContext
from capsa.api.members.lost_catalogs import acknowledge_lost_catalogs, find_lost_catalogs
from capsa.api.snapshots.create import find_own_pins, unpin
from capsa.api.snapshots.file_warnings import FILE_WARNINGS, FileWarnings
from capsa.api.snapshots.given_up import GIVEN_UP
from capsa.api.snapshots.late import LINEAGE, acknowledge_late_backups, check_late_backups, find_late_backups
from capsa.api.snapshots.listing import find_snapshots
from capsa.api.snapshots.restores import RESTORES, check_restores
from capsa.api.targets.disks import acknowledge_bad_sectors
from capsa.api.targets.listing import ask_targets
from capsa.core.files.names import is_under
from capsa.core.files.restore_paths import Selection
from capsa.core.health.backups import check_drills
from capsa.core.health.diagnosis.findings import Finding
from capsa.core.health.lost_catalogs import describe_lost_catalogs
from capsa.core.health.mass_changes import FolderChange
from capsa.core.health.parity import check_corrections
from capsa.core.health.records import UnreadableRecord
from capsa.core.lifecycle.descriptions import describe_rule
from capsa.core.snapshots.selector import ID_SHOWN
from capsa.core.text.quantities import count_of
from capsa.stores.health_records import RecordKind


class Topic(Enum):
    """A group of warnings that the owner acknowledges together. No topic implies another."""

    CHANGES = auto()
    """Warnings about a backed-up folder's files.

    They report unusually many changes, files that a backup missed, or an unrestored backup by a replaced computer.
    """
    CONFLICTS = auto()
    LOST_CATALOGS = auto()
    UNREADABLE_RECORDS = auto()
    BAD_SECTORS = auto()
    ATTRIBUTES = auto()


class Acknowledged(Struct):
    """A summary of the health warnings that the owner has just dismissed, as with `capsa acknowledge`."""

    left: int = 0
    """How many files outside the acknowledged folder still count towards the warning of unusually many changes."""
    conflicts: int = 0
    """How many files are no longer in conflict."""
    lost_catalogs: list[str] = []
    """The names of the computers whose catalogs were accepted as lost."""
    unreadable_records: list[str] = []
    """The paths of the discarded records, within the data directory."""
    bad_sectors: list[str] = []
    """The names of the targets whose corrected sectors were acknowledged."""
    attributes: int = 0
    """How many files are now accepted without the attributes that their backup cannot store."""


class WarningKind:
    """The base class for a kind of health warning, which defines how it is detected, described and dismissed.

    In all methods, `folder` is a stored path as the catalog spells it, or empty for all files.
    """

    topic: ClassVar[Topic | None] = None
    """The topic under which the owner acknowledges the warning; None if it ends only when its cause does."""

    def __init__(self, *records: RecordKind[Any], check: Callable[[Path], list[Finding]] = lambda _: []) -> None:
        self.records = records
        """The warning's records in the data directory."""
        self.check = check
        """A function that returns the warnings in a data directory's readable records. It needs no unlocked keys."""

    async def describe(self, connection: CommandContext, folder: str) -> list[str]:
        """Return a line of text for each current warning of this kind that the owner could dismiss for the folder."""
        return []

    async def acknowledge(self, connection: CommandContext, folder: str, outcome: Acknowledged) -> None:
        """Dismiss the warnings permanently, and record in `outcome` what was dismissed. Safe to repeat."""

    async def rebuild(self, connection: CommandContext) -> None:
        """Reconstruct unreadable warning records from the catalog, as far as possible, before they are discarded."""


class _FolderRecord(Protocol):
    @property
    def key(self) -> str:
        """The stored path of the folder that the record is about."""


class _FolderWarnings[R: _FolderRecord](WarningKind):
    """A kind of health warning that is saved as one record for each affected folder.

    Acknowledging the warning removes its record, unless the callback `accepted` returns a replacement.
    """

    topic = Topic.CHANGES

    def __init__(
        self,
        kind: RecordKind[R],
        findings: Callable[[R], list[Finding]],
        accepted: Callable[[R], R | None] = lambda _: None,
        *,
        check: Callable[[Path], list[Finding]] | None = None,
    ) -> None:
        super().__init__(kind, check=check or self._find)
        self._kind = kind
        self._findings = findings
        self._accepted = accepted

    async def describe(self, connection: CommandContext, folder: str) -> list[str]:
        return [finding.message for finding in self._find(connection.home.root, folder)]

    async def acknowledge(self, connection: CommandContext, folder: str, outcome: Acknowledged) -> None:
        for name in self._read(connection.home.root, folder):
            self._kind.update(connection.home.root, lambda record: record and self._accepted(record), name)

    def _find(self, root: Path, folder: str = "") -> list[Finding]:
        return [finding for record in self._read(root, folder).values() for finding in self._findings(record)]

    def _read(self, root: Path, folder: str) -> dict[str, R]:
        records = self._kind.read(root).records
        return {name: record for name, record in records.items() if not folder or is_under(record.key, folder)}


class _DroppedAttributes(_FolderWarnings[DroppedAttributes]):
    """Errors about attributes that a backup cannot store. Accepting them must not acknowledge any changed file."""

    topic = Topic.ATTRIBUTES

    async def acknowledge(self, connection: CommandContext, folder: str, outcome: Acknowledged) -> None:
        outcome.attributes = sum(len(one.unacknowledged) for one in self._read(connection.home.root, folder).values())
        await super().acknowledge(connection, folder, outcome)


class _LateBackups(WarningKind):
    """Warnings that a replaced computer made a later backup than the one that was restored.

    Such a backup is acknowledged only by the name of its own folder, because its files may be nowhere else.
    """

    topic = Topic.CHANGES

    async def describe(self, connection: CommandContext, folder: str) -> list[str]:
        return [
            f"Snapshot {one.id[:ID_SHOWN]} of {folder} is a late backup, whose files may be nowhere else. "
            "The keep rules will apply to it."
            for one in await find_late_backups(connection, await find_snapshots(connection))
            if one.prefix == folder
        ]

    async def acknowledge(self, connection: CommandContext, folder: str, outcome: Acknowledged) -> None:
        await acknowledge_late_backups(connection, folder, await find_snapshots(connection))

    async def rebuild(self, connection: CommandContext) -> None:
        await find_late_backups(connection, await find_snapshots(connection), must_note=True)


class _MassChanges(WarningKind):
    """Warnings that unusually many files changed within a day or two, and the snapshots pinned because of that."""

    topic = Topic.CHANGES

    async def describe(self, connection: CommandContext, folder: str) -> list[str]:
        # The stored comparison may be older than the changes that are about to be accepted.
        watch = await look_for_changes(connection, await connection.contents()) or WATCH.get(connection.home.root)
        scope = f" This acknowledges only those in {folder}." if folder else ""
        changes = [finding.message + scope for finding in watch.findings()] if watch else []
        changes += [
            f"{describe_rule(bucket, rule)} That will no longer count towards a mass change."
            for bucket, rule in await find_new_rules(connection, folder)
        ]
        return changes + [
            f"Snapshot {one.id[:ID_SHOWN]} of {one.prefix} was pinned before a mass change. "
            "The keep rules will apply to it again."
            for one in await find_own_pins(connection, folder)
        ]

    async def acknowledge(self, connection: CommandContext, folder: str, outcome: Acknowledged) -> None:
        await unpin(connection, folder)
        outcome.left = await accept_changes(connection, folder)

    async def rebuild(self, connection: CommandContext) -> None:
        await look_for_changes(connection, await connection.contents())


class _OtherBackups(WarningKind):
    """The failed and overdue backups of the owner's other computers."""

    async def rebuild(self, connection: CommandContext) -> None:
        await find_backups(connection)


class _Conflicts(WarningKind):
    """Warnings of conflicting versions. They are in the catalog, since they concern all of the owner's computers."""

    topic = Topic.CONFLICTS

    async def describe(self, connection: CommandContext, folder: str) -> list[str]:
        paths = [view.path async for view in find_conflicts(connection, Selection.spellings(folder or "."))]
        files = count_of(len(paths), "file has", "files have")
        return [f"{files} conflicting versions, such as {path}. The current versions will stay." for path in paths[:1]]

    async def acknowledge(self, connection: CommandContext, folder: str, outcome: Acknowledged) -> None:
        outcome.conflicts = await acknowledge_conflicts(connection, folder)


class _LostCatalogs(WarningKind):
    """Health warnings that the last catalog (file list) of a revoked computer is lost.

    The node stores them with its statistics of replicated files (`FileCount`), because it needs them to update targets.
    If these statistics are damaged, the files are reported as not counted, and the next count finds the loss again.
    """

    topic = Topic.LOST_CATALOGS

    async def describe(self, connection: CommandContext, folder: str) -> list[str]:
        return [describe_lost_catalogs([computer]) for computer in await find_lost_catalogs(connection)]

    async def acknowledge(self, connection: CommandContext, folder: str, outcome: Acknowledged) -> None:
        outcome.lost_catalogs = await acknowledge_lost_catalogs(connection)


class _BadSectors(WarningKind):
    """Warnings that a target had bad sectors or other damage. The node stores them, because its reads find them."""

    topic = Topic.BAD_SECTORS

    async def describe(self, connection: CommandContext, folder: str) -> list[str]:
        return [finding.message for finding in check_corrections(await ask_targets(connection))]

    async def acknowledge(self, connection: CommandContext, folder: str, outcome: Acknowledged) -> None:
        outcome.bad_sectors = await acknowledge_bad_sectors(connection)


class _UnreadableRecords(WarningKind):
    """Warnings that a health record is unreadable. Acknowledging discards the record, and lifts its safeguards."""

    topic = Topic.UNREADABLE_RECORDS

    async def describe(self, connection: CommandContext, folder: str) -> list[str]:
        return [finding.message for finding in self.check(connection.home.root)]

    async def acknowledge(self, connection: CommandContext, folder: str, outcome: Acknowledged) -> None:
        for kind in KINDS:
            for records in kind.records:
                if unreadable := records.read(connection.home.root).unreadable:
                    with records.discarding(connection.home.root):
                        await kind.rebuild(connection)
                    outcome.unreadable_records += [one.file for one in unreadable]


def find_unreadable_records(root: Path) -> list[UnreadableRecord]:
    """Return the records of all kinds that cannot be read, and that the owner has not discarded."""
    return [one for kind in KINDS for records in kind.records for one in records.read(root).unreadable]


def check_warnings(root: Path) -> list[Finding]:
    """Return the findings of the stored warnings, and of their unreadable records. That takes no keys."""
    return [finding for kind in KINDS for finding in kind.check(root)]


KINDS: Final[tuple[WarningKind, ...]] = (
    _LateBackups(LINEAGE, check=check_late_backups),
    WarningKind(RESTORES, check=check_restores),
    _FolderWarnings(FILE_WARNINGS, FileWarnings.findings, FileWarnings.accepted),
    _DroppedAttributes(DROPPED_ATTRIBUTES, DroppedAttributes.findings, DroppedAttributes.accepted),
    WarningKind(*ALERT_FAILURES.values(), check=check_alerts),
    WarningKind(DRILLS, check=lambda root: check_drills(read_drills(root))),
    # `check_changes` covers the next two kinds, so that a mass change which both have noticed is reported once.
    _MassChanges(WATCH),
    _FolderWarnings[FolderChange](FOLDER_CHANGES, lambda change: [change.finding()], check=check_changes),
    _UnreadableRecords(check=lambda root: [one.finding() for one in find_unreadable_records(root)]),
    # The findings of the remaining kinds also depend on the node's state, so `capsa.api.health.assessment` makes them.
    WarningKind(RUNS),
    _OtherBackups(OTHER_BACKUPS),
    _Conflicts(),
    _LostCatalogs(),
    _BadSectors(),
    # These records hold the owner's decisions, so only damage to them is reported.
    WarningKind(LOCAL_COPIES),
    WarningKind(GIVEN_UP),
)
"""All kinds of warnings, in the order in which they are reported and acknowledged."""
