"""Nodes leave an expensive route when a cheaper one opens, and one that has ended."""

from __future__ import annotations

from pathlib import Path

import pytest
from msgspec.structs import replace

from capsa.api.runtime import ThreadWorkers
from capsa.client.gets.blocks import RequiredBlocks, RetryingBlocks
from capsa.client.gets.reader import FileReader
from capsa.core.control import status as q
from capsa.errors import UnreachableError
from capsa.net import pool
from capsa.net.base import Connection, Listener, Receiver, ReceiverFactory, Transport
from capsa.node.peers import routes
from tests.node.network import FAST, SMALL, Client, live, noise, until, write

QUICK = replace(FAST, cheaper=0.2)
SIZE = 600_000


class Firewall(Transport):
    """A transport that cannot dial these addresses (by default: any) while it is shut."""

    def __init__(self, *addresses: str) -> None:
        self._addresses = addresses
        self.shut = True

    def wrap(self, transport: Transport) -> Transport:
        self._transport = transport
        return self

    @property
    def scheme(self) -> str:
        return self._transport.scheme

    async def listen(self, address: str, accept: ReceiverFactory) -> Listener:
        return await self._transport.listen(address, accept)

    async def dial(self, address: str, receiver: Receiver) -> Connection:
        if self.shut and (address in self._addresses or not self._addresses):
            raise UnreachableError(f"Cannot connect to {address}: this firewall is shut.")
        return await self._transport.dial(address, receiver)


async def connected(client: Client, other: str, scheme: str) -> bool:
    """Whether the session of a client's node with another one is over this transport."""
    found = (await client.link.ask(q.ProbeAddresses())).nodes
    return any(node.name == other and node.remote.startswith(f"{scheme}://") for node in found)


@pytest.mark.full
async def test_a_cheaper_route_is_taken_when_it_opens_while_files_are_fetched(tmp_path: Path) -> None:
    firewall = Firewall()
    async with live(tmp_path, "", copies=0) as network:
        await network.up("ann", listen=("ws://127.0.0.1:0/capsa", "tcp://127.0.0.1:0"))
        await network.up("ben", listen=(), tcp=firewall.wrap, timing=QUICK)
        async with network.client("ann") as ann, network.client("ben") as ben:
            await until(lambda: connected(ben, "ann", "ws"))
            stored = await ann.put(write(tmp_path / "film", noise(SIZE)), "film")
            firewall.shut, fetched = False, 0
            while not fetched or not await connected(ben, "ann", "tcp"):
                fetched += 1
                assert await ben.get(stored, tmp_path / f"back {fetched}") == noise(SIZE)


@pytest.mark.gate
async def test_a_relay_is_left_when_the_node_itself_can_be_dialled(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(pool, "SIMULTANEOUS_SECONDS", 0.1)  # a session that the other side has just opened would stay
    async with live(tmp_path, "", copies=1) as network:
        await network.up("ann", relay=8)
        await network.up("ben")
        firewall = Firewall(network.address("ben"))
        await network.up("cleo", listen=(), tcp=firewall.wrap, timing=QUICK)
        async with network.client("cleo") as cleo:
            await until(lambda: connected(cleo, "ben", "relay"))
            firewall.shut = False
            await until(lambda: connected(cleo, "ben", "tcp"))


class Laptop(Firewall):
    """A transport whose connections go silent, both ways, once `size` bytes have come; later ones work."""

    def __init__(self, size: int) -> None:
        super().__init__("nowhere")
        self.left = size
        self.old: set[str] = set()
        """This end's addresses of the silent ones."""

    async def dial(self, address: str, receiver: Receiver) -> Connection:
        return await super().dial(address, _Carried(receiver, self))

    def has_host(self, address: str) -> bool:
        return address not in self.old


class _Carried:
    """A connection that is silent once its laptop was carried away, and its receiver."""

    def __init__(self, receiver: Receiver, laptop: Laptop) -> None:
        self._receiver = receiver
        self._laptop = laptop
        self._connection: Connection
        self.get_buffer = receiver.get_buffer
        self.writable = receiver.writable
        self.disconnected = receiver.disconnected

    def connected(self, connection: Connection) -> None:
        self._connection = connection
        self.remote, self.local = connection.remote, connection.local
        self.pause_reading, self.close, self.abort = connection.pause_reading, connection.close, connection.abort
        self._receiver.connected(self)

    def buffer_updated(self, size: int) -> None:
        if self._laptop.left > 0:
            self._laptop.left -= size
            if self._laptop.left <= 0:
                self._laptop.old.add(self.local)
                self._connection.pause_reading()
        self._receiver.buffer_updated(size)

    def write(self, data: memoryview) -> bool:
        return self.local in self._laptop.old or self._connection.write(data)

    def resume_reading(self) -> None:
        if self.local not in self._laptop.old:
            self._connection.resume_reading()


@pytest.mark.gate
@pytest.mark.parametrize("noticed", [True, pytest.param(False, marks=pytest.mark.full)])
async def test_a_laptop_that_changes_networks_goes_on_fetching(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture, noticed: bool
) -> None:
    """At once if it has lost its address, else when the other node has been silent for too long."""
    laptop = Laptop(SIZE // 2)
    if noticed:
        monkeypatch.setattr(routes, "has_host", laptop.has_host)
    async with live(tmp_path, "ann", copies=0) as network:
        await network.up("ben", listen=(), tcp=laptop.wrap, timing=replace(FAST, ask=10.0, transfer=30.0))
        await network.acquainted("ann", "ben")
        async with network.client("ann") as ann, network.client("ben") as ben:
            stored = await ann.put(write(tmp_path / "film", noise(SIZE)), "film")
            workers = ThreadWorkers()
            patient = FileReader(
                RetryingBlocks(RequiredBlocks(ben.link)), workers=workers, shape=SMALL
            )  # as 'capsa get'
            assert await Client(ben.link, ben.files, patient).get(stored, tmp_path / "back") == noise(SIZE)
            workers.close()
        assert laptop.old
        assert ("no longer has the address" in caplog.text) == noticed
