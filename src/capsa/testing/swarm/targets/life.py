"""One run with backup targets: execute the actions in sequence, and check the health status after each."""

from __future__ import annotations

import asyncio
import random
from collections import Counter
from collections.abc import Awaitable, Callable
from contextlib import nullcontext
from functools import partial
from pathlib import Path
from typing import Final, TypeVar
from unittest import mock

from capsa.testing.swarm.accounts import Account
from capsa.testing.swarm.contents import look_for_plaintext
from capsa.testing.swarm.sometimes import Reached
from capsa.testing.swarm.targets.ending import Ending
from capsa.testing.swarm.targets.media import Medium, Shelf
from capsa.testing.swarm.targets.owner import Owner
from capsa.testing.swarm.targets.plans import REMOTE
from capsa.testing.swarm.targets.recoveries import Recoveries
from capsa.testing.swarm.targets.statements import Statements
from capsa.testing.swarm.targets.troubles import Troubles
from capsa.testing.swarm.years.cast import Cast, Command
from capsa.testing.swarm.years.life import live_years
from capsa.testing.swarm.years.plans import Act, Does, YearsPlan
from capsa.testing.world.world import World

R = TypeVar("R")

_MORNING_SECONDS: Final = 9 * 3600.0
"""The time of day at which a run starts. Folders are dated to midnight, and must be a minute old to be skipped."""
_UNSEEN: Final = frozenset(
    {
        Does.UNPLUG,
        Does.OUTAGE,
        Does.FILL,
        Does.ENLARGE,
        Does.EMPTY,
        Does.STRAY,
        Does.DAMAGE,
        Does.CLONE,
        Does.DENY,
        Does.WEAR,
    }
)
"""The faults that a computer only notices at its next command, so that no status is checked right after them."""


class TargetsLife:
    """One simulation run in which an owner backs up to disks, buckets or remotes."""

    def __init__(self, world: World, plan: YearsPlan, scratch: Path, reached: Reached, done: Counter[str]) -> None:
        self._done = done
        self._cast = cast = Cast(world, plan, scratch, reached)
        cast.observer = None  # it compares acknowledgements with the members' disks, and knows no targets
        self.story = cast.story
        self._shelf = shelf = Shelf(cast)
        recoveries = Recoveries(cast, shelf)
        self._statements = statements = Statements(cast, shelf, recoveries)
        self._owner = owner = Owner(cast, shelf, statements)
        troubles = Troubles(cast, shelf, recoveries, owner)
        self._ending = Ending(cast, shelf, recoveries, statements, owner, troubles)
        self._acts: dict[Does, Callable[[Command, Medium, random.Random], Awaitable[bool]]] = {
            Does.SWAP: owner.swap,
            Does.ADD: owner.add,
            Does.SYNC: owner.sync,
            Does.BACKUP: owner.back_up,
            Does.BACKUP_AGAIN: partial(owner.back_up, change=False),
            Does.FORGET: owner.forget,
            Does.VERIFY: owner.verify,
            Does.DRILL: owner.drill,
            Does.RESTORE_ALL: owner.restore_all,
            Does.REPLACE: owner.replace,
            Does.RESTORE: owner.restore,
            Does.PULL: troubles.pull,
            Does.UNPLUG: troubles.unplug,
            Does.OUTAGE: troubles.toggle_outage,
            Does.DENY: troubles.deny,
            Does.DAYS: troubles.pass_days,
            Does.FILL: troubles.fill,
            Does.ENLARGE: troubles.enlarge,
            Does.EMPTY: troubles.empty,
            Does.STRAY: troubles.add_stray,
            Does.DAMAGE: troubles.damage,
            Does.WEAR: troubles.wear,
            Does.CLONE: troubles.clone,
            Does.USE_CLONE: troubles.use_clone,
            Does.LOSE: troubles.lose,
            Does.VANISH: troubles.lose_friend,
        }
        world.network.tap = look_for_plaintext

    async def live(self) -> None:
        """Run everything; raise a `ViolationError` if an invariant does not hold."""
        cast = self._cast
        if cast.plan.friends:
            await cast.gather()
        cast.sleep(_MORNING_SECONDS)
        for act in cast.plan.acts:
            await self._do(act)
        await self._ending.check()

    async def _do(self, act: Act) -> None:
        """Execute one action, and then check the health status that its computer reports."""
        cast, chance, medium = self._cast, random.Random(act.chance), self._shelf.media[act.medium]
        await asyncio.sleep(1)
        cast.world.trace.note("act", act.place, act.does)
        cast.tell(f"{cast.at(act.place) or act.place}: {act.does} ({act.medium})")
        if act.does is Does.RECOVER:
            is_done = await self._owner.recover(act.place, medium)
        else:
            home = cast.at(act.place)
            is_done = home is not None and await self._acts[act.does](Command(home, act.steps), medium, chance)
        if is_done:
            self._done[act.does] += 1
        else:
            cast.tell(f"  (no effect: {act.does})")
        if act.does not in _UNSEEN and (home := cast.at(act.place)):
            await self._statements.status(home, locked=chance.random() < 0.3)


def live_with_targets(plan: YearsPlan) -> Account:
    """Simulate a plan with backup targets, and return the result."""
    # A command asks for its task's progress four times a second, which makes the waits for a remote expensive.
    patience = mock.patch("capsa.node.control.targets._ANSWER_SECONDS", 5.0) if REMOTE in plan.media else nullcontext()
    with (
        patience,
        mock.patch.multiple(  # the addresses of targets would be looked up on the real machine, in real threads
            "capsa.api.targets.addresses", in_own_thread=_at_once, mount_of=lambda location: location, disk_of=str
        ),
        mock.patch("capsa.api.targets.addresses._follow_remote", mock.AsyncMock(return_value=[])),  # it runs rclone
        mock.patch.multiple("capsa.api.targets.disks", in_own_thread=_at_once, is_on_fat=lambda folder: False),
    ):
        return live_years(plan, TargetsLife)


async def _at_once(job: Callable[[], R]) -> R:
    return job()
