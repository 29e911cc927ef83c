"""One run of the years workload: execute the planned actions, heal the cluster, and check invariants."""

from __future__ import annotations

import asyncio
import random
from collections import Counter
from collections.abc import Awaitable, Callable, Sequence
from contextlib import nullcontext
from functools import partial
from pathlib import Path
from typing import Final, Protocol
from unittest import mock

from msgspec.structs import replace

from capsa.testing.swarm.accounts import Account, account_for
from capsa.testing.swarm.contents import look_for_plaintext
from capsa.testing.swarm.sometimes import Reached
from capsa.testing.swarm.violations import Invariant
from capsa.testing.swarm.years.backups import Backups
from capsa.testing.swarm.years.book import Book
from capsa.testing.swarm.years.cast import QUICK, Cast, Command, now
from capsa.testing.swarm.years.clearance import Clearance
from capsa.testing.swarm.years.conditions import Conditions
from capsa.testing.swarm.years.ending import Ending
from capsa.testing.swarm.years.files import Files
from capsa.testing.swarm.years.folders import scratch_folder
from capsa.testing.swarm.years.health_checks import HealthChecks
from capsa.testing.swarm.years.plans import EVERY_DAY, Act, Does, Feature, Seen, YearsPlan
from capsa.testing.swarm.years.restores import Restores
from capsa.testing.swarm.years.targets import Targets
from capsa.testing.swarm.years.thief import Thief
from capsa.testing.swarm.years.troubles import Troubles
from capsa.testing.swarm.years.upkeep import Upkeep
from capsa.testing.world.sources import dice
from capsa.testing.world.world import World

_CLEARANCE_SHARE: Final = 0.5
"""The share of concurrent runs that end by removing everything, which is slow with their many computers."""
_MORNING_SECONDS: Final = 9 * 3600.0
"""The time of day at which backups start. Folders are dated to midnight, and must be a minute old to be skipped."""


