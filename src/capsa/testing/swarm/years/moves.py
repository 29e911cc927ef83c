"""In a run with friends, let the owner leave all friends for a new network, and invite other friends to it."""

from __future__ import annotations

import random

from capsa.api.network_change.change import finish_change
from capsa.testing.swarm.violations import Invariant, violated
from capsa.testing.swarm.years.cluster import Cluster, Command
from capsa.testing.swarm.years.conditions import Conditions
from capsa.testing.swarm.years.faults import FaultInjector
from capsa.testing.swarm.years.model import Model
from capsa.testing.swarm.years.network_change import Departure, Fault, NetworkChange
from capsa.testing.swarm.years.plans import RareEvent
from capsa.testing.swarm.years.upkeep import Upkeep


class Moves:
    """Runs `leave --alone`, and checks on the disks that the owner needs nothing that the friends have."""

    def __init__(
        self, cluster: Cluster, model: Model, conditions: Conditions, upkeep: Upkeep, faults: FaultInjector
    ) -> None:
        self._cluster = cluster
        self._model = model
        self._conditions = conditions
        self._upkeep = upkeep
        self._faults = faults
        self._change = NetworkChange(cluster)

    async def go_alone(self, how: Command, rng: random.Random) -> bool:
        """Change networks. `how.steps` is the disk operation at which the first attempt fails; 0 for no fault."""
        cluster, home, friends = self._cluster, how.home, self._cluster.friends
        # The model cannot tell what a forked catalog must have.
        if self._model.forks:
            return False
        await self._conditions.reunite(how, rng)
        await self._faults.revoke_lost(Command(home), rng)
        await self._upkeep.notice_losses(home)
        departure = await self._change.prepare_departure(home, hands_over=False)
        if not isinstance(departure, Departure) or not departure.own.is_safe:
            return False
        outcome = await self._change.convert(home, self._change.found, Fault.draw(rng, how.steps))
        if outcome.was_interrupted and rng.random() < 0.6:
            outcome = await self._change.convert(home, self._change.found)
        if outcome.has_moved:
            await self._part_from(friends)
        cluster.start(home)
        if not outcome.has_moved:
            await cluster.wait_until_heard()
            return False
        if not isinstance(updates := await cluster.command(Command(home), finish_change), list):
            violated(Invariant.MOVES_WHOLLY, f"{home} has moved, and cannot go on: {updates!r}")
        # No loss is written off, so that everything must be on the owner's computer.
        self._model.check()
        cluster.coverage.note(RareEvent.WENT_ALONE)
        for _ in friends:
            await self._faults.invite(Command(home), rng)
        await cluster.wait_until_heard()
        return True

    async def _part_from(self, friends: list[str]) -> None:
        """Take the friends of the former network out of the run, with the disk images that belong to that network."""
        cluster = self._cluster
        for friend in friends:
            await cluster.cut_power(friend)
        cluster.leave_behind(friends)
        self._conditions.forget_images_and_friends()
