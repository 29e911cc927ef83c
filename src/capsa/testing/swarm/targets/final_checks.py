"""The final checks of a run with targets: the faults end, the owner follows the advice, and no alarm may remain."""

from __future__ import annotations

import asyncio
import random
import shutil
from collections.abc import Awaitable, Callable, Sequence, Set
from contextlib import suppress
from functools import partial
from itertools import count
from typing import Final

from capsa.advice import Advice, Remedy
from capsa.api.backup.arguments import BackupArguments
from capsa.api.backup.command import backup
from capsa.api.backup.jobs.listing import list_backups
from capsa.api.backup.jobs.resume import dismiss_backup
from capsa.api.backup.jobs.targets import stop_using_target, use_target
from capsa.api.backup.targets import sync_targets
from capsa.api.catalog.listing import list_files
from capsa.api.copies.reconciliation import repair_copies
from capsa.api.copies.wait import wait_for_copies
from capsa.api.files.remove import remove
from capsa.api.health.acknowledgement import acknowledge
from capsa.api.health.assessment import assess
from capsa.api.home.connection import CommandContext
from capsa.api.members.lost_catalogs import acknowledge_lost_catalogs
from capsa.api.restore.run import dismiss_restore
from capsa.api.snapshots.forget import SnapshotChoice, forget_snapshots
from capsa.api.snapshots.listing import list_snapshots
from capsa.api.targets.disks import acknowledge_bad_sectors
from capsa.api.targets.listing import ask_targets
from capsa.api.targets.tasks import remove_target
from capsa.client.catalog.versions import version_id
from capsa.core.backup.settings import DAY
from capsa.core.bucket.objects import OBJECTS, short_id
from capsa.core.catalog.entries import VersionEntry
from capsa.core.drill import Outcome
from capsa.core.health.diagnosis.findings import Finding
from capsa.core.health.files import Safety
from capsa.core.store.compaction import WORTH_SHARE
from capsa.errors import CapsaError, NotFoundError
from capsa.testing.swarm.targets.faults import FaultInjector
from capsa.testing.swarm.targets.media import MediaSet, Medium, says_full
from capsa.testing.swarm.targets.owner import BIN_DAYS, Owner, is_all_verified
from capsa.testing.swarm.targets.plans import ends_with_clearance
from capsa.testing.swarm.targets.recoveries import Recoveries, can_read, file_of
from capsa.testing.swarm.targets.statements import Statements
from capsa.testing.swarm.violations import Invariant, violated
from capsa.testing.swarm.years.cluster import GOSSIP_SECONDS, QUICK, Cluster, Command
from capsa.testing.swarm.years.plans import ActionKind, RareEvent
from capsa.testing.swarm.years.sentences import named_targets

_ROUNDS_MAX: Final = 3
"""How many times the simulated owner follows capsa's repair advice before a remaining warning fails the test.

The advice of one command may only appear after that of another.
"""
_CLEARANCE_RUNS_MAX: Final = 6
_RECORD_SIZE_MAX: Final = 8000
"""The size below which a record is no content of a file, but a claim part or a page."""
_UNVERIFIED: Final = "fails to verify"
_FROM_ANOTHER_NETWORK: Final = "a backup that you made in another network"


