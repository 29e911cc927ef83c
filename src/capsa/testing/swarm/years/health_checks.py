"""Check a green health status or a passed drill against the contents of the simulated disks.

A health status cannot know everything, so these cases are tolerated:

- changes that happen while the status is computed;
- a file that another computer has removed;
- a disk or a store that was lost a moment ago. It still counts until both computers have run for `_NOTICED_SECONDS`,
  but never for a computer that joined later, or that knows it to be revoked;
- bit rot, and changes that an old disk image has missed, until the computer has run `verify --deep`.
"""

from __future__ import annotations

import random
import re
from collections.abc import Callable
from dataclasses import replace
from typing import Final

from capsa.api.drill.run import drill
from capsa.api.health.assessment import Health, ask_health
from capsa.api.home.connection import CommandContext
from capsa.api.snapshots.listing import list_snapshots
from capsa.core.catalog.entries import VersionEntry
from capsa.core.drill import Drill, Outcome
from capsa.core.health.files import Safety
from capsa.core.peers.failure_detector import Settings
from capsa.testing.swarm.violations import Invariant, violated
from capsa.testing.swarm.years.cluster import QUICK, Cluster, Command, now
from capsa.testing.swarm.years.model import Model
from capsa.testing.swarm.years.oracle import DataView, NodeData, id_of
from capsa.testing.swarm.years.plans import RareEvent
from capsa.testing.swarm.years.sentences import named_targets

_SAFE_ON_TARGET: Final = re.compile(
    r"(Your (file is|([\d,]+ )?files are|snapshots are)|All stored data is) safe on usb"
)
"""The beginning of a green status that relies on the drive, for example when the owner has no friend left."""
_NOTICED_SECONDS: Final = max(Settings().gone_after_s, QUICK.confirm_returned) + 2 * QUICK.tick
"""The time within which a node notices that a peer is gone, or audits a peer that has returned."""


class HealthChecks:
    """Requests health statuses and drills, and checks that they never report safety falsely."""

    def __init__(self, cluster: Cluster, model: Model) -> None:
        self._cluster = cluster
        self._model = model
        self.drilled = set[str]()
        self.missed: object = None
        """What the last drill missed, or why it did not come to its end."""
        self.expect_on_target: Callable[[list[VersionEntry], set[str]], None] | None = None
        """Registers the files and snapshot ids that a recovery from the target, as it is now, must return."""

    async def ask(self, home: str, *, locked: bool) -> Health | None:
        """Return a computer's health status, or None; raise a `ViolationError` if the status is wrongly green."""
        cluster, begun = self._cluster, now()

        async def work(connection: CommandContext) -> Health:
            listed, others = self.listed(home), self.others(home)
            health = await ask_health(connection)
            if health.safety is Safety.SAFE and not self._model.forks:
                cluster.coverage.note(RareEvent.GREEN_LOCKED if locked else RareEvent.GREEN)
                still, others = self.listed(home), [*others, *self.others(home)]
                files = [one for one in listed.files if one in still.files]
                expect_on_target = self.expect_on_target if _SAFE_ON_TARGET.match(health.sentence) else None
                if expect_on_target is None:
                    self._check(home, files, others, begun, health)
                if uncopied := self._uncopied(listed, still, [*others, *self.unnoticed(home, begun)]):
                    snapshots = await list_snapshots(replace(connection, opened=cluster.keys))
                    uncopied &= {one.id for one in snapshots if not one.damaged}
                if expect_on_target is not None:
                    expect_on_target(files, uncopied)
                elif uncopied:
                    found = f"{home} says {health.sentence!r}, but the others lack snapshot {min(uncopied)[:8]}"
                    violated(Invariant.GREEN_RESTORES, found)
            is_undisturbed = not (cluster.is_concurrent or self._model.forks) and len(cluster.plan.slots) == 1
            if is_undisturbed and self.expect_on_target and None in named_targets(health.sentence).values():
                self.expect_on_target(listed.files, set())
            return health

        health = await cluster.command(Command(home, locked=locked), work)
        if not isinstance(health, Health) and cluster.has_run(home, since=begun):
            violated(Invariant.ALIVE, f"{home} gives no health status: {health!r}")
        return health if isinstance(health, Health) else None

    async def drill(self, how: Command, rng: random.Random) -> bool:
        """Run a test restore, and return whether it passed.

        Raises a `ViolationError` if it passed despite missing data.
        """
        cluster, home = self._cluster, how.home

        async def work(connection: CommandContext) -> Drill:
            listed, others = self.listed(home).files, self.others(home)
            done = await drill(connection)
            files = [one for one in self.listed(home).files if one in listed]
            missing = _missing(files, cluster.oracle.data_view([*others, *self.others(home)]))
            if missing and done.outcome is Outcome.PASSED:
                violated(Invariant.DRILL_IS_TRUE, f"{home} passed it, but the others lack {missing}")
            return done

        self.drilled.add(home)
        done = await cluster.command(how, work)
        self.missed = done.missed if isinstance(done, Drill) else done
        return isinstance(done, Drill) and done.outcome is Outcome.PASSED

    def listed(self, home: str) -> DataView:
        """Return the catalog as a computer knows it."""
        cluster = self._cluster
        return cluster.oracle.data_view([cluster.data_of(home), *self.others(home)], cluster.data_of(home).heads)

    def others(self, home: str) -> list[NodeData]:
        """Return the stored data of each other surviving computer that this computer does not know to be revoked."""
        cluster = self._cluster
        return [cluster.data_of(one) for one in cluster.homes if one not in cluster.lost and self._counts(home, one)]

    def unnoticed(self, home: str, at: float) -> list[NodeData]:
        """Return the lost data that a computer cannot be expected to know is lost at the given time."""
        cluster = self._cluster
        return self._model.unverified(home) + [
            loss.had
            for loss in self._model.losses
            if self._counts(home, loss.home) and cluster.born[home] <= loss.at
            if at < max(loss.at, cluster.changed[home], cluster.changed[loss.home]) + _NOTICED_SECONDS
        ]

    def _uncopied(self, before: DataView, after: DataView, others: list[NodeData]) -> set[str]:
        """Return the ids of a computer's snapshots that cannot be restored from the other computers' data (`others`).

        Only snapshots count that its catalog listed both `before` and `after` the check, and that no computer has
        forgotten.
        """
        cluster = self._cluster
        data_view = cluster.oracle.data_view(others)
        lacking = [one for one in before.snapshots() if not data_view.has_snapshot(one) and one in after.snapshots()]
        return {id_of(one) for one in lacking if one in cluster.data_view(cluster.homes).snapshots()}

    def _counts(self, home: str, other: str) -> bool:
        return other != home and not self._cluster.knows_revoked(home, other)

    def _check(
        self, home: str, files: list[VersionEntry], others: list[NodeData], begun: float, health: Health
    ) -> None:
        cluster = self._cluster
        if not _missing(files, cluster.oracle.data_view(others)):
            return
        if missing := _missing(files, cluster.oracle.data_view([*others, *self.unnoticed(home, begun)])):
            violated(Invariant.GREEN_IS_TRUE, f"{home} says {health.sentence!r}, but the others lack {missing}")
        cluster.coverage.note(RareEvent.EXCUSED)


def _missing(files: list[VersionEntry], data_view: DataView) -> str:
    """Describe a file that cannot be found or read, if there is one."""
    for version in files:
        view = data_view.view(version.key)
        if version not in (*view.versions, *view.removed):
            return f"the catalog with {version.key}"
        if version in view.versions and not data_view.has(version):
            return f"blocks of {version.key}"
    return ""
