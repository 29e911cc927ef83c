"""What keep rules may forget: any snapshot of their folder, except the last run and the last one that has copies."""

from __future__ import annotations

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

from capsa.api.home.connection import CommandContext
from capsa.api.snapshots.listing import Snapshot, list_snapshots
from capsa.testing.swarm.violations import Invariant, violated
from capsa.testing.swarm.years.cluster import Cluster
from capsa.testing.swarm.years.model import Model
from capsa.testing.swarm.years.oracle import id_of
from capsa.testing.swarm.years.plans import RareEvent


class Retention:
    """Checks that keep rules forget neither the latest backup nor the last replicated snapshot."""

    def __init__(self, cluster: Cluster, model: Model) -> None:
        self._cluster = cluster
        self._model = model

    @asynccontextmanager
    async def applying(self, connection: CommandContext, home: str, folder: str) -> AsyncIterator[None]:
        """Allow keep rules to forget snapshots of a folder; if no other command runs, check which ones they forgot."""
        cluster, model = self._cluster, self._model
        model.ruled.add(folder)
        if cluster.is_concurrent or cluster.plan.one_folder or model.forks:
            yield
            return
        before, copied = await _listed(connection, folder), self._copied(home)
        yield
        after = await _listed(connection, folder)
        if not (gone := before.keys() - after.keys()):
            return
        cluster.coverage.note(RareEvent.RULE_FORGOT)
        if (last := model.last_run.get(home, "")) in gone - model.forgotten and after.keys() <= before.keys():
            violated(Invariant.SNAPSHOTS_KEPT, f"a rule at {home} forgot {last[:8]}, the last run")
        if any(one.complete for one in after.values()) or self._copied(home) & after.keys():
            return
        for name in sorted(gone & copied - model.forgotten):
            if before[name].complete:
                violated(Invariant.SNAPSHOTS_KEPT, f"a rule at {home} forgot {name[:8]}, the last snapshot with copies")

    def _copied(self, home: str) -> set[str]:
        """Return the ids of the snapshots that the other computers alone have whole."""
        cluster = self._cluster
        others = cluster.data_view(one for one in cluster.members if one != home)
        return {id_of(one) for one in cluster.data_view(cluster.members).snapshots() if others.has_snapshot(one)}


async def _listed(connection: CommandContext, folder: str) -> dict[str, Snapshot]:
    return {one.id: one for one in await list_snapshots(connection) if one.prefix == folder}
