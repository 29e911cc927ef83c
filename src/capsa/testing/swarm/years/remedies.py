"""The simulated owner follows the remedies that capsa recommends, with exactly the arguments that they name.

Nothing else in a run clears the warnings that these remedies are for. So if a remedy is missing, has wrong arguments or
does not help, the status never becomes green, and the run fails.
"""

from __future__ import annotations

import random
from collections.abc import Sequence
from functools import partial

from capsa.advice import Remedy
from capsa.api.backup.jobs.targets import stop_using_target
from capsa.api.health.acknowledgement import acknowledge
from capsa.api.health.warnings import Topic
from capsa.api.home.connection import CommandContext
from capsa.api.snapshots.listing import list_snapshots
from capsa.core.ids import format_id
from capsa.testing.swarm.violations import Invariant
from capsa.testing.swarm.years.cluster import Cluster, Command
from capsa.testing.swarm.years.faults import FaultInjector
from capsa.testing.swarm.years.plans import Feature
from capsa.testing.swarm.years.restores import Restores
from capsa.testing.swarm.years.upkeep import Upkeep, wanted_copies


class RemedyFollower:
    """Simulates an owner who runs the commands that capsa's warnings recommend."""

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
