"""Track the addresses of other nodes: which work from here, why others do not, and whether a cheaper one does now."""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Callable, Sequence
from contextlib import suppress
from typing import Final

from capsa.core.control.status import PROBED_ADDRESSES_MAX, ProbedAddress, ProbedNode
from capsa.core.ids import NodeId
from capsa.errors import CapsaError, LostConnectionError, UnreachableError, UsageError
from capsa.net.addresses import OwnAddressError
from capsa.net.pool import Pool
from capsa.net.transports.table import cost_of
from capsa.net.transports.tcp import has_host
from capsa.node.context import Component, NodeContext
from capsa.node.members.membership import Members
from capsa.node.members.node_lists import other_lines
from capsa.runtime import TaskGroup, concurrently, loop_time
from capsa.suppression import log_suppressed

PROBE_SECONDS: Final = 3.0
"""How long the node at an address may take to prove its identity."""
FIND_SECONDS: Final = 6.0
"""The total time limit for probing the addresses of other nodes."""
_LOOK_TICKS: Final = 4
"""The number of node ticks between checks for dead or needlessly costly routes."""
_AT_ONCE_MAX: Final = 64
_PROBLEM_SIZE_MAX: Final = 200

_log = logging.getLogger(__name__)
_EXPECTED, _OTHER, _SILENT = "expected", "other", "silent"


class Routes(Component):
    """Knows the routes to other nodes, and keeps the sessions on the best ones."""

    def __init__(self, context: NodeContext, pool: Pool, members: Members, on_moved: Callable[[], None]) -> None:
        """Create the component. `on_moved` is called when this computer has changed networks."""
        super().__init__(context)
        self._pool = pool
        self._members = members
        self._on_moved = on_moved
        self._next_tries: dict[NodeId, tuple[float, float]] = {}
        """When to look for a cheaper route to a node, and how long to wait after that."""

    async def run(self) -> None:
        """Close sessions whose local address is gone, and move sessions to cheaper routes, until cancelled."""
        async with TaskGroup() as group:
            while True:
                await asyncio.sleep(_LOOK_TICKS * self._timing.tick)
                self._leave_old_network()
                for node, cheaper in self._due():
                    group.create_task(self._try(node, cheaper))

    def _leave_old_network(self) -> None:
        """End sessions from addresses that this computer no longer has: nothing will ever tell that they are dead."""
        local = {session: session.channel.local for session in self._pool.sessions.values()}
        for address in {address for address in local.values() if not has_host(address)}:
            _log.warning("this computer no longer has the address of %s: the session ends", address)
            for session in [session for session in local if local[session] == address]:
                session.abort(LostConnectionError("This computer no longer has the address of the connection."))
            self._on_moved()

    def _due(self) -> list[tuple[NodeId, list[str]]]:
        """Return the connected nodes that are due for an attempt at a cheaper route, with the addresses to try."""
        now, due = loop_time(), []
        tries, timing = {}, self._timing
        for node, session in self._pool.sessions.items():
            cost = cost_of(session.remote)
            if cheaper := [address for address in self._members.addresses(node) if cost_of(address) < cost]:
                at, pause = self._next_tries.get(node, (now + timing.cheaper, timing.cheaper))
                if now >= at:
                    due.append((node, cheaper))
                    pause = min(2 * pause, timing.cheaper_max)
                    at = now + pause
                tries[node] = at, pause
        self._next_tries = tries
        return due

    async def _try(self, node: NodeId, cheaper: list[str]) -> None:
        try:
            session = await self._pool.redial(node, cheaper)
            _log.debug("node %s is connected at %s", node.hex()[:8], session.remote)
        except CapsaError as error:
            _log.debug("no cheaper route leads to node %s: %s", node.hex()[:8], error.message)

    async def find(self) -> tuple[ProbedNode, ...]:
        """Probe all addresses of all other nodes concurrently, and return which work and why the others fail."""
        lines = other_lines(self._members, self._config.node)[:PROBED_ADDRESSES_MAX]
        problems: dict[tuple[bytes, str], str] = {}
        limit = asyncio.Semaphore(_AT_ONCE_MAX)

        async def look(node: bytes, address: str) -> None:
            async with limit:
                outcome, problem = await self.probe(address, NodeId(node))
            problems[node, address] = "" if outcome == _EXPECTED else problem[:_PROBLEM_SIZE_MAX]

        with suppress(TimeoutError):
            async with asyncio.timeout(FIND_SECONDS), TaskGroup() as group:
                for line in lines:
                    for address in line.addresses:
                        group.create_task(look(line.node, address))
        return tuple(
            ProbedNode(
                line.node,
                line.name,
                session.remote if (session := self._pool.sessions.get(NodeId(line.node))) else "",
                tuple(
                    ProbedAddress(
                        address, problems.get((line.node, address), f"There was no time left to try {address}.")
                    )
                    for address in line.addresses
                ),
            )
            for line in lines
        )

    async def reach(self, node: NodeId, addresses: Sequence[str]) -> bool:
        """Return whether a node answers at any given address.

        If this node is admitted, it also opens a fresh session.
        """
        if not self._members.admitted:
            return _EXPECTED in dict(await concurrently(self.probe(address, node) for address in addresses))
        try:
            async with asyncio.timeout(FIND_SECONDS):
                await self._pool.redial(node, addresses)
        except (CapsaError, TimeoutError) as error:
            log_suppressed(error, reason="The result says that the node does not answer at these addresses.")
            return False
        return True

    async def probe(self, address: str, node: NodeId) -> tuple[str, str]:
        """Test an address, and return the outcome with an explanation.

        The outcome is `expected` if `node` answers, `other` if something else does, and `silent` otherwise. `node` may
        be the local node.
        """
        try:
            async with asyncio.timeout(PROBE_SECONDS):
                await self._pool.check(address, expect=node)
        except TimeoutError:
            return _SILENT, f"No answer from {address} within {PROBE_SECONDS:g} seconds."
        except OwnAddressError as error:
            return _EXPECTED if node == self._config.node else _OTHER, error.message
        except LostConnectionError as error:
            # Some program has accepted the connection, and then closed it.
            return _OTHER, error.message
        except (UnreachableError, UsageError) as error:
            # A `UsageError` means that the address was not even dialled, because its transport is not available.
            return _SILENT, error.message
        except CapsaError as error:
            return _OTHER, error.message
        return _EXPECTED, ""
