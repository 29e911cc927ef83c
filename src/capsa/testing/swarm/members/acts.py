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
from capsa.testing.swarm.members.cast import Cast
from capsa.testing.swarm.members.commands import Commands
from capsa.testing.swarm.members.files import Files
from capsa.testing.swarm.members.judge import Judge
from capsa.testing.swarm.members.plans import Act, Does
from capsa.testing.swarm.members.revoking import Revoking
from capsa.testing.swarm.members.watched import until
from capsa.testing.world.inspection import copy_disk
from capsa.testing.world.members import PEER_PORT, SimulatedClient

_DAY: Final = 86400.0
_JOINING_SECONDS: Final = 15.0
_REPLAYED: Final = 200

_Do: TypeAlias = Callable[[Act, random.Random], Awaitable[bool]]


class Acts:
    """Executes the planned actions and faults of the membership workload."""

    def __init__(self, cast: Cast, files: Files, judge: Judge) -> None:
        self._cast = cast
        self._files = files
        self._judge = judge
        self._revoking = Revoking(cast)
        self.commands = Commands(cast, files)
        self._ports = iter(range(PEER_PORT + 10, 2**15))
        self._do: dict[Does, _Do] = {
            Does.PUT: self._put,
            Does.INVITE: self._invite,
            Does.LEAK: self._leak,
            Does.DEVICE: self._come_back,
            Does.REVOKE: self._revoke,
            Does.REVOKE_WITH_INVITEES: self._revoke_with_invitees,
            Does.REVOKE_EACH_OTHER: self._revoke_each_other,
            Does.REVOKE_DEVICE: self._revoke_device,
            Does.INVITE_AGAIN: self._invite_again,
            Does.BACK_UP: self._back_up,
            Does.RESTORE: self._restore,
            Does.HALVES: self._halves,
            Does.HEAL: self._heal,
            Does.CLOCK: self._clock,
            Does.POWER: self._power,
            Does.FLAP: self._flap,
            Does.MOVE: self._move,
            Does.REPLAY: self._replay,
            Does.GONE: self._gone,
            Does.ROTATE: self.commands.rotate,
            Does.AWAY: self.commands.be_away,
            Does.LEAVE: self.commands.leave,
        }

    async def do(self, act: Act) -> bool:
        """Execute one action, and return whether it took effect."""
        known = self._cast.homes
        if act.home not in known or act.other not in known or act.home in self._cast.gone:
            return False
        return await self._do[act.does](act, random.Random(act.chance))

    async def _put(self, act: Act, chance: random.Random) -> bool:
        return await self._files.put(act.home, chance.choice((100, 3_000, 9_000)))

    # --- who comes

    async def _invite(self, act: Act, chance: random.Random) -> bool:
        cast = self._cast
        member = cast.circle.newcomer(act.new, cast.circle.invite(by=act.home), via=act.other)
        cast.inviters[member.keys.owner].add(cast.owner(act.home))
        cast.enter(member, via=act.other)
        return True

    async def _leak(self, act: Act, chance: random.Random) -> bool:
        """Let a thief use an invite first, and then the one it was meant for."""
        cast = self._cast
        invitation = cast.circle.invite(by=act.home)
        thief = cast.circle.newcomer(act.new, invitation, via=act.other)
        invitee = cast.circle.newcomer(f"{act.new}-late", invitation, via=act.other)
        for member in (thief, invitee):
            cast.inviters[member.keys.owner].add(cast.owner(act.home))
        cast.enter(thief, via=act.other)
        one_time = invitation[1].public

        def used() -> bool:
            peers = cast.window.peers(act.other)
            return cast.runs(act.other) and peers is not None and bool(peers.members.roster.users_of(one_time))

        if await until(used, within=_JOINING_SECONDS):
            cast.outsiders[invitee.keys.owner] = act.other
        cast.enter(invitee, via=act.other)
        return True

    async def _come_back(self, act: Act, chance: random.Random) -> bool:
        cast = self._cast
        member = cast.circle.another(act.new, of=act.home, via=act.other)
        cast.enter(member, via=act.other)

        async def come(client: SimulatedClient) -> None:
            await recover(client.link, Owner(member.keys, cast.circle.network, member.device.node, cast.plan.copies))

        await asyncio.sleep(_JOINING_SECONDS)
        if cast.runs(act.new):
            await cast.circle.attempt(act.new, come)
        return True

    async def _invite_again(self, act: Act, chance: random.Random) -> bool:
        """Invite an existing or revoked owner, who joins on a new computer under the same identity."""
        cast = self._cast
        invitation = cast.circle.invite(by=act.home)
        cast.inviters[cast.owner(act.other)].add(cast.owner(act.home))
        cast.enter(cast.circle.newcomer(act.new, invitation, via=act.home, again=act.other), via=act.home)
        return True

    # --- who goes

    async def _revoke(self, act: Act, chance: random.Random) -> bool:
        return await self._revoking.owner(self._entitled(act, chance), act.other)

    async def _revoke_with_invitees(self, act: Act, chance: random.Random) -> bool:
        return await self._revoking.owner(self._entitled(act, chance), act.other, with_invitees=True)

    async def _revoke_each_other(self, act: Act, chance: random.Random) -> bool:
        revoker = self._entitled(act, chance)
        done = await asyncio.gather(
            self._revoking.owner(revoker, act.other), self._revoking.owner(act.other, revoker), return_exceptions=False
        )
        return any(done)

    async def _revoke_device(self, act: Act, chance: random.Random) -> bool:
        others = [home for home in self._cast.homes_of(self._cast.owner(act.home)) if home != act.home]
        return await self._revoking.device(act.home, chance.choice(others) if others else act.other)

    def _entitled(self, act: Act, chance: random.Random) -> str:
        """Choose the node that signs a revocation: the founder's, the inviter's, or sometimes an unauthorised node."""
        cast, roll = self._cast, chance.random()
        inviters = [home for home in cast.homes if cast.owner(home) in cast.inviters[cast.owner(act.other)]]
        founders = cast.homes_of(cast.leader)
        return chance.choice(founders if roll < 0.4 else (inviters or founders) if roll < 0.85 else [act.home])

    # --- machines

    async def _back_up(self, act: Act, chance: random.Random) -> bool:
        self._cast.backups[act.home] = copy_disk(self._cast.world, self._cast.host(act.home).disk)
        return True

    async def _restore(self, act: Act, chance: random.Random) -> bool:
        cast = self._cast
        homes = [home for home in cast.backups if home not in cast.gone]
        if not homes or not cast.can_lose([home := chance.choice(homes)]):
            return False
        async with cast.locks[home]:
            cast.restored.add(home)
            await cast.circle.cut_power(home)
            cast.host(home).disk = copy_disk(cast.world, cast.backups[home])
            cast.circle.start(home)
        return True

    async def _power(self, act: Act, chance: random.Random) -> bool:
        await self._rest(act.home, chance.uniform(0, 20), self._cast.circle.cut_power)
        return True

    async def _flap(self, act: Act, chance: random.Random) -> bool:
        for _ in range(5):
            await self._rest(act.home, chance.uniform(1, 10), lambda home: self._cast.host(home).stop())
            await asyncio.sleep(chance.uniform(5, 20))
        return True

    async def _rest(self, home: str, seconds: float, stop: Callable[[str], Awaitable[None]]) -> None:
        async with self._cast.locks[home]:
            if home in self._cast.gone:
                return
            await stop(home)
            await asyncio.sleep(seconds)
            self._cast.circle.start(home)

    async def _gone(self, act: Act, chance: random.Random) -> bool:
        cast = self._cast
        async with cast.locks[act.home]:
            if cast.gone or not cast.can_lose([act.home]):
                return False
            cast.gone.add(act.home)
            await cast.circle.cut_power(act.home)
        return True

    async def _clock(self, act: Act, chance: random.Random) -> bool:
        """Set one clock a day off, and correct all others. If most clocks were wrong, no node could detect it."""
        for host in self._cast.hosts():
            host.clock.offset = 0.0
        self._cast.host(act.home).clock.offset = chance.choice((-_DAY, _DAY))
        return True

    async def _move(self, act: Act, chance: random.Random) -> bool:
        """Restart a node on a new port, so that its known address is dead. It advertises two dead addresses first."""
        live = f"sim://{act.home}:{next(self._ports)}"
        dead = (f"sim://{act.home}:{PEER_PORT}", "sim://nowhere:1")
        self._cast.circle.change(act.home, listen=(live,), advertise=(*dead, live))
        await self._rest(act.home, 0, lambda home: self._cast.host(home).stop())
        return True

    # --- the network

    async def _halves(self, act: Act, chance: random.Random) -> bool:
        homes = self._cast.homes
        self._cast.fall_apart(chance.sample(homes, len(homes) // 2))
        return True

    async def _heal(self, act: Act, chance: random.Random) -> bool:
        self._cast.meet_again()
        return True

    async def _replay(self, act: Act, chance: random.Random) -> bool:
        """Replay outdated gossip records to all peers of a node."""
        old = self._judge.archive
        peers = self._cast.window.peers(act.home)
        if not old or peers is None or not self._cast.runs(act.home):
            return False
        blobs = tuple(chance.sample(old, min(_REPLAYED, LIST_MAX, len(old))))
        for session in list(peers.pool.sessions.values()):
            try:
                await session.call(Sync(records=blobs), timeout=5.0)
            except CapsaError:
                continue  # it may be gone
        return True
