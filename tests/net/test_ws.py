"""What is particular to WebSocket: who else may answer there, and what else may be sent."""

from __future__ import annotations

import asyncio
import sys
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from datetime import timedelta
from pathlib import Path

import pytest
from msgspec.structs import replace

from capsa.errors import UnreachableError, UsageError
from capsa.installation import how_to_add
from capsa.net.tls import TlsFiles
from capsa.net.transports.urls import parse_web_address
from capsa.net.transports.ws import HEAD_SIZE_MAX, MESSAGE_SIZE_MAX, WebSocketTransport
from capsa.testing.transports import Recorder, Server, opened, paired, pattern
from tests.net.certificates import make_certificate
from tests.net.web_server import answering, closed

_REQUEST = (
    b"GET %s HTTP/1.1\r\nHost: a\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n"
    b"Sec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==\r\nSec-WebSocket-Version: 13\r\n\r\n"
)
_MASK = bytes(4)  # which leaves the bytes as they are
_TEXT, _BINARY, _PING = 1, 2, 9


def _frame(kind: int, data: bytes, *, last: bool = True) -> bytes:
    size = bytes((0x80 | len(data),)) if len(data) < 126 else b"\xff" + len(data).to_bytes(8)
    return bytes((kind | (0x80 if last else 0),)) + size + _MASK + data


@asynccontextmanager
async def _visiting(
    path: bytes = b"/capsa", ping_seconds: float = 60
) -> AsyncIterator[tuple[Server, asyncio.StreamReader, asyncio.StreamWriter]]:
    """A node that listens, and a plain socket that has asked it for a WebSocket."""
    async with opened(WebSocketTransport(ping_seconds=ping_seconds), "ws://127.0.0.1:0/capsa") as server:
        port = parse_web_address(server.listener.address, "ws").port
        reader, writer = await asyncio.open_connection("127.0.0.1", port)
        try:
            writer.write(_REQUEST % path)
            yield server, reader, writer
        finally:
            await closed(writer)


@pytest.mark.parametrize(
    ("answer", "reason"),
    [
        (b"HTTP/1.1 200 OK\r\nContent-Length: 999999\r\n\r\n<html>", "a web page answered"),
        (b"HTTP/1.1 302 Found\r\nLocation: http://login.example/\r\n\r\n", "a web page answered"),
        (b"HTTP/1.1 404 Not Found\r\nContent-Length: 0\r\n\r\n", "no node at this path"),
        (b"HTTP/1.1 502 Bad Gateway\r\n\r\n", "does not reach the node"),
        (b"HTTP/1.1 403 Forbidden\r\n\r\n", "status 403"),
        (b"HTTP/1.1 101 Switching Protocols\r\n\r\n", "status 101"),
        (b"HTTP/1.1 200 OK\r\nX: " + b"x" * HEAD_SIZE_MAX, "no web server"),
        (b"SSH-2.0-OpenSSH_9.2p1\r\n", "no web server"),
    ],
)
async def test_whoever_else_answers_is_named_in_one_sentence(answer: bytes, reason: str) -> None:
    async with answering(answer) as port:
        with pytest.raises(UnreachableError, match=reason) as caught:
            await WebSocketTransport().dial(f"ws://127.0.0.1:{port}/capsa", Recorder())
    assert caught.value.message.count(". ") == 0 and caught.value.hint


async def test_a_node_at_another_path_is_not_found() -> None:
    async with opened(WebSocketTransport(), "ws://127.0.0.1:0/capsa") as server:
        with pytest.raises(UnreachableError, match="no node at this path"):
            await WebSocketTransport().dial(f"{server.listener.address}/other", Recorder())


async def test_a_browser_learns_nothing_of_the_node() -> None:
    async with _visiting(b"/") as (_, reader, _):
        answer = await reader.read()
    assert answer.startswith(b"HTTP/1.1 404 ") and b"ocket" not in answer and b"capsa" not in answer


async def test_fragments_arrive_as_they_come() -> None:
    async with _visiting() as (server, reader, writer):
        await reader.readuntil(b"\r\n\r\n")
        writer.write(_frame(_BINARY, b"one ", last=False) + _frame(_PING, b"?") + _frame(0, b"two", last=False))
        assert await reader.readexactly(3) == b"\x8a\x01?"
        await server.accepted[0].reach(7)
        assert server.accepted[0].data == b"one two"


@pytest.mark.gate
async def test_thousands_of_tiny_messages_arrive_in_order() -> None:
    async with _visiting() as (server, reader, writer):
        await reader.readuntil(b"\r\n\r\n")
        data = pattern(20_000)
        writer.write(b"".join(_frame(_BINARY, data[at : at + 1]) + _frame(_BINARY, b"") for at in range(len(data))))
        await server.accepted[0].reach(len(data))
        assert server.accepted[0].data == data


