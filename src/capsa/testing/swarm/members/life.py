"""One run of the membership workload: execute the planned actions, heal the cluster, and check invariants."""

from __future__ import annotations

import asyncio
from collections import Counter
from typing import Final

from capsa.testing.swarm.accounts import Account, account_for
from capsa.testing.swarm.contents import look_for_plaintext
from capsa.testing.swarm.members.acts import Acts
from capsa.testing.swarm.members.cast import Cast
from capsa.testing.swarm.members.ending import Ending
from capsa.testing.swarm.members.files import Files
from capsa.testing.swarm.members.judge import Judge
from capsa.testing.swarm.members.plans import SECONDS, Act, MembersPlan
from capsa.testing.swarm.sometimes import Reached
from capsa.testing.world.world import World

_FIRST_FILE: Final = 3_000


class MembersLife:
    """One simulation run of the membership workload."""

    def __init__(self, world: World, plan: MembersPlan, done: Counter[str]) -> None:
        self._world = world
        self._plan = plan
        self._done = done
        self._cast = Cast(world, plan)
        self._files = Files(self._cast)
        self._judge = Judge(self._cast)
        self._acts = Acts(self._cast, self._files, self._judge)
        world.network.tap = look_for_plaintext

    async def live(self) -> None:
        """Run everything; raise a `ViolationError` if an invariant does not hold."""
        cast = self._cast
        await cast.circle.gather()
        for home in self._plan.homes:
            await self._files.put(home, _FIRST_FILE)
        begun = asyncio.get_running_loop().time()
        async with asyncio.TaskGroup() as group:
            watching = group.create_task(self._judge.watch())
            async with asyncio.TaskGroup() as acts:
                for act in self._plan.acts:
                    acts.create_task(self._do(act, begun + act.at))
                await asyncio.sleep(SECONDS)
                cast.meet_again()
            await self._acts.commands.stay()
            await Ending(cast, self._files, self._judge).check()
            watching.cancel()

    async def _do(self, act: Act, when: float) -> None:
        await asyncio.sleep(max(0.0, when - asyncio.get_running_loop().time()))
        self._world.trace.note("act", act.home, act.does, act.other)
        if await self._acts.do(act):
            self._done[act.does] += 1


def live_members(plan: MembersPlan) -> Account:
    """Simulate a plan of the membership workload, and return the result."""

    async def main(world: World, reached: Reached, troubles: Counter[str]) -> None:
        await MembersLife(world, plan, troubles).live()

    return account_for(plan.seed, len(plan.homes), (str(act.does) for act in plan.acts), main)
