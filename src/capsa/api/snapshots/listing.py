"""List the snapshots of all of the owner's devices."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Sequence
from datetime import datetime

from msgspec import Struct
from msgspec.structs import replace

from capsa.api.home.connection import CommandContext
from capsa.api.home.settings import settings_or_defaults
from capsa.api.targets.listing import ask_targets
from capsa.client.copies.replication import ask_replication, ask_summary, cached_summary
from capsa.client.listings.snapshots import StoredSnapshot, UnreadableSnapshot, read_snapshots, recount
from capsa.client.needs.count import Grading, grade_snapshots
from capsa.client.snapshots.series import newest_first
from capsa.core.copies.grades import TargetCoverage
from capsa.core.files.names import Spellings
from capsa.core.health.targets import unchecked_targets
from capsa.core.ids import format_id
from capsa.core.snapshots.record import SHARED
from capsa.core.snapshots.rules import COMPLETE, DAMAGED
from capsa.core.snapshots.runs import PINNED
from capsa.core.snapshots.selector import means_latest, shows
from capsa.core.text.times import moment


class Snapshot(Struct, frozen=True):
    """The description of a snapshot, which preserves a stored folder as it was at one time."""

    name: str
    """The snapshot's name; empty if it has none. Keep rules never forget a named snapshot."""
    created: datetime
    prefix: str
    """The stored path of the folder; empty for a snapshot of all files."""
    files: int
    size: int
    """The total size of the snapshot's files, in bytes."""
    device: str
    """The id of the computer that made the snapshot."""
    lacking: int = 0
    """The number of files and folders with too few copies.

    For the snapshot of another computer that is still in use, it is the number at creation.
    """
    id: str = ""
    """The snapshot's identifier. It changes if files are removed from any snapshot of the folder."""
    folder: str = ""
    """The local path that was backed up; empty if the snapshot was not made from a local folder."""
    partial: bool = False
    """Whether the backup failed to store some files."""
    unread: tuple[str, ...] = ()
    """The first few stored paths that the backup could not read. The snapshot has their previous versions."""
    damaged: bool = False
    """Whether some of the snapshot's data is known to be missing from every node."""
    unreadable: bool = False
    """Whether the snapshot's own record cannot be read, so that only its id, time and device are known."""
    changing: tuple[str, ...] = ()
    """The files that changed while they were read: their stored content may be inconsistent."""
    imported: bool = False
    """Whether the snapshot was imported from an older state of the folder, by a backup with the `time` option."""
    unchecked: tuple[str, ...] = ()
    """The names of the targets that may have snapshot data which no node has.

    Such a snapshot does not count as damaged.
    """

    @property
    def complete(self) -> bool:
        """Whether the snapshot is readable, neither partial nor damaged, and fully replicated."""
        return not (self.lacking or self.partial or self.damaged or self.unreadable or self.unchecked)

    @property
    def pinned(self) -> bool:
        """Whether the snapshot is protected from the keep rules because a mass change followed it."""
        return self.name == PINNED

    @classmethod
    def of(cls, found: StoredSnapshot) -> Snapshot:
        record = found.record
        return cls(
            record.name,
            moment(record.created),
            record.prefix,
            record.files,
            record.size,
            format_id(found.maker),
            record.lacking,
            found.id,
            found.run.folder.decode(errors="backslashreplace") if found.run else "",
            found.partial,
            found.run.unread if found.run else (),
            damaged=isinstance(found, UnreadableSnapshot) and found.lost,
            unreadable=isinstance(found, UnreadableSnapshot),
            changing=found.run.changing if found.run else (),
            imported=found.imported,
        )


async def find_snapshots(connection: CommandContext) -> list[StoredSnapshot]:
    """Return all snapshots whose records are readable, the oldest first, with up-to-date counts of missing copies."""
    return await recount(connection.link, await find_recorded_snapshots(connection), connection.home.node)


