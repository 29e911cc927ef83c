"""The final checks of the years workload: the faults end, the owner follows the advice, and the status must be
green.
"""

from __future__ import annotations

import asyncio
import random
from collections.abc import Awaitable, Callable, Sequence
from functools import partial
from typing import Final

from capsa.advice import Advice, Remedy
from capsa.api.backup.jobs.listing import store_settings
from capsa.api.backup.jobs.targets import stop_using_target
from capsa.api.backup.request import BackupSummary
from capsa.api.copies.departure import undo_leaving
from capsa.api.copies.reconciliation import repair_copies
from capsa.api.copies.verification import CopyReport
from capsa.api.files.remove import remove
from capsa.api.health.acknowledgement import acknowledge
from capsa.api.health.assessment import Assessment, Health, assess
from capsa.api.health.warnings import Topic
from capsa.api.home.connection import CommandContext
from capsa.api.snapshots.forget import SnapshotChoice, forget_snapshots
from capsa.api.snapshots.listing import list_snapshots
from capsa.client.catalog.versions import version_id
from capsa.core.catalog.heads import newest
from capsa.core.health.diagnosis.findings import Level
from capsa.core.health.files import Safety
from capsa.core.health.lost_catalogs import LOST_CATALOG
from capsa.core.ids import format_id
from capsa.errors import CapsaError
from capsa.testing.swarm.violations import Invariant, violated
from capsa.testing.swarm.years.backups import Backups
from capsa.testing.swarm.years.cluster import Cluster, Command, now
from capsa.testing.swarm.years.faults import FaultInjector
from capsa.testing.swarm.years.files import OBJECTS, PATHS, Files
from capsa.testing.swarm.years.health_checks import HealthChecks
from capsa.testing.swarm.years.model import Model
from capsa.testing.swarm.years.oracle import id_of
from capsa.testing.swarm.years.plans import Feature, RareEvent
from capsa.testing.swarm.years.restores import Restores
from capsa.testing.swarm.years.upkeep import Upkeep, wanted_copies

_PATIENCE_SECONDS: Final = 400.0
_LAG_SECONDS: Final = 3600.0
"""The delay after which a node tells the owner's other computers that a backup works again."""
_OTHER_REMEDIES: Final = ("backup", "schedule", "drill", "changes", "conflicts")
"""Findings that ask for other commands than `backup` and `repair`, such as `resume`. Later steps run those.

A conflict between two versions needs no command, because the status is green despite it.
"""
_LOSS_SHARE: Final = 0.2
"""The share of runs that end with the loss of a computer whose status has become green."""
_AGAIN_SECONDS: Final = (2.0, 30.0)


