"""Choose the backup that `restore`, `resume` and the mount use: the newest backup, even if it is partial."""

from __future__ import annotations

from collections.abc import AsyncIterator, Collection, Sequence
from itertools import pairwise
from typing import Final

from msgspec import Struct
from msgspec.structs import replace

from capsa.advice import Advice, advise
from capsa.api.home.connection import CommandContext
from capsa.api.home.node_status import ask_peers, ask_status
from capsa.api.home.settings import read_settings
from capsa.api.snapshots.late import find_all_late_backups
from capsa.api.snapshots.listing import Snapshot, find_snapshots, find_unreadable, last_backup
from capsa.client.catalog.contents import CatalogView
from capsa.client.catalog.versions import version_id
from capsa.client.copies.verification import CopyVerifier, VerifiedVersion
from capsa.client.files.blocks import block_ids, unless_unreadable
from capsa.client.gets.order import selected
from capsa.client.link import ControlClient
from capsa.client.listings.patch import current_of
from capsa.client.listings.snapshots import (
    StoredSnapshot,
    UnreadableSnapshot,
    open_entries,
    open_remains,
    open_snapshot,
)
from capsa.client.snapshots.checkpoints import current_at, read_checkpoint
from capsa.client.snapshots.series import newest_first
from capsa.client.snapshots.settings import read_settings_records
from capsa.core.catalog.branches import writer_of
from capsa.core.catalog.entries import VersionEntry
from capsa.core.catalog.notes import attributes_of
from capsa.core.catalog.scan import PathRange
from capsa.core.files.long_paths import is_deep
from capsa.core.files.names import SEPARATOR
from capsa.core.files.restore_paths import Selection
from capsa.core.snapshots.differences import Differences
from capsa.core.snapshots.lineage import vector_of
from capsa.core.snapshots.record import SHARED
from capsa.core.snapshots.selector import ID_SHOWN
from capsa.core.text.quantities import join
from capsa.core.text.times import show_moment
from capsa.errors import CapsaError, IntegrityError, LostConnectionError, NotFoundError, UnreachableError
from capsa.suppression import suppress_and_log

NAMED_MAX: Final = 10


class ChosenBackup(Struct):
    """The backup that was selected for a restore, with its alternatives and known gaps."""

    snapshot: StoredSnapshot | None
    """The selected snapshot; None if the files come from the current catalog or from several snapshots."""
    contents: CatalogView
    others: Sequence[StoredSnapshot] = ()
    """The remaining snapshots to fall back on, in order of preference."""
    newer: StoredSnapshot | None = None
    """A newer snapshot that was skipped because it lacks the requested path or cannot be read."""
    later: int = 0
    """How many files a watched folder stored after the snapshot."""
    checkpoint: int = 0
    """The Lamport time up to which files that a watched folder stored after the snapshot are included."""
    left_out: tuple[str, ...] = ()
    """The files that a watched folder stored after its last checkpoint. They are not included."""
    is_truncated: bool = False
    """Whether a part of the snapshot's file list is lost."""

    async def add_later_files(self, connection: CommandContext, stored_path: str, checkpoint: int) -> None:
        """Extend the restore with the files under a path that a continuous backup stored after the snapshot.

        `checkpoint` is the Lamport time of that backup's last finished run. Later files are not included.
        """
        assert self.snapshot is not None
        later = await find_later_files(connection, self.contents, self.snapshot, stored_path, checkpoint)
        if later:
            self.contents = open_entries(connection.link, later, self.contents)
            self.later, self.checkpoint = sum(not one.is_folder_metadata for one in later), checkpoint

    async def note_left_out(self, connection: CommandContext, stored_path: str) -> None:
        """Record the files that are not restored, as a continuous backup stored them after its last finished run.

        Call `add_later_files` first.
        """
        assert self.snapshot is not None
        now = (await connection.contents()).lamport
        found = await find_later_files(connection, self.contents, self.snapshot, stored_path, now)
        self.left_out = tuple(one.key for one in found if not one.is_folder_metadata)

    @property
    def damage(self) -> str:
        """Explain why the restore may lack files of the newest backup; an empty string if it does not."""
        if self.is_truncated:
            return "A part of this backup's catalog is lost, so files are missing."
        if isinstance(self.newer, UnreadableSnapshot):
            return describe_unreadable(self.newer)
        return ""


