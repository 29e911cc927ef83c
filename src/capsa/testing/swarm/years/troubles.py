"""Faults of computers and friends, and the owner's responses to them. Each action returns whether it took effect."""

from __future__ import annotations

import asyncio
import random
from collections.abc import Awaitable, Callable
from typing import Final

from capsa.api.copies.departure import leave
from capsa.api.copies.eviction import evict
from capsa.api.home.connection import CommandContext
from capsa.api.members.replacement import replace_computer
from capsa.api.members.revoke import Revocation, revoke
from capsa.client.catalog.recovery import recover
from capsa.core.control.commands import Greet, Greeted
from capsa.core.ids import format_id
from capsa.testing.swarm.violations import Invariant, violated
from capsa.testing.swarm.years.book import Book
from capsa.testing.swarm.years.cast import HEARD_SECONDS, QUICK, Cast, Command, now
from capsa.testing.swarm.years.health_checks import HealthChecks
from capsa.testing.swarm.years.plans import Seen
from capsa.testing.world.inspection import lose_store

_MONTH: Final = 31 * 86400.0
_ADMISSION_SECONDS: Final = 15
_AWAY_SECONDS: Final = (5.0, 1.5 * QUICK.repair_after)


class Troubles:
    """Loses, replaces and finds computers; lets friends come and go."""

    def __init__(self, cast: Cast, book: Book, health_checks: HealthChecks) -> None:
        self._cast = cast
        self._book = book
        self._health_checks = health_checks
        self.leaving = set[str]()
        """Friends who began to leave."""
        self.evicting = set[str]()
        self._overlooked = False
        """Whether a revoking computer was unaware of a friend, who is excluded too if the revoked computer admitted
        it.
        """

    # --- the owner's computers

    async def lose(self, how: Command, chance: random.Random) -> bool:
        """Lose a computer."""
        self.lose_now(how.home)
        await self._cast.cut_power(how.home)
        return True

    def lose_now(self, home: str) -> None:
        """Lose a computer in this very moment, whatever it is doing."""
        if home not in self._cast.lost:
            with self._book.losing(home):
                self._cast.lost.add(home)
            self._cast.power_off(home)

    async def recover(self, desk: str) -> str | None:
        """Set up a new computer in a slot, and recover from the members. Return its name, or None on failure."""
        cast = self._cast
        if not any(cast.answers(home, since=now() - 1) for home in cast.members):
            return None
        home = cast.add_computer(desk)
        cast.recovering.add(home)
        cast.start(home)

        async def work(connection: CommandContext) -> bool:
            for _ in range(_ADMISSION_SECONDS):
                if (await connection.link.ask(Greet(), Greeted)).admitted:
                    return bool((await recover(connection.link, connection.owner())).answered)
                await asyncio.sleep(1)
            return False

        if await cast.command(Command(home), work) is True:
            cast.recovering.discard(home)
            return home
        # A failed recovery leaves no data directory behind.
        self.lose_now(home)
        return None

    async def replace(self, how: Command, chance: random.Random) -> bool:
        """Have a computer replace the newest of the lost ones."""
        cast = self._cast
        lost = [home for home in cast.computers if home in cast.lost - cast.recovering]

        async def work(connection: CommandContext) -> Revocation:
            return (await replace_computer(connection, format_id(cast.node(lost[-1])))).revocation

        if not lost or not await self._revoke(how, lost[-1], work):
            return False
        if len(cast.predecessors(how.home)) > 1:
            cast.reached.note(Seen.REPLACED_TWICE)
        return True

    async def revoke_lost(self, how: Command, chance: random.Random) -> bool:
        """Revoke all computers that are lost, also those of friends."""
        cast = self._cast
        return any([await self.revoke_one(how, home) for home in sorted(cast.lost - cast.revoked)])

    async def find(self, desk: str) -> str | None:
        """Switch on the computer that was most recently lost from a slot. Return its name, or None if none was lost."""
        cast = self._cast
        lost = [home for home in cast.computers if home in cast.lost - cast.recovering and home.startswith(desk)]
        if not lost:
            return None
        await cast.cut_power(home := lost[-1])
        cast.lost.discard(home)
        cast.start(home)
        if home in cast.revoked:
            cast.reached.note(Seen.FOUND_REVOKED)
        return home

    # --- any computer

    async def switch_off(self, how: Command, chance: random.Random) -> bool:
        """Cut a computer's power, and start it later."""
        await self._cast.cut_power(how.home)
        await asyncio.sleep(chance.uniform(*_AWAY_SECONDS))
        self._cast.switch_on(how.home)
        return True

    async def disconnect(self, how: Command, chance: random.Random) -> bool:
        """Take the network from a computer for a while."""
        self._cast.set_offline(how.home, offline=True)
        await asyncio.sleep(chance.uniform(*_AWAY_SECONDS))
        self._cast.set_offline(how.home, offline=False)
        return True

    async def sleep(self, how: Command, chance: random.Random) -> bool:
        """Let months pass."""
        self._cast.sleep(chance.randint(1, 12) * _MONTH)
        return True

    # --- friends

    async def fill(self, how: Command, chance: random.Random) -> bool:
        """Fill a friend's disk for a while."""
        await self._cast.fill_disk(how.home, 100_000, chance.uniform(*_AWAY_SECONDS))
        return True

    async def wipe(self, how: Command, chance: random.Random) -> bool:
        """Start a friend's node with an empty store."""
        cast, home = self._cast, how.home
        if home in cast.platters.buckets:
            return False
        await cast.cut_power(home)
        if cast.host(home).running or home in cast.lost:
            return False
        with self._book.losing(home):
            lose_store(cast.host(home))
            cast.forgive(home)
        cast.start(home)
        return True

    async def leave(self, how: Command, chance: random.Random) -> bool:
        """Have a friend leave the network, either after handing over its copies or immediately."""
        cast, home, at_once = self._cast, how.home, chance.random() < 0.3

        async def work(connection: CommandContext) -> bool:
            return [one.left async for one in leave(connection, now=at_once)][-1]

        self.leaving.add(home)
        if await cast.command(how, work) is not True:
            return False
        self.leaving.discard(home)
        with self._book.losing(home):
            cast.revoked.add(home)
        await cast.cut_power(home)
        return True

    async def evict(self, how: Command, chance: random.Random, *, undo: bool = False) -> bool:
        """Have a friend stop storing the owner's data; with `undo`, have it accept that data again."""

        async def work(connection: CommandContext) -> bool:
            await evict(connection, [format_id(self._cast.keys.owner)], undo=undo)
            return True

        self.evicting.add(how.home)
        return await self._cast.command(how, work) is True

    async def invite(self, how: Command, chance: random.Random) -> bool:
        """Have a new friend join, whom one of the owner's computers invites."""
        cast = self._cast
        if not cast.answers(how.home, since=now()):
            return False
        cast.start(cast.add_friend())
        return True

    async def revoke(self, how: Command, chance: random.Random) -> bool:
        """Revoke a friend, or two in a row."""
        friends = self._cast.friends
        chosen = chance.sample(friends, min(len(friends), chance.randint(1, 2)))
        return any([await self.revoke_one(how, friend) for friend in chosen])

    async def write_off_overlooked(self, home: str) -> None:
        """Switch off the friends whom a revocation shut out unknowingly, with those who joined through them."""
        cast = self._cast
        if self._overlooked:
            await asyncio.sleep(2 * HEARD_SECONDS)
            for friend in cast.unheard_of(home):
                with self._book.losing(friend):
                    cast.revoked.add(friend)
                await cast.cut_power(friend)

    async def revoke_one(self, how: Command, other: str) -> bool:
        """Revoke a friend, or a computer of the owner."""
        cast = self._cast
        subject = cast.node(other) if other in cast.computers else cast.circle.members[other].keys.owner
        return await self._revoke(how, other, lambda connection: revoke(connection, format_id(subject)))

    async def _revoke(self, how: Command, other: str, work: Callable[[CommandContext], Awaitable[Revocation]]) -> bool:
        """Run a command that revokes a computer: it must fetch what only that one has, or else tell what is lost."""
        cast, health_checks, home = self._cast, self._health_checks, how.home

        async def checked(connection: CommandContext) -> bool:
            begun, before = now(), health_checks.listed(home)
            answered = all(cast.answers(one, since=begun - HEARD_SECONDS) for one in (home, other))
            with self._book.losing(other):
                cast.revoked.add(other)
            without = cast.look(cast.members)
            self._overlooked |= bool(cast.unheard_of(home))
            loss = (await work(connection)).loss
            left = cast.oracle.look(
                [cast.knowledge(home), *health_checks.others(home), *health_checks.unnoticed(home, begun)]
            )
            files = [one for one in health_checks.listed(home).files if one in before.files and before.has(one)]
            lost = [one.key for one in files if not left.has(one)]
            if lost and answered and max(cast.changed[home], cast.changed[other]) < begun:
                violated(Invariant.NOTHING_DROPPED, f"{home} revoked {other}, which answered, and lost {lost}")
            if len(lost) > (loss.lost + loss.unknown if loss else 0):
                violated(Invariant.LOSS_TOLD, f"{home} revoked {other}, lost {lost}, and was told {loss!r}")
            if any(cast.look([home]).has(one) and not without.has(one) for one in files):
                cast.reached.note(Seen.RESCUED)
            return True

        return await cast.command(how, checked) is True