class YearsLife:
    """One simulation run of the years workload, in which other members hold the owner's copies."""

    def __init__(self, world: World, plan: YearsPlan, scratch: Path, reached: Reached, done: Counter[str]) -> None:
        self._done = done
        self._cast = cast = Cast(world, plan, scratch, reached)
        self.story = cast.story
        self._book = book = Book(cast)
        files, backups = Files(cast, book), Backups(cast, book)
        self._health_checks = HealthChecks(cast, book)
        self._troubles = troubles = Troubles(cast, book, self._health_checks)
        self._conditions = conditions = Conditions(cast, book)
        upkeep = Upkeep(cast, book)
        self._restores = restores = Restores(cast, book, conditions, upkeep, troubles, self._health_checks)
        self._ending = Ending(cast, book, files, backups, troubles, self._health_checks, upkeep, restores)
        self._clearance = Clearance(cast, book, conditions, restores)
        self._targets = targets = Targets(cast, book, restores)
        self._health_checks.expect_on_target = targets.expect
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
            Does.DRILL: self._health_checks.drill,
            Does.BACKUP: backups.by_hand,
            Does.BACKUP_AGAIN: partial(backups.by_hand, change=False),
            Does.APPLY_RULES: backups.apply_rules,
            Does.COMPACT: upkeep.compact,
            Does.REPAIR: upkeep.repair,
            Does.COPIES: upkeep.change_copies,
            Does.S3: files.write_objects,
            Does.RESTORE_ALL: restores.restore_all,
            Does.RESTORE_ELSEWHERE: restores.restore_elsewhere,
            Does.DAYS: conditions.pass_days,
            Does.ROT: conditions.rot,
            Does.TAKE_IMAGE: conditions.take_image,
            Does.OLD_IMAGE: conditions.restore_image,
            Does.NO_SPACE: conditions.limit_space,
            Does.SPACE: conditions.make_space,
            Does.TURN: conditions.take_turn,
            Does.ISOLATE: conditions.isolate,
            Does.REUNITE: conditions.reunite,
            Does.WRONG_CLOCK: conditions.set_clock_wrong,
            Does.RIGHT_CLOCKS: conditions.correct_clocks,
            Does.PLUG: targets.plug,
            Does.UNPLUG: targets.unplug,
            Does.SYNC: targets.sync,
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
        cast, chance = self._cast, random.Random(self._cast.plan.seed)
        await cast.gather()
        if routine := [act for act in cast.plan.acts if act.routine]:
            await self._follow_routine(routine, chance)
        begun, cast.is_concurrent = now(), True
        async with asyncio.TaskGroup() as acts:
            for act in (one for one in cast.plan.acts if not one.routine):
                acts.create_task(self._do(act, begun + act.at))
        cast.is_concurrent = False
        if any(cast.knowledge(home).blocks for home in cast.platters.buckets):
            cast.reached.note(Seen.IN_BUCKET)
        cast.tell("all faults end")
        if has_target := Feature.TARGET in cast.plan.features:
            await self._targets.put_away()
        has_ended = await self._ending.check()
        if has_ended and has_target:
            await self._targets.fill(dice(cast.plan.seed, "last update of a target"))
        if has_ended and (not cast.plan.is_concurrent or chance.random() < _CLEARANCE_SHARE):
            cast.tell("the owner removes everything")
            await self._clearance.check(chance)
        await self._targets.check()

    async def _follow_routine(self, acts: Sequence[Act], chance: random.Random) -> None:
        """Execute the sequential actions, then end the lasting faults and merge forked catalogs."""
        cast = self._cast
        cast.sleep(_MORNING_SECONDS)
        for act in acts:
            await self._do(act, now() + 1)
            self._book.check()
        await self._conditions.end_all(chance)
        for home in cast.living if self._book.forks else ():
            if not await self._at_a_computer[Does.PUT](Command(home), chance) and self._book.has_lost_catalog(home):
                cast.tell(f"{home} is given up, as it advises")
                await self._troubles.lose(Command(home), chance)
            self._book.end_forks(home)

    async def _do(self, act: Act, when: float) -> None:
        """Execute an action at the given time, and then check the health status of one of the owner's computers."""
        await asyncio.sleep(max(0.0, when - now()))
        cast, chance = self._cast, random.Random(act.chance)
        cast.world.trace.note("act", act.place, act.does)
        cast.tell(f"{cast.at(act.place) or act.place}: {act.does}")
        if await self._carry_out(act, chance):
            self._done[act.does] += 1
        else:
            cast.tell(f"  (no effect: {act.does})")
        if cast.living:
            near = cast.at(act.place)
            home = near if near in cast.living and chance.random() < 0.8 else chance.choice(cast.living)
            await self._health_checks.ask(home, locked=chance.random() < 0.5)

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

        joins_forks = act.does in {Does.BACKUP, Does.NIGHT} and cast.all_have_heard()
        with cast.busy(home) if act.does in EVERY_DAY else nullcontext():
            done = await self._at_a_computer[act.does](Command(home, act.steps, lose if act.fatal else None), chance)
        if done and joins_forks:
            self._book.end_forks(home)
        if act.fatal:  # the command may have had fewer steps
            troubles.lose_now(home)
        return done


class Life(Protocol):
    """The interface of a simulation run that executes a `YearsPlan`."""

    story: list[str]
    """A readable log of the run's events, which is printed with a violation."""

    async def live(self) -> None:
        """Run everything; raise a `ViolationError` if an invariant does not hold."""
        ...


def live_years(
    plan: YearsPlan, make_life: Callable[[World, YearsPlan, Path, Reached, Counter[str]], Life] = YearsLife
) -> Account:
    """Simulate a plan of the years workload, and return the result."""
    story = list[str]()
    with (  # intervals that are not among a node's settings are shortened, too
        scratch_folder() as scratch,
        mock.patch("capsa.node.uptime._LOOK_SECONDS_MIN", QUICK.replicate),
        mock.patch("capsa.api.backup.pipeline._COPIES_S", QUICK.replicate),
        mock.patch("capsa.node.blocks.sender._REFUSED_SECONDS", QUICK.repair_after),
        mock.patch("capsa.api.copies.compaction._FREED_MIN", 0),  # else weekly compaction skips such small packs
        mock.patch("capsa.api.targets.tasks.is_on_same_disk", mock.AsyncMock(return_value=False)),  # a real thread
    ):

        async def main(world: World, reached: Reached, troubles: Counter[str]) -> None:
            life = make_life(world, plan, scratch, reached, troubles)
            try:
                await life.live()
            finally:
                story.extend(life.story)

        homes = len(plan.desks) + len(plan.friends) + sum(act.does is Does.RECOVER for act in plan.acts)
        account = account_for(plan.seed, homes, (str(act.does) for act in plan.acts), main)
    if not account.invariant:
        return account
    # The newest events of the network explain a hang or a crash, but not a wrong result.
    found = account.found if account.invariant == Invariant.ALIVE else account.found.partition("\n")[0]
    return replace(account, found="\n".join([found, "What happened:", *story]))
