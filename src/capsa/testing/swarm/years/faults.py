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
from capsa.core.control.commands import Greet
from capsa.core.ids import format_id
from capsa.testing.swarm.violations import Invariant, violated
from capsa.testing.swarm.years.cluster import GOSSIP_SECONDS, QUICK, Cluster, Command, now
from capsa.testing.swarm.years.health_checks import HealthChecks
from capsa.testing.swarm.years.model import Model
from capsa.testing.swarm.years.plans import RareEvent
from capsa.testing.world.inspection import lose_store

_MONTH: Final = 31 * 86400.0
_ADMISSION_SECONDS: Final = 15
_AWAY_SECONDS: Final = (5.0, 1.5 * QUICK.repair_after)


class FaultInjector:
    """Loses, replaces and finds computers; lets friends come and go."""

    def __init__(self, cluster: Cluster, model: Model, health_checks: HealthChecks) -> None:
        self._cluster = cluster
        self._model = model
        self._health_checks = health_checks
        self.leaving = set[str]()
        """Friends who began to leave."""
        self.evicting = set[str]()
        self._leaving_at_once = set[str]()
        self._overlooked = False
        """Whether a revocation may have excluded a member by accident, as the revoking computer did not know it.

        That happens if the revoked computer had admitted the member.
        """

    # --- the owner's computers

    async def lose(self, how: Command, rng: random.Random) -> bool:
        """Simulate the loss of a computer with all its data, and cut its power."""
        self.lose_now(how.home)
        await self._cluster.cut_power(how.home)
        return True

    def lose_now(self, home: str) -> None:
        """Lose a computer in this very moment, whatever it is doing."""
        if home not in self._cluster.lost:
            with self._model.losing(home):
                self._cluster.lost.add(home)
            self._cluster.power_off(home)

    async def recover(self, slot: str) -> str | None:
        """Simulate disaster recovery from the members on a new computer. Return its name, or None on failure.

        `slot` is the name prefix that a computer shares with its replacements.
        """
        cluster = self._cluster
        if not any(cluster.answers(home, since=now() - 1) for home in cluster.members):
            return None
        home = cluster.add_computer(slot)
        cluster.recovering.add(home)
        cluster.start(home)

        async def work(connection: CommandContext) -> bool:
            for _ in range(_ADMISSION_SECONDS):
                if (await connection.link.ask(Greet())).admitted:
                    return bool((await recover(connection.link, connection.owner())).answered)
                await asyncio.sleep(1)
            return False

        if await cluster.command(Command(home), work) is True:
            cluster.recovering.discard(home)
            return home
        # A failed recovery leaves no data directory behind.
        self.lose_now(home)
        return None

    async def replace(self, how: Command, rng: random.Random) -> bool:
        """Have a computer replace the newest of the lost ones."""
        cluster = self._cluster
        lost = [home for home in cluster.computers if home in cluster.lost - cluster.recovering]

        async def work(connection: CommandContext) -> Revocation:
            return (await replace_computer(connection, format_id(cluster.node(lost[-1])))).revocation

        if not lost or not await self._revoke(how, lost[-1], work):
            return False
        if len(cluster.predecessors(how.home)) > 1:
            cluster.coverage.note(RareEvent.REPLACED_TWICE)
        return True

    async def revoke_lost(self, how: Command, rng: random.Random) -> bool:
        """Revoke all computers that are lost, also those of friends."""
        cluster = self._cluster
        return any([await self.revoke_one(how, home) for home in sorted(cluster.lost - cluster.revoked)])

    async def find(self, slot: str) -> str | None:
        """Simulate that a lost computer turns up and is switched on. Return its name, or None if none was lost.

        `slot` is the name prefix that a computer shares with its replacements. The newest lost one is chosen.
        """
        cluster = self._cluster
        lost = [
            home for home in cluster.computers if home in cluster.lost - cluster.recovering and home.startswith(slot)
        ]
        if not lost:
            return None
        await cluster.cut_power(home := lost[-1])
        cluster.lost.discard(home)
        cluster.start(home)
        if home in cluster.revoked:
            cluster.coverage.note(RareEvent.FOUND_REVOKED)
        return home

    # --- any computer

    async def switch_off(self, how: Command, rng: random.Random) -> bool:
        """Cut a computer's power, and start it later."""
        await self._cluster.cut_power(how.home)
        await asyncio.sleep(rng.uniform(*_AWAY_SECONDS))
        self._cluster.switch_on(how.home)
        return True

    async def disconnect(self, how: Command, rng: random.Random) -> bool:
        """Take the network from a computer for a while."""
        self._cluster.set_offline(how.home, offline=True)
        await asyncio.sleep(rng.uniform(*_AWAY_SECONDS))
        self._cluster.set_offline(how.home, offline=False)
        return True

    async def sleep(self, how: Command, rng: random.Random) -> bool:
        """Let months pass."""
        self._cluster.sleep(rng.randint(1, 12) * _MONTH)
        return True

    # --- friends

    async def fill(self, how: Command, rng: random.Random) -> bool:
        """Fill a friend's disk for a while."""
        await self._cluster.fill_disk(how.home, 100_000, rng.uniform(*_AWAY_SECONDS))
        return True

    async def wipe(self, how: Command, rng: random.Random) -> bool:
        """Start a friend's node with an empty store."""
        cluster, home = self._cluster, how.home
        if home in cluster.disk_records.buckets:
            return False
        await cluster.cut_power(home)
        if cluster.host(home).running or home in cluster.lost:
            return False
        with self._model.losing(home):
            lose_store(cluster.host(home))
            cluster.note_lost_store(home)
        cluster.start(home)
        return True

    async def leave(self, how: Command, rng: random.Random) -> bool:
        """Have a friend leave the network, either after handing over its copies or immediately."""
        cluster, home, at_once = self._cluster, how.home, rng.random() < 0.3

        async def work(connection: CommandContext) -> bool:
            return [one.left async for one in leave(connection, now=at_once)][-1]

        self.leaving.add(home)
        if at_once:
            self._leaving_at_once.add(home)
        if await cluster.command(how, work) is not True:
            return False
        self.leaving.discard(home)
        with self._model.losing(home):
            cluster.revoked.add(home)
        await cluster.cut_power(home)
        return True

    async def evict(self, how: Command, rng: random.Random, *, undo: bool = False) -> bool:
        """Have a friend stop storing the owner's data; with `undo`, have it accept that data again."""

        async def work(connection: CommandContext) -> bool:
            await evict(connection, [format_id(self._cluster.keys.owner)], undo=undo)
            return True

        self.evicting.add(how.home)
        return await self._cluster.command(how, work) is True

    async def invite(self, how: Command, rng: random.Random) -> bool:
        """Have a new friend join, whom one of the owner's computers invites."""
        cluster = self._cluster
        if not cluster.answers(how.home, since=now()):
            return False
        cluster.start(cluster.add_friend())
        return True

    async def revoke(self, how: Command, rng: random.Random) -> bool:
        """Revoke a friend, or two in a row."""
        friends = self._cluster.friends
        chosen = rng.sample(friends, min(len(friends), rng.randint(1, 2)))
        return any([await self.revoke_one(how, friend) for friend in chosen])

    async def write_off_overlooked(self, home: str) -> None:
        """Switch off the simulated members that a revocation excluded by accident, and count their data as lost.

        These are the members that the computer `home` does not know, including those who joined through them.
        """
        cluster = self._cluster
        if self._overlooked:
            await asyncio.sleep(2 * GOSSIP_SECONDS)
            for friend in cluster.unheard_of(home):
                with self._model.losing(friend):
                    cluster.revoked.add(friend)
                await cluster.cut_power(friend)

    async def revoke_one(self, how: Command, other: str) -> bool:
        """Revoke a friend, or a computer of the owner."""
        cluster = self._cluster
        subject = cluster.node(other) if other in cluster.computers else cluster.grid.members[other].keys.owner
        return await self._revoke(how, other, lambda connection: revoke(connection, format_id(subject)))

    async def _revoke(self, how: Command, other: str, work: Callable[[CommandContext], Awaitable[Revocation]]) -> bool:
        """Run a command that revokes a computer: it must fetch what only that one has, or else tell what is lost."""
        cluster, health_checks, home = self._cluster, self._health_checks, how.home

        async def checked(connection: CommandContext) -> bool:
            begun, before = now(), health_checks.listed(home)
            answered = all(cluster.answers(one, since=begun - GOSSIP_SECONDS) for one in (home, other))
            counted = [one for one in cluster.friends if one != other and not cluster.knows_revoked(home, one)]
            with self._model.losing(other):
                cluster.revoked.add(other)
            without = cluster.data_view(cluster.members)
            self._overlooked |= bool(cluster.unheard_of(home))
            loss = (await work(connection)).loss
            # The command cannot foresee that a holder leaves with `--now` while it runs.
            departed = [cluster.data_of(one) for one in counted if one in self._leaving_at_once]
            left = cluster.oracle.data_view(
                [cluster.data_of(home), *health_checks.others(home), *health_checks.unnoticed(home, begun), *departed]
            )
            files = [one for one in health_checks.listed(home).files if one in before.files and before.has(one)]
            lost = [one.key for one in files if not left.has(one)]
            if lost and answered and max(cluster.changed[home], cluster.changed[other]) < begun:
                violated(Invariant.NOTHING_DROPPED, f"{home} revoked {other}, which answered, and lost {lost}")
            if len(lost) > (loss.lost + loss.unknown if loss else 0):
                violated(Invariant.LOSS_TOLD, f"{home} revoked {other}, lost {lost}, and was told {loss!r}")
            if any(cluster.data_view([home]).has(one) and not without.has(one) for one in files):
                cluster.coverage.note(RareEvent.RESCUED)
            return True

        return await cluster.command(how, checked) is True
