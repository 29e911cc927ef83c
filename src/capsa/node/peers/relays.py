"""Reach nodes that cannot be dialled through members that can, and pass on connections of others."""

from __future__ import annotations

from collections.abc import Callable, Coroutine, Mapping
from typing import Any, Final

from capsa.core.ids import NodeId
from capsa.core.members.features import RELAY
from capsa.core.messages import Message, Pong
from capsa.core.peers.relays import (
    EndRelayed,
    OfferRelayed,
    OpenRelayed,
    RelayAddress,
    Relayed,
    choose_relays,
    is_relayed,
)
from capsa.errors import CapsaError
from capsa.net.pool import Pool
from capsa.net.relay import Relay
from capsa.net.relayed import RelayedTransport
from capsa.net.rpc import Answer
from capsa.net.session import Handlers, Session
from capsa.node.peers.links import supports
from capsa.runtime import Entropy, TaskOwner, loop_time
from capsa.suppression import suppress_and_log

FAILURES_MAX: Final = 4096
"""The maximum number of failed (relay, node) pairs that are remembered. Departed nodes would pile up otherwise."""


class Relays(TaskOwner):
    """Manages relayed connections: those of this node, and those that it forwards between other nodes."""

    def __init__(self, here: NodeId, *, limit: int, pool: Callable[[], Pool], entropy: Entropy) -> None:
        """Set up relaying for the local node `here`.

        `limit` is the maximum number of connections relayed for others, and `pool` returns the node's connection pool.
        """
        self._here = here
        self._pool = pool
        self._failed_at: dict[RelayAddress, float] = {}
        self.transport = RelayedTransport(
            here, self._sessions, entropy=entropy, spawn=self._spawn, on_failed=self._note_failure
        )
        self._relay = Relay(self._sessions, limit=limit, spawn=self._spawn)
        self._handlers: Handlers = {
            OpenRelayed: self._relay.open,
            OfferRelayed: self.transport.offered,
            Relayed: self._take,
            EndRelayed: self._end,
        }

    def __len__(self) -> int:
        """Return how many connections of others are passed on now."""
        return len(self._relay)

    @property
    def address(self) -> str:
        """Where the pool accepts relayed connections."""
        return str(RelayAddress(self._here, self._here))

    def addresses(self, node: NodeId) -> tuple[str, ...]:
        """Return where to dial a node through members that pass on connections."""
        able = [
            relay
            for relay, session in self._sessions().items()
            if supports(session, RELAY) and not is_relayed(session.remote)
        ]
        return tuple(map(str, choose_relays(self._here, node, able, self._failed_at)))

    async def answer(self, session: Session, message: Message, payload: memoryview) -> Answer:
        """Dispatch a peer's request to open, accept, use or end a relayed connection, and return the reply."""
        return await self._handlers[type(message)](session, message, payload)

    def closed(self, session: Session) -> None:
        """End what was relayed over a session that ended."""
        self._relay.closed(session)
        self.transport.closed(session)
        lost = session.dialled and not session.retiring and session.peer.node not in self._sessions()
        if lost and is_relayed(session.remote):
            self._spawn(self._replace(session.peer.node))

    async def _replace(self, node: NodeId) -> None:
        """Reconnect to a node through a relaying member, after a relayed connection to it was lost.

        Its direct addresses are skipped, because each may take seconds to time out.
        """
        if addresses := self.addresses(node):
            with suppress_and_log(CapsaError, reason="The prober dials the node again later."):
                await self._pool().session(node, addresses)

    def _sessions(self) -> Mapping[NodeId, Session]:
        return self._pool().sessions

    async def _take(self, session: Session, message: Relayed, payload: memoryview) -> Answer:
        ours = self.transport.holds(session, message.connection)
        return await (self.transport.take if ours else self._relay.pass_on)(session, message, payload)

    async def _end(self, session: Session, message: EndRelayed, payload: memoryview) -> Answer:
        self.transport.ended(session, message)
        self._relay.ended(session, message)
        return Pong(), ()

    def _note_failure(self, address: RelayAddress) -> None:
        # The entry is removed and inserted again, so that the dictionary stays ordered from oldest to newest.
        self._failed_at.pop(address, None)
        self._failed_at[address] = loop_time()
        if len(self._failed_at) > FAILURES_MAX:
            del self._failed_at[next(iter(self._failed_at))]

    def _spawn(self, work: Coroutine[Any, Any, None]) -> None:
        if self._tasks is None:
            # The node is stopping, so the coroutine is closed without being run.
            work.close()
        else:
            self._tasks.create_task(work)
