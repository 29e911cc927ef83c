"""Limits on what clients occupy at once, such as connections. At a limit, an idle or stalled client makes way.

Nothing is taken from a client while there is room, so that a paused video or download can continue hours later.
"""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Iterable
from contextlib import asynccontextmanager
from typing import Final

from msgspec import Struct
from starlette.types import Scope

CLIENT: Final = "capsa.client"
"""The ASGI scope entry with the `Client` that has sent a request."""
IDLE_SECONDS: Final = 0.25
"""How long an idle connection is safe from eviction, which gives its first or next request the time to arrive."""
STALLED_SECONDS: Final = 2.0
"""How long a transfer must have waited for its client before it can be evicted."""
POLL_SECONDS: Final = 0.1
"""How often a client that waits for a slot looks for one that it can evict."""


class Inactivity(Struct, frozen=True, order=True):
    """How a client keeps the server waiting. The greatest value is evicted first."""

    is_idle: bool
    """Whether no transfer is under way, so that the client only has to connect again."""
    seconds: float

    @property
    def is_evictable(self) -> bool:
        return self.seconds >= (IDLE_SECONDS if self.is_idle else STALLED_SECONDS)


class Client:
    """The other end of a connection. This base class is for requests without one, and is never evicted."""

    def inactivity(self) -> Inactivity | None:
        """Return how the client keeps the server waiting; None if it is the client that waits."""
        return None

    def evict(self) -> None:
        """Break the connection at once."""


def client_of(scope: Scope) -> Client:
    """Return the client that has sent a request."""
    return scope.get(CLIENT) or Client()


def evict_one[C: Client](clients: Iterable[C]) -> C | None:
    """Evict the client that is idle for longest, or else stalled for longest, and return it; None if all are active."""
    inactive = {client: found for client in clients if (found := client.inactivity()) and found.is_evictable}
    if not inactive:
        return None
    evicted = max(inactive, key=inactive.__getitem__)
    evicted.evict()
    return evicted


class Slots:
    """A fixed number of slots, each of which one client holds."""

    def __init__(self, count: int) -> None:
        self._count = count
        self._holders: set[Client] = set()

    def make_room(self) -> bool:
        """Free a slot by eviction if all are held, and return whether one is free."""
        if len(self._holders) >= self._count and (evicted := evict_one(self._holders)) is not None:
            self.leave(evicted)
        return len(self._holders) < self._count

    def enter_at_once(self, client: Client) -> bool:
        """Give a client a slot without waiting, and return whether that worked. If so, call `leave` later."""
        if has_room := self.make_room():
            self._holders.add(client)
        return has_room

    def leave(self, client: Client) -> None:
        """Free a client's slot, if it has one."""
        self._holders.discard(client)

    @asynccontextmanager
    async def holding(self, client: Client) -> AsyncIterator[None]:
        """Wait for a slot, and hold it within the context."""
        while not self.enter_at_once(client):  # noqa: ASYNC110 - no event tells that a holder has stalled
            await asyncio.sleep(POLL_SECONDS)
        try:
            yield
        finally:
            self.leave(client)
