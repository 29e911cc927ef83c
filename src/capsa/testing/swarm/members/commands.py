"""Run the commands that change a computer's membership, through the same functions as the command line."""

from __future__ import annotations

import asyncio
import random
from collections.abc import Awaitable, Callable
from contextlib import suppress
from types import SimpleNamespace
from typing import Any, Final

from capsa.api.copies.departure import leave, undo_leaving
from capsa.api.home.connection import CommandContext
from capsa.api.members.network import announce_absence
from capsa.api.members.rotation import newest_secret, rotate
from capsa.testing.swarm.members.cluster import Cluster, NewSecret
from capsa.testing.swarm.members.files import Files
from capsa.testing.swarm.members.plans import Action
from capsa.testing.swarm.violations import Invariant, violated
from capsa.testing.world.homes import connect
from capsa.testing.world.members import SimulatedClient

_SIZE: Final = 3_000
_PATIENCE_SECONDS: Final = 60.0
_ABSENCE: Final = "3w"
_FOR_EVER: Final = 0.25
"""The probability that a computer never returns from an announced absence."""


class Commands:
    """Changes the network's secret, announces absences, and lets computers leave."""

    def __init__(self, cluster: Cluster, files: Files) -> None:
        self._cluster = cluster
        self._files = files

    async def rotate(self, action: Action, rng: random.Random) -> bool:
        """Give the network a new secret."""
        cluster, home = self._cluster, action.home
        peers = cluster.registry.peers(home)
        if not cluster.runs(home) or peers is None:
            return False
        roster = peers.members.roster
        devices = map(cluster.device, cluster.homes)
        revoked = frozenset(node for node in devices if roster.was_admitted(node) and roster.owner_of(node) is None)

        async def work(connection: CommandContext) -> None:
            await rotate(connection)
            # A secret that a revoked computer has made does not become the network's secret.
            if cluster.device(home) not in revoked:
                cluster.secrets.append(NewSecret(await newest_secret(connection), revoked, home))

        return await self._run(home, work)

    async def be_away(self, action: Action, rng: random.Random) -> bool:
        """Announce an absence, and switch the computer off: for a while, or now and then for ever."""
        cluster, home = self._cluster, action.home

        async def work(connection: CommandContext) -> None:
            await announce_absence(connection, _ABSENCE)

        async with cluster.locks[home]:
            if not cluster.runs(home) or not await self._run(home, work):
                return False
            if rng.random() < _FOR_EVER and not cluster.gone and cluster.can_lose([home]):
                cluster.gone.add(home)
            await cluster.grid.cut_power(home)
            if home not in cluster.gone:
                await asyncio.sleep(rng.uniform(10, 60))
                cluster.grid.start(home)
        return True

    async def leave(self, action: Action, rng: random.Random) -> bool:
        """Store a file and leave at once; the computer stays in the network if it cannot do so without harm."""
        cluster, home = self._cluster, action.home
        if not cluster.runs(home) or cluster.leaving or home in cluster.revoked:
            return False
        await self._files.put(home, _SIZE)
        cluster.leaving.add(home)
        left = False

        async def work(connection: CommandContext) -> None:
            nonlocal left
            async for departure in leave(connection):
                left = departure.left
            if left and (lost := cluster.only_on(home)):
                violated(Invariant.NOTHING_DROPPED, f"{home} left with the last copies of {lost} records")

        await self._run(home, work)
        if left:
            cluster.revoked.add(home)
            cluster.left.add(home)
            cluster.leaving.discard(home)
        return left

    async def stay(self) -> None:
        """Cancel all unfinished departures, so that these computers accept copies from others again."""

        async def work(connection: CommandContext) -> None:
            await undo_leaving(connection)

        for home in sorted(self._cluster.leaving - self._cluster.gone):
            if not await self._run(home, work):
                # The computer has already left, but its command was killed before it could report that.
                self._cluster.revoked.add(home)
        self._cluster.leaving.clear()

    async def _run(self, home: str, work: Callable[[CommandContext], Awaitable[None]]) -> bool:
        """Run a command on a computer with its owner's keys, and return whether it completed."""
        cluster = self._cluster
        member = cluster.grid.members[home]
        done = False

        async def command(client: SimulatedClient) -> None:
            nonlocal done
            place: Any = SimpleNamespace(network=cluster.grid.network, owner=member.keys.owner, node=member.device.node)
            connection = await connect(client, place, member.keys, cluster.host(home).clock)
            async with asyncio.timeout(_PATIENCE_SECONDS):
                await work(connection)
            done = True

        async def attempt(client: SimulatedClient) -> None:
            # The simulated user gives up on a command that takes too long.
            with suppress(TimeoutError):
                await command(client)

        await cluster.grid.attempt(home, attempt)
        return done
