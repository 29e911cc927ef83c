"""TLS below a transport: strangers who never finish its handshake, and what a dial costs."""

from __future__ import annotations

import asyncio
import ssl
from contextlib import suppress
from pathlib import Path

import pytest

from capsa.errors import UnreachableError
from capsa.net.accept_limiter import HANDSHAKES_MAX
from capsa.net.tls import TlsFiles, client_context, read_authorities, server_context
from capsa.net.transports.tcp import connect_to, listen_at
from capsa.net.transports.urls import parse_web_address
from capsa.testing.transports import Recorder
from tests.net.certificates import make_certificate

Socket = tuple[asyncio.StreamReader, asyncio.StreamWriter]


async def ended(reader: asyncio.StreamReader) -> None:
    """Wait until the other side has ended a connection, in order or not."""
    with suppress(ConnectionError):
        assert await reader.read() == b""


async def end(sockets: list[Socket]) -> None:
    for _, writer in sockets:
        writer.transport.abort()
    for _, writer in sockets:
        with suppress(ConnectionError):
            await writer.wait_closed()


@pytest.mark.gate
@pytest.mark.parametrize("said", [b"", b"\x16\x03\x01\x02\x00\x01"], ids=["silent", "half a hello"])
async def test_the_oldest_unfinished_handshakes_make_room(tmp_path: Path, said: bytes) -> None:
    files = make_certificate(tmp_path)
    accepted = Recorder()
    listener = await listen_at(
        parse_web_address("wss://127.0.0.1:0", "wss"), lambda: accepted, server_context(files, ""), tls_seconds=600
    )
    url = parse_web_address(listener.address, "wss")
    strangers = [await asyncio.open_connection(url.host, url.port) for _ in range(HANDSHAKES_MAX + 20)]
    for _, writer in strangers:
        writer.write(said)
    async with asyncio.timeout(60):
        for reader, _ in strangers[:20]:
            await ended(reader)
        here = Recorder()
        await connect_to(url, here, client_context(files))
        await here.write(b"a friend")
        await accepted.until(lambda: accepted.data == b"a friend")
    here.connection.abort()
    await here.end()
    await end(strangers)
    await listener.close()


async def test_a_handshake_has_its_time(tmp_path: Path) -> None:
    listener = await listen_at(
        parse_web_address("wss://127.0.0.1:0", "wss"),
        Recorder,
        server_context(make_certificate(tmp_path), ""),
        tls_seconds=0.01,
    )
    url = parse_web_address(listener.address, "wss")
    silent = await asyncio.open_connection(url.host, url.port)
    async with asyncio.timeout(60):
        await ended(silent[0])
    await end([silent])
    await listener.close()


@pytest.mark.gate
async def test_a_dial_that_ends_during_the_handshake_says_so(tmp_path: Path) -> None:
    async def hang_up(_: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        writer.close()

    async with await asyncio.start_server(hang_up, "127.0.0.1", 0) as plain:
        url = parse_web_address(f"wss://127.0.0.1:{plain.sockets[0].getsockname()[1]}", "wss")
        with pytest.raises(UnreachableError, match=r"the other side ended the connection|reset by peer"):
            await connect_to(url, Recorder(), client_context(make_certificate(tmp_path)))


@pytest.mark.gate
def test_authorities_are_read_again_only_when_they_changed(tmp_path: Path) -> None:
    files = make_certificate(tmp_path)
    first = client_context(files)
    assert client_context(files) is first
    make_certificate(tmp_path, "127.0.0.2")
    assert client_context(files) is not first


def test_a_link_to_a_removed_authority_is_passed_over(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("SSL_CERT_FILE", str(tmp_path / "none"))
    monkeypatch.setenv("SSL_CERT_DIR", str(tmp_path))
    (tmp_path / "0a1b2c3d.0").symlink_to(tmp_path / "removed.pem")
    (tmp_path / "4e5f6071.0").write_bytes(b"a certificate")
    assert read_authorities(TlsFiles()) == b"a certificate"


def shake_hands(server: ssl.SSLContext, client: ssl.SSLContext) -> None:
    """Let a client check the certificate of a server at 127.0.0.1, in memory."""
    up, down = ssl.MemoryBIO(), ssl.MemoryBIO()
    here, there = client.wrap_bio(down, up, server_hostname="127.0.0.1"), server.wrap_bio(up, down, server_side=True)
    for side in (here, there):
        with suppress(ssl.SSLWantReadError):
            side.do_handshake()
    here.do_handshake()


@pytest.mark.gate
@pytest.mark.parametrize("folder", ["missing", "empty"])
def test_authorities_are_found_where_another_system_keeps_them(tmp_path, monkeypatch, folder):
    """As for the single file, whose OpenSSL was built on Debian."""
    files = make_certificate(tmp_path)
    (tmp_path / "empty").mkdir()
    known = ssl.get_default_verify_paths()._replace(cafile=None, capath=str(tmp_path / folder))
    monkeypatch.setattr(ssl, "get_default_verify_paths", lambda: known)
    monkeypatch.setattr("capsa.net.tls.ca_bundle_paths", lambda: (str(tmp_path / "none"), files.authorities))
    monkeypatch.delenv("SSL_CERT_FILE", raising=False)
    monkeypatch.delenv("SSL_CERT_DIR", raising=False)
    shake_hands(server_context(files, ""), client_context(TlsFiles()))
    assert read_authorities(TlsFiles()) == Path(files.authorities).read_bytes()

    monkeypatch.setenv("SSL_CERT_FILE", str(tmp_path / "none"))  # a user who names authorities gets no others
    assert read_authorities(TlsFiles()) == b""
    with pytest.raises(ssl.SSLCertVerificationError):
        shake_hands(server_context(files, ""), client_context(TlsFiles()))


@pytest.mark.gate
def test_a_home_made_authority_is_taken_by_every_python(tmp_path, monkeypatch):
    """It has no key usage, which Python demands from 3.13 on."""
    usual = ssl.create_default_context

    def strict(*purpose):
        context = usual(*purpose)
        context.verify_flags |= ssl.VERIFY_X509_STRICT
        return context

    monkeypatch.setattr(ssl, "create_default_context", strict)
    (tmp_path / "authority").mkdir()
    files = make_certificate(tmp_path, authority=make_certificate(tmp_path / "authority"))
    shake_hands(server_context(files, ""), client_context(files))
