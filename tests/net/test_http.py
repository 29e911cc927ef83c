"""What is particular to HTTP: web servers on the way, other visitors, and answers that are not a node's."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, suppress
from datetime import timedelta
from pathlib import Path
from unittest import mock

import pytest

from capsa.errors import UnreachableError
from capsa.net.transports import http_accepted
from capsa.net.transports.http import HttpTransport
from capsa.net.transports.http1 import HEAD_SIZE_MAX
from capsa.net.transports.urls import parse_web_address
from capsa.testing.transports import (
    TRANSPORT_CHECKS,
    Recorder,
    Server,
    TransportCheck,
    check_accepted_connections_outlive_the_listener,
    opened,
)
from tests.net.certificates import make_certificate
from tests.net.web_server import BehindServer, answering, closed
from tests.variants import few

CHECKS = {check.__name__: check for check in TRANSPORT_CHECKS}
THROUGH_SERVERS = {
    name: check for name, check in CHECKS.items() if check is not check_accepted_connections_outlive_the_listener
}
"""A server connects anew for each request."""


@pytest.mark.parametrize("check", few(THROUGH_SERVERS, 6))
@pytest.mark.parametrize("answers", [False, True], ids=["requests", "requests and answers"])
@pytest.mark.parametrize("requests", few([3, 1000]))
async def test_a_server_that_keeps_back_what_is_incomplete(check: TransportCheck, answers: bool, requests: int) -> None:
    async with BehindServer(answers=answers, requests=requests) as transport:
        await check(transport, "http://127.0.0.1:0/capsa")


@pytest.mark.parametrize("check", few(CHECKS, 8))
async def test_answers_may_end_at_any_time(check: TransportCheck, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(http_accepted, "ANSWER_SECONDS", 0.001)
    monkeypatch.setattr(http_accepted, "RETURN_SECONDS", 0.1)
    await check(HttpTransport(), "http://127.0.0.1:0/capsa")


def test_an_answer_and_the_end_wait_while_the_stream_is_clogged() -> None:
    stream, visit = mock.Mock(), http_accepted.RequestStream(mock.Mock())
    stream.write.return_value = False
    visit.connected(stream)
    request = b"POST / HTTP/1.1\r\nHost: node\r\n\r\n"
    visit.write(b"data")
    visit.get_buffer()[: len(request)] = request
    visit.buffer_updated(len(request))  # it is refused, and the stream ends
    assert (stream.write.call_count, stream.close.called) == (1, False)
    visit.writable()
    assert bytes(stream.write.call_args.args[0]).startswith(b"HTTP/1.1 404") and stream.close.called


# --- who else may answer -------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("answer", "reason"),
    [
        (b"HTTP/1.1 200 OK\r\nContent-Length: 999999\r\n\r\n<html>", "a web page answered"),
        (b"HTTP/1.1 302 Found\r\nLocation: http://login.example/\r\n\r\n", "a web page answered"),
        (b"HTTP/1.1 404 Not Found\r\nContent-Length: 0\r\n\r\n", "no node at this path"),
        (b"HTTP/1.1 502 Bad Gateway\r\n\r\n", "does not reach the node"),
        (b"HTTP/1.1 403 Forbidden\r\n\r\n", "status 403"),
        (b"HTTP/1.1 200 OK\r\nCapsa: 1\r\nContent-Length: 6\r\n\r\n<html>", "no web server"),
        (b"HTTP/1.1 200 OK\r\nX: " + b"x" * HEAD_SIZE_MAX, "no web server"),
        (b"SSH-2.0-OpenSSH_9.2p1\r\n", "no web server"),
    ],
)
async def test_whoever_else_answers_is_named_in_one_sentence(answer: bytes, reason: str) -> None:
    async with answering(answer) as port:
        with pytest.raises(UnreachableError, match=reason) as caught:
            await HttpTransport().dial(f"http://127.0.0.1:{port}/capsa", Recorder())
    assert caught.value.message.count(". ") == 0 and caught.value.hint


async def test_a_node_at_another_path_is_not_found() -> None:
    async with opened(HttpTransport(), "http://127.0.0.1:0/capsa") as server:
        with pytest.raises(UnreachableError, match="no node at this path"):
            await HttpTransport().dial(f"{server.listener.address}/other", Recorder())


async def test_an_expired_certificate_is_named(tmp_path: Path) -> None:
    transport = HttpTransport("https", make_certificate(tmp_path, valid=timedelta(days=-1)))
    async with opened(transport, "https://127.0.0.1:0") as server:
        with pytest.raises(UnreachableError, match="has expired"):
            await transport.dial(server.listener.address, Recorder())


# --- who else may ask ----------------------------------------------------------------------------

_NAME = "0123456789abcdef" * 2


def _request(order: str, body: bytes = b"", more: str = "") -> bytes:
    head = f"POST /capsa HTTP/1.1\r\nHost: a\r\nCapsa: {_NAME} {order}\r\n{more}Content-Length: {len(body)}\r\n\r\n"
    return head.encode() + body


@asynccontextmanager
async def _visiting(server: Server, data: bytes) -> AsyncIterator[tuple[asyncio.StreamReader, asyncio.StreamWriter]]:
    """A plain socket that has sent a node this."""
    port = parse_web_address(server.listener.address, "http").port
    reader, writer = await asyncio.open_connection("127.0.0.1", port)
    try:
        writer.write(data)
        yield reader, writer
    finally:
        await closed(writer)


@asynccontextmanager
async def _asking(server: Server) -> AsyncIterator[None]:
    """A connection that consists of a request for data, so far."""
    async with _visiting(server, _request("receive 0")) as (reader, _):
        await reader.readuntil(b"\r\n\r\n1\r\n\n\r\n")
        yield


async def _rest(reader: asyncio.StreamReader) -> bytes:
    """What comes until the end; nothing if that is an abrupt one."""
    with suppress(ConnectionError):
        async with asyncio.timeout(10):
            return await reader.read()
    return b""


@pytest.mark.parametrize(
    "request_",
    [
        b"GET /capsa HTTP/1.1\r\nHost: a\r\n\r\n",
        b"GET / HTTP/1.1\r\nHost: a\r\n\r\n",
        b"POST /capsa HTTP/1.1\r\nHost: a\r\nContent-Length: 5\r\n\r\nhello",
        _request("receive 0").replace(b"/capsa", b"/other"),
        _request("receive 1"),
        _request("send 0", b"hello"),
        _request("open 0"),
    ],
)
async def test_other_visitors_learn_nothing_of_the_node(request_: bytes) -> None:
    async with opened(HttpTransport(), "http://127.0.0.1:0/capsa") as server:
        async with _visiting(server, request_) as (reader, _):
            answer = await _rest(reader)
        assert not server.accepted
    assert answer.startswith(b"HTTP/1.1 404 ") and answer.endswith(b"\r\n\r\nNot found.\n")
    assert b"capsa" not in answer.lower()


@pytest.mark.parametrize(
    "data",
    [
        b"\x16\x03\x01\x02\x00",  # TLS
        b"POST /capsa HTTP/1.1\r\nX: " + b"x" * HEAD_SIZE_MAX,
        b"POST /capsa HTTP/1.1\r\nno field\r\n\r\n",
        b"POST /capsa\r\n\r\n",
        _request("send 0", more="Content-Length: 5\r\n"),
        _request("send 0", more="Transfer-Encoding: chunked\r\n"),
        _request("send 0").replace(b"Length: 0", b"Length: -1"),
        _request("send 0", more=f"X: {'x' * HEAD_SIZE_MAX}\r\n"),
        _request("send 0", more="Content-Length: 0\r\n"),
        _request("send 0").replace(b"Content-Length: 0", b"Content-Length: 0, 0"),
        _request("send 0", more="X: folded\r\n line\r\n"),
        _request("send 0", more="X: bare\nY: line feed\r\n"),
        _request("send 0", more="X: \x01\r\n"),
        _request("send 0").replace(b"HTTP/1.1", b"HTTP/2.0"),
    ],
)
async def test_what_is_no_request_ends_the_stream(data: bytes) -> None:
    async with opened(HttpTransport(), "http://127.0.0.1:0/capsa") as server:
        async with _visiting(server, data) as (reader, _):
            assert await _rest(reader) == b""
        assert not server.accepted


async def test_data_that_comes_again_is_passed_over() -> None:
    async with opened(HttpTransport(), "http://127.0.0.1:0/capsa") as server, _asking(server):
        async with _visiting(server, _request("send 0", b"0123456789")[:-4]):
            await server.accepted[0].reach(6)
        async with _visiting(server, _request("send 0", b"0123456789") + _request("send 10", b"abc")) as (up, _):
            for _ in range(2):
                assert (await up.readuntil(b"\r\n\r\n")).startswith(b"HTTP/1.1 204 ")
        assert server.accepted[0].data == b"0123456789abc"


@pytest.mark.parametrize(
    ("chunks", "answer"),
    [
        (b"2 ;odd\r\nab\r\n0\r\n\r\n", b"HTTP/1.1 204"),
        (b"2\r\nabXX0\r\n\r\n", b""),
        (b"2\nab\r\n0\r\n\r\n", b""),
        (b"-2\r\nab\r\n0\r\n\r\n", b""),
        (b"2;" + b"x" * 300, b""),
        (b"100000000\r\nab", b""),
        (b"2\r\nab\r\n0\r\nX: behind the body\r\n\r\n", b""),
    ],
    ids=["valid", "no end", "line feed", "sign", "long line", "huge", "trailer"],
)
async def test_malformed_chunks_end_the_stream(chunks: bytes, answer: bytes) -> None:
    head = _request("send 0", more="Connection: close\r\n").replace(b"Content-Length: 0", b"Transfer-Encoding: chunked")
    async with (
        opened(HttpTransport(), "http://127.0.0.1:0/capsa") as server,
        _asking(server),
        _visiting(server, head + chunks) as (up, _),
    ):
        assert (await _rest(up))[:12] == answer


async def test_a_cut_answer_ends_the_connection() -> None:
    async with opened(HttpTransport(), "http://127.0.0.1:0/capsa") as server:
        async with _asking(server):
            assert not server.accepted[0].over
        await server.accepted[0].end()


async def test_data_with_a_gap_before_it_is_refused() -> None:
    async with opened(HttpTransport(), "http://127.0.0.1:0/capsa") as server, _asking(server):
        async with _visiting(server, _request("send 1", b"0123456789")) as (up, _):
            assert (await _rest(up)).startswith(b"HTTP/1.1 404 ")
        assert server.accepted[0].data == b""


async def test_the_oldest_idle_stream_makes_room(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(http_accepted, "IDLE_MAX", 2)
    async with (
        opened(HttpTransport(), "http://127.0.0.1:0/capsa") as server,
        _visiting(server, b"") as (first, _),
        _visiting(server, b"") as (second, _),
        _visiting(server, b""),
    ):
        assert await _rest(first) == b""
        assert not second.at_eof()
