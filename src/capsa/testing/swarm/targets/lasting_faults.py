"""Check that a fault which a command has reported stays in the health status until the fault itself has ended."""

from __future__ import annotations

from collections.abc import Collection, Sequence

from capsa.api.health.assessment import Health
from capsa.api.targets.listing import Target
from capsa.api.targets.outcomes import TargetUpdate
from capsa.core.bucket.objects import OBJECTS, short_id
from capsa.core.health.files import Safety
from capsa.testing.swarm.targets.media import MediaSet, says_full
from capsa.testing.swarm.violations import Invariant, violated
from capsa.testing.swarm.years.cluster import Cluster
from capsa.testing.swarm.years.plans import ActionKind


class LastingFaults:
    """Remembers the faults of targets that each computer has reported, and compares its later statuses with them."""

    def __init__(self, cluster: Cluster, shelf: MediaSet) -> None:
        self._cluster = cluster
        self._shelf = shelf
        self._refusals: dict[tuple[str, str], int] = {}
        """For each computer and the id of a target that was full: how many states the computer had written there."""
        self._damaged = set[tuple[str, str]]()
        """The computers, each with the id of a target, that have repaired damage which is not acknowledged."""

    def note_updates(self, home: str, updates: Sequence[TargetUpdate]) -> None:
        """Note what a command has reported about the updates of targets."""
        # An older copy or an emptied bucket needs repairs too, but has no damage.
        is_damage_certain = not (
            self._cluster.plan.has(ActionKind.USE_CLONE) or self._cluster.plan.has(ActionKind.EMPTY)
        )
        for update in updates:
            if says_full(update.failure):
                self._refusals[home, update.id] = self._count_states(home, update.id)
            elif update.state != "absent":
                self._refusals.pop((home, update.id), None)
            if update.repaired and is_damage_certain:
                self._damaged.add((home, update.id))

    def note_acknowledged(self, home: str) -> None:
        """Note that the owner has acknowledged the damage on all targets of a computer."""
        self._damaged = {one for one in self._damaged if one[0] != home}

    def check(self, home: str, health: Health, targets: Collection[Target]) -> None:
        """Raise a `ViolationError` if a health status hides that a target is full, unreadable or damaged."""
        said = f"{home} is {health.safety}, and says {health.sentence!r}"
        for target in targets:
            is_full = self._refusals.get((home, target.id)) == self._count_states(home, target.id)
            if is_full and len(targets) == 1 and not health.others and health.safety not in (Safety.RISK, Safety.LOST):
                violated(Invariant.FAULTS_STAND, f"{said}, although its only target is full")
            if health.safety is Safety.SAFE and (unreadable := self._find_unreadable(home, target.id)):
                violated(Invariant.FAULTS_STAND, f"{said}, although it has failed to read {unreadable}")
            if health.safety is Safety.SAFE and (is_full or (home, target.id) in self._damaged):
                violated(
                    Invariant.FAULTS_STAND, f"{said}, although {target.name} {'is full' if is_full else 'had damage'}"
                )

    def _find_unreadable(self, home: str, target: str) -> str:
        """Return the name of a segment in a computer's own store that it has failed to read, and that still fails."""
        folder = f"/{short_id(self._cluster.node(home))}/{OBJECTS}/"
        failing = (one for medium in self._shelf.with_target(target) for one in medium.failing)
        return next((one.name for one in failing if home in one.met_by and folder in one.name), "")

    def _count_states(self, home: str, target: str) -> int:
        return sum(medium.states_written[home] for medium in self._shelf.with_target(target))
