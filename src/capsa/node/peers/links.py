"""Sessions with other members: reuse or open them, avoid slow nodes, and tell which nodes can be reached."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Container, Sequence

from capsa.core.ids import NodeId, OwnerId
from capsa.core.messages import Message, Request
from capsa.core.peers.failure_detector import NodeState
from capsa.core.peers.relays import is_relayed
from capsa.errors import CapsaError, DeadlineError
from capsa.net.pool import Pool
from capsa.net.session import Session
from capsa.node.members.membership import Members
from capsa.node.settings import Timing
from capsa.runtime import TaskGroup, loop_time
from capsa.suppression import suppress_and_log

DISTRUST_SECONDS = 60.0
"""How long a node that gave wrong bytes, or no answer, is asked last."""
_LOOK_AGAIN_SECONDS = 0.5


class Links:
    """Provides sessions to other nodes by node id, dialling when needed, and tracks which nodes are reachable."""

    def __init__(
        self, pool: Pool, members: Members, timing: Timing, relayed: Callable[[NodeId], Sequence[str]] = lambda node: ()
    ) -> None:
        """Wrap a connection pool. `relayed` returns a node's addresses through relays, which are dialled last."""
        self._pool = pool
        self._timing = timing
        self._members = members
        self._relayed = relayed
        self._distrusted: dict[NodeId, float] = {}
        self._reachable: tuple[float, set[NodeId]] = (float("-inf"), set())
        self._records: object = None
        """The node records from which the cached set of reachable nodes was computed."""
        self._to_redial = asyncio.Queue[NodeId]()

    async def run(self) -> None:
        """Redial the nodes whose sessions `renew` has closed, until cancelled."""
        async with TaskGroup() as group:
            while True:
                group.create_task(self._redial(await self._to_redial.get()))

    async def _redial(self, node: NodeId) -> None:
        with suppress_and_log(CapsaError, reason="The prober dials the node again later."):
            await self.session(node)

    async def session(self, node: NodeId) -> Session:
        """Return the session with a node, dialled if need be.

        Raises `UnreachableError`; `DeadlineError` when this takes longer than two small requests may: a node names
        up to 16 addresses, and each of them may be silent. Dialling goes on then, for the next caller.
        """
        if (current := self._pool.current(node)) is not None:
            return current
        patience = 2 * self._timing.ask
        try:
            async with asyncio.timeout(patience):
                return await self._pool.session(node, (*self._members.addresses(node), *self._relayed(node)))
        except TimeoutError:
            raise DeadlineError(f"The node was not reached within {patience:g} seconds.") from None

    async def ask[R: Message](self, node: NodeId, request: Request[R]) -> R:
        """Send a small request to a node and return its reply; raises as `session` and `Session.call`."""
        session = await self.session(node)
        return (await session.call(request, timeout=self._timing.ask)).body

    def connected(self) -> list[NodeId]:
        """Return the nodes with an open session, by id."""
        return sorted(self._pool.sessions)

    def is_in_contact(self, node: NodeId) -> bool:
        """Whether a node is connected or, in a large network, was connected and is probed without a session."""
        return node in self._pool.sessions or self._members.table.is_probed(node)

    def within_reach(self) -> list[NodeId]:
        """Return the nodes to ask, by id: those connected; in a large network also those that can be dialled."""
        if not self._members.table.probing:
            return self.connected()
        return sorted({*self._pool.sessions, *self.reachable()})

    def reachable(self) -> set[NodeId]:
        """Return the nodes that are not gone, and have a session or may answer a dial; cached until `changed`."""
        now, records = loop_time(), self._members.records_by_node()
        if records is not self._records or now - self._reachable[0] > _LOOK_AGAIN_SECONDS:
            open_now = set(self._pool.sessions)
            listed = (view for view in self._members.table.view(now) if view.record is not None)
            found = {
                view.node
                for view in listed
                if view.state is not NodeState.GONE
                and (view.node in open_now or (view.record and view.record.addresses))
            }
            self._reachable, self._records = (now, found), records
        return self._reachable[1]

    def changed(self) -> None:
        """Invalidate the cache of reachable nodes and wake the periodic jobs, after sessions or membership changed."""
        self._members.ticks.note_change()
        self._reachable = (float("-inf"), set())

    def silent(self, node: NodeId) -> None:
        """End a relayed session with a node that did not answer: another relay may do better."""
        session = self._pool.sessions.get(node)
        if session is not None and is_relayed(session.remote):
            session.abort()

    def renew(self, owners: Container[OwnerId]) -> None:
        """Reconnect to the given owners' nodes once idle, which makes them retry uploads that this node had refused."""
        for node, session in list(self._pool.sessions.items()):
            if self._members.roster.owner_of(node) in owners:
                session.retire()
                # This node dials again, because the peer may be unable to, and would then count this node as offline.
                if session.dialled:
                    self._to_redial.put_nowait(node)

    def distrust(self, node: NodeId) -> None:
        """Rank a node last for downloads for a while, because it sent wrong bytes or did not answer."""
        self._distrusted[node] = loop_time() + DISTRUST_SECONDS

    def distrusted(self, node: NodeId) -> bool:
        """Whether the node gave wrong bytes, or no answer, lately."""
        return self._distrusted.get(node, 0.0) > loop_time()


def supports(session: Session, feature: str) -> bool:
    """Whether the other side named a feature in its hello."""
    return session.hello is not None and feature in session.hello.features


def is_inbound(session: Session) -> bool:
    """Whether the other side dialled this node directly."""
    return not session.dialled and not is_relayed(session.remote)
