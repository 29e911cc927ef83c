"""Have the router that the owner allowed forward this node's port, and announce where the internet reaches it."""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Callable
from contextlib import suppress
from ipaddress import ip_address
from typing import Annotated, Final
from urllib.parse import urlsplit

from msgspec import Meta, Struct

from capsa.core.control.adjustments import DescribeRouter, RouterReport, RouterSet, SetRouter
from capsa.core.peers.port_mapping import NONCE_SIZE, WORDS, Outcome, renewal_seconds
from capsa.errors import DiskError, NoSpaceError, RefusedError
from capsa.net.base import Listener
from capsa.net.pool import Pool
from capsa.net.router.base import Gateway, Hop, Request, RouterLink
from capsa.net.router.mapping import PortMapping
from capsa.net.rpc import Answer
from capsa.net.session import Handlers, Session
from capsa.node.context import Component, NodeContext
from capsa.node.peers.listeners import Listeners
from capsa.runtime import concurrently, wait_at_most

_ATTEMPT_SECONDS: Final = 8.0
"""How long an invite or the web UI waits for a port mapping. An attempt on a silent router takes 5.3 seconds."""
_REMOVAL_SECONDS: Final = 1.5
"""How long a stopping node waits for the router to remove its port mappings."""
_KEY: Final = "port mapping"
_ALL_IPV4, _ALL = "0.0.0.0", "::"
_log = logging.getLogger(__name__)


class _Stored(Struct, frozen=True, array_like=True):
    """The port mapping's persistent state. PCP rejects a changed nonce, and peers expect the previous public port."""

    nonce: Annotated[bytes, Meta(min_length=NONCE_SIZE, max_length=NONCE_SIZE)]
    outer_port: Annotated[int, Meta(ge=0, le=65535)] = 0


