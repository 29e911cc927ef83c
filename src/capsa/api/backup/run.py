"""One backup of one folder: store it, let the view follow it, make its snapshot, and forget old ones.

Each step leaves what the next run needs, if the process dies: a snapshot is pinned before the one that replaces it is
made, and no version leaves the view before a snapshot shows it, with as many copies as it has.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Sequence
from contextlib import suppress
from functools import partial
from typing import Final

from msgspec import Struct
from msgspec.structs import replace

from capsa.api.backup.hooks import run_hook
from capsa.api.backup.rest import Rest
from capsa.api.backup.sources import sources_of, with_unfinished_restores
from capsa.api.copies.compaction import compact_if_due
from capsa.api.copies.local_copy import wants_local_copy
from capsa.api.copies.reconciliation import reconcile_if_due, release_claims, renew_claims
from capsa.api.copies.wait import wait_for_copies
from capsa.api.files.after_put import Before, CopiesPendingError, Mirror, find_waiting
from capsa.api.files.moved_folders import track_folder
from capsa.api.files.put import make_put_options, put_sources
from capsa.api.files.put_run import PlannedFile, PutResult, StoredDetails
from capsa.api.files.run_snapshot import RunSnapshot
from capsa.api.files.sources import PutSources, is_folder
from capsa.api.home.adjustments import paused_until
from capsa.api.home.connection import HomeConnection
from capsa.api.home.node_status import ask_status
from capsa.api.home.places import note_place
from capsa.api.home.settings import settings_or_defaults
from capsa.api.results import Copies, FailedFile, RemovedFile, SkippedFile
from capsa.api.snapshots.count import count_needed
from capsa.api.snapshots.create import make_snapshot
from capsa.api.snapshots.file_warnings import note_file_warnings
from capsa.api.snapshots.forget import SnapshotChoice, forget_snapshots
from capsa.api.snapshots.late import find_late_backups
from capsa.api.snapshots.listing import Snapshot, check_snapshot, find_snapshots
from capsa.api.snapshots.notes import lock_of, snapshots_turn
from capsa.client.batches import abatched
from capsa.client.copies.replication import glance_at_summary
from capsa.client.needs.releases import ReleaseGate
from capsa.client.needs.walk import NeededData
from capsa.client.puts.jobs import Progress, ignore_progress
from capsa.client.snapshots.lookup import StoredSnapshot, read_snapshots
from capsa.core.catalog.scan import KeyRange
from capsa.core.catalog.view import KeyView
from capsa.core.copies.grades import Grade
from capsa.core.files.mirror import ALL_MAY_GO
from capsa.core.ids import NodeId
from capsa.core.messages import LIST_MAX
from capsa.core.schedule import FolderRule
from capsa.core.snapshots.listing import UNCLAIMED
from capsa.core.snapshots.rules import KeepRules
from capsa.core.snapshots.selector import ID_SHOWN
from capsa.errors import CapsaError, NoSpaceError, NotFoundError
from capsa.runtime import loop_time

_COPIES_S: Final = 120.0
"""How long a scheduled run waits for the copies of what it has stored: its snapshot is made in any case."""
_WAITING_SHARE: Final = 10
"""At most one part in so many of the time between two runs is spent on that."""
_QUIET_WAITS_MAX: Final = 3
"""How often a run waits for its folder to be quiet, before it reads the folder as it is."""
_DAMAGED: Final = "The snapshot is damaged: no computer has a part of it. Back up again, then run 'capsa verify'."


class BackupSummary(Struct):
    """What became of a `folder` that was backed up under `key`, or would in a dry run.

    `new`, `changed` and `gone` count files since the snapshot before. Of its `files`, `stored` ones got a version; so
    many bytes were `sent`, and so many `remote` bytes are on other computers alone. `failed` files could not be stored,
    the first by this `failure`; `busy` ones were `changing`. `copies` are those of the worst file, on this computer
    and some `holders`. Disks in the folder that are `away` keep their files. The snapshot before may be `pinned`, and
    older ones `forgotten`. `left_undone` says why deleted files stay in the view, or what else failed at the end.
    """

    key: str
    folder: str
    new: int = 0
    changed: int = 0
    gone: int = 0
    files: int = 0
    stored: int = 0
    sent: int = 0
    remote: int = 0
    failed: int = 0
    failure: str = ""
    busy: int = 0
    copies: Copies | None = None
    holders: tuple[str, ...] = ()
    away: tuple[str, ...] = ()
    unmatched: tuple[str, ...] = ()
    """The patterns to exclude that matched nothing."""
    pinned: Snapshot | None = None
    forgotten: int = 0
    left_undone: str = ""
    schedule: str = ""
    """When the node backs it up from now on, if that was asked for."""
    snapshot: Snapshot | None = None
    full: tuple[str, ...] = ()
    """The computers that have no space for the missing copies."""
    repaired: bool = False
    """Whether the run repaired earlier snapshots, or renewed claims."""
    late: Snapshot | None = None
    """A backup by the computer that this one replaces, which is later than the one that was restored."""
    changing: tuple[str, ...] = ()
    """The files that changed while they were read. They are stored as they were read, which may be inconsistent."""
    warnings: tuple[str, ...] = ()
    """What else the owner may not expect: a failed `after`, patterns that cannot match, an unfinished restore."""
    changes: dict[str, str] = {}
    """With `verbose`: by key, whether a file is `new`, `changed` or `gone`."""

    @property
    def exit_code(self) -> int:
        """Return 0 if all is stored with all copies, 4 if copies are still to come, else 1."""
        is_short = (self.copies and not self.copies.complete) or (self.snapshot and self.snapshot.lacking)
        return 1 if self.failed else 4 if is_short else 0


class BackupOrder(Struct, frozen=True):
    """How a folder is backed up this time.

    A run `by_hand` waits for its copies, and always makes a snapshot. Others first wait a little for `quiet_s`
    seconds without a change, and make one only if they `may_snapshot` and something differs. What is `meant` is neither
    refused nor pins a snapshot. An unattended run refuses an empty folder that `had` files, also without a snapshot.
    `report` is called for each file, `begin` with the key of each that is read, and `on_wait` as by `run_hook`.
    """

    rule: FolderRule
    by_hand: bool = True
    may_snapshot: bool = True
    quiet_s: float = 0.0
    had: int = 0
    meant: bool = False
    dry_run: bool = False
    report: Callable[[PutResult], None] = lambda result: None
    progress: Progress = ignore_progress
    begin: Callable[[str], None] = lambda key: None
    on_wait: Callable[[float], None] = lambda seconds: None
    reread: bool = False
    verbose: bool = False
    on_waited: Callable[[float], None] = lambda seconds: None
    """Is told for how long a scheduled run has waited for its copies."""


async def back_up(connection: HomeConnection, order: BackupOrder) -> BackupSummary:
    """Back up a folder, once no other command works on it; a file that fails does not stop the others.

    Raises `CapsaError` if nothing can be stored, or `before` fails. `after` runs in any case.
    """
    rule = order.rule
    if order.dry_run:
        return await _run(connection, order)
    async with snapshots_turn(connection.home.root, lock_of(rule.key)):
        before, after = (rule.before, rule.after) if order.may_snapshot else ("", "")
        facts, done = (
            {"CAPSA_FOLDER": rule.folder, "CAPSA_KEY": rule.key},
            BackupSummary(rule.key, rule.folder, failed=1),
        )
        failure: CapsaError | None = None
        try:
            await run_hook(before, "before", facts, order.on_wait)
            done = await _run(connection, order)
            if await _find_late_damage(connection, done):
                done = await _run_again(connection, order, done)
        except CapsaError as error:
            failure = error
            raise
        finally:
            made = done.snapshot.id[:ID_SHOWN] if done.snapshot else ""
            try:
                await run_hook(
                    after, "after", facts | {"CAPSA_EXIT": str(done.exit_code), "CAPSA_SNAPSHOT": made}, order.on_wait
                )
            except CapsaError as error:
                done.left_undone = f"{done.left_undone} {error.message}".lstrip()
                done.warnings += (error.message,)
                if failure is not None:
                    failure.hint = f"{failure.hint} {error.message}".lstrip()
        return done


async def _run(connection: HomeConnection, order: BackupOrder) -> BackupSummary:
    rule = order.rule
    sources = sources_of(connection.home.root, rule, had=order.had, may_be_empty=order.meant)
    sources = replace(sources, replaces=order.by_hand or rule.mirror is not None)
    sources = await with_unfinished_restores(connection, rule, sources)
    done = await _Run(connection, order, sources).run()
    done.unmatched, done.warnings = tuple(sources.exclusions.idle), tuple(sources.exclusions.warnings)
    if sources.unfinished:
        done.warnings += (f"A restore of {rule.key} is not finished, so its missing files stay in the backup.",)
    if not order.dry_run:
        root, findings = connection.home.root, sources.findings
        has_history = any(one.key == rule.key for one in settings_or_defaults(root).scheduled)  # which has its failures
        note_file_warnings(root, rule.key, done.changing, findings.failed if findings and not has_history else ())
    return done


async def _find_late_damage(connection: HomeConnection, done: BackupSummary) -> bool:
    """Fail a run whose snapshot has turned out to be damaged, as when compaction found rot; return whether it has."""
    if done.snapshot is None or done.failed or not (await glance_at_summary(connection.link)).suspects_loss:
        return False
    done.snapshot = await check_snapshot(connection, done.snapshot)
    if done.snapshot.damaged:
        done.failed, done.failure = 1, _DAMAGED
    return done.snapshot.damaged


async def _run_again(connection: HomeConnection, order: BackupOrder, first: BackupSummary) -> BackupSummary:
    """Store what is lost of a `first` run again, and sum up both runs as one.

    The new snapshot replaces the first one, unless that shows something of its own.
    """

    def report_failure(result: PutResult) -> None:
        if isinstance(result, FailedFile):
            order.report(result)

    rule = replace(order.rule, forget=None)
    again = await _run(connection, replace(order, rule=rule, report=report_failure, progress=ignore_progress))
    if first.snapshot is None or again.snapshot is None:
        return first
    is_first_listing_lost = again.new > again.files - first.files + again.gone  # every file seemed new
    if is_first_listing_lost:
        again.new, again.changes = max(0, again.files - first.files), {}
    if not (again.changed or again.gone or again.failed):
        await _forget_replaced(connection, [first.snapshot.id], again.snapshot)
    return replace(
        again,
        new=first.new + again.new,
        changed=first.changed + again.changed,
        gone=first.gone + again.gone,
        changes=first.changes | again.changes,
        stored=first.stored + again.stored,
        sent=first.sent + again.sent,
        pinned=first.pinned or again.pinned,
        forgotten=first.forgotten,
    )


async def _forget_replaced(connection: HomeConnection, ids: Sequence[str], made: Snapshot) -> None:
    """Forget the snapshots that a new one replaces, except those that every keep rule would spare."""
    if ids:
        with suppress(CapsaError):  # the next snapshot is another chance
            await forget_snapshots(connection, SnapshotChoice([*ids, made.id]), KeepRules(last=1), with_versions=False)


async def name_holders(connection: HomeConnection, done: BackupSummary) -> None:
    """Add to a summary which computers have copies, and which have no space for the missing ones."""
    roster, status = await connection.roster(), await ask_status(connection.link)
    done.full = tuple(one.name for one in status.refusing) if done.exit_code else ()
    done.holders = tuple(
        roster.device_name(NodeId(one.node)) if one.owner == connection.home.owner else one.name
        for one in status.keepers
    )


class _Run:
    def __init__(self, connection: HomeConnection, order: BackupOrder, sources: PutSources) -> None:
        self._connection = connection
        self._order = order
        self._rule = order.rule
        self._done = BackupSummary(order.rule.key, order.rule.folder)
        self._sources = sources
        self._all = replace(sources, findings=None)
        self._is_unshown = self._has_shown = False
        """Whether a deleted file is missing from every snapshot; whether a snapshot was made for such files."""
        self._suspects_loss = self._deletions_wait = False
        self._has_old_damage = False
        """Whether only earlier snapshots are damaged, which a run can repair only if it stores their content again."""

    async def run(self) -> BackupSummary:
        order, rule, done = self._order, self._rule, self._done
        snapshot = await RunSnapshot.open(self._connection, self._sources, rule.folder, interim=not order.may_snapshot)
        rest = None
        if order.may_snapshot and not order.dry_run:
            rest = await self._look_when_quiet()
            await self._look_for_losses(snapshot.before)
        may_repair = order.reread or self._suspects_loss or (self._has_old_damage and order.by_hand)
        if rest is not None and not may_repair and await self._repeat(snapshot, rest):
            await self._tidy(snapshot, rest)
            return done
        if order.meant:
            snapshot.away = []
        else:
            await snapshot.check_not_emptied()
        if rule.watch and not order.dry_run:
            await snapshot.checkpoint()
        await self._store(rest.tree.size if rest else None)
        if not order.may_snapshot:  # a restore adds the files that this run stored to the last snapshot
            if snapshot.before and snapshot.is_needed_at_once(await snapshot.compare()):
                await self._forget_interims(snapshot, await snapshot.make(owns=True))
            else:
                await snapshot.checkpoint()
            return done
        try:
            await self._finish(snapshot)
            if not order.dry_run:
                await self._tidy(snapshot, rest)
        except CapsaError as error:
            if order.by_hand:
                raise
            done.left_undone = error.message  # all files are stored: the rest is left to a later run
        return done

    async def _look_when_quiet(self) -> Rest | None:
        """Scan the folder; again after a pause if it has just changed, since a file may be half written."""
        connection, rule, quiet_s = self._connection, self._rule, self._order.quiet_s
        rest = await Rest.look(connection, rule, self._all)
        for _ in range(0 if rule.before else _QUIET_WAITS_MAX):  # what a command has just written is complete
            if rest is None or not 0 <= (age := connection.clock.now() - rest.tree.newest_ns / 1e9) < quiet_s:
                break
            await asyncio.sleep(quiet_s - age)
            rest = await Rest.look(connection, rule, self._all)
        return rest

    async def _look_for_losses(self, last: StoredSnapshot | None) -> None:
        """Find out whether this run may have something to repair."""
        summary = await glance_at_summary(self._connection.link)
        if summary.suspects_loss and summary.current is None:
            await count_needed(self._connection)
            summary = await glance_at_summary(self._connection.link)
        count = summary.current
        if (
            count
            and count.damaged
            and not count.of(Grade.UNKNOWN, Grade.LOST)
            and last
            and last.id not in count.damaged
        ):
            self._has_old_damage = True
        else:
            self._suspects_loss = summary.suspects_loss

    async def _repeat(self, snapshot: RunSnapshot, rest: Rest) -> bool:
        """Do all that a run does over a folder in which nothing has changed; return whether this is one."""
        order, done = self._order, self._done
        if (before := snapshot.before) is None or not await rest.holds(before.id):
            return False
        if order.by_hand and (made := await snapshot.repeat()) is None:
            return False
        done.files, done.copies, done.snapshot = before.record.files, rest.copies, made if order.by_hand else None
        order.progress(before.record.size)
        for skipped in sorted(rest.tree.skipped, key=lambda one: one.key):
            order.report(SkippedFile(skipped.key, skipped.what))
        note_place(self._connection.home.root, self._rule.folder, self._rule.key)
        return True

    async def _store(self, size: int | None = None) -> None:
        connection, rule, order, done = self._connection, self._rule, self._order, self._done
        options = make_put_options(connection.clock.now(), {"retain": rule.retain or None, "new_version": True})
        local_copy = order.dry_run or await wants_local_copy(connection, self._all, rule.local_copy, size)
        options = replace(
            options,
            copies=rule.copies,
            wait=order.by_hand,
            reread=order.reread,
            local_copy=local_copy,
            movable=order.by_hand or rule.movable,
        )
        errors, is_single = list[CapsaError](), bool(rule.stdin_from) or not is_folder(rule.folder)
        async for result in put_sources(
            connection,
            self._sources,
            options,
            dry_run=order.dry_run,
            progress=order.progress,
            begin=order.begin,
            before_removal=self._make_way,
        ):
            if isinstance(result, FailedFile) and is_single:
                raise result.error
            if isinstance(result, FailedFile) and isinstance(result.error, NotFoundError):  # it was deleted meanwhile
                continue
            if isinstance(result, FailedFile):
                done.failed += 1
                errors = [result.error] if isinstance(result.error, NoSpaceError) else errors or [result.error]
            else:
                self._count(result)
            order.report(result)
        assert self._sources.findings is not None
        done.changing = tuple(sorted(self._sources.findings.changing))
        done.busy, done.failure = len(done.changing), errors[0].message if errors else ""
        if errors and (isinstance(errors[0], NoSpaceError) or not (order.by_hand or done.files)):
            raise errors[0]
        if not order.dry_run and not rule.stdin_from:
            note_place(connection.home.root, rule.folder, rule.key)

    def _count(self, result: PutResult) -> None:
        done = self._done
        if isinstance(result, StoredDetails):
            done.files, done.stored = done.files + 1, done.stored + (not result.unchanged)
            done.sent += result.new_bytes
            done.remote += 0 if result.local else result.size
            worst, copies = done.copies or result.copies, result.copies
            done.copies = min(worst, copies, key=lambda one: (one.complete, one.durable, -one.offline))
        elif isinstance(result, PlannedFile):
            done.files += 1
            done.sent += result.size * (result.what != "unchanged")
            done.new, done.changed = done.new + (result.what == "new"), done.changed + (result.what == "changed")
        elif isinstance(result, RemovedFile):
            done.stored += 1

    async def _finish(self, snapshot: RunSnapshot) -> None:
        connection, rule, order, done = self._connection, self._rule, self._order, self._done
        tally = await snapshot.compare(verbose=order.verbose)
        done.changes = tally.changes or {}
        done.new, done.changed = done.new + tally.new, done.changed + tally.changed  # a dry run has counted, too
        done.gone, done.away = tally.gone, tuple(snapshot.away)
        done.failed = max(done.failed, failed := snapshot.record(owns=True).failed)
        done.failure = done.failure or ("A disk in it came or went meanwhile." if failed else "")
        if order.dry_run:
            return
        if not order.meant:
            await snapshot.check_not_emptied()  # it may have been deleted while it was read
        if not order.by_hand and (tally.differs or done.stored) and not await paused_until(connection):
            began = loop_time()
            await wait_for_copies(connection, (), min(_COPIES_S, rule.every / _WAITING_SHARE), unless_full=True)
            order.on_waited(loop_time() - began)
        if tally.is_upheaval and not order.meant:
            done.pinned = await snapshot.pin_before()
        if done.stored and not (self._suspects_loss or self._has_old_damage):  # storing may have revealed a loss
            self._suspects_loss = (await glance_at_summary(connection.link)).suspects_loss
        if self._suspects_loss or (self._has_old_damage and (done.stored or order.by_hand)):
            done.repaired = await renew_claims(connection) > 0  # first, since the new snapshot builds on the last one
        if rule.mirror and tally.unshown and not self._sources.unfinished:
            await self._follow_deletions(self._show_all)
        is_same = snapshot.is_as_before(tally) and not (self._suspects_loss and done.stored)
        if order.by_hand or self._has_shown or not is_same:
            done.snapshot = await snapshot.make(owns=True)
            if done.snapshot.damaged and not done.failed:
                done.failed, done.failure = 1, _DAMAGED

    async def _tidy(self, snapshot: RunSnapshot, rest: Rest | None) -> None:
        """Forget by the rules, reconcile, and compact; note it if the next run may find nothing to do."""
        connection, rule, order, done = self._connection, self._rule, self._order, self._done
        last = done.snapshot or snapshot.before
        is_left = done.failed or done.busy or done.away or done.remote or done.left_undone or snapshot.is_overtaken
        if rest is not None and last is not None and done.copies == rest.copies and not is_left:
            await rest.note(last.id)
        with suppress(CapsaError):  # the backup is complete, and the keep rules look for themselves
            late = await find_late_backups(connection, await find_snapshots(connection))
            done.late = next((Snapshot.of(one) for one in late if one.prefix == rule.key), None)
        if done.snapshot:
            await self._forget_interims(snapshot, done.snapshot)
        if rule.forget and done.snapshot:
            with suppress(CapsaError):  # the next snapshot is another chance
                forgotten = await forget_snapshots(
                    connection, SnapshotChoice(folder=(rule.key,), own=True), rule.forget
                )
                done.forgotten = len(forgotten.forgotten)
        if self._deletions_wait and done.forgotten:  # the snapshots that they waited for may be gone
            done.left_undone = ""
            await self._follow_deletions(partial(asyncio.sleep, 0))
        with suppress(CapsaError):  # the next backup is another chance
            if self._suspects_loss or done.repaired:
                await release_claims(connection)  # those of the lost versions that were replaced
                await count_needed(connection)
            await reconcile_if_due(connection)
        with suppress(CapsaError):
            await compact_if_due(connection)
        if order.by_hand:
            await name_holders(connection, done)

    async def _forget_interims(self, snapshot: RunSnapshot, made: Snapshot) -> None:
        await _forget_replaced(self._connection, [one.id for one in snapshot.interims], made)

    async def _follow_deletions(self, before: Before) -> None:
        """Take what is gone out of the view; if that cannot be, the snapshot is right all the same."""
        connection, limit = self._connection, self._rule.mirror
        limit = None if self._order.by_hand or limit == ALL_MAY_GO else limit
        predecessors = (await connection.roster()).predecessors(connection.home.node)
        try:
            track = partial(track_folder, connection)
            mirror = Mirror(connection.files(), self._sources, limit, predecessors, self._look_for, track=track)
            async for _ in mirror.carry_out(before):
                pass
        except CapsaError as error:
            self._done.left_undone, self._deletions_wait = error.message, isinstance(error, CopiesPendingError)

    async def _make_way(self, key: str) -> None:
        """See to it that a snapshot shows a file that has become a folder, or a folder that has become a file."""
        async for views in abatched((await self._connection.contents()).scan_folder(key), LIST_MAX):
            await self._look_for([view for view in views if view.current])
        await self._show_all()
        needed = await NeededData.open(self._connection.link, await self._connection.contents())
        gate = ReleaseGate(needed)
        async for views in abatched(needed.contents.scan_folder(key), LIST_MAX):
            if waiting := await find_waiting(gate, views):
                raise CopiesPendingError(len(waiting))

    async def _look_for(self, views: Sequence[KeyView]) -> None:
        """Note whether lasting snapshots show the current versions of some keys."""
        link, contents = self._connection.link, await self._connection.contents()
        lasting = [one for one in await read_snapshots(link, contents) if not one.interim]
        needed = await NeededData.open(link, contents, lasting)
        shown = needed.pages.versions([KeyRange.only(view.key) for view in views])
        dots = {version.dot async for version, _ in shown if version.claim != UNCLAIMED}
        self._is_unshown |= any(view.versions[0].dot not in dots for view in views)

    async def _show_all(self) -> None:
        """Make a snapshot of all that is stored, if a deleted file is in none."""
        if self._is_unshown:
            self._is_unshown, self._has_shown = False, True
            await make_snapshot(self._connection, self._rule.key)
