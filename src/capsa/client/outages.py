"""Wait for another node whose connection fails during a command, so that the command continues when it is back."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Sequence
from typing import Final

from capsa.core.control.visits import ListOutages, Outages
from capsa.core.members.named_nodes import NamedNode
from capsa.errors import LostConnectionError, UnreachableError
from capsa.runtime import loop_time

OUTAGE_SECONDS: Final = 180
"""How long a command waits for a node, counted from the last time that the node was heard."""
_POLL_SECONDS: Final = 1.0
_WAITS_MAX: Final = 5
"""How many outages one request waits for. The node that comes and goes may not be the one that it needs."""


class OutageWaiter:
    """Repeats requests that no other node could serve, once a node that fell silent has returned.

    Only nodes that were heard during this command are awaited, so a node that is absent at the start causes no wait.
    """

    def __init__(self, ask: Callable[[ListOutages], Awaitable[Outages]]) -> None:
        self.on_wait: Callable[[Sequence[str]], None] | None = None
        """Gets the names of the nodes when a wait begins. While it is None, nothing is awaited or repeated.

        Servers leave it unset, because their clients expect a prompt answer.
        """
        self._ask = ask
        self._created_at = loop_time()
        self._lock = asyncio.Lock()
        self._waits = 0
        """The number of waits that have ended."""
        self._given_up = set[NamedNode]()
        """The nodes that the last wait has awaited in vain, although the local node still lists them."""

    async def repeat[T](
        self, request: Callable[[], Awaitable[T]], lacks_node: Callable[[T], bool] = lambda _: False
    ) -> T:
        """Return the result of an idempotent request, which is made again after each outage that has made it fail.

        The request has failed if it raises `UnreachableError`, or if `lacks_node` is true for its result.
        """
        for _ in range(_WAITS_MAX):
            waits = self._waits
            try:
                result = await request()
            except LostConnectionError:
                # This error concerns the local node.
                raise
            except UnreachableError:
                if not await self._wait(waits):
                    raise
            else:
                if not (lacks_node(result) and await self._wait(waits)):
                    return result
        return await request()

    async def _wait(self, waits_before: int) -> bool:
        """Wait until a silent node returns or its time is up; return whether a wait has ended since the request began.

        Concurrent requests share one wait.
        """
        if self.on_wait is None:
            return False
        async with self._lock:
            if self._waits == waits_before and (awaited := await self._silent_nodes() - self._given_up):
                self.on_wait(sorted(one.called for one in awaited))
                silent, deadline = awaited, loop_time() + OUTAGE_SECONDS
                while awaited <= silent and loop_time() < deadline:
                    await asyncio.sleep(_POLL_SECONDS)
                    silent = await self._silent_nodes()
                self._given_up = awaited & silent if loop_time() >= deadline else set()
                self._waits += 1
        return self._waits != waits_before

    async def _silent_nodes(self) -> set[NamedNode]:
        seconds = min(OUTAGE_SECONDS, loop_time() - self._created_at)
        return set((await self._ask(ListOutages(round(1000 * seconds)))).nodes)