class PortMapper(Component):
    """Maintains port forwarding on the router.

    The request is repeated regularly, to renew the lease, notice a new public address, and survive router restarts.
    """

    def __init__(
        self, context: NodeContext, link: RouterLink, pool: Pool, listeners: Listeners, on_moved: Callable[[], None]
    ) -> None:
        """Create the port mapper. `on_moved` is called whenever the node's public addresses change."""
        super().__init__(context)
        self._link = link
        self._pool = pool
        self._listeners = listeners
        self._on_moved = on_moved
        self._allowed = self._config.router
        self._host = self._config.public_host
        self._outcome = Outcome.OFF if self._allowed is None else Outcome.TRYING
        self._ipv4, self._ipv6 = PortMapping(link), PortMapping(link)
        self._mapped_at: str | None = None
        """The identity of the router that has the mappings."""
        self._stored: _Stored | None = None
        self._listener: Listener | None = None
        self._woken, self._settled = asyncio.Event(), asyncio.Event()
        self.handlers: Handlers = {SetRouter: self._set, DescribeRouter: self._tell}

    def wake(self) -> None:
        """Trigger a new attempt to map the port."""
        self._settled.clear()
        self._woken.set()

    async def settle(self) -> None:
        """Wait a few seconds at most for the current port mapping attempt to finish and be announced."""
        await wait_at_most(_ATTEMPT_SECONDS, self._settled)

    async def run(self) -> None:
        """Keep the mappings until cancelled, then remove them."""
        try:
            while True:
                self._woken.clear()
                await self._publish(*await self._attempt())
                if not self._woken.is_set():
                    self._settled.set()
                leases = [one.lease.seconds for one in (self._ipv4, self._ipv6) if one.lease]
                pause = None if self._allowed is None else renewal_seconds(leases, self._timing.announce)
                await wait_at_most(pause, self._woken)
        finally:
            with suppress(TimeoutError):
                async with asyncio.timeout(_REMOVAL_SECONDS):
                    await self._remove()

    async def _set(self, session: Session, message: SetRouter, payload: memoryview) -> Answer:
        if message.map_port:
            gateway = await self._link.find()
            self._allowed = gateway.identity if gateway else self._allowed or ""
        elif message.map_port is not None:
            self._allowed = None
        if message.host is not None:
            self._host = message.host
        self.wake()
        return RouterSet(self._allowed or ""), ()

    async def _tell(self, session: Session, message: DescribeRouter, payload: memoryview) -> Answer:
        if message.wait:
            await self.settle()
        outcome = self._outcome if self._settled.is_set() else Outcome.TRYING
        words = WORDS[Outcome.OFF if self._allowed is None else outcome]
        return RouterReport(self._listeners.outer, self._host, *words), ()

    async def _attempt(self) -> tuple[Outcome, list[str]]:
        """Create, renew or remove the port mappings as configured; return the outcome and the public addresses."""
        if self._mapped_at != self._allowed:
            await self._remove()
        gateway = None if self._allowed is None else await self._link.find()
        if self._allowed is None:
            outcome = Outcome.OFF
        elif gateway is None:
            outcome = Outcome.NO_ROUTER
        elif gateway.identity != self._allowed:
            outcome = Outcome.ELSEWHERE
        elif port := self._port_at(_ALL_IPV4, _ALL, gateway.ipv4.local):
            return await self._map(gateway, port)
        else:
            outcome = Outcome.NO_PORT
        await self._listen_at(None)
        return outcome, []

    def _port_at(self, *hosts: str) -> int:
        """Return the TCP port on which this node listens at any of the given hosts; 0 if none, or if not advertised."""
        urls = map(urlsplit, self._listeners.addresses() if self._config.dialable else ())
        return next((url.port or 0 for url in urls if url.scheme == "tcp" and url.hostname in hosts), 0)

    async def _map(self, gateway: Gateway, port: int) -> tuple[Outcome, list[str]]:
        if self._stored is None:
            with suppress(DiskError):
                self._stored = await self._load_value(_KEY, _Stored, size_max=64)
        stored = await self._store(self._stored or _Stored(self._entropy.take(NONCE_SIZE)))
        self._mapped_at, ipv4, ipv6 = gateway.identity, gateway.ipv4, gateway.ipv6
        port6 = await self._listen_at(ipv6)
        # The IPv6 address is announced in any case, because the router may let connections in without a firewall
        # pinhole.
        addresses = [_url(ipv6.local, port6)] if ipv6 and port6 else []
        if ip_address(ipv4.local).is_global:
            # This computer has a public address, so the router belongs to the provider, and no mapping is needed.
            return Outcome.PUBLIC, [_url(ipv4.local, port), *addresses]
        request = Request(ipv4, port, stored.outer_port or port, stored.nonce, has_public_host=bool(self._host))
        forward = self._ipv4.refresh(request, ipv4)
        pinhole = Request(ipv6, port6, port6, stored.nonce) if ipv6 and port6 else None
        await concurrently((forward, self._ipv6.refresh(pinhole, ipv4) if pinhole else self._ipv6.remove()))
        if self._ipv4.outcome is Outcome.OPEN and (lease := self._ipv4.lease):
            await self._store(_Stored(stored.nonce, lease.port))
            if not lease.host:
                return Outcome.INNER_ONLY, addresses
            return Outcome.OPEN, [_url(lease.host, lease.port), *addresses]
        return Outcome.IPV6_ONLY if self._ipv6.outcome is Outcome.OPEN else self._ipv4.outcome, addresses

    async def _store(self, stored: _Stored) -> _Stored:
        if stored != self._stored:
            self._stored = stored
            # The mapping works even if its state cannot be saved.
            with suppress(NoSpaceError, DiskError):
                await self._save_value(_KEY, stored)
        return stored

    async def _listen_at(self, ipv6: Hop | None) -> int:
        """Move the additional IPv6 listener to the given address, and return its port, or 0 if there is no listener."""
        if ipv6 and (port := self._port_at(_ALL, ipv6.local)):
            return port
        port = self._port_at(_ALL_IPV4)
        address = _url(ipv6.local, port) if ipv6 and port else None
        if self._listener is not None and self._listener.address != address:
            former, self._listener = self._listener, None
            await former.close()
        if address and self._listener is None:
            with suppress(RefusedError):
                self._listener = await self._pool.listen(address)
        return 0 if self._listener is None else port

    async def _remove(self) -> None:
        """End the mappings, unless this computer has moved: another router may have the same IP address."""
        if self._mapped_at is not None and (gateway := await self._link.find()) and gateway.identity == self._mapped_at:
            await concurrently((self._ipv4.remove(), self._ipv6.remove()))
        self._ipv4, self._ipv6, self._mapped_at = PortMapping(self._link), PortMapping(self._link), None

    async def _publish(self, outcome: Outcome, addresses: list[str]) -> None:
        lease = self._ipv4.lease
        if self._host and (port := lease.port if lease else self._port_at(_ALL_IPV4, _ALL, *self._config.hosts())):
            addresses = [*addresses, _url(self._host, port)]
        if outcome is not self._outcome:
            state, sentence, _ = WORDS[outcome]
            _log.log(logging.WARNING if state == "failed" else logging.INFO, "%s", sentence)
        self._outcome = outcome
        if tuple(addresses) != self._listeners.outer:
            self._listeners.outer = tuple(addresses)
            await self._listeners.update()
            self._on_moved()


def _url(host: str, port: int) -> str:
    return f"tcp://[{host}]:{port}" if ":" in host else f"tcp://{host}:{port}"
