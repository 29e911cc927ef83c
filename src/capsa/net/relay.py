"""Pass on connections between two members that cannot connect to each other (capsa.core.peers.relays).

The relay cannot read them. It keeps at most `PIECES_MAX` pieces for each direction; a piece is answered once the other
end has read it, so that a slow reader slows down the sender, and fills no memory here.
"""

from __future__ import annotations

import asyncio
from collections import Counter
from collections.abc import Callable, Mapping
from typing import Final
from weakref import WeakKeyDictionary

from capsa.core.ids import NodeId
from capsa.core.members.features import RELAYED
from capsa.core.messages import Pong
from capsa.core.peers.relays import (
    PIECE_SIZE_MAX,
    PIECES_MAX,
    EndRelayed,
    OfferRelayed,
    OpenRelayed,
    Relayed,
    is_relayed,
)
from capsa.errors import BusyError, CapsaError, NotFoundError, ProtocolError, RefusedError, UnreachableError
from capsa.net.relayed import PIECE_SECONDS, Spawn, tell_end
from capsa.net.rpc import HANDLERS_MAX, Answer
from capsa.net.session import Session

OFFER_SECONDS: Final = 5.0
PASSED_AT_ONCE: Final = HANDLERS_MAX // 2
"""Pieces that one node is given at once: it answers other requests beside them, even if it cannot read any."""


class _Passed:
    """A connection that is passed on: the sessions with its two ends, and the pieces that came from each."""

    def __init__(self, opener: Session, target: Session) -> None:
        self.ends = (opener, target)
        self.waiting = Counter[Session]()

    def other(self, end: Session) -> Session:
        return self.ends[1] if end is self.ends[0] else self.ends[0]


class Relay:
    """Passes on at most `limit` connections at once, half of them for one node; `sessions` are those with members."""

    def __init__(self, sessions: Callable[[], Mapping[NodeId, Session]], *, limit: int, spawn: Spawn) -> None:
        self._sessions = sessions
        self._limit = limit
        self._spawn = spawn
        self._passed: dict[bytes, _Passed] = {}
        self._turns = WeakKeyDictionary[Session, asyncio.Semaphore]()

    def __len__(self) -> int:
        return len(self._passed)

    async def open(self, session: Session, message: OpenRelayed, payload: memoryview) -> Answer:
        """Connect a member to another one, both of which have a session with this node that no other passes on."""
        number = message.connection
        target = self._sessions().get(NodeId(message.target))
        if not self._limit or is_relayed(session.remote) or number in self._passed:
            raise RefusedError("This node does not relay the connection.")
        if target is None or target is session or target.closed or is_relayed(target.remote):
            raise UnreachableError("This node is not connected to that one.")
        if target.hello is None or RELAYED not in target.hello.features:
            raise UnreachableError("That node accepts no relayed connections.", "Update capsa there.")
        opened = sum(passed.ends[0] is session for passed in self._passed.values())
        if len(self._passed) >= self._limit or opened >= max(1, self._limit // 2):
            raise BusyError("This node has reached its limit of relayed connections.")
        self._passed[number] = _Passed(session, target)
        try:
            await target.call(OfferRelayed(number, session.peer.node), timeout=OFFER_SECONDS)
        except BaseException:
            self._end(number, tell=(target,))
            raise
        if number not in self._passed:
            raise UnreachableError("The relayed connection ended at once.")
        return Pong(), ()

    def holds(self, session: Session, number: bytes) -> bool:
        """Whether this node passes on the connection of this number for that session."""
        passed = self._passed.get(number)
        return passed is not None and session in passed.ends

    async def pass_on(self, session: Session, message: Relayed, payload: memoryview) -> Answer:
        """Pass on bytes, and answer when they were read."""
        number = message.connection
        if not self.holds(session, number):
            raise NotFoundError("The relayed connection is over.")
        passed = self._passed[number]
        if passed.waiting[session] >= PIECES_MAX or len(payload) > PIECE_SIZE_MAX:
            self._end(number, tell=passed.ends)
            raise ProtocolError("More came for a relayed connection than may wait.")
        passed.waiting[session] += 1
        other = passed.other(session)
        try:
            async with self._turns.setdefault(other, asyncio.Semaphore(PASSED_AT_ONCE)):
                await other.call(message, (payload,), timeout=PIECE_SECONDS, while_moving=True)
        except CapsaError:
            self._end(number, tell=passed.ends)
            raise
        finally:
            passed.waiting[session] -= 1
        return Pong(), ()

    def ended(self, session: Session, message: EndRelayed) -> None:
        """One end ended a connection: tell the other."""
        if self.holds(session, message.connection):
            self._end(message.connection, tell=(self._passed[message.connection].other(session),))

    def closed(self, session: Session) -> None:
        """A session ended, and with it the connections that it carried."""
        for number in [number for number, passed in self._passed.items() if session in passed.ends]:
            self._end(number, tell=(self._passed[number].other(session),))

    def _end(self, number: bytes, tell: tuple[Session, ...]) -> None:
        if self._passed.pop(number, None) is not None:
            for session in tell:
                self._spawn(tell_end(session, number))
