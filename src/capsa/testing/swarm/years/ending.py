"""The final checks of the years workload: the faults end, the owner follows the advice, and the status must be
green.
"""

from __future__ import annotations

import asyncio
import random
from collections.abc import Awaitable, Callable
from functools import partial
from typing import Final

from capsa.advice import Advice
from capsa.api.backup.jobs.listing import store_settings
from capsa.api.backup.request import BackupSummary
from capsa.api.copies.departure import undo_leaving
from capsa.api.copies.reconciliation import repair_copies
from capsa.api.copies.verification import CopyReport
from capsa.api.files.remove import remove
from capsa.api.health.assessment import Assessment, Health, assess
from capsa.api.home.connection import CommandContext
from capsa.api.snapshots.forget import SnapshotChoice, forget_snapshots
from capsa.api.snapshots.listing import list_snapshots
from capsa.client.catalog.versions import version_id
from capsa.core.catalog.heads import newest
from capsa.core.health.diagnosis.findings import Level
from capsa.core.health.files import Safety
from capsa.core.health.lost_catalogs import LOST_CATALOG
from capsa.errors import CapsaError
from capsa.testing.swarm.violations import Invariant, violated
from capsa.testing.swarm.years.backups import Backups
from capsa.testing.swarm.years.book import Book
from capsa.testing.swarm.years.cast import Cast, Command, now
from capsa.testing.swarm.years.files import OBJECTS, PATHS, Files
from capsa.testing.swarm.years.health_checks import HealthChecks
from capsa.testing.swarm.years.oracle import id_of
from capsa.testing.swarm.years.plans import Feature, Seen
from capsa.testing.swarm.years.remedies import RemedyFollower
from capsa.testing.swarm.years.restores import Restores
from capsa.testing.swarm.years.troubles import Troubles
from capsa.testing.swarm.years.upkeep import Upkeep, wanted_copies

_PATIENCE_SECONDS: Final = 400.0
_LAG_SECONDS: Final = 3600.0
"""The delay after which a node tells the owner's other computers that a backup works again."""
_OTHER_REMEDIES: Final = ("backup", "schedule", "drill", "changes")
"""Findings that ask for other commands than `backup` and `repair`, such as `resume`. Later steps run those."""
_LOSS_SHARE: Final = 0.2
"""The share of runs that end with the loss of a computer whose status has become green."""
_AGAIN_SECONDS: Final = (2.0, 30.0)