class FinalChecks:
    """Ends all faults, follows the commands' advice, and checks that they then report no problem."""

    def __init__(
        self,
        cluster: Cluster,
        shelf: MediaSet,
        recoveries: Recoveries,
        statements: Statements,
        owner: Owner,
        faults: FaultInjector,
    ) -> None:
        self._cluster = cluster
        self._shelf = shelf
        self._recoveries = recoveries
        self._statements = statements
        self._owner = owner
        self._faults = faults
        self._rng = random.Random(cluster.plan.seed)

    async def check(self) -> None:
        """End all simulated faults, follow capsa's advice, and raise a `ViolationError` if a problem is still reported.

        This runs on the owner's newest computer, and is skipped if none exists or can be recovered.
        """
        cluster = self._cluster
        cluster.log("all faults end")
        self._faults.end_all()
        for medium in self._shelf:
            if not cluster.in_use:
                await self._owner.recover(cluster.plan.slots[0], medium)
        if not cluster.in_use:
            return
        home = cluster.in_use[-1]
        for rounds in count(1):
            cluster.log(f"{home} follows the advice")
            alarm = await self._alarm_after_advice(home)
            if await self._remove_cause_elsewhere(home, alarm):
                alarm = await self._alarm_after_advice(home)
            if not alarm:
                break
            cluster.log(f"  alarm: {alarm}")
            if not (lack := await self._lack(home)) and not self._may_have_cause(alarm):
                violated(Invariant.NO_FALSE_ALARM, f"every target has everything, but {home} {alarm}")
            if rounds == _ROUNDS_MAX:
                violated(Invariant.BACKUP_HEALS if lack else Invariant.NO_FALSE_ALARM, f"{lack}{home} {alarm}")
            await self._give_up_losses(home)
        cluster.coverage.note(RareEvent.NO_FALSE_ALARM)
        if ends_with_clearance(cluster.plan) or (cluster.has_moved and self._faults.has_only_one_computer):
            await self._check_space_returns(home)

    def _may_have_cause(self, alarm: str) -> bool:
        """Whether an alarm can be true although the targets lack nothing, so that its advice is to be followed."""
        # A check reads only this computer's own files, so a drill can still find bad sectors in those of others.
        is_worn = "bad sector" in alarm and any(medium.wear for medium in self._shelf)
        # A disk that was added at the shared mount point ends at its own, which only the next update notices.
        has_moved = "not at its usual place" in alarm and self._cluster.plan.has(ActionKind.SWAP)
        return self._faults.has_harmed or is_worn or has_moved

    # --- the advice

    async def _alarm_after_advice(self, home: str) -> str:
        await self._follow_advice(home)
        return await self._backup_alarm(home) or await self._alarm(home)

    async def _follow_advice(self, home: str) -> None:
        """Plug in and add all targets, revoke what is lost, verify, and accept the changes."""
        cluster, owner, how = self._cluster, self._owner, Command(home)
        for medium in self._shelf:
            await owner.add(how, medium, self._rng)
        # A computer that has run a daemon before a move is awaited like a member's.
        if cluster.is_among_friends or cluster.has_moved:
            for lost in self._faults.unrevoked():
                await self._faults.revoke(home, lost)
            await asyncio.sleep(GOSSIP_SECONDS)
        if self._faults.has_harmed:
            await owner.run_verify(how, deep=True)
        if cluster.plan.has(ActionKind.WEAR):
            await self._rewrite_worn_files(how)
        if cluster.plan.has(ActionKind.FAIL_READS):
            await owner.sync_targets(how, check=True)
        if any(map(cluster.plan.has, (ActionKind.WEAR, ActionKind.DAMAGE, ActionKind.FAIL_READS, ActionKind.HIDE))):
            await cluster.command(how, acknowledge_bad_sectors)
            self._statements.lasting_faults.note_acknowledged(home)
        if isinstance(in_vain := await cluster.command(how, follow_remedies), Finding):
            violated(Invariant.NO_FALSE_ALARM, f"{home} has followed {in_vain.remedy!r}, and says {in_vain.message!r}")
        await cluster.command(how, partial(self._acknowledge, home))
        if not owner.folder(home).read():
            owner.folder(home).change(self._rng, cluster.host(home).clock.now())

    async def _rewrite_worn_files(self, how: Command) -> None:
        """Check that `target sync --check` rewrites this computer's target files that have simulated bad sectors."""
        await self._owner.sync_targets(how, check=True)
        prefix = short_id(self._cluster.node(how.home))
        worn = {one.name: medium.objects.get(one.name, b"") for medium in self._shelf for one in medium.wear}
        left = [name for name, data in worn.items() if f"/{prefix}" in name and not self._may_be_obsolete(name, data)]
        # Replacing a computer changes the prefix of the files that count as its own.
        if left and not self._faults.has_harmed and not self._cluster.plan.has(ActionKind.REPLACE):
            violated(Invariant.BACKUP_HEALS, f"a check by {how.home} has left the bad sectors in {left[0]}")

    def _may_be_obsolete(self, name: str, data: bytes) -> bool:
        """Whether a file on a target is a segment without blocks, which `target sync --check` may skip as unneeded."""
        return f"/{OBJECTS}/" in name and not self._cluster.disk_records.in_objects({name: data})

    async def _acknowledge(self, home: str, connection: CommandContext) -> None:
        """Dismiss, as the simulated owner, all health warnings that wait for the owner's decision.

        These concern unfinished restores, mass changes, and the paused or belatedly found backups of replaced
        computers.
        """
        for folder in sorted({one.prefix for one in await list_snapshots(connection)}):
            with suppress(NotFoundError):
                await dismiss_restore(connection, folder)
            await acknowledge(connection, folder)
        for paused in (one for one in (await list_backups(connection)).folders if one.state == "paused"):
            await dismiss_backup(connection, paused.key)
        await acknowledge(connection)

    async def _remove_cause_elsewhere(self, home: str, alarm: str) -> bool:
        """Sync or revoke the other computers that have caused a justified alarm; return whether there were any."""
        cluster = self._cluster
        if _FROM_ANOTHER_NETWORK in alarm and not self._faults.has_only_one_computer:
            return await self._replace_refused_targets(home)
        if alarm.startswith(_UNVERIFIED):
            return await self._finish_full_updates(home)
        # A computer whose recovery failed may have joined the network before it was abandoned.
        awaited = [
            one for one in sorted(cluster.lost & cluster.recovering) if one in alarm and "not listed them" in alarm
        ]
        for abandoned in awaited:
            await self._faults.revoke(home, abandoned)
        return bool(awaited)

    async def _replace_refused_targets(self, home: str) -> bool:
        """Stop using the targets with a lost computer's backup that a move may have left behind, as advised."""
        cluster, how = self._cluster, Command(home)
        outcome = await cluster.command(how, sync_targets)
        refused = [one for one in outcome if _FROM_ANOTHER_NETWORK in one.failure] if isinstance(outcome, list) else []
        for update in refused:
            await cluster.command(how, partial(remove_target, name=update.id, force=True))
            for medium in self._shelf.with_target(update.id):
                self._shelf.pull(medium)
                del self._shelf.media[medium.name]
            self._faults.has_harmed = True
        return bool(refused)

    async def _finish_full_updates(self, home: str) -> bool:
        """Run `target sync` at the other computers whose last update did not fit; return whether there are any.

        Until then, the target lists the snapshots that they have forgotten, and `verify` names the files that only
        these snapshots have.
        """
        has_updated = False
        for other in (one for one in self._cluster.in_use if one != home):
            lines = await self._cluster.command(Command(other), ask_targets)
            if isinstance(lines, Sequence) and any(says_full(line.failure) for line in lines):
                for medium in self._shelf:
                    self._shelf.plug(medium, other)
                await self._owner.sync_targets(Command(other))
                has_updated = True
        return has_updated

    async def _give_up_losses(self, home: str) -> None:
        """Repair; then remove the versions and forget the snapshots that cannot be read, if no target has them."""
        cluster, how = self._cluster, Command(home)
        await self._drop_emptied_targets(home)
        for other in (one for one in cluster.in_use if cluster.is_among_friends and one != home):
            # In a network with members, each computer repairs only its own store on a target.
            await self._repair_at(other)
        await self._repair_at(home)

        # A recovery cannot tell apart versions that differ only in their time, so the readable ones are recorded.
        readable = set[object]()

        async def find_unreadable(connection: CommandContext) -> list[VersionEntry]:
            versions = [one async for view in (await connection.contents()).scan("") for one in view.versions]
            unreadable = [one for one in versions if not await can_read(connection, one)]
            readable.update(file_of(one) for one in versions if one not in unreadable)
            return unreadable

        if (outcome := await self._statements.run(how, find_unreadable)) is None:
            return
        versions, observation = outcome
        # capsa cannot know that the owner no longer has the newer copy of a disk.
        has_no_newer_copy = cluster.plan.has(ActionKind.USE_CLONE)
        damaged = [one.id for one in observation.snapshots if one.damaged or (one.unchecked and has_no_newer_copy)]
        for name, copies in observation.copies.items():
            for copy in copies if versions or damaged else ():
                recovery = await self._recoveries.of(copy)
                found = ((one, recovery.files[file_of(one)]) for one in versions if file_of(one) in recovery.files)
                there = [one.key for one, same in found if same.id == one.id or file_of(one) not in readable]
                if there := there + [f"snapshot {one[:8]}" for one in damaged if one in recovery.snapshots]:
                    violated(Invariant.NO_FALSE_ALARM, f"{home} has lost {there[0]}, which {name} has")

        async def give_up(connection: CommandContext) -> None:
            if damaged:
                await forget_snapshots(connection, SnapshotChoice(damaged))
            for one in versions:
                # Forgetting a snapshot may have removed the version already.
                with suppress(NotFoundError):
                    await remove(connection, one.key, version=version_id(one), recursive=False, expected=None)
            await acknowledge_lost_catalogs(connection)

        if versions or damaged:
            cluster.log(f"  {home} gives up {len(versions)} versions and {len(damaged)} snapshots")
            cluster.coverage.note(RareEvent.LOSS_NAMED)
        await self._statements.run(how, give_up)
        if cluster.revoked:
            await cluster.command(how, self._release_if_advised)

    async def _release_if_advised(self, connection: CommandContext) -> None:
        release = Remedy("repair", ("--release-unneeded",))
        if any(release in one.full_advice.remedies for one in await sync_targets(connection)):
            await repair_copies(connection, release_unneeded=True)

    async def _repair_at(self, home: str) -> None:
        for medium in self._shelf:
            self._shelf.plug(medium, home)
        await self._cluster.command(Command(home), repair_copies)

    async def _drop_emptied_targets(self, home: str) -> None:
        """Run `target remove --force` for the targets that are on no medium any more."""
        names = [name for medium in self._shelf for name in medium.objects]

        async def work(connection: CommandContext) -> None:
            async def unlocked() -> CommandContext:
                return connection

            for target in sorted(target for medium in self._shelf for target in medium.ids):
                if not any(f"/{target}/" in name for name in names):
                    with suppress(NotFoundError):
                        await stop_using_target(connection, target, unlocked, force=True)

        await self._cluster.command(Command(home), work)

    # --- what the commands say

    async def _backup_alarm(self, home: str) -> str:
        """Back up the folder; describe what the backup complains of, if anything."""
        if (done := await self._owner.run_backup(Command(home), acknowledge=True)) is None or done.exit_code:
            return f"ends a backup with status {done and done.exit_code}"
        if self._cluster.is_among_friends:
            await asyncio.sleep(QUICK.replicate)
        return next((f"cannot update {one.name}: {one.failure}" for one in done.targets if one.state != "current"), "")

    async def _alarm(self, home: str) -> str:
        """Describe the first problem that `verify`, a drill, the status or a listing reports; empty if there is
        none.
        """
        checks: tuple[Callable[[str], Awaitable[str]], ...] = (
            self._checks_alarm,
            self._status_alarm,
            self._lists_alarm,
        )
        for check in checks:
            if alarm := await check(home):
                return alarm
        return ""

    async def _checks_alarm(self, home: str) -> str:
        """Run `verify` and a test restore on a simulated computer, and describe the first failure; empty if both pass.

        An earlier test restore that failed is reported until one has passed.
        """
        owner, how = self._owner, Command(home)
        if (report := await owner.run_verify(how, deep=False)) is None or not is_all_verified(report):
            return f"{_UNVERIFIED}: {report and report.verification!r}"
        if (drill := await owner.run_drill(how)) is None or drill.outcome is not Outcome.PASSED:
            return f"fails a drill: {drill!r}"
        return ""

    async def _status_alarm(self, home: str) -> str:
        for locked in (False, True):
            if (outcome := await self._statements.status(home, locked=locked)) is None:
                return "gives no status"
            health, observation = outcome
            named = named_targets(health.sentence)
            is_unnamed = not health.others and any(named.get(name, 0) is not None for name in observation.targets)
            if health.safety is not Safety.SAFE or is_unnamed:
                return f"says with {'locked' if locked else 'unlocked'} keys: {health.sentence} {health.advice}"
        return ""

    async def _lists_alarm(self, home: str) -> str:
        async def work(connection: CommandContext) -> str:
            async for copies in list_files(connection, ("",)):
                if copies.lacks_copies:
                    return f"lists {copies.version.key} as lacking copies"
            for snapshot in await list_snapshots(connection):
                if snapshot.damaged or snapshot.unchecked or (snapshot.lacking and connection.facts.members < 2):
                    return f"lists {snapshot!r}"
            return "waits for copies in vain" if await wait_for_copies(connection, (), QUICK.replicate) else ""

        outcome = await self._cluster.command(Command(home), work)
        return outcome if isinstance(outcome, str) else f"cannot list: {outcome!r}"

    async def _lack(self, home: str) -> str:
        """Describe a file or snapshot of the computer `home` that cannot be recovered from one of its targets.

        The result is empty if there is none, in which case a health warning about the targets is a false alarm.
        """
        if (outcome := await self._statements.run(Command(home), list_snapshots)) is None:
            return "the files cannot be listed, and "
        snapshots, observation = outcome
        for name, copies in observation.copies.items():
            for copy in copies:
                recovery = await self._recoveries.of(copy)
                missing = self._statements.missing_files(home, recovery, observation.files)
                if missing := missing + self._statements.missing_snapshots(home, recovery, [s.id for s in snapshots]):
                    return f"{name} lacks {missing[0]}, and "
        return ""

    # --- space

    async def _check_space_returns(self, home: str) -> None:
        """Delete all files and forget their snapshots. Further backups must free the computer and its targets."""
        cluster, folder, how = self._cluster, self._owner.folder(home), Command(home)
        cluster.log("the owner deletes all files")
        content = set[bytes]()
        for medium in self._shelf:
            content |= await self._recoveries.content_blocks(medium)
        # The blocks that the computer has held for the members of former networks must go, too.
        for friend in cluster.revoked.difference(cluster.computers) if cluster.has_moved else ():
            content |= self._faults.blocks_of_friends.get(friend, set())
        shutil.rmtree(folder.path)
        folder.path.mkdir()
        await self._owner.run_backup(how, acknowledge=True)
        await self._owner.forget(how, self._shelf.media[cluster.plan.media[0]], self._rng)
        options = BackupArguments(acknowledge=True)

        async def back_up(connection: CommandContext) -> dict[str, Set[bytes]]:
            await backup(connection, folder.path, folder.stored_path, options)
            if cluster.is_among_friends:
                await asyncio.sleep(QUICK.bin + QUICK.collect)
            return {one: cluster.data_of(one).blocks for one in (home, *cluster.friends)}

        for _ in range(_CLEARANCE_RUNS_MAX):
            cluster.sleep(2 * BIN_DAYS * DAY)
            blocks = await cluster.command(how, back_up)
            if blocks is None or isinstance(blocks, CapsaError):
                violated(Invariant.SPACE_RETURNS, f"{home} cannot back up: {blocks!r}")
            blocks |= {one.name: self._find_due(one, content) for one in self._shelf if not one.damage}
            if not (full := [name for name, some in blocks.items() if not content.isdisjoint(some)]):
                cluster.coverage.note(RareEvent.EMPTIED)
                return
        violated(Invariant.SPACE_RETURNS, f"after {_CLEARANCE_RUNS_MAX} backups, {full[0]} still has removed files")

    def _find_due(self, medium: Medium, removed: Set[bytes]) -> set[bytes]:
        """Return the blocks on a medium, except in the segments that a move has filled mostly with its records.

        A segment is compacted only if that frees at least half of it.
        """
        disk_records, due = self._cluster.disk_records, set[bytes]()
        for name, data in medium.objects.items():
            found = disk_records.in_objects({name: data})
            sizes = [len(disk_records.payloads[one]) for one in found]
            is_of_records = sum(size for size in sizes if size < _RECORD_SIZE_MAX) > WORTH_SHARE * sum(sizes)
            if not (self._cluster.has_moved and is_of_records):
                due |= found
        return due & removed


