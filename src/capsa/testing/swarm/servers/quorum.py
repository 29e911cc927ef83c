"""The last phase of some runs: clients keep working while a cluster with a quorum fails, grows and shrinks."""

from __future__ import annotations

import asyncio
from collections import Counter
from collections.abc import Awaitable, Callable, Sequence
from functools import partial
from typing import Final

from capsa.api.members.revoke import revoke
from capsa.core.catalog.chains import TellChain
from capsa.core.control.commands import PublishHead
from capsa.core.ids import format_id
from capsa.core.messages import Message
from capsa.errors import NotFoundError
from capsa.runtime import TaskGroup
from capsa.testing.linearizability import ABSENT
from capsa.testing.swarm.servers.cluster import Servers
from capsa.testing.swarm.servers.plans import QuorumEvent
from capsa.testing.swarm.servers.programs import BUCKET, Programs
from capsa.testing.swarm.violations import Invariant, violated
from capsa.testing.world.disk import SimDisk
from capsa.testing.world.inspection import copy_disk

_PLAIN: Final = f"{BUCKET}/plain"
_COUNTER: Final = f"{BUCKET}/counter"
_LOCK: Final = f"{BUCKET}/lock"
_RIVALS: Final = 2
_COMMIT_SECONDS: Final = 0.1
"""About how long the request of a program takes on a healthy cluster."""
_VOTE_SECONDS: Final = 0.005
"""About how long a healthy cluster takes to choose a proposal."""
_STEPS_OF_VOTE: Final = (TellChain, PublishHead, PublishHead)
"""The requests that a writer sends when it has won its ballot, and when it proposes its commit."""
_CLOCK_JUMP_SECONDS: Final = 3600.0
_EVENT_SECONDS: Final = (0.0, 0.0, 1.0, 8.0, 30.0)
"""The choices for the time between two events. Most are too short for the hosts to notice the first event."""


class _RequestWatcher:
    """A `CommandObserver` that notices when a command on one host sends a request of a given type."""

    def __init__(self, home: str, request: type[Message]) -> None:
        self._home = home
        self._request = request
        self.seen = asyncio.Event()

    def asked(self, home: str, message: Message) -> None:
        if home == self._home and isinstance(message, self._request):
            self.seen.set()

    def answered(self, home: str, message: Message, answer: Message) -> None:
        """Ignore the answers."""


