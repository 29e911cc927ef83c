"""Restore the snapshots that the owner is shown, and compare them with what was backed up.

These checks look at no disk: they know the owner's folders, and the results of commands. Damage that no command could
have noticed is not held against a listing or a status, so after a loss the owner first runs `verify --deep`.
"""

from __future__ import annotations

import random
import shutil

from capsa.api.copies.reconciliation import verify_and_count
from capsa.api.home.connection import CommandContext
from capsa.api.restore.plan import RestoreArguments
from capsa.api.restore.run import restore_folder
from capsa.api.snapshots.listing import Snapshot, list_snapshots
from capsa.api.snapshots.point_in_time import catalog_at
from capsa.core.health.files import Safety
from capsa.testing.swarm.violations import Invariant, violated
from capsa.testing.swarm.years.cluster import Cluster, Command, slot_of
from capsa.testing.swarm.years.conditions import Conditions
from capsa.testing.swarm.years.faults import FaultInjector
from capsa.testing.swarm.years.health_checks import HealthChecks
from capsa.testing.swarm.years.model import Model
from capsa.testing.swarm.years.plans import RareEvent
from capsa.testing.swarm.years.upkeep import Upkeep


class Restores:
    """Checks that listed snapshots can be restored. Each action returns whether it restored any."""

    def __init__(
        self,
        cluster: Cluster,
        model: Model,
        conditions: Conditions,
        upkeep: Upkeep,
        faults: FaultInjector,
        health_checks: HealthChecks,
    ) -> None:
        self._cluster = cluster
        self._model = model
        self._conditions = conditions
        self._upkeep = upkeep
        self._faults = faults
        self._health_checks = health_checks

    async def restore_all(self, how: Command, rng: random.Random) -> bool:
        """Check that, with all members online, every snapshot that is not reported as damaged restores exactly."""
        if not await self._prepare(how, rng):
            return False
        snapshots = await self._undamaged(how.home)
        for snapshot in snapshots:
            await self.check(how.home, snapshot, Invariant.SNAPSHOTS_RESTORE, unchecked=snapshot.unchecked)
        return bool(snapshots)

    async def restore_elsewhere(self, how: Command, rng: random.Random) -> bool:
        """If a computer's status is green, lose it, and check that a new one restores the snapshots that it listed."""
        if not await self._prepare(how, rng):
            return False
        snapshots, health = await self._undamaged(how.home), await self._health_checks.ask(how.home, locked=False)
        if health is None or health.safety is not Safety.SAFE:
            return False
        await self._faults.lose(how, rng)
        if (new := await self._faults.recover(slot_of(how.home))) is None:
            violated(Invariant.GREEN_RESTORES, f"{how.home} said {health.sentence!r}, but no new computer can recover")
        for snapshot in snapshots:
            await self.check(new, snapshot, Invariant.GREEN_RESTORES)
            self._cluster.coverage.note(RareEvent.RESTORED_ELSEWHERE)
        return bool(snapshots)

    async def _prepare(self, how: Command, rng: random.Random) -> bool:
        """Before a restore check, bring all simulated members online, and let a computer detect any data loss.

        Returns False if the check must be skipped, because the computer still waits for a lost computer.
        """
        await self._conditions.reunite(how, rng)
        if not self._cluster.is_complete(how.home):
            return False
        await self._upkeep.notice_losses(how.home)
        return True

    async def _undamaged(self, home: str) -> list[Snapshot]:
        cluster = self._cluster
        listed = await cluster.command(Command(home), list_snapshots)
        if not isinstance(listed, list):
            violated(Invariant.SNAPSHOTS_RESTORE, f"{home} cannot list its snapshots: {listed!r}")
        if any(one.damaged for one in listed):
            cluster.coverage.note(RareEvent.DAMAGE_REPORTED)
        return [one for one in listed if not one.damaged]

    async def _is_damaged_after_verifying(self, home: str, snapshot: Snapshot) -> bool:
        """Whether a snapshot is reported as damaged once `verify` has searched the connected targets."""
        await self._cluster.command(Command(home), verify_and_count)
        return snapshot.id not in {one.id for one in await self._undamaged(home)}

    async def check(
        self, home: str, snapshot: Snapshot, invariant: Invariant, *, unchecked: tuple[str, ...] = ()
    ) -> None:
        """Restore a snapshot into an empty folder; raise a `ViolationError` unless it is exactly what was backed up.

        If no backup reported this snapshot, its files must have been stored once, and be the same in each restore.
        The restore may fail only if the listing has named `unchecked` targets. It must then name one of them as
        absent, or else `verify` must find the snapshot damaged.
        """
        cluster, model, target = self._cluster, self._model, self._cluster.scratch / "restored"
        name = f"snapshot {snapshot.id[:8]} of {snapshot.prefix!r}"

        async def work(connection: CommandContext) -> str:
            for folder in await _top_folders(connection, snapshot):
                done = await restore_folder(connection, folder, target, RestoreArguments(at=snapshot))
                if done.failed:
                    return f"{done.failed} files failed: {done.failure}"
            return ""

        target.mkdir()
        if (failure := await cluster.command(Command(home), work)) != "":
            is_on_absent_target = any(f"it may be on {one}" in str(failure) for one in unchecked)
            if is_on_absent_target or (unchecked and await self._is_damaged_after_verifying(home, snapshot)):
                shutil.rmtree(target)
                return
            violated(invariant, f"{home} cannot restore {name}: {failure!r}")
        found = {str(path.relative_to(target)): path.read_bytes() for path in target.rglob("*") if path.is_file()}
        shutil.rmtree(target)
        expected = model.backed_up.setdefault(snapshot.id, found)
        # Each carried-over file must exist, and must be the same in every restore.
        for stored_path in model.carried.get(snapshot.id, ()):
            expected.setdefault(stored_path, found.get(stored_path, b""))
        for stored_path in sorted(found.keys() | expected.keys()):
            if found.get(stored_path) != expected.get(stored_path):
                fault = (
                    "is missing" if stored_path not in found else "differs" if stored_path in expected else "is extra"
                )
                violated(invariant, f"{home} restored {name}, but {stored_path} {fault}")
            model.ledger.check_read(stored_path, found[stored_path], 0.0, home)
        cluster.coverage.note(RareEvent.RESTORED)


async def _top_folders(connection: CommandContext, snapshot: Snapshot) -> list[str]:
    """Return the folders of a snapshot: `restore` takes one at a time."""
    if snapshot.prefix:
        return [snapshot.prefix] if snapshot.files else []
    contents = await (await catalog_at(connection, snapshot, "")).shown()
    return sorted({view.path.partition("/")[0] async for view in contents.scan("")})