class FinalChecks:
    """Heals the cluster at the end of a run, and checks that losses are reported and the status becomes green."""

    def __init__(
        self,
        cluster: Cluster,
        model: Model,
        files: Files,
        backups: Backups,
        faults: FaultInjector,
        health_checks: HealthChecks,
        upkeep: Upkeep,
        restores: Restores,
    ) -> None:
        self._cluster = cluster
        self._model = model
        self._files = files
        self._backups = backups
        self._faults = faults
        self._health_checks = health_checks
        self._upkeep = upkeep
        self._restores = restores
        self._rng = random.Random(cluster.plan.seed)
        self._owner = RemedyFollower(cluster, faults, upkeep, restores, self._rng)

    async def check(self) -> bool:
        """Raise a `ViolationError` unless all ends well; return whether the owner has a computer left."""
        cluster = self._cluster
        if not await self._heal():
            return False
        await _eventually(Invariant.REPLICATED, self._claim_again)
        await self._restores.restore_all(Command(cluster.in_use[-1]), self._rng)
        await self._back_up_and_repair()
        await _eventually(Invariant.LOSS_TOLD, self._miscounted)
        cluster.log("the owner removes what is lost, and resumes backups")
        await _eventually(Invariant.LOSS_TOLD, self._remove_destroyed)
        await _eventually(Invariant.LOSS_TOLD, self._renew_folders)
        await _eventually(Invariant.BACKUPS_RETURN, self._unmentioned)
        for home in cluster.in_use:
            # The health status can only become green if at least one file is stored.
            if cluster.plan.is_concurrent or not cluster.data_view(cluster.members).files:
                await self._files.put(Command(home), self._rng)
            await self._backups.settle(home, self._rng)
        await _eventually(Invariant.BACKUPS_RETURN, self._run_again)
        cluster.sleep(_LAG_SECONDS)
        for home in filter(self._backups.is_scheduled, cluster.in_use):
            await cluster.command(Command(home), store_settings)
        await _eventually(Invariant.DRILL_IS_TRUE, self._failed_drill)
        await _eventually(Invariant.GREEN_IN_THE_END, self._not_green)
        await _eventually(Invariant.REPLICATED, self._describe_shortage)
        for home in cluster.in_use:
            await self._files.read(Command(home), self._rng)
        self._model.check()
        if not cluster.lost and self._rng.random() < _LOSS_SHARE:
            cluster.log(f"{cluster.in_use[-1]} is green, and is lost")
            await self._restores.restore_elsewhere(Command(cluster.in_use[-1]), self._rng)
            await self._faults.revoke_lost(Command(cluster.in_use[-1]), self._rng)
        return True

    # --- healing

    async def _heal(self) -> bool:
        """Restore a working network with enough holders for all copies. Return False if the owner has no computer."""
        cluster, faults, rng = self._cluster, self._faults, self._rng
        for home in cluster.members:
            cluster.switch_on(home)
        await asyncio.sleep(1)
        for friend in (one for one in cluster.friends if one in faults.leaving):
            await cluster.command(Command(friend), undo_leaving)
        if not cluster.in_use and not await faults.recover(cluster.plan.slots[0]):
            return False
        for friend in (one for one in cluster.friends if one in faults.evicting):
            await faults.evict(Command(friend), rng, undo=True)
        how = Command(cluster.in_use[-1])
        await faults.write_off_overlooked(how.home)
        for _ in range(max(cluster.copies) - len(cluster.friends)):
            await faults.invite(how, rng)
        await cluster.grid.wait_connected(*cluster.members)
        for home in sorted(cluster.lost | cluster.revoked):
            if not cluster.knows_revoked(how.home, home):
                await faults.revoke_one(how, home)
        self._model.check()
        self._model.write_off()
        return True

    async def _back_up_and_repair(self) -> None:
        """Check that one backup and repair at each computer make its files safe, unless they name what is lost."""
        cluster = self._cluster
        cluster.log("each computer backs up and repairs")
        for home in cluster.in_use:
            await self._upkeep.notice_losses(home)
            await self._backups.finish_restore(home, self._rng)
            if home in self._backups.in_use:
                await self._back_up(home)
        reports = {home: await cluster.command(Command(home), repair_copies) for home in cluster.in_use}
        for home, report in reports.items():
            if not isinstance(report, CopyReport):
                violated(Invariant.BACKUP_HEALS, f"{home} cannot repair: {report!r}")
            if report.lost_catalogs:
                await self._accept_lost_catalogs(home)
            if (report.lost and report.lacking) or report.damaged_snapshots:
                cluster.coverage.note(RareEvent.LOSS_NAMED)
            else:
                await _eventually(Invariant.BACKUP_HEALS, partial(self._unsafe, home))
                cluster.coverage.note(RareEvent.HEALED)

    async def _back_up(self, home: str) -> None:
        """Back up a computer's folder as it is, and restore that: a file that is still in the folder is not lost."""
        await self._backups.manual_backup(Command(home), self._rng, change=False)
        done = self._backups.results.get(home)
        may_be_paused = self._backups.has_inherited(home)
        advised = [remedy.action for remedy in done.advice.remedies] if isinstance(done, CapsaError) else []
        if may_be_paused and "resume" in advised:
            await self._backups.settle(home, self._rng)
            await self._backups.manual_backup(Command(home), self._rng, change=False)
            done = self._backups.results.get(home)
        if not isinstance(done, BackupSummary) or done.failed or done.snapshot is None:
            violated(Invariant.BACKUP_HEALS, f"{home} cannot back up: {done!r}")
        await self._restores.check(home, done.snapshot, Invariant.BACKUP_HEALS)

    async def _unsafe(self, home: str) -> str:
        """Describe a finding of a computer's status that a backup and a repair should have ended, if there is one."""
        status = await self._cluster.command(Command(home), partial(assess, patience=None))
        if not isinstance(status, Assessment):
            return f"{home} gives no status: {status!r}"
        for finding in status.health_status.findings:
            if finding.name not in _OTHER_REMEDIES:
                await self._owner.follow(home, Advice.of(finding.advice).remedies)
        left = [
            one
            for one in status.health_status.findings
            if one.level is not Level.OK and one.name not in _OTHER_REMEDIES
        ]
        return f"repair named no loss, and {home} says {left[0].message!r}" if left else ""

    async def _follow_advice(self, home: str, health: Health | None) -> None:
        for notice in health.notices if health else ():
            await self._owner.follow(home, notice.advice.remedies)

    async def _accept_lost_catalogs(self, home: str) -> None:
        """Check that a catalog is lost, as a repair has said, and that the status agrees; then acknowledge that."""
        cluster = self._cluster
        data_view, heads = cluster.data_view(cluster.members), newest(cluster.data_of(home).heads).values()
        if all(map(data_view.has_catalog, heads)):
            violated(Invariant.LOSS_TOLD, f"{home} reports a lost catalog, but the members have all catalogs")
        for locked in (False, True):
            health = await self._health_checks.ask(home, locked=locked)
            if health is not None and health.safety in (Safety.SAFE, Safety.EMPTY):
                violated(Invariant.LOSS_TOLD, f"a catalog is lost, and {home} says {health!r}")
        cluster.log(f"{home} accepts the loss of a catalog")
        status = await cluster.command(Command(home), partial(assess, patience=None))
        for finding in status.health_status.findings if isinstance(status, Assessment) else ():
            if finding.name == LOST_CATALOG:
                await self._owner.follow(home, Advice.of(finding.advice).remedies, may_accept_loss=True)

    # --- what the plan destroyed

    async def _claim_again(self) -> str:
        """Run a repair if a file version's blocks still exist, but the claim that protects them from deletion is lost.

        Returns a description of that version, or an empty string if there is none.
        """
        cluster = self._cluster
        data_view, records = (
            cluster.data_view(cluster.members),
            [cluster.disk_records.records(cluster.host(home)) for home in cluster.members],
        )
        promises = cluster.promises.claimed()
        gone = {one.claim for one in promises} - {one.claim for one in promises if any(one.part in r for r in records)}
        versions = [one for view in data_view.views.values() for one in (*view.readable, *view.snapshots)]
        versions += [one for record in data_view.snapshots() for one in data_view.shown_by(record) or ()]
        if not (unclaimed := [one for one in versions if one.claim in gone and data_view.has(one)]):
            return ""
        makers = [home for home in cluster.in_use[:-1] if cluster.node(home) == unclaimed[0].dot.device]
        # A computer that is still in use must renew its own claims, so it runs a repair too.
        for home in (*makers, cluster.in_use[-1]):
            outcome = await cluster.command(Command(home), repair_copies)
        return f"nothing claims {unclaimed[0].key}: {outcome!r}"

    async def _miscounted(self) -> str:
        """Describe a health status that reports the wrong number of lost files; empty if there is none."""
        cluster = self._cluster
        data_view = cluster.data_view(cluster.members)
        if not (lost := sum(not data_view.has(one) for one in data_view.files)):
            return ""
        for home in cluster.in_use:
            health = await self._health_checks.ask(home, locked=False)
            if health is None or (health.safety, health.lost) != (Safety.LOST, lost):
                return f"{lost} files are lost, and {home} says {health!r}"
        cluster.coverage.note(RareEvent.DESTROYED)
        return ""

    async def _remove_destroyed(self) -> str:
        """Remove the destroyed versions and snapshots. Return a description of any failure, or an empty string."""
        cluster, model = self._cluster, self._model
        data_view = cluster.data_view(cluster.members)
        versions = [one for view in data_view.views.values() for one in view.versions if not data_view.has(one)]
        whole = {id_of(one) for one in data_view.snapshots() if data_view.has_snapshot(one)}
        ids = [id_of(one) for one in data_view.snapshots() if id_of(one) not in whole]
        # A snapshot whose record is lost is known only by the listing.
        if model.losses and isinstance(
            listed := await cluster.command(Command(cluster.in_use[-1]), list_snapshots), list
        ):
            ids = sorted({*ids, *(one.id for one in listed if one.damaged and one.id not in whole)})

        async def work(connection: CommandContext) -> bool:
            if ids:
                model.forgotten.update(ids)
                await forget_snapshots(connection, SnapshotChoice(ids))
            for one in versions:
                await remove(connection, one.key, version=version_id(one), recursive=False, expected=None)
            return True

        if (not versions and not ids) or (outcome := await cluster.command(Command(cluster.in_use[-1]), work)) is True:
            return ""
        return f"{len(versions)} lost versions and {len(ids)} damaged snapshots cannot be removed: {outcome!r}"

    async def _renew_folders(self) -> str:
        """Repair the stored folders whose times and permissions were lost, by fetching them and storing them again.

        Returns a message about one such folder, or an empty string if none was damaged.
        """
        cluster = self._cluster
        data_view = cluster.data_view(cluster.members)
        paths = [path for path, view in data_view.views.items() if not all(map(data_view.has, view.metadata[:1]))]
        for path in paths:
            await self._backups.renew(cluster.in_use[-1], path)
        return f"the folder {paths[0]} stays damaged" if paths else ""

    # --- what is left

    async def _unmentioned(self) -> str:
        """Describe a health status that fails to warn of a lost computer's discontinued backup; empty if none does."""
        for path in self._backups.orphaned():
            for home in self._cluster.in_use:
                health = await self._health_checks.ask(home, locked=False)
                if health is None or path not in health.sentence:
                    return f"no computer backs up {path}, and {home} says {health!r}"
                advised = {one.action for notice in health.notices for one in notice.advice.remedies}
                if advised.isdisjoint(("resume", "recover")):
                    return f"no computer backs up {path}, and {home} does not say how to continue: {health!r}"
        return ""

    async def _run_again(self) -> str:
        """Repeat the backups that lacked copies, as when a holder was just full; describe one that still does."""
        for home in filter(self._backups.kept_back, self._cluster.in_use):
            await self._backups.scheduled_backup(Command(home), self._rng)
            if reason := self._backups.kept_back(home):
                return f"the backup of {home} is not finished: {reason}"
        return ""

    async def _failed_drill(self) -> str:
        """Run drills, and describe the first failure; empty if all pass. An earlier failure is reported until then."""
        for home in self._cluster.in_use:
            due = home == self._cluster.in_use[-1] or home in self._health_checks.drilled
            if due and not await self._health_checks.drill(Command(home), self._rng):
                health = await self._health_checks.ask(home, locked=False)
                await self._follow_advice(home, health)
                return f"{home} fails it: {self._health_checks.missed!r}"
        return ""

    async def _not_green(self) -> str:
        """Describe a health status that is not green, after following its advice; empty if all are green."""
        for home in self._cluster.in_use:
            for locked in (False, True):
                health = await self._health_checks.ask(home, locked=locked)
                if health is None or health.safety is not Safety.SAFE:
                    await self._follow_advice(home, health)
                    return f"with {'locked' if locked else 'open'} keys, {home} says {health!r}"
        return ""

    async def _describe_shortage(self) -> str:
        """Describe a file that lacks copies, if there is one."""
        cluster = self._cluster
        copies = await cluster.command(Command(cluster.in_use[-1]), wanted_copies)
        if not isinstance(copies, int):
            return f"{cluster.in_use[-1]} does not tell the number of copies: {copies!r}"
        disks = [cluster.data_of(home).blocks for home in cluster.members]
        for version in cluster.data_view(cluster.members).files:
            found = min(sum(block in disk for disk in disks) for block in cluster.oracle.blocks_of(version))
            is_remote = Feature.NO_LOCAL_COPY in cluster.plan.features and version.key not in (*PATHS, *OBJECTS)
            if found < (wanted := copies + (not is_remote)):
                return f"{version.key} is on {found} disks, and wanted on {wanted}"
        return ""


