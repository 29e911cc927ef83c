"""Self-test checks for the local control socket, through which commands talk to the node."""

from __future__ import annotations

import asyncio
from pathlib import Path

from capsa.api.health.self_test.assertions import raises
from capsa.platform.control import dial_control, enlarge_send_buffer, listen_control
from capsa.runtime import start_task


class Greeter(asyncio.Protocol):
    """A server for the control socket's self-test, which sends `hello` and closes the connection."""

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        assert isinstance(transport, asyncio.WriteTransport)
        transport.write(b"hello")
        transport.close()


class Receiver(asyncio.Protocol):
    """A test protocol that collects all received bytes, and sets the future `heard` when the connection closes."""

    def __init__(self) -> None:
        self._data = b""
        self.heard: asyncio.Future[bytes] = asyncio.get_running_loop().create_future()

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        assert isinstance(transport, asyncio.WriteTransport)
        self.transport = transport

    def data_received(self, data: bytes) -> None:
        self._data += data

    def connection_lost(self, exc: Exception | None) -> None:
        self.heard.set_result(self._data)


async def check_the_channel_has_one_listener_at_a_time(place: Path) -> None:
    path = place / "control.sock"
    for _ in range(2):
        stop = await listen_control(path, Greeter)
        with raises(OSError):
            await listen_control(path, Greeter)
        hearers = [Receiver() for _ in range(4)]
        await asyncio.gather(*(start_task(dial_control(path, hearer)) for hearer in hearers))
        assert [await hearer.heard for hearer in hearers] == [b"hello"] * 4
        await stop()
        await stop()
        with raises(FileNotFoundError):
            await dial_control(path, Receiver())


async def check_the_channel_is_found_by_another_spelling_of_its_folder(place: Path) -> None:
    (place / "inner").mkdir()
    client, served = Receiver(), Receiver()
    stop = await listen_control(place / "control.sock", lambda: served)
    await dial_control(place / "inner" / ".." / "control.sock", client)
    enlarge_send_buffer(client.transport)
    client.transport.write(bytes(10**6))
    client.transport.close()
    assert await served.heard == bytes(10**6)
    await stop()
