"""The owner's commands in a run with targets. Each action checks its output, and returns whether it took effect."""

from __future__ import annotations

import asyncio
import random
import re
import shutil
from collections import defaultdict
from collections.abc import Sequence
from functools import partial
from typing import Final
from unittest import mock

from blake3 import blake3

from capsa.api.backup.arguments import BackupArguments
from capsa.api.backup.command import backup
from capsa.api.backup.jobs.targets import use_target
from capsa.api.backup.request import BackupSummary
from capsa.api.backup.target_bins import empty_target_bin
from capsa.api.backup.targets import sync_targets
from capsa.api.copies.reconciliation import verify_and_count
from capsa.api.copies.verification import CopyReport
from capsa.api.drill.run import drill
from capsa.api.home.connection import CommandContext
from capsa.api.members.replacement import replace_computer
from capsa.api.restore.plan import RestoreArguments
from capsa.api.restore.run import restore_folder
from capsa.api.results import RecoveredHome
from capsa.api.snapshots.forget import SnapshotChoice, forget_snapshots
from capsa.api.snapshots.listing import Snapshot, list_snapshots
from capsa.api.targets.outcomes import TargetUpdate
from capsa.api.targets.tasks import AddedTarget
from capsa.core.drill import Drill, Outcome
from capsa.core.ids import format_id
from capsa.core.snapshots.rules import KeepRules
from capsa.core.targets.layout import DESCRIPTOR
from capsa.errors import CapsaError
from capsa.testing.swarm.targets.media import MediaSet, Medium, says_full
from capsa.testing.swarm.targets.plans import REMOTE
from capsa.testing.swarm.targets.recoveries import enter_network_of, recover_from
from capsa.testing.swarm.targets.statements import Observation, Statements
from capsa.testing.swarm.violations import Invariant, violated
from capsa.testing.swarm.years.cluster import GOSSIP_SECONDS, Cluster, Command, slot_of
from capsa.testing.swarm.years.folders import Folder
from capsa.testing.swarm.years.plans import ActionKind, Feature, RareEvent

BIN_DAYS: Final = 1
_LOSS_WARNING: Final = re.compile("emptied|had lost")
_HARMS: Final = (ActionKind.DAMAGE, ActionKind.EMPTY, ActionKind.USE_CLONE, ActionKind.FAIL_READS)
"""The faults after which an update may have to write data again."""
_STORED: Final = (0, 4)
"""The exit codes by which a backup says that everything is stored."""


def is_all_verified(report: CopyReport) -> bool:
    """Whether `verify` exits with status 0."""
    return not (report.lost or report.left or report.damaged_snapshots or report.lost_catalogs or report.needs_target)