@pytest.mark.parametrize(
    "frames",
    [
        _frame(_TEXT, b"hello"),
        _frame(_BINARY, bytes(MESSAGE_SIZE_MAX + 1))[:20],
        _frame(_BINARY, bytes(MESSAGE_SIZE_MAX), last=False) + _frame(0, b"+"),
        _frame(0, b"of nothing"),
        b"\x82\x01+",  # not masked
    ],
    ids=["text", "too long", "endless", "no beginning", "not masked"],
)
async def test_what_is_no_bounded_binary_message_ends_the_connection(frames: bytes) -> None:
    async with _visiting() as (server, reader, writer):
        await reader.readuntil(b"\r\n\r\n")
        writer.write(frames)
        await server.accepted[0].end()
        assert server.accepted[0].error is not None


async def test_an_endless_handshake_ends_the_connection() -> None:
    async with opened(WebSocketTransport(), "ws://127.0.0.1:0") as server:
        _, writer = await asyncio.open_connection("127.0.0.1", parse_web_address(server.listener.address, "ws").port)
        writer.write(b"GET / HTTP/1.1\r\nX: " + bytes(HEAD_SIZE_MAX))
        await server.until(lambda: bool(server.accepted))
        await server.accepted[0].end()
        await closed(writer)


async def test_an_idle_connection_is_kept_alive_by_pings() -> None:
    async with _visiting(ping_seconds=0.01) as (_, reader, _):
        await reader.readuntil(b"\r\n\r\n")
        assert await reader.readexactly(4) == b"\x89\x00" * 2


async def test_pings_to_a_side_that_does_not_read_take_no_memory() -> None:
    async with _visiting() as (server, reader, writer):
        await reader.readuntil(b"\r\n\r\n")
        there = server.accepted[0]
        chunk = memoryview(bytes(32 * 1024 * 1024))
        assert not there.connection.write(chunk)
        writer.write(_frame(_PING, b"first") + _frame(_PING, b"last") + _frame(_BINARY, b"!"))
        await there.reach(1)
        received = bytearray()
        while b"\x8a\x04last" not in received:
            received += await reader.read(1024 * 1024)
        assert b"first" not in received


@pytest.mark.parametrize(
    ("valid", "trusted", "address", "reason"),
    [
        (timedelta(days=-1), True, "127.0.0.1", "has expired"),
        (timedelta(days=1), False, "127.0.0.1", "authority that this computer does not know"),
        (timedelta(days=1), True, "192.0.2.1", "for another name"),
    ],
)
async def test_a_certificate_that_cannot_be_trusted(
    tmp_path: Path, valid: timedelta, trusted: bool, address: str, reason: str
) -> None:
    files = make_certificate(tmp_path, address, valid=valid)
    async with opened(WebSocketTransport("wss", files), "wss://127.0.0.1:0") as server:
        with pytest.raises(UnreachableError, match=reason) as caught:
            mine = files if trusted else replace(files, authorities="")
            await WebSocketTransport("wss", mine).dial(server.listener.address, Recorder())
        assert caught.value.hint


async def test_no_tls_where_tls_is_expected(tmp_path: Path) -> None:
    async with opened(WebSocketTransport(), "ws://127.0.0.1:0") as server:
        with pytest.raises(UnreachableError, match="Cannot connect"):
            await WebSocketTransport("wss").dial(f"wss{server.listener.address.removeprefix('ws')}", Recorder())


@pytest.mark.parametrize("name", ["none", "missing", "broken"])
async def test_listening_with_tls_needs_a_certificate(tmp_path: Path, name: str) -> None:
    (tmp_path / "broken").write_text("no certificate")
    files = TlsFiles() if name == "none" else TlsFiles(certificate=str(tmp_path / name))
    with pytest.raises(UsageError, match="certificate") as caught:
        await WebSocketTransport("wss", files).listen("wss://127.0.0.1:0", Recorder)
    assert "tls_certificate" in caught.value.hint


async def test_a_missing_package_is_named_with_the_command_that_installs_it(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setitem(sys.modules, "websockets", None)
    transport = WebSocketTransport()
    for attempt in (transport.listen("ws://127.0.0.1:0", Recorder), transport.dial("ws://127.0.0.1:1", Recorder())):
        with pytest.raises(UsageError, match="not installed") as caught:
            await attempt
        assert how_to_add("ws") in caught.value.hint


async def test_a_listener_without_a_path_accepts_any() -> None:
    async with opened(WebSocketTransport(), "ws://127.0.0.1:0") as server:
        here = Recorder()
        connection = await WebSocketTransport().dial(f"{server.listener.address}/behind/a/proxy", here)
        await here.write(b"!")
        await server.until(lambda: bool(server.accepted and server.accepted[0].data))
        connection.abort()
        await here.end()


async def test_a_peer_that_ends_in_order_is_no_failure() -> None:
    async with paired(WebSocketTransport(), "ws://127.0.0.1:0/x") as (here, there):
        there.connection.pause_reading()
        await here.write(b"last words")
        here.connection.close()
        await here.end()
        there.connection.resume_reading()
        await there.end()
        assert there.data == b"last words" and there.error is None
