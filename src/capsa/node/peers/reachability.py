"""Find out whether others can connect to this node, by asking members to try, and do the same for them."""

from __future__ import annotations

import asyncio
from typing import Final

from capsa.core.ids import NodeId
from capsa.core.messages import DialBack, DialledBack
from capsa.errors import CapsaError
from capsa.net.dial_back import dial_back_addresses, is_public_address, reveals_peer_host
from capsa.net.pool import Pool
from capsa.net.rpc import Answer
from capsa.net.session import Session
from capsa.node.context import Component, NodeContext
from capsa.node.members.membership import Members
from capsa.node.peers.links import is_inbound
from capsa.runtime import concurrently, wait_at_most
from capsa.suppression import log_suppressed

ASK_AGAIN_SECONDS: Final = 1800.0
ASKED_MAX: Final = 3
"""The maximum number of peers that are asked to dial back before this node is considered unreachable."""
DIAL_SECONDS: Final = 5.0
"""The timeout for dialling back a peer that wants to test whether it is reachable."""
_FIRST_TICKS: Final = 5
"""The initial backoff between inconclusive reachability tests, in ticks. It doubles before each wait."""
_AT_ONCE_MAX: Final = 8

_YES, _NO, _UNKNOWN = "yes", "no", "unknown"


class Reachability(Component):
    """Tests whether this node accepts incoming connections by asking peers to dial back, and dials back for them."""

    def __init__(self, context: NodeContext, pool: Pool, members: Members) -> None:
        super().__init__(context)
        self._pool = pool
        self._members = members
        self._found = _UNKNOWN
        self._askers: set[NodeId] = set()
        self._moved = asyncio.Event()

    def state(self) -> str:
        """Return whether others can dial this node: yes, no or unknown."""
        return self._found if self._config.dialable else _NO

    def opened(self, session: Session) -> None:
        """Mark this node as reachable if a member has opened a new session by dialling it directly."""
        if session.peer.admitted and is_inbound(session):
            self._found = _YES

    def moved(self) -> None:
        """Reset the reachability to unknown and test it again, because this computer has changed networks."""
        self._found = _UNKNOWN
        self._moved.set()

    async def run(self) -> None:
        """Test reachability periodically while there is no inbound session, until cancelled."""
        first = _FIRST_TICKS * self._timing.tick
        pause = first
        while self._config.serving and self._config.dialable:
            if not any(map(is_inbound, self._pool.sessions.values())):
                self._found = await self._ask() or self._found
            pause = min(2 * pause, ASK_AGAIN_SECONDS) if self._found == _UNKNOWN else ASK_AGAIN_SECONDS
            if await wait_at_most(pause, self._moved):
                self._moved.clear()
                pause = first

    async def _ask(self) -> str:
        """Ask peers to dial back; return "yes" or "no" for reachability, or an empty string if inconclusive."""
        able = [session for session in self._pool.sessions.values() if _can_tell(session)]
        outside = [session for session in able if is_public_address(session.remote)]
        found = ""
        for session in sorted(outside or able, key=lambda each: each.peer.node)[:ASKED_MAX]:
            try:
                reply = await session.call(DialBack(), timeout=DIAL_SECONDS + self._timing.ask)
            except CapsaError as error:
                log_suppressed(error, reason="Reachability stays unknown unless another peer dials back.")
                continue
            if reply.body.works is not None:
                found = _YES if reply.body.works else _NO
            if found == _YES:
                break
        return found

    async def answer(self, session: Session, message: DialBack, payload: memoryview) -> Answer:
        """Dial a peer back at the host that it connected from; reply whether that worked, or None if inconclusive."""
        node = session.peer.node
        addresses = () if session.dialled else dial_back_addresses(session.remote, self._members.addresses(node))
        if not addresses or node in self._askers or len(self._askers) >= _AT_ONCE_MAX:
            return DialledBack(None), ()
        self._askers.add(node)
        try:
            answers = await concurrently(self._answers(address, node) for address in addresses)
        finally:
            self._askers.discard(node)
        if any(answers):
            return DialledBack(True), ()
        return DialledBack(False if any(map(reveals_peer_host, addresses)) else None), ()

    async def _answers(self, address: str, node: NodeId) -> bool:
        try:
            async with asyncio.timeout(DIAL_SECONDS):
                await self._pool.check(address, expect=node)
        except (CapsaError, TimeoutError) as error:
            log_suppressed(error, reason="The result says that the node does not answer at this address.")
            return False
        return True


def _can_tell(session: Session) -> bool:
    return session.dialled and reveals_peer_host(session.remote)
