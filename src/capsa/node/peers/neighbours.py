"""Connect to members that were found in the local network, whatever addresses they told before."""

from __future__ import annotations

import asyncio
import logging
from typing import Final

from capsa.core.ids import NodeId
from capsa.errors import CapsaError
from capsa.net.lan import Discovery
from capsa.net.pool import Pool
from capsa.node.context import Component, NodeContext
from capsa.node.members.membership import Members
from capsa.node.members.secrets import NetworkSecrets
from capsa.node.peers.listeners import Listeners
from capsa.runtime import TaskGroup, wait_at_most

_FOUND_MAX: Final = 64
"""The maximum number of remembered addresses from LAN discovery. The oldest is forgotten first."""
_FAILURES_MAX: Final = 10
_log = logging.getLogger(__name__)


class Neighbours(Component):
    """Dials the addresses that LAN discovery finds, until their nodes are connected. The handshake identifies them."""

    def __init__(
        self,
        context: NodeContext,
        discovery: Discovery,
        pool: Pool,
        members: Members,
        secrets: NetworkSecrets,
        listeners: Listeners,
    ) -> None:
        super().__init__(context)
        self._discovery = discovery
        self._secrets = secrets
        self._pool = pool
        self._members = members
        self._listeners = listeners
        self._failures: dict[str, int] = {}
        """How often in a row each address did not answer."""
        self._nodes: dict[str, NodeId] = {}
        self._news = asyncio.Event()

    async def run(self) -> None:
        """Look for members until cancelled."""
        async with TaskGroup() as group:
            group.create_task(self._discovery.run(self._listeners.addresses(), self._found, lambda: self._secrets.held))
            while True:
                self._news.clear()
                for address in list(self._failures):
                    if self._members.admitted and not self._is_connected(address):
                        await self._dial(address)
                await wait_at_most(self._timing.dial_retry_max, self._news)

    def _found(self, address: str) -> None:
        if self._failures.pop(address, None) is None:
            _log.debug("found a member in the local network, at %s", address)
            if len(self._failures) >= _FOUND_MAX:
                self._forget(next(iter(self._failures)))
        self._failures[address] = 0
        self._news.set()

    def _forget(self, address: str) -> None:
        self._failures.pop(address, None)
        self._nodes.pop(address, None)

    def _is_connected(self, address: str) -> bool:
        """Whether this node has a session with the node that answered at an address, or that announces that address."""
        node = self._nodes.get(address)
        if node is not None:
            return node in self._pool.sessions
        return any(address in self._members.addresses(connected) for connected in self._pool.sessions)

    async def _dial(self, address: str) -> None:
        try:
            self._nodes[address] = (await self._pool.dial(address)).peer.node
            self._failures[address] = 0
        except CapsaError as error:
            _log.debug("no member answers at %s: %s", address, error.message)
            self._failures[address] = self._failures.get(address, 0) + 1
            if self._failures[address] >= _FAILURES_MAX:
                self._forget(address)