async def _eventually(invariant: Invariant, fault: Callable[[], Awaitable[str]]) -> None:
    """Repeat a check with exponential backoff until it reports no problem; raise a `ViolationError` on timeout."""
    give_up, (pause, pause_max) = now() + _PATIENCE_SECONDS, _AGAIN_SECONDS
    while found := await fault():
        if now() > give_up:
            violated(invariant, found)
        await asyncio.sleep(pause)
        pause = min(2 * pause, pause_max)


class RemedyFollower:
    """Simulates an owner who runs the commands that capsa's warnings recommend.

    Nothing else in a run clears the warnings that these remedies are for. So if a remedy is missing, has wrong
    arguments or does not help, the status never becomes green, and the run fails.
    """

    def __init__(
        self, cluster: Cluster, faults: FaultInjector, upkeep: Upkeep, restores: Restores, rng: random.Random
    ) -> None:
        self._cluster = cluster
        self._faults = faults
        self._upkeep = upkeep
        self._restores = restores
        self._rng = rng

    async def follow(self, home: str, remedies: Sequence[Remedy], *, may_accept_loss: bool = False) -> None:
        """Follow the remedies of one piece of advice, unless that would only hide a fault of capsa.

        So the owner never lowers the number of copies, and accepts a loss only if the oracle has confirmed it.
        """
        match [remedy.words for remedy in remedies]:
            case [("copies", number)]:
                await self._raise_copies(home, int(number))
            # The disk was lost with its computer, so the owner can only remove the target.
            case [("target", "add", *_), ("target", "remove", target)]:
                await self._forget_target(home, target)
            case [("restore", _, "--at", snapshot, *_), ("acknowledge", _)]:
                await self._fetch_late_backup(home, snapshot)
            case [*_, ("acknowledge", "--lost-catalogs")] if may_accept_loss:
                await self._cluster.command(Command(home), partial(acknowledge, topics=[Topic.LOST_CATALOGS]))

    async def _raise_copies(self, home: str, number: int) -> None:
        """Ask for more copies, which is only needed if a backup without a local copy has left a single one."""
        cluster, how = self._cluster, Command(home)
        if Feature.NO_LOCAL_COPY not in cluster.plan.features:
            return
        if len(cluster.friends) < number:
            await self._faults.invite(how, self._rng)
        if isinstance(before := await cluster.command(how, wanted_copies), int) and before < number:
            await self._upkeep.change_copies(how, self._rng, number)

    async def _forget_target(self, home: str, target: str) -> None:
        async def forget(connection: CommandContext) -> None:
            async def unlocked() -> CommandContext:
                return connection

            await stop_using_target(connection, target, unlocked)

        await self._cluster.command(Command(home), forget)

    async def _fetch_late_backup(self, home: str, snapshot_id: str) -> None:
        """Restore a lost computer's backup that has turned up after an earlier one was restored, and acknowledge it."""
        cluster = self._cluster
        listed = await cluster.command(Command(home), list_snapshots)
        lost = {format_id(cluster.node(one)) for one in cluster.revoked}
        for snapshot in listed if isinstance(listed, list) else ():
            if snapshot.id.startswith(snapshot_id) and snapshot.device in lost:
                await self._restores.check(home, snapshot, Invariant.SNAPSHOTS_RESTORE)
                await cluster.command(Command(home), partial(acknowledge, folder=snapshot.prefix))