async def rank_backups(connection: CommandContext, showing: Sequence[StoredSnapshot]) -> list[StoredSnapshot]:
    """Sort the snapshots of one folder so that the newest backup comes first, even if clocks were wrong.

    Snapshots from the computer that owns the stored path are preferred. If no backup owns the path, this computer's
    snapshots are preferred.
    """
    roster, last = await connection.roster(), last_backup(showing)
    computer = roster.successor_of(last.maker if last and last.run and last.run.owns else connection.home.node)

    def rank(one: StoredSnapshot) -> tuple[bool, ...]:
        return one.imported, one.run is None, roster.successor_of(one.maker) != computer

    return sorted(newest_first(one for one in showing if one.name != SHARED), key=rank)


async def choose_backup(
    connection: CommandContext, stored_path: str, showing: Sequence[StoredSnapshot], *, wait: bool = False
) -> ChosenBackup:
    """Choose the newest of the snapshots that contains a path, or the current catalog if none contains it.

    A snapshot whose file list is lost is skipped. Unless `wait` is true, so is a snapshot whose file list is
    unreachable and may never have been replicated.
    """
    ranked, unreadable = await rank_backups(connection, showing), await find_unreadable(connection)
    passed: list[StoredSnapshot] = []
    for place, snapshot in enumerate(ranked):
        chosen = ChosenBackup(snapshot, open_snapshot(connection.link, snapshot), ranked[place + 1 :])
        try:
            if not place and (checkpoint := await find_checkpoint(connection, snapshot)):
                await chosen.add_later_files(connection, stored_path, checkpoint)
                await chosen.note_left_out(connection, stored_path)
            if not await _has_path(chosen.contents, stored_path):
                continue
        except UnreachableError as error:
            if wait or isinstance(error, LostConnectionError) or not (snapshot.record.lacking and chosen.others):
                raise
            passed.append(UnreadableSnapshot(snapshot.entry, snapshot.record))
            continue
        except NotFoundError:
            chosen = ChosenBackup(
                snapshot, await open_remains(connection.link, snapshot), chosen.others, is_truncated=True
            )
            if not await _has_path(chosen.contents, stored_path):
                passed.append(UnreadableSnapshot(snapshot.entry, snapshot.record, lost=True))
                continue
        passed += [one for one in reversed(unreadable) if is_after(one, snapshot)]
        chosen.newer = next(iter(passed or ranked[:place]), None)
        return chosen
    return ChosenBackup(None, await connection.contents(), newer=next(iter(passed or unreadable[-1:]), None))


async def find_diverged(connection: CommandContext, chosen: StoredSnapshot) -> list[StoredSnapshot]:
    """Return other computers' last backups of the same folder that may have changes which the chosen backup lacks.

    A backup qualifies if a replaced computer made it, and the folder on the replacement lacks its changes. So do
    backups with a later date, unless the chosen backup's computer replaces theirs: if two computers did not know of
    each other's backups, only their clocks tell which backup is newer.
    """
    snapshots = await find_snapshots(connection)
    late = {one.id for one in await find_all_late_backups(connection, snapshots)}
    replaced = vector_of(chosen.run.continues if chosen.run else ())
    backups = (one for one in snapshots if one.prefix == chosen.prefix and one.run and not one.imported)
    last = {one.maker: one for one in reversed(newest_first(backups)) if one.maker != chosen.maker}
    return newest_first(
        one for one in last.values() if one.id in late or (one.maker not in replaced and one.created > chosen.created)
    )


def describe_diverged(stored_path: str, snapshot: Snapshot) -> Advice:
    """Warn that another computer's snapshot may have newer files, and say how to restore them."""
    name = snapshot.id[:ID_SHOWN]
    return (
        f"The snapshot of {show_moment(snapshot.created.timestamp())} ({name}) is from a different computer than the "
        f"restored one, and may have newer files."
    ) + advise(
        "To get them, run: `capsa restore {path} --at={name} -o DIR`",
        web="They are under Earlier days.",
        path=stored_path,
        name=name,
    )


async def _has_path(contents: CatalogView, stored_path: str) -> bool:
    return await anext(selected(contents, Selection(stored_path)), None) is not None


def is_after(unreadable: StoredSnapshot, other: StoredSnapshot) -> bool:
    """Whether a snapshot whose record cannot be read was made after another. Its folder is not known."""
    return (unreadable.created, unreadable.entry.lamport) > (other.created, other.run.lamport if other.run else 0)


async def with_later_files(
    connection: CommandContext, contents: CatalogView, snapshots: Sequence[StoredSnapshot]
) -> CatalogView:
    """Return the contents of snapshots with the files that finished runs of watched folders have stored since."""
    later: list[VersionEntry] = []
    for snapshot in snapshots:
        checkpoint = await find_checkpoint(connection, snapshot)
        later += await find_later_files(connection, contents, snapshot, snapshot.prefix, checkpoint)
    return open_entries(connection.link, later, contents) if later else contents


