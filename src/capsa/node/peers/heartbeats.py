"""Notice within seconds that another server of the cluster has fallen silent (`capsa.core.peers.heartbeats`).

Requests then pass that server over until it is heard again (`capsa.node.peers.disks`). Nothing else follows from this
evidence: the slower failure detector decides when a session ends, and when copies count as offline.
"""

from __future__ import annotations

import asyncio
import math
from collections.abc import Callable, Set

from capsa.core.ids import NodeId
from capsa.core.messages import Ping
from capsa.core.peers.heartbeats import Pulse, take_pulse
from capsa.errors import CapsaError
from capsa.net.pool import Pool
from capsa.net.session import Session
from capsa.node.peers.disks import PeerDisks
from capsa.node.peers.links import Links
from capsa.node.settings import Timing
from capsa.runtime import TaskGroup
from capsa.suppression import suppress_and_log


class Heartbeats:
    """Exchanges heartbeats with the other servers of the cluster, and reports those that are silent."""

    def __init__(
        self, pool: Pool, links: Links, disks: PeerDisks, timing: Timing, servers: Callable[[], Set[NodeId]]
    ) -> None:
        """`servers` returns the other servers of this node's cluster."""
        self._pool = pool
        self._links = links
        self._disks = disks
        self._timing = timing
        self._servers = servers
        self._pulses: dict[NodeId, Pulse] = {}

    def on_connected(self, session: Session) -> None:
        """Count a new session as a sign of life."""
        self._pulses.pop(session.peer.node, None)
        self._disks.note_silent(self._disks.silent - {session.peer.node})

    async def run(self) -> None:
        """Look at the session with each server at every tick, until cancelled."""
        patience_ticks = math.ceil(self._timing.hedge / self._timing.tick)
        async with TaskGroup() as group:
            while True:
                await asyncio.sleep(self._timing.tick)
                self._pulses = {node: self._take_pulse(node, group) for node in sorted(self._servers())}
                self._disks.note_silent(
                    {node for node, pulse in self._pulses.items() if pulse.is_silent(patience_ticks=patience_ticks)}
                )

    def _take_pulse(self, node: NodeId, group: TaskGroup) -> Pulse:
        before = self._pulses.get(node, Pulse())
        session = self._pool.sessions.get(node)
        if session is None:
            # A large network closes idle sessions. Otherwise the failure detector is dialling the server.
            return Pulse() if self._links.is_in_contact(node) else Pulse(quiet_ticks=before.quiet_ticks + 1)
        pulse = take_pulse(before, received_size=session.channel.moved_in(), sent_size=session.channel.moved_out())
        if pulse.needs_ping:
            group.create_task(self._ping(session))
        return pulse

    async def _ping(self, session: Session) -> None:
        with suppress_and_log(CapsaError, reason="The server counts as silent unless other bytes arrive."):
            await session.call(Ping(0), timeout=self._timing.ask)
