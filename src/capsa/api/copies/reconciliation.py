"""Make the claims (requests to keep blocks) match the data that files and snapshots need.

Missing claims are renewed, and unneeded claims are released. This happens in `repair`, once a week, and when a backup
suspects a loss.
"""

from __future__ import annotations

import logging
from collections.abc import Sequence
from contextlib import nullcontext, suppress
from typing import Final, Unpack

from msgspec.structs import replace

from capsa.api.copies.verification import CopyReport, Observers, verify_copies
from capsa.api.home.connection import CommandContext
from capsa.api.members.lost_catalogs import find_lost_catalogs
from capsa.api.publications.folders import renew_publications
from capsa.api.snapshots.count import count_needed
from capsa.api.snapshots.create import snapshot_service
from capsa.api.snapshots.listing import find_recorded_snapshots
from capsa.api.snapshots.notes import StateFiles, is_reconciliation_due, last_reconciled, note_reconciled
from capsa.api.targets.listing import ask_coverage, ask_targets
from capsa.api.targets.tasks import TargetUpdate, update_targets
from capsa.client.compaction.conflicts import resolve_conflicts
from capsa.client.copies.counts import wait_for_inheritance
from capsa.client.copies.replication import cached_summary, do_all_answer
from capsa.client.needs.count import Grading
from capsa.client.needs.unneeded import ClaimSweeper, SweepResult
from capsa.client.needs.walk import NeededData
from capsa.client.scan.jobs import ignore_progress
from capsa.client.snapshots.earlier_versions import EarlierVersions
from capsa.client.snapshots.renewal import Renewal, if_possible
from capsa.core.control.claims import RepeatReleases
from capsa.core.control.commands import Done
from capsa.core.copies.grades import TargetCoverage
from capsa.core.copies.reconciliation import WEEK_SECONDS
from capsa.core.files.names import as_stored_path
from capsa.core.health.targets import advise_other_disk
from capsa.errors import IncompleteError, UsageError

INVALID_CAP: Final = "The shared cap of %s is invalid: another computer compacted the file. Share it again."
_RETRY_SECONDS: Final = 29 * 3600
"""The delay before retrying a reconciliation that missed members, chosen to fall on another time of day."""
_log = logging.getLogger(__name__)


async def verify_and_count(
    connection: CommandContext, stored_path: str = "", *, deep: bool = False, **observers: Unpack[Observers]
) -> CopyReport:
    """Verify the copies on nodes and targets, and update the health status with the findings.

    Connected targets are checked and updated first; with `deep`, all their data is read. If the network has no other
    node, damaged local blocks are restored from the targets immediately, because the health status would report them as
    lost. Needed data whose claim was released is then claimed again, which is necessary after a recovery from a full
    target.
    """
    targets = await update_targets(connection, check=deep, progress=observers.get("progress", ignore_progress))
    repair = (await ask_coverage(connection)).replace_members
    report = await verify_copies(connection, stored_path, deep=deep, repair=repair, **observers)
    may_renew = repair and report.missing and not as_stored_path(stored_path)
    if may_renew and (await cached_summary(connection.link)).suspects_loss:
        report.renewed = await renew_claims(connection)
    if report.renewed:
        targets = [one.after(targets) for one in await update_targets(connection)]
        report.update(await verify_copies(connection, repair=True))
    if not as_stored_path(stored_path):
        report.lost_catalogs = await find_lost_catalogs(connection)
    has_found_fault = report.missing or report.damaged_snapshots or report.lost_catalogs
    if has_found_fault or (await cached_summary(connection.link)).suspects_loss:
        await count_needed(connection)
    return await _add_targets(connection, report, targets)


async def _add_targets(connection: CommandContext, report: CopyReport, targets: Sequence[TargetUpdate]) -> CopyReport:
    """Add the results of the targets to a report. Like an offline node, an absent but complete target still counts."""
    rewritten = sum(one.repaired for one in targets)
    coverage = await ask_coverage(connection)
    # Corrupt local blocks that are not missing any more were fetched from a target, and count as repaired.
    restored = max(0, report.corrupt - report.missing) if coverage.replace_members else 0
    lines = await ask_targets(connection) if targets else ()
    absent = tuple(line.name for line in lines if not line.is_present)
    # Snapshots that seem damaged count only as unchecked, because their listings may be on an absent target.
    unchecked = len(report.damaged_snapshots) if absent else 0
    return replace(
        report,
        damaged_snapshots=() if absent else report.damaged_snapshots,
        unchecked_snapshots=report.unchecked_snapshots + unchecked,
        missing=report.missing + unchecked,
        left=report.left + unchecked,
        absent_targets=absent,
        loss_advice=str(advise_other_disk(lines)),
        corrupt=report.corrupt + rewritten,
        repaired=report.repaired + rewritten + restored,
        targets=tuple(targets),
        needs_target=coverage.replace_members and not await _are_targets_enough(connection, coverage),
    )


async def _are_targets_enough(connection: CommandContext, coverage: TargetCoverage) -> bool:
    """Whether the targets, which take the place of members, are enough for all needed data."""
    if coverage.has_enough or not coverage.has_catalog:
        return coverage.has_enough
    needed = await NeededData.open(connection.link, await connection.contents())
    async for graded in Grading(needed, with_targets=True).grade(needed.everything()):
        if any(replication.has_enough_targets is False for _, replication in graded):
            return False
    return True