async def find_recorded_snapshots(connection: CommandContext) -> list[StoredSnapshot]:
    """Return all readable snapshots without reading their file lists, so counts of missing copies may be outdated."""
    return [one for one in await _read_all(connection) if not isinstance(one, UnreadableSnapshot)]


async def find_unreadable(connection: CommandContext) -> list[StoredSnapshot]:
    """Return the snapshots whose records cannot be read.

    Other computers' snapshots that are merely unreachable are left out, because they are reported as gaps in the
    catalog.
    """
    unreadable = [one for one in await _read_all(connection) if isinstance(one, UnreadableSnapshot)]
    return [one for one in unreadable if one.lost or one.device == connection.home.node]


async def find_backed_up(connection: CommandContext) -> frozenset[str]:
    """Return the stored paths of all backup folders. With locked keys, only those scheduled here are known."""
    scheduled = frozenset(job.key for job in settings_or_defaults(connection.home.root).keep or ())
    return scheduled | backed_up_by(await _read_all(connection)) if connection.opened else scheduled


def backed_up_by(snapshots: Iterable[StoredSnapshot]) -> frozenset[str]:
    """Return the folders of those snapshots that a backup has made, on any computer."""
    return frozenset(one.prefix for one in snapshots if one.run and one.run.owns)


async def _read_all(connection: CommandContext) -> list[StoredSnapshot]:
    contents = await connection.contents()
    state = frozenset[object](contents.roots.items())
    found = connection.snapshots.get(state)
    if found is None:
        found = await read_snapshots(connection.link, contents, with_unreadable=True)
        connection.snapshots.clear()
        if not (contents.gaps or contents.awaited or any(isinstance(one, UnreadableSnapshot) for one in found)):
            connection.snapshots[state] = found
    return found


async def find_candidates(connection: CommandContext, when: str) -> list[StoredSnapshot]:
    """Return the snapshots among which a name or time selects.

    An imported snapshot is `latest` only if its folder has no other kind of snapshot, whatever its date is.
    """
    snapshots = await find_snapshots(connection)
    if not means_latest(when):
        return snapshots
    # Sharing an imported snapshot makes a copy with the same date, which is not marked as imported.
    imports = {(one.prefix, one.created) for one in snapshots if one.imported}
    real = {
        one.id: one.prefix
        for one in snapshots
        if not one.imported and not (one.name == SHARED and (one.prefix, one.created) in imports)
    }
    folders = set(real.values())
    return [one for one in snapshots if one.id in real or one.prefix not in folders]


async def list_snapshots(connection: CommandContext, folder: Spellings = ()) -> list[Snapshot]:
    """Return all snapshots, or those that may show a `folder`, the oldest first."""
    found = [*await find_snapshots(connection), *await find_unreadable(connection)]
    found = [one for one in found if not folder or any(shows(one, path) for path in folder)]
    return sorted(await describe_snapshots(connection, found), key=lambda one: (not one.imported, one.created))


async def describe_snapshots(connection: CommandContext, found: Sequence[StoredSnapshot]) -> list[Snapshot]:
    """Describe snapshots in the given order, with their known damage and their copies on nodes and targets."""
    link = connection.link
    without_listing: set[str] = set()
    listed = [Snapshot.of(one) for one in found]
    summary = await ask_summary(link)
    is_doubtful = summary.suspects_loss or summary.searching or summary.unchecked
    if is_doubtful or summary.targets.replace_members or any(one.lacking for one in listed):
        grading = await grade_snapshots(link, await connection.contents(), found, with_targets=True)
        without_listing = {one.id for one in grading.without_listing}
        listed = await _apply_grades(connection, listed, grading, summary.targets)
    return await allow_for_targets(connection, listed, without_listing)


