"""Run one backup of a folder: find the changed files, store them, commit them to the catalog, and make a snapshot.

The order of the steps makes a crash harmless. A snapshot that must be kept is pinned before its replacement is made. A
file version leaves the catalog only once a snapshot contains it, with the same number of copies.
"""

from __future__ import annotations

from pathlib import Path
from typing import Final

from msgspec import Struct
from msgspec.structs import replace

from capsa.advice import advise
from capsa.api.backup.dropped_attributes import advise_on_dropped, list_dropped, note_dropped, read_dropped
from capsa.api.backup.losses import Losses, find_losses, read_cached_losses
from capsa.api.backup.mass_changes import note_folder_change
from capsa.api.backup.overlaps import keep_private
from capsa.api.backup.request import BackupRequest, BackupSummary, SnapshotRule
from capsa.api.backup.stages.changes import FolderChanges
from capsa.api.backup.stages.deletions import Deletions
from capsa.api.backup.stages.rereads import BackupRereads
from capsa.api.backup.stages.upkeep import apply_retention, collect_garbage, find_late_backup, forget_replaced
from capsa.api.backup.stages.upload import store_changes
from capsa.api.copies.local_copy import fetch_local_copy
from capsa.api.copies.reconciliation import renew_claims
from capsa.api.copies.wait import wait_for_copies
from capsa.api.files.run_snapshot import RunSnapshot
from capsa.api.files.sources import PutSources
from capsa.api.home.adjustments import ask_pause
from capsa.api.home.connection import CommandContext
from capsa.api.snapshots.forget import predict_forgotten
from capsa.api.targets.listing import ask_coverage
from capsa.core.health.mass_changes import FolderChange
from capsa.core.snapshots.runs import Tally
from capsa.core.snapshots.selector import ID_SHOWN
from capsa.errors import CapsaError
from capsa.platform.accounts import HAS_OWNERS
from capsa.runtime import loop_time

DAMAGED: Final = advise(
    "The snapshot is damaged: no computer has a part of it. Back up again, then run `capsa verify`."
)
_NOT_STORED_ON_WINDOWS: Final = "Owners, NTFS permissions (ACLs) and alternate data streams are not backed up."
_COPIES_S: Final = 120.0
"""How long a scheduled run waits for the copies of what it has stored: its snapshot is made in any case."""
_WAITING_SHARE: Final = 10
"""A scheduled backup waits for remote copies for at most its interval divided by this number."""


async def run_pipeline(connection: CommandContext, request: BackupRequest, sources: PutSources) -> BackupSummary:
    """Store what has changed in a folder, make its snapshot, and forget old ones."""
    rereads = BackupRereads(connection.home.root, request, connection.clock.now())
    sources = replace(sources, rereads=rereads)
    settings, policy, deletions = request.settings, request.policy, Deletions(connection, request, sources)
    snapshot = await RunSnapshot.open(
        connection, sources, settings.folder, interim=request.is_interim, acknowledged=request.acknowledged
    )
    is_brief = request.is_interim or request.dry_run
    losses = await (read_cached_losses(connection) if is_brief else find_losses(connection, snapshot.before))

    # Scan the folder, and find its changes.
    changes = FolderChanges(connection, settings, sources)
    compares_all = request.reread or losses.are_suspected or (losses.are_old and policy.repairs_old_snapshots)
    await changes.scan(trust_cache=not compares_all, quiet_s=0.0 if request.is_interim else request.quiet_s)
    await snapshot.check_not_emptied()
    for notice in rereads.advice:
        request.on_notice(notice)
    await keep_private(connection, settings.key, is_first=snapshot.before is None and not request.dry_run)
    if settings.watch and not request.dry_run:
        await snapshot.checkpoint()

    # Encode, claim and commit them.
    summary = await store_changes(connection, request, changes, deletions.make_way)
    summary.reread = tuple(rereads.systems.values())
    summary.warnings += tuple(notice.text for notice in rereads.advice)
    if not request.dry_run:
        rereads.remember()
    _report_dropped_attributes(connection.home.root, request, changes, summary)
    if not (HAS_OWNERS or snapshot.before or settings.stdin_from):
        summary.warnings += (_NOT_STORED_ON_WINDOWS,)
    if summary.files <= 1 and await snapshot.is_all_excluded():  # an empty folder counts as one file
        summary.warnings += (f"The exclusions leave nothing of {settings.key}, so its snapshot is an empty folder.",)

    # Patch the listing of the last snapshot.
    request.on_stage("finishing", None)
    ending = _FinalSteps(connection, request, changes, snapshot, deletions, summary, losses)
    if request.is_interim:
        await ending.note_checkpoint()
        return summary
    try:
        tally = await ending.compare()
        if not request.dry_run:
            await ending.make_snapshot(tally)
            await ending.fetch_local_copy()
            await ending.clean_up()
        elif settings.forget:
            going = await predict_forgotten(connection, settings.key, settings.forget, snapshot.record(owns=True))
            summary.would_forget = tuple(one.id[:ID_SHOWN] for one in going)
    except CapsaError as error:
        if not policy.defers_errors:
            raise
        summary.left_undone = error.message
    summary.warnings += tuple(deletions.notices)
    return summary


def _report_dropped_attributes(
    root: Path, request: BackupRequest, changes: FolderChanges, summary: BackupSummary
) -> None:
    """Add the files that were stored without some of their attributes to the summary, and to the health status."""
    stored_path, findings = request.settings.key, changes.findings
    dropped = {path: names for path, names in changes.sources.dropped.items() if findings.has(path)}
    # The next backup has to report these files again, although they will look unchanged.
    for path in dropped:
        findings.mark_for_recheck(path)
    if not request.dry_run:
        note_dropped(root, stored_path, dropped)
    if files := replace(read_dropped(root, stored_path), dropped=dropped).unacknowledged:
        summary.dropped_attributes = files
        summary.warnings += (*list_dropped(files, verbose=request.verbose), advise_on_dropped(stored_path).text)


