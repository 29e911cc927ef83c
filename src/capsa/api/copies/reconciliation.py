"""Make the claims (requests to keep blocks) match the data that files and snapshots need.

Missing claims are renewed, and unneeded claims are released. This happens in `repair`, once a week, and when a backup
suspects a loss. `capsa.core.copies.repair_plan` decides on the steps, and this module carries them out.
"""

from __future__ import annotations

import logging
from collections.abc import Sequence
from contextlib import nullcontext, suppress
from typing import Final, Unpack, assert_never

from msgspec.structs import replace

from capsa.advice import Advice
from capsa.api.copies.verification import CopyReport, Observers, verify_copies
from capsa.api.home.connection import CommandContext
from capsa.api.members.lost_catalogs import find_lost_catalogs
from capsa.api.publications.folders import renew_publications
from capsa.api.snapshots.count import count_needed
from capsa.api.snapshots.create import snapshot_service
from capsa.api.snapshots.listing import find_recorded_snapshots
from capsa.api.snapshots.notes import StateFiles, is_reconciliation_due, last_reconciled, note_reconciled
from capsa.api.targets.listing import ask_coverage, ask_targets
from capsa.api.targets.outcomes import TargetUpdate
from capsa.api.targets.tasks import update_targets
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
from capsa.core.copies.grades import TargetCoverage
from capsa.core.copies.reconciliation import WEEK_SECONDS
from capsa.core.copies.repair_plan import (
    Losses,
    Places,
    RepairRequest,
    Step,
    plan_follow_up,
    plan_inspection,
    plan_weekly_pass,
)
from capsa.core.files.names import as_stored_path
from capsa.core.health.departures import advise_rescue, find_departed, who_may_keep_copies
from capsa.core.health.targets import advise_other_disk
from capsa.errors import IncompleteError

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
    request = RepairRequest(everything=not as_stored_path(stored_path), deep=deep)
    return await _inspect_and_follow_up(connection, stored_path, request, observers)


async def repair_copies(
    connection: CommandContext, stored_path: str = "", *, release_unneeded: bool = False, **observers: Unpack[Observers]
) -> CopyReport:
    """Create the missing copies of a file, a folder or all data. For all data, also reconcile the claims.

    Connected targets are read completely first, and their damaged blocks are rewritten. `release_unneeded` releases
    apparently unneeded claims without the usual delay of a week. Raises the errors of `verify_copies` and
    `release_claims`.
    """
    request = RepairRequest(repair=True, everything=not as_stored_path(stored_path), release_unneeded=release_unneeded)
    return await _inspect_and_follow_up(connection, stored_path, request, observers)


async def reconcile_if_due(connection: CommandContext) -> None:
    """Renew missing claims and release unneeded ones, if that was last done a week ago."""
    root = connection.home.root
    now = connection.clock.now()
    if not is_reconciliation_due(root, now):
        return
    is_new_home = last_reconciled(root) is None and len(await find_recorded_snapshots(connection)) <= 1
    if steps := plan_weekly_pass(is_new_home=is_new_home):
        # Backdate the record, so that a failed attempt is retried after `_RETRY_SECONDS` instead of a week.
        note_reconciled(root, now - WEEK_SECONDS + _RETRY_SECONDS)
        run = _Run(connection)
        await run.carry_out(steps)
        is_left = run.swept.unexplained or await _suspects_loss(connection)
        if run.swept.hindered or (is_left and not await do_all_answer(connection.link)):
            return
    note_reconciled(root, now)


async def _inspect_and_follow_up(
    connection: CommandContext, stored_path: str, request: RepairRequest, observers: Observers
) -> CopyReport:
    run = _Run(connection)
    progress = observers.get("progress", ignore_progress)
    run.targets = await update_targets(connection, check=request.reads_targets, progress=progress)
    places = Places(has_targets=bool(run.targets), only_targets=(await ask_coverage(connection)).replace_members)

    plan = plan_inspection(request, places)
    await run.carry_out(plan.preparation)
    run.report = await verify_copies(connection, stored_path, deep=plan.deep, repair=plan.repair, **observers)
    losses = Losses(
        missing_copies=bool(run.report.missing),
        damaged_snapshots=bool(run.report.damaged_snapshots),
        suspected=await _suspects_loss(connection),
    )

    await run.carry_out(plan_follow_up(request, places, losses))
    report = replace(run.report, renewed=run.renewed, released=run.swept.released, unexplained=run.swept.unexplained)
    return await _add_targets(connection, report, run.targets)