class Ending:
    """Heals the cluster at the end of a run, and checks that losses are reported and the status becomes green."""

    def __init__(
        self,
        cast: Cast,
        book: Book,
        files: Files,
        backups: Backups,
        troubles: Troubles,
        health_checks: HealthChecks,
        upkeep: Upkeep,
        restores: Restores,
    ) -> None:
        self._cast = cast
        self._book = book
        self._files = files
        self._backups = backups
        self._troubles = troubles
        self._health_checks = health_checks
        self._upkeep = upkeep
        self._restores = restores
        self._chance = random.Random(cast.plan.seed)
        self._owner = RemedyFollower(cast, troubles, upkeep, restores, self._chance)

    async def check(self) -> bool:
        """Raise a `ViolationError` unless all ends well; return whether the owner has a computer left."""
        cast = self._cast
        if not await self._heal():
            return False
        await _eventually(Invariant.REPLICATED, self._claim_again)
        await self._restores.restore_all(Command(cast.living[-1]), self._chance)
        await self._back_up_and_repair()
        await _eventually(Invariant.LOSS_TOLD, self._miscounted)
        cast.tell("the owner removes what is lost, and resumes backups")
        await _eventually(Invariant.LOSS_TOLD, self._clear_away)
        await _eventually(Invariant.LOSS_TOLD, self._renew_folders)
        await _eventually(Invariant.BACKUPS_RETURN, self._unmentioned)
        for home in cast.living:
            if cast.plan.is_concurrent or not cast.look(cast.members).files:  # without files, nothing can be green
                await self._files.put(Command(home), self._chance)
            await self._backups.settle(home, self._chance)
        await _eventually(Invariant.BACKUPS_RETURN, self._run_again)
        cast.sleep(_LAG_SECONDS)
        for home in filter(self._backups.is_scheduled, cast.living):
            await cast.command(Command(home), store_settings)
        await _eventually(Invariant.DRILL_IS_TRUE, self._failed_drill)
        await _eventually(Invariant.GREEN_IN_THE_END, self._not_green)
        await _eventually(Invariant.REPLICATED, self._short)
        for home in cast.living:
            await self._files.read(Command(home), self._chance)
        self._book.check()
        if not cast.lost and self._chance.random() < _LOSS_SHARE:
            cast.tell(f"{cast.living[-1]} is green, and is lost")
            await self._restores.restore_elsewhere(Command(cast.living[-1]), self._chance)
            await self._troubles.revoke_lost(Command(cast.living[-1]), self._chance)
        return True

    # --- healing

    async def _heal(self) -> bool:
        """Restore a working network with enough holders for all copies. Return False if the owner has no computer."""
        cast, troubles, chance = self._cast, self._troubles, self._chance
        for home in cast.members:
            cast.switch_on(home)
        await asyncio.sleep(1)
        for friend in (one for one in cast.friends if one in troubles.leaving):
            await cast.command(Command(friend), undo_leaving)
        if not cast.living and not await troubles.recover(cast.plan.desks[0]):
            return False
        for friend in (one for one in cast.friends if one in troubles.evicting):
            await troubles.evict(Command(friend), chance, undo=True)
        how = Command(cast.living[-1])
        await troubles.write_off_overlooked(how.home)
        for _ in range(max(cast.copies) - len(cast.friends)):
            await troubles.invite(how, chance)
        await cast.circle.met(*cast.members)
        for home in sorted(cast.lost | cast.revoked):
            if not cast.knows_revoked(how.home, home):
                await troubles.revoke_one(how, home)
        self._book.check()
        self._book.write_off()
        return True

    async def _back_up_and_repair(self) -> None:
        """Check that one backup and repair at each computer make its files safe, unless they name what is lost."""
        cast = self._cast
        cast.tell("each computer backs up and repairs")
        for home in cast.living:
            await self._upkeep.notice_losses(home)
            await self._backups.finish_restore(home, self._chance)
            if home in self._backups.in_use:
                await self._back_up(home)
        reports = {home: await cast.command(Command(home), repair_copies) for home in cast.living}
        for home, report in reports.items():
            if not isinstance(report, CopyReport):
                violated(Invariant.BACKUP_HEALS, f"{home} cannot repair: {report!r}")
            if report.lost_catalogs:
                await self._accept_lost_catalogs(home)
            if (report.lost and report.lacking) or report.damaged_snapshots:
                cast.reached.note(Seen.LOSS_NAMED)
            else:
                await _eventually(Invariant.BACKUP_HEALS, partial(self._unsafe, home))
                cast.reached.note(Seen.HEALED)

    async def _back_up(self, home: str) -> None:
        """Back up a computer's folder as it is, and restore that: a file that is still in the folder is not lost."""
        await self._backups.by_hand(Command(home), self._chance, change=False)
        done = self._backups.results.get(home)
        may_be_paused = self._backups.has_inherited(home)
        advised = [remedy.action for remedy in done.advice.remedies] if isinstance(done, CapsaError) else []
        if may_be_paused and "resume" in advised:
            await self._backups.settle(home, self._chance)
            await self._backups.by_hand(Command(home), self._chance, change=False)
            done = self._backups.results.get(home)
        if not isinstance(done, BackupSummary) or done.failed or done.snapshot is None:
            violated(Invariant.BACKUP_HEALS, f"{home} cannot back up: {done!r}")
        await self._restores.check(home, done.snapshot, Invariant.BACKUP_HEALS)

    async def _unsafe(self, home: str) -> str:
        """Describe a finding of a computer's status that a backup and a repair should have ended, if there is one."""
        status = await self._cast.command(Command(home), partial(assess, patience=None))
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
        cast = self._cast
        look, heads = cast.look(cast.members), newest(cast.knowledge(home).heads).values()
        if all(map(look.has_catalog, heads)):
            violated(Invariant.LOSS_TOLD, f"{home} reports a lost catalog, but the members have all catalogs")
        for locked in (False, True):
            health = await self._health_checks.ask(home, locked=locked)
            if health is not None and health.safety in (Safety.SAFE, Safety.EMPTY):
                violated(Invariant.LOSS_TOLD, f"a catalog is lost, and {home} says {health!r}")
        cast.tell(f"{home} accepts the loss of a catalog")
        status = await cast.command(Command(home), partial(assess, patience=None))
        for finding in status.health_status.findings if isinstance(status, Assessment) else ():
            if finding.name == LOST_CATALOG:
                await self._owner.follow(home, Advice.of(finding.advice).remedies, may_accept_loss=True)

    # --- what the plan destroyed

    async def _claim_again(self) -> str:
        """Verify and repair if the claim of a version was destroyed, but not its blocks; describe such a version."""
        cast = self._cast
        look, records = cast.look(cast.members), [cast.platters.records(cast.host(home)) for home in cast.members]
        promises = cast.promises.claimed()
        gone = {one.claim for one in promises} - {one.claim for one in promises if any(one.part in r for r in records)}
        versions = [one for view in look.views.values() for one in (*view.readable, *view.snapshots)]
        versions += [one for record in look.snapshots() for one in look.shown_by(record) or ()]
        if not (unclaimed := [one for one in versions if one.claim in gone and look.has(one)]):
            return ""
        makers = [home for home in cast.living[:-1] if cast.node(home) == unclaimed[0].dot.device]
        for home in (*makers, cast.living[-1]):  # a computer that is not lost renews its claims itself
            outcome = await cast.command(Command(home), repair_copies)
        return f"nothing claims {unclaimed[0].key}: {outcome!r}"

    async def _miscounted(self) -> str:
        """Describe a health status that reports the wrong number of lost files; empty if there is none."""
        cast = self._cast
        look = cast.look(cast.members)
        if not (lost := sum(not look.has(one) for one in look.files)):
            return ""
        for home in cast.living:
            health = await self._health_checks.ask(home, locked=False)
            if health is None or (health.safety, health.lost) != (Safety.LOST, lost):
                return f"{lost} files are lost, and {home} says {health!r}"
        cast.reached.note(Seen.DESTROYED)
        return ""

    async def _clear_away(self) -> str:
        """Remove the versions and forget the snapshots that were destroyed; describe a failure."""
        cast, book = self._cast, self._book
        look = cast.look(cast.members)
        versions = [one for view in look.views.values() for one in view.versions if not look.has(one)]
        whole = {id_of(one) for one in look.snapshots() if look.has_snapshot(one)}
        ids = [id_of(one) for one in look.snapshots() if id_of(one) not in whole]
        # A snapshot whose record is lost is known only by the listing.
        if book.losses and isinstance(listed := await cast.command(Command(cast.living[-1]), list_snapshots), list):
            ids = sorted({*ids, *(one.id for one in listed if one.damaged and one.id not in whole)})

        async def work(connection: CommandContext) -> bool:
            if ids:
                book.forgotten.update(ids)
                await forget_snapshots(connection, SnapshotChoice(ids))
            for one in versions:
                await remove(connection, one.key, version=version_id(one), recursive=False, expected=None)
            return True

        if (not versions and not ids) or (outcome := await cast.command(Command(cast.living[-1]), work)) is True:
            return ""
        return f"{len(versions)} lost versions and {len(ids)} damaged snapshots cannot be removed: {outcome!r}"

    async def _renew_folders(self) -> str:
        """Fetch the folders whose times and permissions were destroyed, and store them again; describe one of these."""
        cast = self._cast
        look = cast.look(cast.members)
        paths = [path for path, view in look.views.items() if not all(map(look.has, view.metadata[:1]))]
        for path in paths:
            await self._backups.renew(cast.living[-1], path)
        return f"the folder {paths[0]} stays damaged" if paths else ""

    # --- what is left

    async def _unmentioned(self) -> str:
        """Describe a health status that fails to warn of a lost computer's discontinued backup; empty if none does."""
        for path in self._backups.orphaned():
            for home in self._cast.living:
                health = await self._health_checks.ask(home, locked=False)
                if health is None or path not in health.sentence:
                    return f"no computer backs up {path}, and {home} says {health!r}"
                advised = {one.action for notice in health.notices for one in notice.advice.remedies}
                if advised.isdisjoint(("resume", "recover")):
                    return f"no computer backs up {path}, and {home} does not say how to continue: {health!r}"
        return ""

    async def _run_again(self) -> str:
        """Repeat the backups that lacked copies, as when a holder was just full; describe one that still does."""
        for home in filter(self._backups.kept_back, self._cast.living):
            await self._backups.night(Command(home), self._chance)
            if reason := self._backups.kept_back(home):
                return f"the backup of {home} is not finished: {reason}"
        return ""

    async def _failed_drill(self) -> str:
        """Run drills, and describe the first failure; empty if all pass. An earlier failure is reported until then."""
        for home in self._cast.living:
            due = home == self._cast.living[-1] or home in self._health_checks.drilled
            if due and not await self._health_checks.drill(Command(home), self._chance):
                health = await self._health_checks.ask(home, locked=False)
                await self._follow_advice(home, health)
                return f"{home} fails it: {self._health_checks.missed!r}"
        return ""

    async def _not_green(self) -> str:
        """Describe a health status that is not green, after following its advice; empty if all are green."""
        for home in self._cast.living:
            for locked in (False, True):
                health = await self._health_checks.ask(home, locked=locked)
                if health is None or health.safety is not Safety.SAFE:
                    await self._follow_advice(home, health)
                    return f"with {'locked' if locked else 'open'} keys, {home} says {health!r}"
        return ""

    async def _short(self) -> str:
        """Describe a file that lacks copies, if there is one."""
        cast = self._cast
        copies = await cast.command(Command(cast.living[-1]), wanted_copies)
        if not isinstance(copies, int):
            return f"{cast.living[-1]} does not tell the number of copies: {copies!r}"
        disks = [cast.knowledge(home).blocks for home in cast.members]
        for version in cast.look(cast.members).files:
            found = min(sum(block in disk for disk in disks) for block in cast.oracle.blocks_of(version))
            is_remote = Feature.NO_LOCAL_COPY in cast.plan.features and version.key not in (*PATHS, *OBJECTS)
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
