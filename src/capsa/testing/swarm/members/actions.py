"""The actions and faults of the membership workload. Each returns whether it took effect."""

from __future__ import annotations

import asyncio
import random
from collections.abc import Awaitable, Callable
from typing import Final, TypeAlias

from capsa.client.catalog.current import Owner
from capsa.client.catalog.recovery import recover
from capsa.core.messages import LIST_MAX, Sync
from capsa.errors import CapsaError
from capsa.suppression import log_suppressed
from capsa.testing.swarm.members.cluster import Cluster
from capsa.testing.swarm.members.commands import Commands
from capsa.testing.swarm.members.files import Files
from capsa.testing.swarm.members.oracle import Oracle
from capsa.testing.swarm.members.plans import Action, ActionKind
from capsa.testing.swarm.members.revoking import Revoker
from capsa.testing.swarm.members.watched import until
from capsa.testing.world.inspection import copy_disk
from capsa.testing.world.members import PEER_PORT, SimulatedClient

_DAY: Final = 86400.0
_JOINING_SECONDS: Final = 15.0
_REPLAYED: Final = 200

_Do: TypeAlias = Callable[[Action, random.Random], Awaitable[bool]]


class Actions:
    """Executes the planned actions and faults of the membership workload."""

    def __init__(self, cluster: Cluster, files: Files, oracle: Oracle) -> None:
        self._cluster = cluster
        self._files = files
        self._oracle = oracle
        self._revoker = Revoker(cluster)
        self.commands = Commands(cluster, files)
        self._ports = iter(range(PEER_PORT + 10, 2**15))
        self._do: dict[ActionKind, _Do] = {
            ActionKind.PUT: self._put,
            ActionKind.INVITE: self._invite,
            ActionKind.LEAK: self._leak,
            ActionKind.DEVICE: self._come_back,
            ActionKind.REVOKE: self._revoke,
            ActionKind.REVOKE_WITH_INVITEES: self._revoke_with_invitees,
            ActionKind.REVOKE_EACH_OTHER: self._revoke_each_other,
            ActionKind.REVOKE_DEVICE: self._revoke_device,
            ActionKind.INVITE_AGAIN: self._invite_again,
            ActionKind.BACK_UP: self._back_up,
            ActionKind.RESTORE: self._restore,
            ActionKind.HALVES: self._partition,
            ActionKind.HEAL: self._heal,
            ActionKind.CLOCK: self._clock,
            ActionKind.POWER: self._power,
            ActionKind.FLAP: self._flap,
            ActionKind.MOVE: self._move,
            ActionKind.REPLAY: self._replay,
            ActionKind.GONE: self._gone,
            ActionKind.ROTATE: self.commands.rotate,
            ActionKind.AWAY: self.commands.be_away,
            ActionKind.LEAVE: self.commands.leave,
        }

    async def do(self, action: Action) -> bool:
        """Execute one action, and return whether it took effect."""
        known = self._cluster.homes
        if action.home not in known or action.other not in known or action.home in self._cluster.gone:
            return False
        return await self._do[action.kind](action, random.Random(action.seed))

    async def _put(self, action: Action, rng: random.Random) -> bool:
        return await self._files.put(action.home, rng.choice((100, 3_000, 9_000)))

    # --- joining

    async def _invite(self, action: Action, rng: random.Random) -> bool:
        cluster = self._cluster
        member = cluster.grid.newcomer(action.new, cluster.grid.invite(by=action.home), via=action.other)
        cluster.inviters[member.keys.owner].add(cluster.owner(action.home))
        cluster.enter(member, via=action.other)
        return True

    async def _leak(self, action: Action, rng: random.Random) -> bool:
        """Let a thief join with a leaked invite, and then let the intended invitee try the same invite."""
        cluster = self._cluster
        invitation = cluster.grid.invite(by=action.home)
        thief = cluster.grid.newcomer(action.new, invitation, via=action.other)
        invitee = cluster.grid.newcomer(f"{action.new}-late", invitation, via=action.other)
        for member in (thief, invitee):
            cluster.inviters[member.keys.owner].add(cluster.owner(action.home))
        cluster.enter(thief, via=action.other)
        one_time = invitation[1].public

        def used() -> bool:
            peers = cluster.registry.peers(action.other)
            return cluster.runs(action.other) and peers is not None and bool(peers.members.roster.users_of(one_time))

        if await until(used, within=_JOINING_SECONDS):
            cluster.outsiders[invitee.keys.owner] = action.other
        cluster.enter(invitee, via=action.other)
        return True

    async def _come_back(self, action: Action, rng: random.Random) -> bool:
        cluster = self._cluster
        member = cluster.grid.new_device(action.new, of=action.home, via=action.other)
        cluster.enter(member, via=action.other)

        async def come(client: SimulatedClient) -> None:
            await recover(
                client.link, Owner(member.keys, cluster.grid.network, member.device.node, cluster.plan.copies)
            )

        await asyncio.sleep(_JOINING_SECONDS)
        if cluster.runs(action.new):
            await cluster.grid.attempt(action.new, come)
        return True

    async def _invite_again(self, action: Action, rng: random.Random) -> bool:
        """Invite an existing or revoked owner, who joins on a new computer under the same identity."""
        cluster = self._cluster
        invitation = cluster.grid.invite(by=action.home)
        cluster.inviters[cluster.owner(action.other)].add(cluster.owner(action.home))
        cluster.enter(
            cluster.grid.newcomer(action.new, invitation, via=action.home, again=action.other), via=action.home
        )
        return True

    # --- revoking

    async def _revoke(self, action: Action, rng: random.Random) -> bool:
        return await self._revoker.owner(self._choose_revoker(action, rng), action.other)

    async def _revoke_with_invitees(self, action: Action, rng: random.Random) -> bool:
        return await self._revoker.owner(self._choose_revoker(action, rng), action.other, with_invitees=True)

    async def _revoke_each_other(self, action: Action, rng: random.Random) -> bool:
        revoker = self._choose_revoker(action, rng)
        done = await asyncio.gather(
            self._revoker.owner(revoker, action.other),
            self._revoker.owner(action.other, revoker),
            return_exceptions=False,
        )
        return any(done)

    async def _revoke_device(self, action: Action, rng: random.Random) -> bool:
        others = [home for home in self._cluster.homes_of(self._cluster.owner(action.home)) if home != action.home]
        return await self._revoker.device(action.home, rng.choice(others) if others else action.other)

    def _choose_revoker(self, action: Action, rng: random.Random) -> str:
        """Choose the node that signs a revocation: the founder's, the inviter's, or sometimes an unauthorised node."""
        cluster, roll = self._cluster, rng.random()
        inviters = [
            home for home in cluster.homes if cluster.owner(home) in cluster.inviters[cluster.owner(action.other)]
        ]
        founders = cluster.homes_of(cluster.leader)
        return rng.choice(founders if roll < 0.4 else (inviters or founders) if roll < 0.85 else [action.home])

    # --- machines

    async def _back_up(self, action: Action, rng: random.Random) -> bool:
        self._cluster.backups[action.home] = copy_disk(self._cluster.world, self._cluster.host(action.home).disk)
        return True

    async def _restore(self, action: Action, rng: random.Random) -> bool:
        cluster = self._cluster
        homes = [home for home in cluster.backups if home not in cluster.gone]
        if not homes or not cluster.can_lose([home := rng.choice(homes)]):
            return False
        async with cluster.locks[home]:
            cluster.restored.add(home)
            await cluster.grid.cut_power(home)
            cluster.host(home).disk = copy_disk(cluster.world, cluster.backups[home])
            cluster.grid.start(home)
        return True

    async def _power(self, action: Action, rng: random.Random) -> bool:
        await self._stop_for(action.home, rng.uniform(0, 20), self._cluster.grid.cut_power)
        return True

    async def _flap(self, action: Action, rng: random.Random) -> bool:
        for _ in range(5):
            await self._stop_for(action.home, rng.uniform(1, 10), lambda home: self._cluster.host(home).stop())
            await asyncio.sleep(rng.uniform(5, 20))
        return True

    async def _stop_for(self, home: str, seconds: float, stop: Callable[[str], Awaitable[None]]) -> None:
        async with self._cluster.locks[home]:
            if home in self._cluster.gone:
                return
            await stop(home)
            await asyncio.sleep(seconds)
            self._cluster.grid.start(home)

    async def _gone(self, action: Action, rng: random.Random) -> bool:
        cluster = self._cluster
        async with cluster.locks[action.home]:
            if cluster.gone or not cluster.can_lose([action.home]):
                return False
            cluster.gone.add(action.home)
            await cluster.grid.cut_power(action.home)
        return True

    async def _clock(self, action: Action, rng: random.Random) -> bool:
        """Set one clock a day off, and correct all others. If most clocks were wrong, no node could detect it."""
        for host in self._cluster.hosts():
            host.clock.offset = 0.0
        self._cluster.host(action.home).clock.offset = rng.choice((-_DAY, _DAY))
        return True

    async def _move(self, action: Action, rng: random.Random) -> bool:
        """Restart a node on a new port, so that its known address is dead. It advertises two dead addresses first."""
        live = f"sim://{action.home}:{next(self._ports)}"
        dead = (f"sim://{action.home}:{PEER_PORT}", "sim://nowhere:1")
        self._cluster.grid.change(action.home, listen=(live,), advertise=(*dead, live))
        await self._stop_for(action.home, 0, lambda home: self._cluster.host(home).stop())
        return True

    # --- the network

    async def _partition(self, action: Action, rng: random.Random) -> bool:
        homes = self._cluster.homes
        self._cluster.partition(rng.sample(homes, len(homes) // 2))
        return True

    async def _heal(self, action: Action, rng: random.Random) -> bool:
        self._cluster.heal_partition()
        return True

    async def _replay(self, action: Action, rng: random.Random) -> bool:
        """Replay outdated gossip records to all peers of a node."""
        old = self._oracle.archive
        peers = self._cluster.registry.peers(action.home)
        if not old or peers is None or not self._cluster.runs(action.home):
            return False
        blobs = tuple(rng.sample(old, min(_REPLAYED, LIST_MAX, len(old))))
        for session in list(peers.pool.sessions.values()):
            try:
                await session.call(Sync(records=blobs), timeout=5.0)
            except CapsaError as error:
                log_suppressed(error, reason="The peer may have disconnected in the meantime.")
        return True