class _FinalSteps(Struct):
    """The steps of a backup after its files are stored. They complete the `summary`."""

    connection: CommandContext
    request: BackupRequest
    changes: FolderChanges
    snapshot: RunSnapshot
    deletions: Deletions
    summary: BackupSummary
    losses: Losses

    async def note_checkpoint(self) -> None:
        """Make the files of a watched folder's backup run restorable, without making a regular snapshot.

        This writes a checkpoint: a catalog entry that tells a restore to add the files stored so far to the last
        snapshot. If that would give a wrong result, as after a deletion, a temporary (interim) snapshot is made
        instead.
        """
        snapshot = self.snapshot
        if snapshot.before and snapshot.is_needed_at_once(await snapshot.compare()):
            await forget_replaced(self.connection, snapshot.interims, await snapshot.make(owns=True))
        else:
            await snapshot.checkpoint()

    async def compare(self) -> Tally:
        """Count how the folder differs from its last snapshot."""
        summary, snapshot = self.summary, self.snapshot
        await self.changes.note_stored()
        tally = await snapshot.compare(verbose=self.request.verbose)
        # The counts are added, because a dry run stores nothing and has counted its new and changed files already.
        summary.new, summary.changed = summary.new + tally.new, summary.changed + tally.changed
        summary.gone, summary.away, summary.changes = tally.gone, tuple(snapshot.away), tally.changes or {}
        if failed := snapshot.record(owns=True).failed:
            summary.failed = max(summary.failed, failed)
            summary.failure = summary.failure or "A disk inside the folder was mounted or unmounted during the backup."
        return tally

    async def make_snapshot(self, tally: Tally) -> None:
        """Make the backup's snapshot, unless nothing has changed and the policy allows skipping it."""
        request, summary, snapshot = self.request, self.summary, self.snapshot
        await snapshot.check_not_emptied()  # the folder may have been deleted while it was read
        if not request.policy.waits_for_each_file and (tally.differs or summary.stored):
            await self._wait_for_copies()
        if tally.is_mass_change and not request.acknowledged:
            change = FolderChange(snapshot.stored_path, tally.changed + tally.gone, tally.files)
            note_folder_change(self.connection.home.root, change)
            summary.pinned = await snapshot.pin_before()
        # The repair must come first, because the new snapshot builds on the last snapshot.
        await self._repair()
        if request.settings.mirror and tally.unshown and not self.changes.sources.unfinished:
            await self.deletions.follow()
            self._note_deletions()
        summary.has_leftovers = tally.gone > self.deletions.removed
        is_forced = request.policy.snapshot is SnapshotRule.ALWAYS or self.deletions.has_made_snapshot
        if is_forced or (self.losses.are_suspected and summary.stored) or not snapshot.is_as_before(tally):
            summary.snapshot = await snapshot.make(owns=True)
            if summary.snapshot.damaged and not summary.failed:
                summary.failed, summary.failure = 1, DAMAGED.text

    async def fetch_local_copy(self) -> None:
        """Download the folder's earlier backup data to the local store, if the owner wants a local copy again.

        A failure only causes a warning, because the backup is complete without that copy.
        """
        summary = self.summary
        try:
            if await fetch_local_copy(
                self.connection, summary.key, self.request.progress, self.request.settings.local_copy
            ):
                summary.remote = 0
        except CapsaError as error:
            summary.warnings += (f"The local copy of {summary.key} is not complete. {error.message} {error.hint}",)

    async def clean_up(self) -> None:
        """Write the scan's cache, apply the keep rules, and collect garbage."""
        connection, settings, summary = self.connection, self.request.settings, self.summary
        if self.deletions.error is None:
            last = summary.snapshot or (None if summary.stored else self.snapshot.before)
            await self.changes.remember(last.id if last else "", has_remote=summary.remote > 0)
        summary.late = await find_late_backup(connection, settings.key)
        if summary.snapshot:
            await forget_replaced(connection, self.snapshot.interims, summary.snapshot)
            await apply_retention(connection, settings, summary)
        if summary.forgotten:
            await self.deletions.retry()
            self._note_deletions()
        await collect_garbage(connection, after_repair=self.losses.are_suspected or summary.repaired)

    async def _wait_for_copies(self) -> None:
        pause = await ask_pause(self.connection)
        if not (pause.paused_until or pause.pause_reason) and not (await ask_coverage(self.connection)).replace_members:
            began, seconds = loop_time(), min(_COPIES_S, self.request.settings.every / _WAITING_SHARE)
            self.request.on_stage("copying", None)
            await wait_for_copies(self.connection, (), seconds, unless_full=True)
            self.request.on_stage("finishing", None)
            self.request.on_waited(loop_time() - began)

    async def _repair(self) -> None:
        """Repair damaged snapshots, now that this backup may have stored their lost content again.

        This renews their claims, which are the signed requests to keep their blocks.
        """
        has_stored = self.summary.stored > 0
        if has_stored and self.losses == Losses():  # storing may have revealed a loss
            self.losses = await read_cached_losses(self.connection)
        may_repair_old = has_stored or self.request.policy.repairs_old_snapshots
        if self.losses.are_suspected or (self.losses.are_old and may_repair_old):
            self.summary.repaired = await renew_claims(self.connection) > 0

    def _note_deletions(self) -> None:
        self.summary.left_undone = self.deletions.error.message if self.deletions.error else ""