async def repair_copies(
    connection: CommandContext, stored_path: str = "", *, release_unneeded: bool = False, **observers: Unpack[Observers]
) -> CopyReport:
    """Create the missing copies of a file, a folder or all data. For all data, also reconcile the claims.

    Connected targets are read completely first, and their damaged blocks are rewritten. `release_unneeded` releases
    apparently unneeded claims without the usual delay of a week. Raises the errors of `verify_copies` and
    `release_claims`.
    """
    if as_stored_path(stored_path) and release_unneeded:
        raise UsageError("Unneeded data belongs to no file or folder.", "Leave out the name.")
    targets = await update_targets(connection, check=True, progress=observers.get("progress", ignore_progress))
    # Without other members, no holder's proof can reveal local damage, so all local blocks are read.
    deep = (await ask_coverage(connection)).replace_members
    if as_stored_path(stored_path):
        report = await verify_copies(connection, stored_path, deep=deep, repair=True, **observers)
        return await _add_targets(connection, report, targets)
    await wait_for_inheritance(connection.link)
    renewed = await renew_claims(connection) + (await renew_for_targets(connection) if targets else 0)
    report = await verify_copies(connection, deep=deep, repair=True, **observers)
    # The verification may have found damage that the first renewal did not know of, so renew again.
    if report.damaged_snapshots and (healed := await renew_claims(connection)):
        renewed += healed
        report.update(await verify_copies(connection, repair=True))
    swept = await release_claims(connection, at_once=release_unneeded)
    report.renewed, report.released, report.unexplained = renewed, swept.released, swept.unexplained
    # Update the targets again, because renewing claims changes the catalog.
    if targets:
        targets = [one.after(targets) for one in await update_targets(connection)]
    report.lost_catalogs = await find_lost_catalogs(connection)
    await count_needed(connection)
    return await _add_targets(connection, report, targets)


async def reconcile_if_due(connection: CommandContext) -> None:
    """Renew missing claims and release unneeded ones, if that was last done a week ago."""
    root, now = connection.home.root, connection.clock.now()
    if not is_reconciliation_due(root, now):
        return
    is_new_home = last_reconciled(root) is None and len(await find_recorded_snapshots(connection)) <= 1
    if not is_new_home:
        # Backdate the record, so that a failed attempt is retried after `_RETRY_SECONDS` instead of a week.
        note_reconciled(root, now - WEEK_SECONDS + _RETRY_SECONDS)
        await renew_claims(connection)
        swept = await release_claims(connection)
        await count_needed(connection)
        is_left = swept.unexplained or (await cached_summary(connection.link)).suspects_loss
        if swept.hindered or (is_left and not await do_all_answer(connection.link)):
            return
    note_reconciled(root, now)


async def renew_claims(connection: CommandContext) -> int:
    """Claim needed data again where its claim is missing, and repair snapshots; return the number of such claims."""
    renewed = 0
    async with snapshot_service(connection) as snapshots:
        with if_possible():
            renewed = await Renewal(connection.files(), snapshots).run()
    with if_possible():
        for path in await follow_compactions(connection):
            _log.warning(INVALID_CAP, path)
    return renewed


async def renew_for_targets(connection: CommandContext) -> int:
    """Sign the missing claims for data inherited from a revoked computer, and return their number.

    Only claimed data is copied to targets.
    """
    count, renewed = (await cached_summary(connection.link)).count, 0
    if count is not None and count.unclaimed:
        async with snapshot_service(connection) as snapshots:
            with if_possible():
                renewed = await Renewal(connection.files(), snapshots).run_for_targets()
    return renewed


async def follow_compactions(connection: CommandContext) -> list[str]:
    """Resolve the conflicts that arise if one computer repacks files while another removes, shares or publishes them.

    Returns the paths of the files whose caps (share tokens) have become invalid.
    """
    invalid = await resolve_conflicts(connection.files())
    with suppress(IncompleteError):  # listings cannot be written while the catalog has gaps
        await renew_publications(connection)
    return invalid


async def release_claims(connection: CommandContext, *, at_once: bool = False) -> SweepResult:
    """Collect garbage: release the claims that no file or snapshot needs, with a `ClaimSweeper`.

    If that is not possible now, the result says so. `at_once` skips the waiting period, and raises an error instead.
    """
    files, home, swept = connection.files(), connection.home, SweepResult(hindered=True)
    devices = home.node, *(await connection.roster()).revoked_devices(home.owner)
    async with snapshot_service(connection) as snapshots:
        with nullcontext() if at_once else if_possible():
            await snapshots.release_pending()
            await files.catalog.release_stale()
            needed = await NeededData.open(connection.link, await connection.contents())
            await EarlierVersions(files.recorder, StateFiles(home.root), needed).remove_postponed()
            await connection.link.ask(RepeatReleases(), Done)
            swept = await ClaimSweeper(files.recorder, StateFiles(home.root), devices).run(at_once=at_once)
    return swept