async def follow_remedies(connection: CommandContext) -> Finding | None:
    """Test the advice of the health status, by running one recommended command for each warning.

    Returns a warning that persists although its command has succeeded; None if there is no such warning.
    """
    for finding in (await assess(connection, None)).health_status.findings:
        # No clone is left at the end of a run, so a disk in another place has moved, and is added there.
        remedies = sorted(Advice.of(finding.advice).remedies, key=lambda remedy: remedy.action != "target add")
        for remedy in remedies:
            if not remedy.placeholders and await _carry_out(connection, remedy):
                if finding in (await assess(connection, None)).health_status.findings:
                    return finding
                break
    return None


async def _carry_out(connection: CommandContext, remedy: Remedy) -> bool:
    """Run a command that a health warning recommends, unless it gives up data; return whether it ran successfully."""
    match remedy.words:
        case ("target", "sync"):
            return all(update.state == "current" for update in await sync_targets(connection))
        case ("target", "add", place):
            await use_target(connection, place, {})
        case ("restore", folder, "--dismiss"):
            await dismiss_restore(connection, folder)
        case ("acknowledge",):
            await acknowledge(connection)
        case ("acknowledge", folder) if not folder.startswith("--"):
            await acknowledge(connection, folder)
        case _:
            return False
    return True
