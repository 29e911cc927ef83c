"""Carry out what the failure detector asks for: ping, probe for others, and close sessions that are not needed.

`capsa.core.peers.failure_detector` decides whom, and what follows from the answers.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Callable
from typing import Final

from capsa.core.ids import NodeId
from capsa.core.peers.failure_detector import NodeState
from capsa.core.peers.probes import Ask
from capsa.core.peers.relays import is_relayed
from capsa.core.peers.rumours import (
    ProbedFor,
    ProbeFor,
    ProbePing,
    ProbePong,
    Rumour,
    Stopping,
    is_genuine,
    is_proven_alive,
    prove_alive,
)
from capsa.errors import BusyError, CapsaError, DeadlineError, NotFoundError
from capsa.net.pool import Pool
from capsa.net.rpc import Answer
from capsa.net.session import Session
from capsa.node.context import Component, NodeContext
from capsa.node.members.membership import Members
from capsa.node.peers.links import Links, is_inbound
from capsa.runtime import TaskGroup, concurrently, loop_time
from capsa.suppression import log_suppressed, suppress_and_log

NONCE_SIZE: Final = 16
IDLE_MAX: Final = 32
"""The number of idle sessions that stay open in a large network. Other nodes are redialled when needed."""
IDLE_SECONDS: Final = 10.0
"""The time without traffic after which a session is idle. If a session ends sooner, its peer may have failed."""
INBOUND_SESSIONS_MAX: Final = 1024
"""The number of sessions up to which idle inbound ones stay open, because their peers may be behind NAT."""
INDIRECT_PROBES_MAX: Final = 8
"""The maximum number of concurrent indirect probes that this node makes on behalf of other nodes."""
_GOODBYE_SECONDS: Final = 0.5
"""How long a stopping node waits for the other nodes to acknowledge that."""

_log = logging.getLogger(__name__)


class Prober(Component):
    """Counts every message as a sign of life, and pings the nodes that are silent."""

    def __init__(self, context: NodeContext, pool: Pool, members: Members, links: Links) -> None:
        super().__init__(context)
        self._pool = pool
        self._members = members
        self._links = links
        self._for_others: set[NodeId] = set()
        self._away: set[NodeId] = set()
        """Nodes that were gone, and are not connected since."""
        self._pinged = dict[Session, tuple[int, float]]()
        """The sessions with an unanswered ping, each with its received bytes and the time when the ping was sent."""
        self._timed_out = set[NodeId]()
        """Nodes whose last session ended while they were silent."""
        self._stopping = set[Session]()
        """The open sessions whose peers have said that they are stopping."""
        self.tried: set[NodeId] = set()
        """Nodes that were asked whether they are there, or connected, since this one started."""

    # --- what happens to sessions

    def is_back(self, session: Session) -> bool:
        """Whether a new session means that a node is back, and does not only replace one that ended idle."""
        node = session.peer.node
        back = node in self._away or not self._members.table.is_probed(node)
        self._away.discard(node)
        return back

    def opened(self, session: Session) -> None:
        """Note that a session with a member opened."""
        self.heard(session)
        self._timed_out.discard(session.peer.node)
        self.tried.add(session.peer.node)
        self._members.table.allow_probing(session.peer.node)

    def closed(self, session: Session) -> None:
        """Report a closed session to the failure detector, unless it was closed on purpose or for being idle."""
        node = session.peer.node
        if node not in self._pool.sessions and self._is_silent(session):
            self._timed_out.add(node)
        self._pinged.pop(session, None)
        expected = session.retiring or loop_time() - session.used_at > IDLE_SECONDS
        if node not in self._pool.sessions and session in self._stopping:
            self._members.table.stopped(node, loop_time())
        elif node not in self._pool.sessions and not (expected and self._members.table.is_probed(node)):
            self._members.table.lost(node, loop_time())
        self._stopping.discard(session)

    def heard(self, session: Session) -> None:
        """Note that a message came from a peer."""
        if self._members.roster.owner_of(session.peer.node) is not None:
            self._members.table.heard(session.peer.node, loop_time())

    def fallen_silent(self, seconds: float) -> set[NodeId]:
        """Return the nodes that were last heard within `seconds`, and then fell silent without closing the session."""
        silent = self._timed_out | {node for node, session in self._pool.sessions.items() if self._is_silent(session)}
        views = self._members.table.view(loop_time()) if silent else ()
        return silent & {view.node for view in views if view.seen_age_s is not None and view.seen_age_s < seconds}

    def _is_silent(self, session: Session) -> bool:
        """Whether nothing has arrived on a session since a ping that is overdue."""
        received, pinged_at = self._pinged.get(session, (None, 0.0))
        return received == session.channel.moved_in() and loop_time() - pinged_at >= self._timing.hedge

    # --- asking

    async def run(self, group: TaskGroup, each_time: Callable[[], None]) -> None:
        """Advance the failure detector at each tick, and send the pings that it requests, until cancelled.

        The pings run as tasks in `group`. `each_time` is called after every tick.
        """
        self._tick(group, each_time)
        # Two nodes that were started together would otherwise tick together, and each would ping the other.
        await asyncio.sleep(self._timing.tick * (1 + self._config.node[0]) / 256)
        while True:
            self._tick(group, each_time)
            await self._members.ticks.wait(self._members.table.next_deadline(loop_time()))

    def _tick(self, group: TaskGroup, each_time: Callable[[], None]) -> None:
        self._hear_transfers()
        step = self._members.table.tick(loop_time(), self._pool.sessions)
        for event in step.events:
            _log.debug("node %s is %s", event.node.hex()[:8], event.state)
            self._links.changed()
            if event.state is NodeState.GONE:
                self._away.add(event.node)
            if event.state is NodeState.GONE and event.node in self._pool.sessions:
                self._pool.sessions[event.node].abort(DeadlineError("The node has not answered for too long."))
        if self._members.admitted:
            for node in step.pings:
                group.create_task(self._ping(node))
            for ask in step.asks:
                for helper in ask.through:
                    group.create_task(self._ask(helper, ask))
            if self._members.table.probing:
                self._close_idle()
        each_time()

    def _hear_transfers(self) -> None:
        """Count any bytes from a pinged node as a sign of life, because its answer may wait behind bulk data.

        A node that only sends bulk data is still pinged, and so it knows that this node is alive too.
        """
        for session, (received, _) in list(self._pinged.items()):
            if session.channel.moved_in() > received:
                del self._pinged[session]
                self.heard(session)

    async def _ping(self, node: NodeId) -> None:
        try:
            session = await self._links.session(node)
            if not session.closed:
                self._pinged.setdefault(session, (session.channel.moved_in(), loop_time()))
            await self._ping_session(session)
            self._pinged.pop(session, None)
        except CapsaError as error:
            _log.debug("node %s does not answer: %s", node.hex()[:8], error.message)
            self._members.table.missed(node)
            self._links.silent(node)
        finally:
            if node not in self.tried:
                self.tried.add(node)
                self._members.ticks.note_change()

    async def _ping_session(self, session: Session, nonce: bytes = b"") -> bytes:
        """Ping a peer, and return its signature of `nonce`, or empty bytes."""
        node, timeout = session.peer.node, self._timing.ask
        reply = await session.call(ProbePing(self._members.table.rumours(node), nonce), timeout=timeout)
        self.heard(session)
        self._take(reply.body.rumours)
        return reply.body.proof

    async def _ask(self, helper: NodeId, ask: Ask) -> None:
        """Ask another node to probe one that did not answer this one."""
        nonce = self._entropy.take(NONCE_SIZE)
        try:
            reply = await self._links.ask(helper, ProbeFor(ask.target, nonce))
        except CapsaError as error:
            _log.debug("node %s did not probe another one: %s", helper.hex()[:8], error.message)
            return
        there = reply.reached and is_proven_alive(ask.target, self._config.network, nonce, reply.proof)
        self._members.table.helped(ask.target, reached=there)

    async def say_goodbye(self) -> None:
        """Tell the connected nodes that this node is stopping."""

        async def tell(session: Session) -> None:
            with suppress_and_log(CapsaError, reason="That node notices by itself that this node is gone."):
                await session.call(Stopping(), timeout=_GOODBYE_SECONDS)

        await concurrently(map(tell, list(self._pool.sessions.values())))

    # --- answering

    async def note_stopping(self, session: Session, message: Stopping, payload: memoryview) -> Answer:
        """Remember that a peer is stopping. It still answers, and so counts as gone only when its session ends."""
        if not session.closed:
            self._stopping.add(session)
        return ProbePong(), ()

    async def answer(self, session: Session, message: ProbePing, payload: memoryview) -> Answer:
        """Answer a ping with rumours about other nodes' liveness, and with a signature if it contains a nonce."""
        self._take(message.rumours)
        proof = b""
        if len(message.nonce) == NONCE_SIZE:
            proof = prove_alive(self._config.device, self._config.network, message.nonce)
        return ProbePong(self._members.table.rumours(session.peer.node), proof), ()

    async def probe_for(self, session: Session, message: ProbeFor, payload: memoryview) -> Answer:
        """Ping a node on behalf of a peer that could not reach it, and report the result."""
        target = NodeId(message.target)
        if target == self._config.node or self._members.roster.owner_of(target) is None:
            raise NotFoundError("That is no member's node that this one could ask.")
        if target in self._for_others or len(self._for_others) >= INDIRECT_PROBES_MAX:
            raise BusyError("This node probes too many others already.")
        self._for_others.add(target)
        try:
            proof = await self._ping_session(await self._links.session(target), message.nonce)
        except CapsaError as error:
            log_suppressed(error, reason="The reply says that the node did not answer the ping.")
            return ProbedFor(False), ()
        finally:
            self._for_others.discard(target)
        return ProbedFor(True, proof), ()

    def _take(self, rumours: tuple[Rumour, ...]) -> None:
        """Pass new, correctly signed liveness rumours to the failure detector. Known rumours are not verified again."""
        table, roster = self._members.table, self._members.roster
        said = [rumour for rumour in table.news(rumours) if roster.owner_of(NodeId(rumour.by)) is not None]
        table.take([rumour for rumour in said if is_genuine(self._config.network, rumour)], loop_time())

    # --- sessions

    def keeps(self, node: NodeId) -> bool:
        """Whether the idle session with a node stays open in any case: one side may be unable to dial again."""
        session = self._pool.sessions.get(node)
        inbound = session is not None and not session.dialled
        return not self._config.dialable or (inbound and len(self._pool.sessions) <= INBOUND_SESSIONS_MAX)

    def _close_idle(self) -> None:
        """Close the longest idle sessions beyond `IDLE_MAX`, provided that either side could reopen them.

        The side that dialled closes, if others can dial it, too. A node behind a router keeps its sessions, since
        others need them.
        """
        sessions = self._pool.sessions.values()
        if not self._config.dialable or not any(is_inbound(session) for session in sessions):
            return
        idle = [session for session in sessions if self._is_idle(session)]
        for session in sorted(idle, key=lambda one: one.used_at)[: max(0, len(idle) - IDLE_MAX)]:
            session.retire()

    def _is_idle(self, session: Session) -> bool:
        dialled = session.dialled and not is_relayed(session.remote)
        unused = session.idle and not session.retiring and loop_time() - session.used_at > IDLE_SECONDS
        return dialled and unused and self._members.table.is_probed(session.peer.node)
