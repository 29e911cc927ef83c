"""The last phase of some runs: clients never pause while a cluster with a quorum fails, grows and shrinks."""

from __future__ import annotations

import asyncio
from collections import Counter
from collections.abc import Sequence
from functools import partial
from typing import Final

from msgspec import Struct, field

from capsa.api.files.remove import remove
from capsa.api.home.connection import CommandContext
from capsa.api.members.revoke import revoke
from capsa.client.scan.jobs import Job, PutOptions
from capsa.core.ids import format_id
from capsa.errors import CapsaError, NotFoundError
from capsa.runtime import TaskGroup
from capsa.testing.swarm.servers.cluster import Servers
from capsa.testing.swarm.servers.plans import QuorumEvent
from capsa.testing.swarm.violations import Invariant, violated
from capsa.testing.world.members import Content

_PATHS: Final = ("quorum/x", "quorum/y")
_ABSENT: Final = 0
"""The value of a path without a version. Any other value is the size of the version that one write has stored."""
_PAUSE_SECONDS_MAX: Final = 6.0
_EVENT_SECONDS: Final = (0.0, 0.0, 1.0, 8.0, 30.0)
"""The choices for the time between two events. Most are too short for the hosts to notice the first event."""


class Register(Struct):
    """What a read may return for a path that one client changes, one request after another."""

    acknowledged: int = _ABSENT
    failed: set[int] = field(default_factory=set)
    """The values of failed writes, which may take effect at any time."""
    writes: int = 0

    def allows(self, value: int) -> bool:
        return value == self.acknowledged or value in self.failed


class QuorumTrial:
    """Checks that no read is older than an acknowledged write or deletion, whatever happens to the hosts."""

    def __init__(self, servers: Servers, done: Counter[str]) -> None:
        self._servers = servers
        self._done = done
        self._rng = servers.world.rng
        self._introducer = servers.homes[0]
        """The host whose address added hosts know. It is never revoked, so that they can find the network."""
        self._hosts = list(servers.homes)
        """The hosts that are not revoked. Clients use the revoked hosts too."""
        self._registers = {path: Register() for path in _PATHS}
        self._is_over = False

    async def run(self, events: Sequence[QuorumEvent]) -> None:
        """Turn the setting on, and run the clients through the events; raise a `ViolationError` for a wrong answer."""
        servers = self._servers
        await servers.require_quorum()
        async with TaskGroup() as group:
            for path in _PATHS:
                group.create_task(self._be_client(path))
            try:
                for event in events:
                    servers.world.trace.note("act", event)
                    await self._let_happen(event)
                    self._done[event] += 1
                    await asyncio.sleep(self._rng.choice(_EVENT_SECONDS))
            finally:
                self._is_over = True
                for home in servers.sick:
                    servers.end_disk_fault(home)
        await self._heal()
        for home in self._hosts:
            for path in _PATHS:
                if not (await self._read(home, path) and await self._write(home, path)):
                    violated(Invariant.CAN_PUT, f"{home} has no quorum after healing")

    async def _let_happen(self, event: QuorumEvent) -> None:
        servers, home = self._servers, self._rng.choice(self._hosts)
        is_running = servers.host(home).running
        match event:
            case QuorumEvent.SPLIT:
                servers.split(*self._rng.sample(self._hosts, self._rng.randrange(len(self._hosts))))
            case QuorumEvent.POWER if is_running:
                servers.end_disk_fault(home)
                await servers.cut_power(home)
            case QuorumEvent.POWER:
                servers.start(home)
            case QuorumEvent.HANG if is_running:
                servers.hang_disk(home)
            case QuorumEvent.ADD:
                self._hosts.append(servers.add_host(via=self._introducer))
                servers.split(*servers.cut_off)
            case QuorumEvent.REVOKE if home != self._introducer and len(self._hosts) == len(servers.homes):
                await self._revoke(home)

    async def _revoke(self, home: str) -> None:
        """Revoke one host at another, whether or not a majority hears of it."""
        servers = self._servers
        if not (healthy := [one for group in servers.groups for one in group if one not in (home, *servers.sick)]):
            return
        node = format_id(servers.grid.members[home].device.node)
        outcome = await servers.try_command(self._rng.choice(healthy), partial(revoke, name=node, now=True))
        # The revoking host may not have heard of an added host yet.
        if not isinstance(outcome, NotFoundError):
            self._hosts.remove(home)

    async def _heal(self) -> None:
        servers = self._servers
        servers.split()
        await servers.cure_disks(*servers.homes)
        for home in self._hosts:
            if not servers.host(home).running:
                servers.start(home)
        await servers.settle()
        await servers.settle()

    async def _be_client(self, path: str) -> None:
        while not self._is_over:
            request = self._rng.choice((self._read, self._read, self._write, self._write, self._delete))
            is_answered = await request(self._rng.choice(self._servers.homes), path)
            self._done["request with a quorum" if is_answered else "request without a quorum"] += 1
            await asyncio.sleep(self._rng.uniform(0.0, _PAUSE_SECONDS_MAX))

    async def _read(self, home: str, path: str) -> bool:
        async def read(connection: CommandContext) -> int:
            current = (await (await connection.contents()).look_up(path)).current
            return _ABSENT if current is None else current.size

        value = await self._servers.try_command(home, read)
        if isinstance(value, int) and not (register := self._registers[path]).allows(value):
            violated(Invariant.READS_BACK, f"{home} reads {value} from {path}, after {register}")
        return isinstance(value, int)

    async def _write(self, home: str, path: str) -> bool:
        register = self._registers[path]
        register.writes += 1
        data = self._rng.randbytes(register.writes)

        async def write(connection: CommandContext) -> bool:
            job = Job(path, partial(Content, data), len(data))
            [stored] = [one async for one in connection.files().put([job], PutOptions(new_version=True))]
            return stored.error is None

        if await self._servers.try_command(home, write) is not True:
            register.failed.add(len(data))
            return False
        register.acknowledged = len(data)
        # A failed deletion removes only the versions that it has seen.
        register.failed.discard(_ABSENT)
        return True

    async def _delete(self, home: str, path: str) -> bool:
        register = self._registers[path]
        outcome = await self._servers.try_command(
            home, lambda connection: remove(connection, path, version=None, recursive=False, expected=None)
        )
        # S3 acknowledges the deletion of an object that does not exist.
        if outcome is None or (isinstance(outcome, CapsaError) and not isinstance(outcome, NotFoundError)):
            register.failed.add(_ABSENT)
            return False
        register.acknowledged = _ABSENT
        return True