async def find_checkpoint(connection: CommandContext, snapshot: StoredSnapshot) -> int:
    """Return the Lamport time at which the continuous backup of a snapshot's folder last finished a run.

    The result is 0 if the folder is not watched for changes. Most such runs record only this time (a checkpoint); a run
    that finds a file gone makes an interim snapshot.
    """
    if not (snapshot.run and snapshot.run.owns):
        return 0
    catalog = await connection.contents()
    checkpoint = await read_checkpoint(catalog, snapshot.maker, snapshot.prefix)
    # capsa 0.3.0 writes no checkpoints, so every file that it has stored from a watched folder is included.
    if checkpoint is None:
        return catalog.lamport if await _is_watched(connection, snapshot) else 0
    return checkpoint


async def find_later_files(
    connection: CommandContext, contents: CatalogView, snapshot: StoredSnapshot, stored_path: str, checkpoint: int
) -> list[VersionEntry]:
    """Return the file versions under a path that the snapshot's computer stored after making the snapshot.

    Only the versions that were current at the Lamport time `checkpoint` are returned.
    """
    if not (run := snapshot.run) or checkpoint <= run.lamport:
        return []
    views = (await connection.contents()).scan_folder(
        stored_path if stored_path and not is_deep(stored_path) else snapshot.prefix
    )
    changed = {view.path: view async for view in views if view.lamport > run.lamport}
    later: list[VersionEntry] = []
    for name, before in (await contents.look_up_all(changed)).items():
        shown = {one.dot: attributes_of(one) for one in current_of(before)}
        for entry in current_at(changed[name], snapshot.maker, checkpoint):
            is_new = writer_of(entry, changed[name].removals) == snapshot.maker and entry.lamport > run.lamport
            if shown[entry.dot] != attributes_of(entry) if entry.dot in shown else is_new:
                later.append(replace(entry, lamport=changed[name].lamport))
    return later


async def _is_watched(connection: CommandContext, snapshot: StoredSnapshot) -> bool:
    if snapshot.maker == connection.home.node:
        with suppress_and_log(CapsaError, reason="The stored copy of the last valid settings is used instead."):
            jobs = read_settings(connection.home.root).keep or ()
            return any(job.watch and job.key == snapshot.prefix for job in jobs)
    records = await read_settings_records(connection.link, await connection.contents(), frozenset({snapshot.maker}))
    return any(one.watch and one.key == snapshot.prefix for record in records.values() for one in record.folders)


async def find_readable(
    connection: CommandContext, stored_path: str, snapshots: Sequence[StoredSnapshot], suspects: Collection[str]
) -> StoredSnapshot | None:
    """Return the first snapshot in which every file under a path can be read now.

    `suspects` lists paths that are likely to be unreadable, and are therefore checked first.
    """

    async def can_read(contents: CatalogView, stored_path: str) -> bool:
        results = CopyVerifier(connection.link).verify(selected(contents, Selection(stored_path)))
        return await anext((one async for one in results if not _is_readable(one)), None) is None

    for snapshot in (one for one in snapshots if one.name != SHARED):
        contents = open_snapshot(connection.link, snapshot)
        with unless_unreadable():
            for some in (*sorted(suspects)[:NAMED_MAX], stored_path):
                if not await can_read(contents, some):
                    break
            else:
                if await _has_path(contents, stored_path):
                    return snapshot
    return None


def _is_readable(verified: VerifiedVersion) -> bool:
    return not verified.lost and verified.copies.durable > verified.copies.offline


async def _can_fetch(link: ControlClient, version: VersionEntry) -> bool:
    """Whether all blocks of a version can be fetched; raises `UnreachableError` if that is not known.

    A block that reached a holder ahead of its claim counts as no copy, but it can be fetched.
    """
    try:
        async for block in block_ids(link, version):
            await link.fetch(block)
    except IntegrityError, NotFoundError:
        return False
    return True


async def _do_all_members_answer(connection: CommandContext) -> bool:
    return (await ask_status(connection.link)).alive >= len((await connection.roster()).nodes) - 1


def describe_flaws(unread: Sequence[str], changing: Sequence[str]) -> list[str]:
    """Return a warning for each path that a backup could not read, or that changed while it was read."""
    return [
        *(
            f"{stored_path} was not read in full for this backup, so its content may be older or missing."
            for stored_path in unread
        ),
        *(f"{stored_path} changed while this backup read it, so it may be inconsistent." for stored_path in changing),
    ]


