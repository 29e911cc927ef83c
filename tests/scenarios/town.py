"""A network whose members come and go, for stories about them; in the end all that `FinalChecks` checks must hold."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

from capsa.core.members.roster import Roster
from capsa.testing.swarm.members.actions import Actions
from capsa.testing.swarm.members.cluster import Cluster
from capsa.testing.swarm.members.files import Files
from capsa.testing.swarm.members.final_checks import FinalChecks
from capsa.testing.swarm.members.oracle import Oracle
from capsa.testing.swarm.members.plans import Action, ActionKind, MembersPlan
from capsa.testing.swarm.members.revoking import Revoker
from capsa.testing.swarm.members.watched import until
from capsa.testing.world.world import World

JOINING_SECONDS = 60.0


class Town:
    """Homes by name. Each of the first belongs to an owner whom the first one of all has invited."""

    def __init__(self, world: World, names: str) -> None:
        self.cluster = Cluster(world, MembersPlan(world.seed, 2, tuple(names.split()), ()))
        self.files = Files(self.cluster)
        self.oracle = Oracle(self.cluster)
        self._actions = Actions(self.cluster, self.files, self.oracle)
        self._revoker = Revoker(self.cluster)

    async def perform(self, home: str, kind: ActionKind, other: str = "", new: str = "") -> None:
        """Let something happen at a home."""
        assert await self._actions.do(
            Action(0.0, kind, home, other or home, new, self.cluster.world.rng.randrange(2**32))
        )

    async def invites(self, home: str, new: str) -> None:
        """Let somebody join, whom this home's owner has invited."""
        await self.perform(home, ActionKind.INVITE, home, new)
        assert await until(
            lambda: self.roster(home).owner_of(self.cluster.device(new)) is not None, within=JOINING_SECONDS
        )

    async def revokes(self, home: str, other: str, *, with_invitees: bool = False) -> None:
        """Let a home's owner revoke that of another."""
        assert await self._revoker.owner(home, other, with_invitees=with_invitees)

    async def stores(self, *homes: str) -> None:
        """Store a file at each of these homes."""
        for home in homes:
            assert await self.files.put(home, 3_000)

    def roster(self, home: str) -> Roster:
        """Return who the members are, as a home's node knows it."""
        peers = self.cluster.registry.peers(home)
        assert peers is not None
        return peers.members.roster

    async def ends_with(self, names: str) -> None:
        """Heal everything, check all invariants, and that exactly these homes are members'."""
        self.cluster.heal_partition()
        await FinalChecks(self.cluster, self.files, self.oracle).check()
        assert sorted(self.oracle.true_membership()[1]) == sorted(names.split())


@asynccontextmanager
async def town(world: World, names: str) -> AsyncIterator[Town]:
    """Found a network, with a file of each member; it is watched all the time."""
    made = Town(world, names)
    await made.cluster.grid.gather()
    await made.stores(*made.cluster.homes)
    async with asyncio.TaskGroup() as group:
        watching = group.create_task(made.oracle.watch())
        yield made
        watching.cancel()
