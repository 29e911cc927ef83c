"""One run: the owner's years pass as planned, all is healed, and checked."""

from __future__ import annotations

import asyncio
import random
from collections import Counter
from collections.abc import Awaitable, Callable
from contextlib import nullcontext
from functools import partial
from pathlib import Path
from unittest import mock

from capsa.testing.swarm.accounts import Account, account_for
from capsa.testing.swarm.contents import look_for_plaintext
from capsa.testing.swarm.sometimes import Reached
from capsa.testing.swarm.years.backups import Backups
from capsa.testing.swarm.years.book import Book
from capsa.testing.swarm.years.cast import QUICK, Cast, Command, now
from capsa.testing.swarm.years.ending import Ending
from capsa.testing.swarm.years.files import Files
from capsa.testing.swarm.years.folders import scratch_folder
from capsa.testing.swarm.years.plans import EVERY_DAY, Act, Does, Seen, YearsPlan
from capsa.testing.swarm.years.thief import Thief
from capsa.testing.swarm.years.troubles import Troubles
from capsa.testing.swarm.years.verdicts import Verdicts
from capsa.testing.world.world import World


class YearsLife:
    """A plan, carried out in a world."""

    def __init__(self, world: World, plan: YearsPlan, scratch: Path, reached: Reached, done: Counter[str]) -> None:
        self._done = done
        self._cast = cast = Cast(world, plan, scratch, reached)
        book = Book(cast)
        files, backups = Files(cast, book), Backups(cast, book)
        self._verdicts = Verdicts(cast, book)
        self._troubles = troubles = Troubles(cast, book, self._verdicts)
        self._ending = Ending(cast, book, files, backups, troubles, self._verdicts)
        thief = Thief(cast, book, backups, troubles)
        self._at_a_computer: dict[Does, Callable[[Command, random.Random], Awaitable[bool]]] = {
            Does.PUT: files.put,
            Does.MIRROR: backups.mirror,
            Does.NIGHT: backups.night,
            Does.REMOVE: files.remove,
            Does.OFFLOAD: files.offload,
            Does.FETCH_BACK: partial(files.offload, undo=True),
            Does.SNAPSHOT: files.snapshot,
            Does.FORGET: files.forget,
            Does.READ: files.read,
            Does.DRILL: self._verdicts.drill,
            Does.LOSE: troubles.lose,
            Does.REPLACE: troubles.replace,
            Does.REVOKE_LOST: troubles.revoke_lost,
            Does.RESTORE: backups.restore,
            Does.STEAL: thief.steal,
            Does.REWIND: thief.rewind,
            Does.OFF: troubles.switch_off,
            Does.OFFLINE: troubles.disconnect,
            Does.FULL: troubles.fill,
            Does.WIPE: troubles.wipe,
            Does.VANISH: troubles.lose,
            Does.LEAVE: troubles.leave,
            Does.EVICT: troubles.evict,
            Does.REVOKE: troubles.revoke,
            Does.INVITE: troubles.invite,
            Does.MONTHS: troubles.sleep,
        }
        world.network.tap = look_for_plaintext

    async def live(self) -> None:
        """Run everything; raise a `ViolationError` if an invariant does not hold."""
        await self._cast.gather()
        begun = now()
        async with asyncio.TaskGroup() as acts:
            for act in self._cast.plan.acts:
                acts.create_task(self._do(act, begun + act.at))
        await self._ending.check()

    async def _do(self, act: Act, when: float) -> None:
        """Do one thing when it is time, and ask one of the owner's computers for its verdict."""
        await asyncio.sleep(max(0.0, when - now()))
        cast, chance = self._cast, random.Random(act.chance)
        cast.world.trace.note("act", act.place, act.does)
        if await self._carry_out(act, chance):
            self._done[act.does] += 1
        if cast.living:
            near = cast.at(act.place)
            home = near if near in cast.living and chance.random() < 0.8 else chance.choice(cast.living)
            await self._verdicts.ask(home, locked=chance.random() < 0.5)

    async def _carry_out(self, act: Act, chance: random.Random) -> bool:
        cast, troubles, home = self._cast, self._troubles, self._cast.at(act.place)
        if act.does is Does.FIND:
            if found := await troubles.find(act.place):  # it goes on with its work, revoked or not
                await self._at_a_computer[Does.PUT](Command(found), chance)
            return found is not None
        if act.does is Does.RECOVER:
            return home is None and await troubles.recover(act.place) is not None
        if home is None:
            return False

        def lose() -> None:
            cast.reached.note(Seen.LOST_AT_WORK)
            troubles.lose_now(home)

        with cast.busy(home) if act.does in EVERY_DAY else nullcontext():
            done = await self._at_a_computer[act.does](Command(home, act.steps, lose if act.fatal else None), chance)
        if act.fatal:  # the command may have had fewer steps
            troubles.lose_now(home)
        return done


def live_years(plan: YearsPlan) -> Account:
    """Live a plan of years from its beginning to its end."""
    with (  # intervals that are not among a node's settings are shortened, too
        scratch_folder() as scratch,
        mock.patch("capsa.node.peers.uptime._LOOK_SECONDS_MIN", QUICK.replicate),
        mock.patch("capsa.api.backup.run._COPIES_S", QUICK.replicate),
        mock.patch("capsa.node.blocks.sender._REFUSED_SECONDS", QUICK.repair_after),
    ):

        async def main(world: World, reached: Reached, troubles: Counter[str]) -> None:
            await YearsLife(world, plan, scratch, reached, troubles).live()

        homes = len(plan.desks) + len(plan.friends) + sum(act.does is Does.RECOVER for act in plan.acts)
        return account_for(plan.seed, homes, (str(act.does) for act in plan.acts), main)
