"""Listen for connections, and announce this node's addresses, free space and planned absence."""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Awaitable, Callable, Sequence
from contextlib import suppress
from typing import Final
from urllib.parse import urlsplit

from capsa.core.members.statements import ADDRESSES_MAX
from capsa.core.messages import Sync
from capsa.core.peers.absences import check_absence, is_back
from capsa.errors import CapsaError, RefusedError
from capsa.net.base import Listener, NoTransportError
from capsa.net.pool import Pool
from capsa.net.transports.urls import expand_wildcards, has_wildcard
from capsa.node.context import Component, NodeContext
from capsa.node.members.membership import Members
from capsa.runtime import Clock, Lane, TaskGroup, loop_time

_log = logging.getLogger(__name__)
_FREE_STEPS: Final = 64
"""The announced free space is rounded down to a multiple of the capacity divided by this number."""
_HOSTS_SECONDS: Final = 5.0
"""The interval between checks whether this computer's IP addresses have changed."""
_DISK_TICKS: Final = 2
"""The interval between a server's checks whether its disk is full, in ticks."""


class OwnAbsence:
    """This node's announced absence. It is kept only in memory, because a node that starts again is back."""

    def __init__(self, clock: Clock) -> None:
        self._clock = clock
        self._until = 0
        self._said_at = self._ran_at = 0.0

    def until(self) -> int:
        """Return the Unix time at which the announced absence ends, or 0 if none is in effect."""
        now, ran = self._clock.now(), loop_time()
        if self._until and is_back(self._until, now, clock_passed_s=now - self._said_at, ran_s=ran - self._ran_at):
            self._until = 0
        return self._until

    def set(self, until: int) -> None:
        """Start an absence that lasts until the given Unix time; 0 ends the absence."""
        self._until = until and check_absence(until, self._clock.now())
        self._said_at, self._ran_at = self._clock.now(), loop_time()