async def _apply_grades(
    connection: CommandContext, snapshots: Sequence[Snapshot], grading: Grading, coverage: TargetCoverage
) -> list[Snapshot]:
    """Update snapshot descriptions with the results of a replication check, such as damage and missing copies.

    A snapshot's record counts only copies at members, so the grading corrects that where targets take their place.
    It also corrects the records of revoked computers, whose snapshots may have got their copies later.
    """
    copies, sole_targets = grading.copies(), grading.find_sole_targets()
    lines = await ask_targets(connection) if sole_targets else ()
    inherited = set(map(format_id, (await connection.roster()).revoked_devices(connection.home.owner)))

    def apply(snapshot: Snapshot) -> Snapshot:
        if coverage.replace_members:
            has_enough = coverage.has_enough or copies[snapshot.id] == COMPLETE
            snapshot = replace(snapshot, lacking=0 if has_enough else max(1, snapshot.lacking))
        elif snapshot.device in inherited and copies[snapshot.id] == COMPLETE:
            snapshot = replace(snapshot, lacking=0)
        if copies[snapshot.id] == DAMAGED:
            return replace(snapshot, damaged=True)
        having = sole_targets.get(snapshot.id, ())
        return replace(snapshot, unchecked=tuple(line.name for line in lines if line.id in having))

    return [apply(one) for one in snapshots]


async def allow_for_targets(
    connection: CommandContext, snapshots: Sequence[Snapshot], without_listing: Collection[str] = ()
) -> list[Snapshot]:
    """Mark damaged snapshots as unchecked instead, if a target may still have their missing data.

    The readable targets have already been searched for unreadable snapshot records, and for the file lists of the
    snapshots whose ids are in `without_listing`.
    """
    lines = await ask_targets(connection, look=True) if any(one.damaged for one in snapshots) else ()

    def judge(snapshot: Snapshot) -> Snapshot:
        was_searched = snapshot.unreadable or snapshot.id in without_listing
        unread = [
            line
            for line in lines
            if not (was_searched and line.is_present) or line.has_read_error or line.observed.is_older_copy
        ]
        names = tuple(line.name for line in unchecked_targets(unread, [snapshot.id]))
        return replace(snapshot, damaged=False, unchecked=names) if snapshot.damaged and names else snapshot

    return [judge(one) for one in snapshots]


async def check_snapshot(connection: CommandContext, made: Snapshot) -> Snapshot:
    """Check the replication of a new snapshot, including its reused data; return its updated description."""
    summary = await cached_summary(connection.link)
    if summary.is_all_replicated or (made.lacking and not summary.suspects_loss):
        return made
    stored = [one for one in await _read_all(connection) if one.id == made.id]
    copies = (
        (await grade_snapshots(connection.link, await connection.contents(), stored)).copies().get(made.id, COMPLETE)
    )
    return replace(made, lacking=made.lacking or int(copies != COMPLETE), damaged=copies == DAMAGED)


async def is_on_enough_targets(connection: CommandContext, made: Snapshot | None, coverage: TargetCoverage) -> bool:
    """Whether enough targets have a snapshot, in a setup where targets take the place of other members.

    If `made` is None, all stored data is checked.
    """
    if coverage.has_enough or not coverage.has_catalog or made is None:
        return coverage.has_enough
    stored = [one for one in await _read_all(connection) if one.id == made.id]
    records = await ask_replication(connection.link, [one.entry.claim for one in stored])
    # If too few targets have even the snapshot's own record, its files need not be checked.
    if any(one.has_enough_targets is False for one in records.values()):
        return False
    grading = await grade_snapshots(connection.link, await connection.contents(), stored, with_targets=True)
    return grading.copies().get(made.id) == COMPLETE


def last_backup(snapshots: Iterable[StoredSnapshot]) -> StoredSnapshot | None:
    """Return the newest snapshot made by a backup, or else by a put, ordered independently of the computers' clocks.

    Its source folder is the folder that currently owns the stored path.
    """
    runs = newest_first(one for one in snapshots if one.run and not one.imported)
    return next((one for one in runs if one.run and one.run.owns), next(iter(runs), None))