class Owner:
    """Adds targets, backs up, verifies, recovers and restores."""

    def __init__(self, cluster: Cluster, shelf: MediaSet, statements: Statements) -> None:
        self._cluster = cluster
        self._shelf = shelf
        self._statements = statements
        self._folders: dict[str, Folder] = {}
        self._updaters = defaultdict[str, set[str]](set)
        """The computers that have updated each target, by its id."""

    def folder(self, home: str) -> Folder:
        """Return a computer's source folder. A replacement computer uses the same stored path as its predecessor."""
        if home not in self._folders:
            path = f"kanarie {slot_of(home)}"
            self._folders[home] = Folder(self._cluster.scratch / home / path, path, self._cluster.plan.features)
        return self._folders[home]

    # --- targets

    async def swap(self, how: Command, medium: Medium, rng: random.Random) -> bool:
        """Unplug all disks, plug in this one, and add it as a target if needed. It often gets the same mount point."""
        self._shelf.pull_all(how.home)
        place = self._shelf.plug(medium, how.home, at_shared_mount=rng.random() < 0.5)
        return await self._add_unless_known(how.home, medium, place)

    async def add(self, how: Command, medium: Medium, rng: random.Random) -> bool:
        """Plug in a disk beside the others, and run `target add` unless the computer has updated it before."""
        return await self._add_unless_known(how.home, medium, self._shelf.plug(medium, how.home))

    async def _add_unless_known(self, home: str, medium: Medium, place: str) -> bool:
        if any(home in self._updaters[target] for target in medium.ids) and DESCRIPTOR in medium.objects:
            return True
        return isinstance(await self.add_target(home, place, medium.name), AddedTarget)

    async def add_target(self, home: str, place: str, name: str) -> AddedTarget | CapsaError | None:
        """Run `target add PLACE --name NAME`."""
        work = partial(use_target, place=place, service={}, name=name, bin_days=BIN_DAYS)
        with mock.patch("capsa.api.backup.jobs.targets.SystemPlaces", return_value=self._cluster.grid.places(home)):
            return await self._cluster.command(Command(home), work)

    async def sync(self, how: Command, medium: Medium, rng: random.Random) -> bool:
        """Run `target sync`, sometimes with `--check`."""
        return await self.sync_targets(how, check=rng.random() < 0.3)

    async def sync_targets(self, how: Command, *, check: bool = False) -> bool:
        """Run `target sync`; return whether a target is up to date."""
        if (outcome := await self._statements.run(how, partial(sync_targets, check=check))) is None:
            return False
        await self.check_updates(*outcome, "target sync")
        return any(one.state == "current" for one in outcome[0])

    async def empty_bin(self, how: Command, medium: Medium, rng: random.Random) -> bool:
        """Run `bin empty --target`, which must not fail just because the target is full."""
        done = await self._cluster.command(how, partial(empty_target_bin, name=medium.name))
        if isinstance(done, CapsaError) and says_full(done.message):
            violated(Invariant.SPACE_RETURNS, f"{how.home} cannot empty the bin of {medium.name}: {done.message}")
        return not (done is None or isinstance(done, CapsaError))

    async def check_updates(self, updates: Sequence[TargetUpdate], observation: Observation, command: str) -> None:
        """Check the targets that a command has called up to date."""
        cluster = self._cluster
        self._statements.lasting_faults.note_updates(observation.home, updates)
        for update in updates:
            cluster.log(f"  {update.name} is {update.state}. {update.failure}".rstrip())
            if says_full(update.failure):
                cluster.coverage.note(RareEvent.TARGET_FULL)
            is_alarmed = update.repaired or any(_LOSS_WARNING.search(warning) for warning in update.warnings)
            is_misleading = update.name == REMOTE or any(one.hidden for one in self._shelf.with_target(update.id))
            if is_misleading and is_alarmed and not any(map(cluster.plan.has, _HARMS)):
                violated(Invariant.NO_FALSE_ALARM, f"'{command}' has taken a listing for a loss: {update.warnings}")
            if update.freed:
                cluster.coverage.note(RareEvent.TARGET_COLLECTED)
            if update.state == "current":
                self._updaters[update.id].add(observation.home)
                if len(self._updaters[update.id].intersection(cluster.in_use)) > 1:
                    cluster.coverage.note(RareEvent.TARGET_SHARED)
                said = f"was told by '{command}' that {update.name} is up to date"
                is_warned = any("that you recovered from" in warning for warning in update.warnings)
                only_own = update.lacks_other_computers and is_warned
                await self._statements.check_everything(observation, update.name, said, only_own=only_own)

    # --- backups

    async def back_up(self, how: Command, medium: Medium, rng: random.Random, *, change: bool = True) -> bool:
        """Change the folder, and back it up."""
        folder = self.folder(how.home)
        if change or not folder.read():
            folder.change(rng, self._cluster.host(how.home).clock.now())
        return await self.run_backup(how) is not None

    async def run_backup(self, how: Command, *, acknowledge: bool = False) -> BackupSummary | None:
        """Run `backup`, and check what its exit code promises."""
        cluster, folder = self._cluster, self.folder(how.home)
        options = BackupArguments(
            keep=KeepRules(last=2 * (Feature.KEEP_LAST in cluster.plan.features)),
            local_copy="no" if Feature.NO_LOCAL_COPY in cluster.plan.features else "yes",
            adopt=True,
            acknowledge=acknowledge,
        )
        work = partial(backup, folder=folder.path, stored_path=folder.stored_path, options=options)
        if (outcome := await self._statements.run(how, work)) is None:
            return None
        done, observation = outcome
        cluster.log(
            f"  exit status {done.exit_code}, snapshot {done.snapshot and done.snapshot.id[:8]}. {done.failure}"
        )
        if done.exit_code in _STORED and done.snapshot is not None:
            files = {(path, blake3(data).digest()) for path, data in folder.read().items()}
            self._statements.backed_up[done.snapshot.id] = files
        await self.check_updates(done.targets, observation, "backup")
        has_members = len(cluster.members) > 1 and cluster.is_among_friends
        if not done.exit_code and not has_members and not any(one.state == "current" for one in done.targets):
            await self._check_is_on_a_target(done, observation)
        if done.exit_code in _STORED and done.snapshot is not None and any(one.damage for one in self._shelf):
            await self.restore_snapshots(observation, [done.snapshot], only_if_due=True)
        return done

    async def _check_is_on_a_target(self, done: BackupSummary, observation: Observation) -> None:
        """Check that some target has the snapshot of a backup that succeeded without reporting an updated target.

        A disk may have been unplugged just after it received the snapshot.
        """
        if done.snapshot is None or not await self._statements.is_on_any_target(observation, done.snapshot.id):
            violated(Invariant.GREEN_IS_TRUE, f"the backup of {observation.home} exits with 0, but no target has it")

    async def forget(self, how: Command, medium: Medium, rng: random.Random) -> bool:
        """Forget all snapshots but the last one."""

        async def work(connection: CommandContext) -> bool:
            if ids := [one.id for one in await list_snapshots(connection)][:-1]:
                await forget_snapshots(connection, SnapshotChoice(ids))
            return bool(ids)

        outcome = await self._statements.run(how, work)
        return outcome is not None and outcome[0]

    # --- reading

    async def verify(self, how: Command, medium: Medium, rng: random.Random) -> bool:
        """Run `verify`, with or without `--deep`."""
        return await self.run_verify(how, deep=rng.random() < 0.5) is not None

    async def run_verify(self, how: Command, *, deep: bool) -> CopyReport | None:
        """Run `verify`, and check the targets that it calls up to date."""
        if (outcome := await self._statements.run(how, partial(verify_and_count, deep=deep))) is None:
            return None
        report, observation = outcome
        self._cluster.log(
            f"  verify{' --deep' * deep}: {'all copies exist' if is_all_verified(report) else report.lost}"
        )
        await self.check_updates(report.targets, observation, "verify")
        return report

    async def drill(self, how: Command, medium: Medium, rng: random.Random) -> bool:
        """Run a test restore (`capsa drill`), and return whether it passed."""
        done = await self.run_drill(how)
        return done is not None and done.outcome is Outcome.PASSED

    async def run_drill(self, how: Command) -> Drill | None:
        """Run a drill, and check the targets from which it says that everything came back."""
        if (outcome := await self._statements.run(how, drill)) is None:
            return None
        done, observation = outcome
        self._cluster.log(f"  drill: {done.outcome}, from {done.targets}")
        for name in done.targets:
            await self._statements.check(observation, name, f"passed a drill from {name}", observation.files)
        return done

    async def restore_all(self, how: Command, medium: Medium, rng: random.Random) -> bool:
        """Restore every snapshot that is not reported as damaged."""
        if (outcome := await self._statements.run(how, list_snapshots)) is None:
            return False
        return await self.restore_snapshots(outcome[1], [one for one in outcome[0] if not one.damaged])

    async def restore_snapshots(
        self, observation: Observation, snapshots: Sequence[Snapshot], *, only_if_due: bool = False
    ) -> bool:
        """Restore snapshots into an empty folder. That must succeed while the computer knows the state of all media."""
        cluster, home, folder = self._cluster, observation.home, self._cluster.scratch / "restored"
        media = [medium for one in observation.targets.values() for medium in self._shelf.with_target(one.id)]
        is_due = all(self._shelf.is_available(one, home) and not one.hides_damage_from(home) for one in media)
        is_due &= not any(one.failing for one in media)
        if only_if_due and not is_due:
            return False
        for snapshot in snapshots:
            folder.mkdir()
            work = partial(restore_folder, what=snapshot.prefix, target=folder, options=RestoreArguments(at=snapshot))
            done = await cluster.command(Command(home), work)
            paths = [path for path in folder.rglob("*") if path.is_file()]
            found = {(path.relative_to(folder).as_posix(), blake3(path.read_bytes()).digest()) for path in paths}
            shutil.rmtree(folder)
            if done is None or isinstance(done, CapsaError) or done.failed:
                cluster.log(f"  {home} cannot restore snapshot {snapshot.id[:8]}: {getattr(done, 'failure', '')}")
                if is_due and not snapshot.unchecked:
                    violated(Invariant.SNAPSHOTS_RESTORE, f"{home} cannot restore snapshot {snapshot.id[:8]}")
            elif wrong := self._statements.backed_up.get(snapshot.id, set()) - found:
                violated(Invariant.SNAPSHOTS_RESTORE, f"{home} restored {snapshot.id[:8]} without {min(wrong)[0]}")
            else:
                cluster.coverage.note(RareEvent.RESTORED)
        return bool(snapshots)

    # --- after the loss of a computer

    async def recover(self, slot: str, medium: Medium) -> bool:
        """Run `recover --from` on the computer in a slot of the plan, or on a new computer if the slot is empty."""
        cluster = self._cluster
        if (home := cluster.at(slot)) is None:
            cluster.recovering.add(home := cluster.add_computer(slot))
            if cluster.has_moved and await enter_network_of(cluster, home, self._shelf.plug(medium, home)):
                return await self._recover_in_former_network(home, medium)
            if cluster.is_among_friends:
                cluster.start(home)
            else:
                cluster.do_without_daemon(home)
        for bucket in (one for one in self._shelf if one.is_bucket):
            self._shelf.plug(bucket, home)
        done = await cluster.command(
            Command(home), partial(recover_from, cluster, home, self._shelf.plug(medium, home))
        )
        if isinstance(done, RecoveredHome):
            cluster.log(f"  {home} has {done.files} files, {'all' if done.complete else 'not all'}. {done.warnings}")
            cluster.recovering.discard(home)
            await asyncio.sleep(GOSSIP_SECONDS)
        elif home in cluster.recovering:
            cluster.lost.add(home)
            await cluster.cut_power(home)
        return isinstance(done, RecoveredHome)

    async def _recover_in_former_network(self, home: str, medium: Medium) -> bool:
        """Recover from a target that a move has left behind, and check that this computer changes no converted target.

        The owner then gives that data directory up. It has worked on a copy, so that it leaves no backup behind.
        """
        cluster, how = self._cluster, Command(home)
        cluster.do_without_daemon(home)
        cluster.set_offline(home, offline=True)
        self._shelf.pull_all(home)
        cluster.grid.places(home).buckets.clear()
        await cluster.command(how, partial(recover_from, cluster, home, self._shelf.plug(medium.copy(), home)))
        for original in [one for one in self._shelf.media.values() if one.is_in_network(cluster.card.network)]:
            converted = original.copy()
            before = dict(converted.objects)
            added = await self.add_target(home, self._shelf.plug(converted, home), converted.name)
            await cluster.command(how, sync_targets)
            if converted.objects != before:
                # An update that failed after it had converted the descriptor has left only the former backup there.
                if await enter_network_of(cluster, home, self._shelf.plug(original.copy(), home)):
                    continue
                violated(Invariant.TARGETS_KEPT, f"{home} has changed {converted.name} of a later network: {added!r}")
            cluster.coverage.note(RareEvent.FORMER_COMPUTER_REFUSED)
        cluster.lost.add(home)
        return False

    async def replace(self, how: Command, medium: Medium, rng: random.Random) -> bool:
        """Declare a computer the replacement of its lost predecessor; return whether that succeeded."""
        cluster = self._cluster
        lost = [
            one
            for one in cluster.computers
            if one in cluster.lost - cluster.recovering and slot_of(one) == slot_of(how.home)
        ]
        if not lost:
            return False
        done = await cluster.command(how, partial(replace_computer, name=format_id(cluster.node(lost[-1]))))
        if done is None or isinstance(done, CapsaError):
            return False
        cluster.revoked.add(lost[-1])
        return True

    async def restore(self, how: Command, medium: Medium, rng: random.Random) -> bool:
        """Restore a computer's source folder to its usual location; return whether that succeeded."""
        folder = self.folder(how.home)
        work = partial(restore_folder, what=folder.stored_path, target=folder.path.parent, options=RestoreArguments())
        done = await self._cluster.command(how, work)
        return not (done is None or isinstance(done, CapsaError) or done.failed)