class Listeners(Component):
    """Opens the node's listening sockets, and announces its addresses and free space to the other nodes."""

    def __init__(
        self,
        context: NodeContext,
        pool: Pool,
        members: Members,
        announce: Callable[[Sequence[str], int, bool, int], Awaitable[Sync]],
        tell_features: Callable[[], Awaitable[None]],
    ) -> None:
        """Create the component without listening yet.

        `announce` gossips the node's addresses, its free bytes, whether it is full, and the end of its absence.
        """
        super().__init__(context)
        self._members = members
        self._pool = pool
        self._announce = announce
        self._tell_features = tell_features
        self._listeners: list[Listener] = []
        self._hosts: tuple[str, ...] = ()
        """This computer's IP addresses at the last look."""
        self.outer: tuple[str, ...] = ()
        """The public addresses at which this node can be reached through its router."""
        self._owes_features = True
        self.announced = asyncio.Event()
        """Set once others were told where this node listens, or that failed."""
        self.absence = OwnAbsence(self._clock)
        self._said: tuple[Sequence[str], int, bool, int, int, str] | None = None
        self._telling = asyncio.Lock()
        self.is_leaving: Callable[[], bool] = lambda: False
        """Whether this node takes nothing more because it leaves the network."""

    def addresses(self) -> tuple[str, ...]:
        """Return where this node listens, ports resolved."""
        return tuple(listener.address for listener in self._listeners)

    async def listen(self) -> None:
        """Listen on all configured addresses. For port 0, reuse the port of the previous run if it is free.

        The others look for us there: if all nodes of a network restart, none could learn of a new port.

        A missing or broken plug-in stops the node only if that leaves it no address.
        """
        skipped: dict[str, NoTransportError] = {}
        for address in self._config.listen:
            try:
                self._listeners.append(await self._listen(address))
            except NoTransportError as error:
                skipped[address] = error
        for address, failure in skipped.items():
            if not self._listeners:
                raise failure
            _log.warning("this node does not listen on %s: %s %s", address, failure.message, failure.hint)
        await self._look_up_hosts()
        for address in (*(self._config.advertise or ()), *self._config.named):
            if not self._pool.can_dial(address):
                _log.warning("the settings name %s, but this node has no transport for that scheme", address)

    async def _listen(self, address: str) -> Listener:
        url = urlsplit(address)
        if url.port == 0 and self._config.advertise is None:
            for former in map(urlsplit, self._members.addresses(self._config.node)):
                # Some transports add a key as the path.
                if former.scheme == url.scheme and url.path in {"", former.path}:
                    last = url._replace(netloc=f"{url.netloc.removesuffix(':0')}:{former.port}")
                    with suppress(RefusedError):
                        return await self._pool.listen(last.geturl())
        return await self._pool.listen(address)

    def advertised(self) -> tuple[str, ...]:
        """Return the addresses to announce.

        Public addresses come last, because nodes on the same LAN need no router.
        """
        count_max = ADDRESSES_MAX - len(self.outer)
        inner = self._config.advertise
        if inner is None:
            inner = expand_wildcards(self.addresses(), lambda: self._hosts, count_max)
        return tuple(dict.fromkeys((*inner[:count_max], *self.outer)))

    async def announce(self) -> None:
        """Announce this node's addresses and free space now and whenever they change, until cancelled."""
        async with TaskGroup() as group:
            if self._follows_hosts():
                group.create_task(self._watch_hosts())
            if self._config.is_server:
                group.create_task(self._watch_disk())
            while True:
                await self.update()
                self.announced.set()
                await asyncio.sleep(self._timing.announce)

    async def _watch_disk(self) -> None:
        """Announce at once that the disk has run full or has space again, because the readiness of hosts follows it."""
        was_full = self._storage.store.full
        while True:
            await asyncio.sleep(_DISK_TICKS * self._timing.tick)
            if (is_full := await self._storage.is_full()) != was_full:
                was_full = is_full
                await self.update()

    def _follows_hosts(self) -> bool:
        """Whether the addresses to announce depend on this computer's network interfaces."""
        return self._config.advertise is None and has_wildcard(self.addresses())

    async def _watch_hosts(self) -> None:
        while True:
            await asyncio.sleep(min(_HOSTS_SECONDS, self._timing.announce))
            await self.follow_hosts()

    async def follow_hosts(self) -> None:
        """Look up this computer's addresses, and announce them if they have changed."""
        if await self._look_up_hosts():
            _log.info("the addresses of this node are now: %s", ", ".join(self.advertised()) or "none")
            await self.update()

    async def _look_up_hosts(self) -> bool:
        """Refresh this computer's addresses if they are needed, and return whether they have changed."""
        if not self._follows_hosts():
            return False
        # Listing the interfaces can take long on Windows, and on a host with hundreds of containers.
        hosts = await self._workers.run(Lane.PARALLEL, self._config.hosts)
        has_changed, self._hosts = hosts != self._hosts, hosts
        return has_changed

    async def update(self) -> None:
        """Announce any change of this node's addresses or free space to the others, once the network has admitted it.

        A failure is logged, and the announcement is tried again later.
        """
        if not self._members.admitted:
            return
        try:
            # The addresses are announced before the features, because an invite that is made now needs them.
            if await self.tell() is not None or self._owes_features:
                self._owes_features = True
                await self._tell_features()
                self._owes_features = False
        except CapsaError as error:
            _log.warning("this node's record could not be updated: %s", error.message)

    async def tell(self) -> Sync | None:
        """Gossip this node's record if it has changed, and return the gossip message; return None if it has not."""
        capacity = self._storage.capacity
        free, full = await self._storage.room()
        free -= free % max(1, capacity // _FREE_STEPS)
        async with self._telling:
            facts = (self.advertised(), free, full or free * 20 < capacity or self.is_leaving(), self.absence.until())
            if (said := (*facts, capacity, self._members.own_name)) == self._said:
                return None
            await self._look_for_swapped_node(facts[0])
            news = await self._announce(*facts)
            self._said = said
        return news

    async def _look_for_swapped_node(self, addresses: Sequence[str]) -> None:
        """If this node has newly got another node's address, look for that node at the addresses that this one had.

        Two nodes that have exchanged their addresses would otherwise only dial themselves.
        """
        members = self._members
        former = members.addresses(self._config.node)
        gained, lost = set(addresses).difference(former), [one for one in former if one not in addresses]
        if lost and any(not gained.isdisjoint(members.addresses(node)) for node in members.others()):
            await members.add_bootstrap_addresses(lost)
