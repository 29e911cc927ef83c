"""The contract of listening for TCP connections, on every operating system."""

from __future__ import annotations

import asyncio
import errno
import socket
import ssl
import sys

import pytest

from capsa.api.health.self_test.control import Greeter, Receiver
from capsa.platform import sockets

LOOPBACK = ("127.0.0.1", 0)


async def hear(address):
    _, hearer = await asyncio.get_running_loop().create_connection(Receiver, *address)
    return await hearer.heard


async def test_a_port_is_taken_once_and_is_free_after_connections():
    server = await sockets.serve_tcp(Greeter, *LOOPBACK, backlog=8)
    address = server.sockets[0].getsockname()
    with pytest.raises(OSError, match=r"Err") as raised:
        sockets.listen_tcp(address, socket.AF_INET)
    assert "Unknown" not in sockets.describe_error(raised.value)
    assert await asyncio.gather(*(hear(address) for _ in range(4))) == [b"hello"] * 4
    await sockets.stop_serving(server)
    await sockets.stop_serving(server)
    sockets.listen_tcp(address, socket.AF_INET).close()


def test_a_port_cannot_be_taken_over():
    with sockets.listen_tcp(LOOPBACK, socket.AF_INET) as listening, socket.socket() as other:
        other.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        with pytest.raises(OSError, match=r"Err"):
            other.bind(listening.getsockname())


async def test_a_connection_is_noticed_and_served_later():
    listening = sockets.listen_tcp(LOOPBACK, socket.AF_INET)
    hearing = asyncio.create_task(hear(listening.getsockname()))
    await sockets.wait_for_connection(listening)
    server = await sockets.serve_socket(Greeter, listening, backlog=8)
    assert await hearing == b"hello"
    await sockets.stop_serving(server)


@pytest.mark.parametrize("code", [errno.ECONNRESET, errno.EMFILE])
async def test_a_failed_accept_does_not_end_the_listener(monkeypatch, code):
    failures, reports = [OSError(code, "failed")], []

    class Failing(socket.socket):
        def accept(self):
            if failures:
                raise failures.pop()
            return super().accept()

    monkeypatch.setattr(sockets, "_RETRY_SECONDS", 0)
    asyncio.get_running_loop().set_exception_handler(lambda _, context: reports.append(context))
    listening = Failing(fileno=sockets.listen_tcp(LOOPBACK, socket.AF_INET).detach())
    server = sockets.AcceptLoop(Greeter, [listening], None)
    assert await hear(listening.getsockname()) == b"hello"
    assert [sockets.is_harmless(report) for report in reports] == [False] * (code == errno.EMFILE)
    await sockets.stop_serving(server)


def test_a_failed_shutdown_of_a_reset_connection_is_harmless():
    message = "Exception in callback _ProactorBasePipeTransport._call_connection_lost(None)"
    assert sockets.is_harmless({"message": message, "exception": ConnectionResetError()})
    assert not sockets.is_harmless({"message": message, "exception": KeyError()})


def test_an_unsupported_option_does_not_prevent_the_others():
    with socket.socket() as connection:
        sockets.set_tcp_options(connection, [("TCP_UNKNOWN", 1), ("TCP_KEEPCNT", -1), ("TCP_NODELAY", 1)])
        assert connection.getsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY)


async def test_the_oldest_silent_tls_connection_makes_way_for_a_new_one(monkeypatch):
    monkeypatch.setattr(sockets, "HANDSHAKES_MAX", 2)
    listening = sockets.listen_tcp(("127.0.0.1", 0), socket.AF_INET)
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    server = await sockets.serve_socket(asyncio.Protocol, listening, backlog=8, tls=tls)
    lines = [await asyncio.open_connection(*listening.getsockname()) for _ in range(3)]
    async with asyncio.timeout(30):
        assert await lines[0][0].read() == b""
        assert not lines[1][0].at_eof()
        for reader, writer in lines:
            writer.write_eof()
            await reader.read()
            writer.close()
    await sockets.stop_serving(server)


def test_the_time_since_sending_is_known_on_linux():
    with sockets.listen_tcp(("127.0.0.1", 0), socket.AF_INET) as listening:
        with socket.create_connection(listening.getsockname()) as line:
            line.sendall(b"x")
            seconds = sockets.seconds_since_sending(line)
        assert seconds is not None if sys.platform == "linux" else seconds is None
        assert sockets.seconds_since_sending(line) is None
