"""A network whose members come and go, for stories about them; in the end all that `Ending` checks must hold."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

from capsa.core.members.roster import Roster
from capsa.testing.swarm.members.acts import Acts
from capsa.testing.swarm.members.cast import Cast
from capsa.testing.swarm.members.ending import Ending
from capsa.testing.swarm.members.files import Files
from capsa.testing.swarm.members.judge import Judge
from capsa.testing.swarm.members.plans import Act, Does, MembersPlan
from capsa.testing.swarm.members.revoking import Revoking
from capsa.testing.swarm.members.watched import until
from capsa.testing.world.world import World

JOINING_SECONDS = 60.0


class Town:
    """Homes by name. Each of the first belongs to an owner whom the first one of all has invited."""

    def __init__(self, world: World, names: str) -> None:
        self.cast = Cast(world, MembersPlan(world.seed, 2, tuple(names.split()), ()))
        self.files = Files(self.cast)
        self.judge = Judge(self.cast)
        self._acts = Acts(self.cast, self.files, self.judge)
        self._revoking = Revoking(self.cast)

    async def does(self, home: str, does: Does, other: str = "", new: str = "") -> None:
        """Let something happen at a home."""
        assert await self._acts.do(Act(0.0, does, home, other or home, new, self.cast.world.chance.randrange(2**32)))

    async def invites(self, home: str, new: str) -> None:
        """Let somebody join, whom this home's owner has invited."""
        await self.does(home, Does.INVITE, home, new)
        assert await until(
            lambda: self.roster(home).owner_of(self.cast.device(new)) is not None, within=JOINING_SECONDS
        )

    async def revokes(self, home: str, other: str, *, with_invitees: bool = False) -> None:
        """Let a home's owner revoke that of another."""
        assert await self._revoking.owner(home, other, with_invitees=with_invitees)

    async def stores(self, *homes: str) -> None:
        """Store a file at each of these homes."""
        for home in homes:
            assert await self.files.put(home, 3_000)

    def roster(self, home: str) -> Roster:
        """Return who the members are, as a home's node knows it."""
        peers = self.cast.window.peers(home)
        assert peers is not None
        return peers.members.roster

    async def ends_with(self, names: str) -> None:
        """Heal everything, check all invariants, and that exactly these homes are members'."""
        self.cast.meet_again()
        await Ending(self.cast, self.files, self.judge).check()
        assert sorted(self.judge.truth()[1]) == sorted(names.split())


@asynccontextmanager
async def town(world: World, names: str) -> AsyncIterator[Town]:
    """Found a network, with a file of each member; it is watched all the time."""
    made = Town(world, names)
    await made.cast.circle.gather()
    await made.stores(*made.cast.homes)
    async with asyncio.TaskGroup() as group:
        watching = group.create_task(made.judge.watch())
        yield made
        watching.cancel()