class QuorumTrial:
    """Checks that each name behaves like one register, whatever happens to the hosts."""

    def __init__(self, servers: Servers, done: Counter[str]) -> None:
        self._servers = servers
        self._done = done
        self._rng = servers.world.rng
        self._introducer = servers.homes[0]
        """The host whose address added hosts know. It is never revoked, so that they can find the network."""
        self._hosts = list(servers.homes)
        """The hosts that are not revoked. Clients use the revoked hosts too."""
        self._programs = Programs(servers, done)
        self._backups: dict[str, SimDisk] = {}
        self._may_lose_host = True
        """Whether no host was revoked or restored yet. A second loss could take the last copy of a catalog page."""

    async def run(self, events: Sequence[QuorumEvent]) -> None:
        """Make the nodes servers, and run clients through the events; raise a `ViolationError` for a wrong answer."""
        servers = self._servers
        await servers.require_quorum()
        self._backups = {home: copy_disk(servers.world, servers.host(home).disk) for home in servers.homes}
        async with TaskGroup() as group:
            try:
                for event in events:
                    # Some requests are under way at each event, and others begin before the next one.
                    self._begin_requests(group)
                    await asyncio.sleep(self._rng.uniform(0.0, 2 * _COMMIT_SECONDS))
                    servers.world.trace.note("act", event)
                    await self._let_happen(event)
                    self._done[event] += 1
                    await asyncio.sleep(self._rng.choice(_EVENT_SECONDS))
                self._begin_requests(group)
            finally:
                for home in servers.sick:
                    servers.end_disk_fault(home)
        await self._heal()
        await servers.settle()
        for home in self._hosts:
            for name in (_PLAIN, _COUNTER, _LOCK):
                is_read = await self._programs.read(home, name)
                if not is_read or (await self._programs.write(home, name)).is_open:
                    self._programs.check()
                    violated(Invariant.CAN_PUT, f"{home} has no quorum after healing")
        self._programs.check()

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
            case QuorumEvent.REVOKE if home != self._introducer and self._may_lose_host:
                await self._revoke(home)
            case QuorumEvent.RESTORE if home in self._backups and self._may_lose_host:
                await self._restore(home)
            case QuorumEvent.CLOCK:
                servers.host(home).clock.offset = self._rng.uniform(-_CLOCK_JUMP_SECONDS, _CLOCK_JUMP_SECONDS)
            case QuorumEvent.CUT:
                await self._cut_in_commit(home)

    async def _cut_in_commit(self, home: str) -> None:
        """Cut a host of a healed cluster off in a write, change the same name on another host, and reconnect.

        The hosts are reconnected either in the middle of the second commit, or after both requests have ended.
        """
        servers, programs = self._servers, self._programs
        other = self._rng.choice([one for one in self._hosts if one != home])
        is_brief = self._rng.choice((False, True))
        await self._heal()
        await programs.delete(home, _PLAIN)
        async with TaskGroup() as group:
            await self._write_until_vote(group, home)
            servers.split(home)
            if is_brief:
                await self._write_until_vote(group, other)
                servers.split()
        if not is_brief:
            await self._rng.choice((programs.delete, programs.delete, programs.write))(other, _PLAIN)
            servers.split()
        await servers.settle()
        await programs.write(home, _COUNTER)
        await programs.read(other, _PLAIN)

    async def _write_until_vote(self, group: TaskGroup, home: str) -> None:
        """Begin a conditional write, and return at a random moment of the vote on it, or when it has ended."""
        watcher = self._servers.observer = _RequestWatcher(home, self._rng.choice(_STEPS_OF_VOTE))
        writing = group.create_task(self._programs.write(home, _PLAIN, ABSENT))
        writing.add_done_callback(lambda _: watcher.seen.set())
        await watcher.seen.wait()
        self._servers.observer = None
        await asyncio.sleep(self._rng.choice((0.0, self._rng.uniform(0.0, _VOTE_SECONDS))))

    async def _restore(self, home: str) -> None:
        """Give a host the data directory that it had before the first request."""
        servers = self._servers
        self._may_lose_host = False
        servers.end_disk_fault(home)
        await servers.restore_image(home, self._backups[home])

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
            self._may_lose_host = False

    async def _heal(self) -> None:
        servers = self._servers
        servers.split()
        await servers.cure_disks(*servers.homes)
        for home in self._hosts:
            if not servers.host(home).running:
                servers.start(home)
        await servers.settle()

    def _begin_requests(self, group: TaskGroup) -> None:
        """Let rivals begin the same work at nearly the same time."""

        async def begin_soon(client: Callable[[], Awaitable[None]]) -> None:
            await asyncio.sleep(self._rng.uniform(0.0, _COMMIT_SECONDS / 4))
            await client()

        for client in (*(self._change_plainly, self._increment, self._take_lock) * _RIVALS, self._upload):
            group.create_task(begin_soon(client))

    def _any_host(self) -> str:
        return self._rng.choice(self._servers.homes)

    async def _change_plainly(self) -> None:
        programs = self._programs
        requests = programs.read, programs.read, programs.write, programs.put, programs.delete, programs.remove
        await self._rng.choice(requests)(self._any_host(), _PLAIN)

    async def _upload(self) -> None:
        await self._programs.upload(self._any_host, _PLAIN)

    async def _increment(self) -> None:
        """Read an object, and replace it with `If-Match`."""
        if (read := await self._programs.read(self._any_host(), _COUNTER)) is not None:
            await self._programs.write(self._any_host(), _COUNTER, read.expects)

    async def _take_lock(self) -> None:
        """Create an object with `If-None-Match`, and delete it with `If-Match`, whoever holds it."""
        await self._programs.write(self._any_host(), _LOCK, ABSENT)
        if (read := await self._programs.read(self._any_host(), _LOCK)) is not None and read.expects is not ABSENT:
            await self._programs.delete(self._any_host(), _LOCK, read.expects)
