"""Compare this node's clock with those of other members, so that a wrong clock cannot cause premature deletions."""

from __future__ import annotations

import math
from collections.abc import Callable
from typing import Final

from msgspec import Struct

from capsa.core.ids import NodeId, OwnerId
from capsa.core.messages import Hello
from capsa.core.store.collection import (
    FRESH_SECONDS,
    SKEW_SECONDS_MAX,
    Allowance,
    Observation,
    compute_allowance,
    compute_clock_lead,
    is_confirmed_by_majority,
)
from capsa.errors import CapsaError
from capsa.net.session import Session
from capsa.node.context import Component, NodeContext
from capsa.node.members.membership import Members
from capsa.node.peers.disks import PeerDisks
from capsa.node.peers.links import Links
from capsa.runtime import concurrently, loop_time
from capsa.suppression import log_suppressed

_ASKED_MAX: Final = 64
"""The maximum number of nodes asked for their time in one round. Answers from three owners are enough."""
_RECHECK_SECONDS: Final = 60.0
"""How often the clocks are read again for commits while the local clock seems to be ahead."""


class _ClockReading(Struct, frozen=True):
    """A peer's wall clock time, and the local monotonic time of the reading, which also reveals local clock jumps."""

    clock: float
    at: float


class Clocks(Component):
    """Tracks the clock times that peers report, to decide whether the local clock is safe for garbage collection."""

    def __init__(
        self,
        context: NodeContext,
        members: Members,
        links: Links,
        disks: PeerDisks,
        greet: Callable[[Session], Hello],
        other_servers: Callable[[], set[NodeId]],
    ) -> None:
        super().__init__(context)
        self._members = members
        self._links = links
        self._disks = disks
        self._greet = greet
        self._other_servers = other_servers
        self._readings: dict[NodeId, _ClockReading] = {}
        self._recheck_at = -math.inf

    def on_connected(self, session: Session) -> None:
        """Note the clock in the hello of a new session."""
        if session.hello is not None and session.peer.admitted:
            self._note(session.peer.node, session.hello)

    def _note(self, node: NodeId, hello: Hello) -> None:
        """Record a peer's clock, unless it is infinite or NaN, which would let that peer decide every comparison."""
        if math.isfinite(hello.clock):
            self._readings[node] = _ClockReading(hello.clock, loop_time())

    def ahead(self) -> list[float]:
        """Return by how many seconds each node's clock is ahead of ours, by its last hello."""
        return [one.ahead_seconds for one in self._observations(self._clock.now()).values()]

    def _observations(self, now: float) -> dict[NodeId, Observation]:
        passed = loop_time()
        self._readings = {node: reading for node, reading in self._readings.items() if self._owner_of(node) is not None}
        return {
            node: Observation(owner, reading.clock + (passed - reading.at) - now, passed - reading.at)
            for node, reading in self._readings.items()
            if (owner := self._owner_of(node)) is not None
        }

    async def ask(self) -> None:
        """Greet the connected servers and other owners' nodes once more, so that their clocks are freshly known."""
        connected = [*self._links.connected()]
        nodes = [node for node in connected if self._is_others(node)]
        servers = sorted(self._other_servers().intersection(connected))
        await concurrently(map(self._ask, [*nodes[:_ASKED_MAX], *servers]))

    async def find_lead(self) -> int:
        """Return by how many seconds the local clock is ahead of most connected nodes, including the owner's own."""
        if self._lead() and loop_time() >= self._recheck_at:
            # The other clocks may have been corrected since they were read, or this computer may have been asleep.
            self._recheck_at = loop_time() + _RECHECK_SECONDS
            await concurrently(map(self._ask, [*self._links.connected()][:_ASKED_MAX]))
        return self._lead()

    def _lead(self) -> int:
        offset = loop_time() - self._clock.now()
        readings = (self._readings.get(node) for node in self._links.connected() if self._owner_of(node) is not None)
        return compute_clock_lead([one.clock - one.at + offset for one in readings if one])

    async def _ask(self, node: NodeId) -> None:
        try:
            async with self._disks.waiting_for(node, unless=lambda: True, needs_disk=False):
                session = await self._links.session(node)
                reply = await session.call(self._greet(session), timeout=self._timing.ask)
        except CapsaError as error:
            log_suppressed(error, reason="A node that does not answer gives no new reading of its clock.")
            return
        self._note(node, reply.body)

    def allowance(self, now: float) -> Allowance:
        """Return what garbage collection may delete, given how well other owners confirm the local time `now`.

        Owners all of whose nodes were absent for long are not waited for: in a network of three others, one of which
        is gone for good, the other two decide.
        """
        absent = self._members.table.absent()
        there = {self._owner_of(node) for node in self._members.others() if node not in absent}
        observations = [one for one in self._observations(now).values() if one.owner != self._config.owner]
        return compute_allowance(observations, owners=len(there - {None, self._config.owner}))

    def has_other_servers(self) -> bool:
        """Whether the owner has a cluster, whose servers can confirm this computer's clock."""
        return bool(self._other_servers())

    def is_confirmed_by_servers(self, now: float) -> bool:
        """Whether a majority of the owner's servers, counting this computer, agree with the local time `now`.

        Call `ask` first, because only fresh readings count. The result is false without other servers.
        """
        servers = self._other_servers()
        observations = (one for node, one in self._observations(now).items() if node in servers)
        return is_confirmed_by_majority(observations, others=len(servers))

    def spread(self, now: float) -> tuple[float, float]:
        """Return by how many seconds at most the other clocks that agree with `now` are behind it, and ahead of it."""
        fresh = (one.ahead_seconds for one in self._observations(now).values() if one.age_seconds <= FRESH_SECONDS)
        agreeing = [0.0, *(seconds for seconds in fresh if abs(seconds) <= SKEW_SECONDS_MAX)]
        return -min(agreeing), max(agreeing)

    def _is_others(self, node: NodeId) -> bool:
        return self._owner_of(node) not in (None, self._config.owner)

    def _owner_of(self, node: NodeId) -> OwnerId | None:
        return self._members.roster.owner_of(node)