class _Run:
    """Carries out the steps of plans, and collects their results."""

    def __init__(self, connection: CommandContext) -> None:
        self._connection = connection
        self.report = CopyReport()
        self.targets: list[TargetUpdate] = []
        self.renewed = 0
        """The number of claims that were renewed."""
        self.swept = SweepResult()

    async def carry_out(self, steps: Sequence[Step]) -> None:
        for step in steps:
            await self._take(step)

    async def _take(self, step: Step) -> None:
        connection = self._connection
        match step:
            case Step.AWAIT_INHERITANCE:
                await wait_for_inheritance(connection.link)
            case Step.RENEW:
                self.renewed += await renew_claims(connection)
            case Step.RENEW_FOR_TARGETS:
                self.renewed += await renew_for_targets(connection)
            case Step.HEAL:
                await self._heal()
            case Step.RELEASE_DUE:
                self.swept = await release_claims(connection)
            case Step.RELEASE_AT_ONCE:
                self.swept = await release_claims(connection, at_once=True)
            case Step.UPDATE_TARGETS:
                await self._update_targets()
            case Step.FIND_LOST_CATALOGS:
                self.report.lost_catalogs = await find_lost_catalogs(connection)
            case Step.COUNT:
                await count_needed(connection)
            case Step.COUNT_IF_LOSS_SUSPECTED:
                if self.report.lost_catalogs or await _suspects_loss(connection):
                    await count_needed(connection)
            case _:
                assert_never(step)

    async def _heal(self) -> None:
        if renewed := await renew_claims(self._connection):
            self.renewed += renewed
            await self._update_targets()
            self.report.update(await verify_copies(self._connection, repair=True))

    async def _update_targets(self) -> None:
        self.targets = [update.after(self.targets) for update in await update_targets(self._connection)]


async def _suspects_loss(connection: CommandContext) -> bool:
    return (await cached_summary(connection.link)).suspects_loss


async def _add_targets(connection: CommandContext, report: CopyReport, targets: Sequence[TargetUpdate]) -> CopyReport:
    """Add the results of the targets to a report. Like an offline node, an absent but complete target still counts."""
    rewritten = sum(one.repaired for one in targets)
    coverage = await ask_coverage(connection)
    # Corrupt local blocks that are not missing any more were fetched from a target, and count as repaired.
    restored = max(0, report.corrupt - report.missing) if coverage.replace_members else 0
    lines = await ask_targets(connection) if targets else ()
    absent = tuple(line.name for line in lines if not line.is_present)
    # Snapshots that seem damaged count only as unchecked, because their listings may be on an absent target.
    is_unsure = bool(absent) or any(line.observed.is_older_copy for line in lines)
    unchecked = len(report.damaged_snapshots) if is_unsure else 0
    return replace(
        report,
        damaged_snapshots=() if is_unsure else report.damaged_snapshots,
        unchecked_snapshots=report.unchecked_snapshots + unchecked,
        missing=report.missing + unchecked,
        left=report.left + unchecked,
        absent_targets=absent,
        loss_advice=str(await _advise_rescue(connection, report) + advise_other_disk(lines)),
        corrupt=report.corrupt + rewritten,
        repaired=report.repaired + rewritten + restored,
        targets=tuple(targets),
        needs_target=coverage.replace_members and not await _are_targets_enough(connection, coverage),
    )


async def _advise_rescue(connection: CommandContext, report: CopyReport) -> Advice:
    """Say how to get lost data from members who have left recently; nothing if there is no such data or member."""
    if not (report.lost or report.damaged_snapshots):
        return Advice()
    departed = find_departed(await connection.roster(), connection.home.owner)
    return advise_rescue(who_may_keep_copies(departed, connection.clock.now()))


async def _are_targets_enough(connection: CommandContext, coverage: TargetCoverage) -> bool:
    """Whether the targets, which take the place of members, are enough for all needed data."""
    if coverage.has_enough or not coverage.has_catalog:
        return coverage.has_enough
    needed = await NeededData.open(connection.link, await connection.contents())
    async for graded in Grading(needed, with_targets=True).grade(needed.everything()):
        if any(replication.has_enough_targets is False for _, replication in graded):
            return False
    return True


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
            await connection.link.ask(RepeatReleases())
            swept = await ClaimSweeper(files.recorder, StateFiles(home.root), devices).run(at_once=at_once)
    return swept
