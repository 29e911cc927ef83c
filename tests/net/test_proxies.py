"""The transports over HTTP use the proxies that the environment names. The only addresses here are this computer's."""

from __future__ import annotations

import asyncio
import base64
import socket
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager, suppress
from pathlib import Path

import pytest

from capsa.errors import UnreachableError
from capsa.net.base import Transport
from capsa.net.transports.grpc import GrpcTransport
from capsa.net.transports.http import HttpTransport
from capsa.net.transports.proxies import proxy_for
from capsa.net.transports.urls import Url
from capsa.net.transports.ws import WebSocketTransport
from capsa.testing.transports import Recorder, opened
from tests.net.certificates import make_certificate
from tests.net.web_server import closed

HERE = "0.0.0.0"
"""This computer, by an address that is not a loopback one: for those no proxy is used."""
PASSWORD = "pass/word:1"

TRANSPORTS: dict[str, Callable[[Path], Transport]] = {
    "http": lambda _: HttpTransport(),
    "https": lambda folder: HttpTransport("https", make_certificate(folder, HERE)),
    "ws": lambda _: WebSocketTransport(),
    "wss": lambda folder: WebSocketTransport("wss", make_certificate(folder, HERE)),
    "grpc": lambda _: GrpcTransport(),
    "grpcs": lambda folder: GrpcTransport("grpcs", make_certificate(folder, HERE)),
}


@pytest.fixture(autouse=True)
def no_proxies(monkeypatch: pytest.MonkeyPatch) -> None:
    for name in ("http_proxy", "https_proxy", "no_proxy", "all_proxy"):
        monkeypatch.delenv(name, raising=False)
        monkeypatch.delenv(name.upper(), raising=False)


