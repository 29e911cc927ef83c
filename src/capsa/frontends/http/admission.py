"""The limit on a server's connections, and the queue in which new connections wait while it is reached."""

from __future__ import annotations

import asyncio
from abc import ABC, abstractmethod
from typing import Final

from capsa.frontends.http.slots import POLL_SECONDS, Client, Slots
from capsa.runtime import loop_time

CONNECTIONS_MAX: Final = 256
"""The maximum number of connections that one server serves at once, which protects the node's file descriptors."""
QUEUED_MAX: Final = 32
"""The maximum number of further connections that wait for their turn."""
QUEUED_SECONDS: Final = 20.0
"""How long a connection waits for its turn. A busy node needs seconds to find out that new downloads hang."""


class Newcomer(Client, ABC):
    """A new connection, which is either admitted or turned away."""

    @abstractmethod
    def admit(self) -> None:
        """Begin to serve the connection's requests."""

    @abstractmethod
    def turn_away(self) -> None:
        """Tell the client that the server is busy, and close the connection."""


class Admission:
    """Admits the connections of one server. A new one is turned away only if all others are making progress."""

    def __init__(self, count: int = CONNECTIONS_MAX) -> None:
        self._slots = Slots(count)
        self._queue: dict[Newcomer, float] = {}
        """The waiting connections with their deadlines, the oldest first."""
        self._timer: asyncio.TimerHandle | None = None

    def arrive(self, connection: Newcomer) -> None:
        """Admit a new connection, or let it wait for its turn."""
        self._queue[connection] = loop_time() + QUEUED_SECONDS
        self._advance()

    def leave(self, connection: Newcomer) -> None:
        """Forget a closed connection, and pass on its slot."""
        self._queue.pop(connection, None)
        self._slots.leave(connection)
        self._advance()

    def _advance(self) -> None:
        if self._timer is not None:
            self._timer.cancel()
            self._timer = None
        for connection, deadline in list(self._queue.items()):
            if self._slots.enter_at_once(connection):
                del self._queue[connection]
                connection.admit()
            elif deadline <= loop_time() or len(self._queue) > QUEUED_MAX:
                # The oldest is turned away, so that a burst of connections cannot shut out a client that comes later.
                del self._queue[connection]
                connection.turn_away()
            else:
                self._timer = asyncio.get_running_loop().call_later(POLL_SECONDS, self._advance)
                return