def describe_left_out(first: Sequence[str], count: int) -> str:
    """Warn that files stored after a watched folder's last finished backup are not restored.

    `first` lists the paths to name, and `count` is the total number of such files.
    """
    more = f" and {count - len(first):,} more" if count > len(first) else ""
    return (
        f"What was stored after the last finished run is not restored: {', '.join(first)}{more}. It comes from an"
        " unfinished run, from 'capsa put' or from capsa 0.3.0. 'capsa get -r PATH' fetches it."
    )


def describe_unreadable(newer: StoredSnapshot) -> str:
    """Say that a newer snapshot was passed over."""
    return f"The newer snapshot {newer.id[:ID_SHOWN]} cannot be read, so these files may be out of date."


def describe_readable(stored_path: str, snapshot: Snapshot) -> Advice:
    """Tell the user how to restore the newest backup that is completely readable."""
    return advise(
        "The newest backup that can be read in full is that of {time}: `capsa restore {path} --at={id} -o DIR`",
        web="The newest backup that can be read in full is that of {time}; it is under Earlier days.",
        time=show_moment(snapshot.created.timestamp()),
        path=stored_path,
        id=snapshot.id[:ID_SHOWN],
    )


async def find_unasked(connection: CommandContext, snapshot: StoredSnapshot) -> tuple[str, ...]:
    """Name the members that this computer has never reached, and that may have a later backup of another computer."""
    if snapshot.maker == connection.home.node:
        return ()
    silent = (line for line in await ask_peers(connection.link) if line.state != "alive" and line.seen_seconds_ago < 0)
    return tuple(sorted({line.name for line in silent if line.node != snapshot.maker}))


def describe_unasked(names: Sequence[str]) -> str:
    """Warn that the named members have not been reached yet, and may have a newer backup."""
    return f"This computer has not reached {join(names)} yet. If a later backup is found there, its status will say so."


async def find_last_complete(connection: CommandContext, snapshots: Sequence[StoredSnapshot]) -> StoredSnapshot | None:
    """Return the newest snapshot whose newly added files are all readable, or else the oldest snapshot.

    The snapshots must be sorted newest first. New files may be lost because a backup does not wait long for their
    copies.
    """
    for snapshot, earlier in pairwise(snapshots):
        before, after = (open_snapshot(connection.link, one) for one in (earlier, snapshot))
        try:
            if (
                not snapshot.record.lacking
                or not (await find_later_changes(connection, snapshot.prefix, before, after)).lost
            ):
                return snapshot
        except LostConnectionError:
            raise
        except IntegrityError, NotFoundError, UnreachableError:
            # A snapshot whose listing cannot be read is not complete either.
            continue
    return snapshots[-1] if snapshots else None


class LaterChanges(Struct):
    """A summary of the changes between two states of a folder, and of whether the changed files can be read."""

    readable: int
    """The number of new or changed files that can be read."""
    lost: dict[str, str]
    """The new or changed files that cannot be read, as a mapping from stored path to version id."""
    first: list[str] = []
    """The paths of the first few readable files, for messages."""
    removed: int = 0
    certain: bool = False
    """Whether all members answered, so that the unreadable files are definitely lost."""


async def find_later_changes(
    connection: CommandContext, stored_path: str, before: CatalogView | None, after: CatalogView
) -> LaterChanges:
    roots = [*before.roots.values()] if before else []
    differences = Differences(roots, [*after.roots.values()], PathRange.under(stored_path + SEPARATOR))
    later, verifier, folders = LaterChanges(0, {}), CopyVerifier(connection.link), set[str]()
    unverified: dict[str, VersionEntry] = {}
    # A view that was built in memory must do the reading, because no other view has its tree pages.
    reader = before if before and before.made else after

    async def versions() -> AsyncIterator[VersionEntry]:
        while (found := await reader.drive(differences.next_one())) is not None:
            if found.after is None:
                later.removed += 1
            elif found.after.dot.device != connection.home.node:
                # Files that this computer has stored are not checked, because their copies may still be in transit.
                later.lost[found.path], unverified[found.path] = version_id(found.after), found.after
                if found.after.is_folder_metadata:
                    folders.add(found.path)
                yield found.after

    all_answer = await _do_all_members_answer(connection)
    async for verified in verifier.verify(versions()):
        version, is_readable = unverified.pop(verified.path, None), _is_readable(verified)
        if version and not is_readable and not verified.lost and all_answer and not verifier.away:
            try:
                is_readable = await _can_fetch(connection.link, version)
            except LostConnectionError:
                raise
            except UnreachableError:
                all_answer = False
        if is_readable:
            if verified.path not in folders:
                later.readable += 1
                later.first = [*later.first, verified.path][:NAMED_MAX]
            later.lost.pop(verified.path, None)
    if later.lost and all_answer and not verifier.away:
        later.certain = await _do_all_members_answer(connection)
    return later