@asynccontextmanager
async def a_proxy(answer: bytes = b"HTTP/1.1 200 Connected\r\n\r\n") -> AsyncIterator[tuple[int, list[str]]]:
    """A proxy that gives this answer, and then passes on; yields its port, and the heads that it gets."""
    heads: list[str] = []
    visits = set[asyncio.Task[None]]()

    async def serve(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        task = asyncio.current_task()
        assert task is not None
        visits.add(task)
        heads.append((await reader.readuntil(b"\r\n\r\n")).decode())
        host, port = heads[-1].split()[1].rsplit(":", 1)
        assert host == HERE
        writer.write(answer)
        if b" 200 " in answer:
            there, to = await asyncio.open_connection(host, int(port))
            await asyncio.gather(_pass_on(reader, to), _pass_on(there, writer))
        await closed(writer)

    async with await asyncio.start_server(serve, "127.0.0.1", 0) as server:
        yield server.sockets[0].getsockname()[1], heads
        if visits:
            await asyncio.wait(visits)


async def _pass_on(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    with suppress(ConnectionError):
        while data := await reader.read(100_000):
            writer.write(data)
            await writer.drain()
    await closed(writer)


@pytest.mark.parametrize("scheme", TRANSPORTS)
async def test_a_connection_through_a_proxy(scheme: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    transport = TRANSPORTS[scheme](tmp_path)
    async with a_proxy() as (port, heads), opened(transport, f"{scheme}://{HERE}:0") as server:
        variable = "HTTPS_PROXY" if scheme in {"https", "wss", "grpcs"} else "HTTP_PROXY"
        monkeypatch.setenv(variable, f"http://ann:pass%2Fword%3A1@127.0.0.1:{port}")
        here = Recorder()
        connection = await transport.dial(server.listener.address, here)
        await here.write(b"there")
        await server.accepted[0].reach(5)
        await server.accepted[0].write(b"back")
        await here.reach(4)
        connection.abort()
        await here.end()
    where = server.listener.address.partition("://")[2]
    login = base64.b64encode(f"ann:{PASSWORD}".encode()).decode()
    agent = "User-Agent: grpc-httpcli/0.0\r\n" if scheme.startswith("grpc") else ""
    assert set(heads) == {
        f"CONNECT {where} HTTP/1.1\r\nHost: {where}\r\n{agent}Proxy-Authorization: Basic {login}\r\n\r\n"
    }


@pytest.mark.parametrize(
    ("answer", "reason"),
    [
        (b"HTTP/1.1 407 Proxy Authentication Required\r\n\r\n", "asks for a login"),
        (b"HTTP/1.1 407 Login\r\nTransfer-Encoding: identity\r\n\r\n", "asks for a login"),
        (b"HTTP/1.1 403 Forbidden\r\nContent-Length: 5\r\n\r\nNever", "refuses, with status 403"),
        (b"HTTP/1.1 502 Bad Gateway\r\n\r\n", "does not reach it"),
        (b"SSH-2.0-OpenSSH_9.2p1\r\n\r\n", "does not answer as one"),
        (b"HTTP/1.1 204 Never ends\r\n", "does not answer as one"),
    ],
)
async def test_a_proxy_that_refuses_is_named_without_its_login(
    answer: bytes, reason: str, monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture
) -> None:
    async with a_proxy(answer) as (port, _):
        monkeypatch.setenv("http_proxy", f"ann:{PASSWORD.replace('/', '%2F')}@127.0.0.1:{port}")
        with pytest.raises(UnreachableError, match=f"the proxy 127.0.0.1:{port} {reason}") as caught:
            await HttpTransport().dial(f"http://{HERE}:1/capsa", Recorder())
    assert caught.value.hint
    assert "word" not in f"{caught.value!r} {caught.value.hint.replace('password', '')} {caplog.text}"


async def test_a_proxy_that_refuses_grpc_is_told_without_its_login(monkeypatch: pytest.MonkeyPatch) -> None:
    async with a_proxy(b"HTTP/1.1 403 Forbidden\r\nContent-Length: 0\r\n\r\n") as (port, _):
        monkeypatch.setenv("http_proxy", f"ann:{PASSWORD.replace('/', '%2F')}@127.0.0.1:{port}")
        with pytest.raises(UnreachableError, match="403") as caught:
            await GrpcTransport().dial(f"grpc://{HERE}:1", Recorder())
    assert "word" not in f"{caught.value!r} {caught.value.hint} {caught.value.__cause__!r}"


@pytest.mark.parametrize("address", [f"http://ann:{PASSWORD}@127.0.0.1:1", "socks5://ann:word@127.0.0.1:1", "http://"])
async def test_a_malformed_proxy_is_named_without_its_login(address: str, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("HTTP_PROXY", address)
    with pytest.raises(UnreachableError, match="HTTP_PROXY is no address") as caught:
        await HttpTransport().dial(f"http://{HERE}:1/capsa", Recorder())
    assert "word" not in f"{caught.value!r} {caught.value.hint}" and caught.value.__cause__ is None


async def test_a_proxy_whose_name_cannot_be_looked_up_is_named(monkeypatch: pytest.MonkeyPatch) -> None:
    def look_up(host: str, *_: object, **__: object) -> None:
        host.encode("idna")  # as the real one does first

    monkeypatch.setattr(socket, "getaddrinfo", look_up)
    monkeypatch.setenv("HTTP_PROXY", "http://proxy..example:3128")
    with pytest.raises(UnreachableError, match=r"the proxy proxy\.\.example:3128 does not answer"):
        await HttpTransport().dial(f"http://{HERE}:1/capsa", Recorder())


async def test_a_proxy_that_does_not_answer_is_named(monkeypatch: pytest.MonkeyPatch) -> None:
    async with a_proxy() as (port, _):
        pass
    monkeypatch.setenv("HTTP_PROXY", f"http://127.0.0.1:{port}")
    with pytest.raises(UnreachableError, match=f"the proxy 127.0.0.1:{port} does not answer"):
        await HttpTransport().dial(f"http://{HERE}:1/capsa", Recorder())


@pytest.mark.parametrize(
    ("url", "no_proxy", "through"),
    [
        (Url("https", "www.example.net", 443), "", "secure:3128"),
        (Url("wss", "www.example.net", 443), "", "secure:3128"),
        (Url("http", "www.example.net", 80), "", "plain:80"),
        (Url("ws", "2001:db8::1", 80), "", "plain:80"),
        (Url("https", "www.example.net", 443), "example.net", None),
        (Url("https", "www.example.net", 443), "www.example.net:443", None),
        (Url("https", "www.example.net", 443), "*", None),
        (Url("https", "www.example.net", 443), "example.org", "secure:3128"),
        (Url("https", "www.example.net", 443), "*.test.example.com,.Example.NET.,127.0.0.0/8", None),
        (Url("https", "www.example.net", 443), "a.example *.example.net", None),
        (Url("https", "www.example.net", 443), "a.example, *", None),
        (Url("https", "www.example.net", 443), "*.example.net:443", None),
        (Url("https", "www.example.net", 443), "*.example.net:444,ample.net,*.ample.net,0.0.0.0/0,.", "secure:3128"),
        (Url("https", "example.net", 443), "*.example.net", "secure:3128"),
        (Url("http", "10.1.2.3", 80), "no/range,10.0.0.0/99,10.9.9.9/8", None),
        (Url("http", "11.1.2.3", 80), "10.0.0.0/8,::/0,11.1.2.3:81", "plain:80"),
        (Url("http", "fd00::1", 80), "fd00::1", None),
        (Url("http", "fd00::1", 80), "[FD00:0:0::0001]", None),
        (Url("http", "fd00::1", 80), "[fd00:0::1]:80", None),
        (Url("http", "fd00::1", 80), "fd00::/8", None),
        (Url("http", "fd00::1:81", 80), "[fd00::1]:81,fd00::1:81:80,fe80::/10", "plain:80"),
        (Url("https", "127.0.0.1", 443), "", None),
        (Url("http", "::1", 80), "", None),
        (Url("http", "localhost", 80), "", None),
    ],
)
def test_which_proxy_is_used(url: Url, no_proxy: str, through: str | None, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("HTTPS_PROXY", "http://ann:secret@secure:3128")
    monkeypatch.setenv("HTTP_PROXY", "http://plain")
    monkeypatch.setenv("NO_PROXY", no_proxy)
    proxy = proxy_for(url)
    assert str(proxy) == ("None" if through is None else f"the proxy {through}")
    assert "secret" not in repr(proxy)
