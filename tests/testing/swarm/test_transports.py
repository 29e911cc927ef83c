"""Whole simulated networks, amid all troubles, whose nodes talk over WebSocket or HTTP."""

from __future__ import annotations

from itertools import count
from ssl import SSLContext

import pytest

from capsa.net.base import Connection, Listener, Receiver, ReceiverFactory, Transport
from capsa.net.transports.http import HttpTransport
from capsa.net.transports.urls import Url
from capsa.net.transports.ws import WebSocketTransport
from capsa.testing.swarm.plans import draw
from capsa.testing.swarm.simulation import run_files
from capsa.testing.world.members import PEER_PORT
from capsa.testing.world.network import parse_address
from tests.variants import few


class _SimulatedWeb:
    """A simulated transport, with another one above it between nodes; commands use it as it is."""

    scheme = "sim"

    def __init__(self, below: Transport) -> None:
        self._below = below
        self._web = self._make()

    def _make(self) -> Transport:
        raise NotImplementedError

    async def listen(self, address: str, accept: ReceiverFactory) -> Listener:
        return await self._for(address).listen(self._translated(address), accept)

    async def dial(self, address: str, receiver: Receiver) -> Connection:
        return await self._for(address).dial(self._translated(address), receiver)

    def _for(self, address: str) -> Transport:
        return self._web if parse_address(address)[1] == PEER_PORT else self._below

    def _translated(self, address: str) -> str:
        return address.replace("sim:", f"{self._web.scheme}:") if self._for(address) is self._web else address

    async def _listen_at(self, url: Url, accept: ReceiverFactory, tls: SSLContext | None) -> Listener:
        return await self._below.listen(f"sim://{url.host}:{url.port}", accept)

    async def _connect_to(self, url: Url, receiver: Receiver, tls: SSLContext | None) -> Connection:
        return await self._below.dial(f"sim://{url.host}:{url.port}", receiver)


class SimulatedWebSockets(_SimulatedWeb):
    def _make(self) -> Transport:
        return WebSocketTransport(listen=self._listen_at, connect=self._connect_to)


class SimulatedHttp(_SimulatedWeb):
    def _make(self) -> Transport:
        return HttpTransport(
            listen=self._listen_at, connect=self._connect_to, entropy=lambda size: next(_names).to_bytes(size)
        )


_names = count()


@pytest.mark.full
@pytest.mark.parametrize("web", [SimulatedWebSockets, SimulatedHttp])
@pytest.mark.parametrize("offset", few(range(3)))
def test_every_invariant_holds_when_nodes_use_a_web_transport(
    fresh_seed: int, web: type[_SimulatedWeb], offset: int
) -> None:
    seed = fresh_seed + offset
    result = run_files(draw(seed), web)
    assert not result.invariant, f"seed {seed}: {result.invariant}: {result.found}"
