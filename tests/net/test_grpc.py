"""What is particular to gRPC: its messages, who else may answer there, and what else may be sent."""

from __future__ import annotations

import asyncio
import sys
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, suppress
from datetime import timedelta
from importlib.resources import files
from pathlib import Path
from typing import Any

import grpc
import pytest
from msgspec.structs import replace

from capsa.errors import ProtocolError, RefusedError, UnreachableError, UsageError
from capsa.installation import how_to_add
from capsa.net.transports.grpc import DATA_SIZE_MAX, METHOD, SERVICE, GrpcTransport, decode, encode, parse_address
from capsa.net.transports.tcp import TcpTransport
from capsa.testing.transports import Recorder, Server, opened, paired, pattern
from tests.net.certificates import make_certificate

_HELLO = b"\x0a\x05hello"


@asynccontextmanager
async def _calling(
    method: str = f"/{SERVICE}/{METHOD}", silence_seconds: float = 60
) -> AsyncIterator[tuple[Server, Any]]:
    """A node that listens, and a call of it by the library alone."""
    async with opened(GrpcTransport(silence_seconds=silence_seconds), "grpc://127.0.0.1:0") as server:
        target = server.listener.address.removeprefix("grpc://")
        async with asyncio.timeout(10), grpc.aio.insecure_channel(target, [("grpc.enable_http_proxy", 0)]) as channel:
            yield server, channel.stream_stream(method)()


# --- messages ------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("size", "head"), [(1, "0a01"), (127, "0a7f"), (128, "0a8001"), (300, "0aac02"), (DATA_SIZE_MAX, "0a808020")]
)
def test_a_message_is_what_protocol_buffers_make_of_it(size: int, head: str) -> None:
    message = bytes.fromhex(head) + pattern(size)
    assert encode(pattern(size)) == message
    assert decode(message) == pattern(size)


def test_no_data_is_no_field() -> None:
    assert not encode(b"") and not decode(b"")


@pytest.mark.parametrize(
    "message", ["0a", "0a02ff", "0a01ffff", "0a80808080808080", "1201ff", "0801", "0a01ff0a01ff", "ff"]
)
def test_other_messages_are_refused(message: str) -> None:
    with pytest.raises(ProtocolError):
        decode(bytes.fromhex(message))


def test_the_published_service_is_the_one_that_is_called() -> None:
    text = files("capsa.net.transports").joinpath("node.proto").read_text()
    package, _, service = SERVICE.rpartition(".")
    assert f"package {package};" in text and f"service {service} {{" in text
    assert f"rpc {METHOD}(stream Bytes) returns (stream Bytes);" in text and "bytes data = 1;" in text


# --- whoever else calls --------------------------------------------------------------------------


async def test_any_client_of_the_published_service_is_a_peer() -> None:
    async with _calling() as (server, call):
        assert await call.read() == b""
        await call.write(_HELLO)
        await server.until(lambda: bool(server.accepted and server.accepted[0].data))
        await server.accepted[0].write(b"welcome")
        assert server.accepted[0].data == b"hello" and await call.read() == b"\x0a\x07welcome"
        server.accepted[0].connection.close()
        assert await call.read() is grpc.aio.EOF
        assert await call.code() is grpc.StatusCode.OK


@pytest.mark.parametrize("message", [b"\x08\x01", encode(bytes(DATA_SIZE_MAX + 1))], ids=["malformed", "too long"])
async def test_what_is_no_bounded_message_ends_the_connection(message: bytes) -> None:
    async with _calling() as (server, call):
        await call.write(message)
        await server.until(lambda: bool(server.accepted))
        await server.accepted[0].end()
        assert not server.accepted[0].data
        assert await call.read() == b""
        assert await call.code() is not grpc.StatusCode.OK


async def test_other_methods_are_not_there() -> None:
    async with _calling("/capsa.v1.Node/List") as (server, call):
        assert await call.code() is grpc.StatusCode.UNIMPLEMENTED
        assert not server.accepted


async def test_an_idle_connection_is_kept_alive_by_empty_messages() -> None:
    async with _calling(silence_seconds=0.01) as (_, call):
        assert [await call.read() for _ in range(3)] == [b""] * 3


# --- whoever else answers ------------------------------------------------------------------------


@asynccontextmanager
async def _answering(answer: bytes) -> AsyncIterator[int]:
    """Something that gives everybody this answer, and keeps the connection; yields its port."""
    served = asyncio.Event()

    async def serve(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        await reader.read(1)
        writer.write(answer)
        with suppress(ConnectionError):
            await reader.read()
        writer.close()
        with suppress(ConnectionError):
            await writer.wait_closed()
        served.set()

    server = await asyncio.start_server(serve, "127.0.0.1", 0)
    async with server:
        yield server.sockets[0].getsockname()[1]
        await served.wait()


@pytest.mark.parametrize("answer", [b"HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n", b"SSH-2.0-OpenSSH_9.2p1\r\n"])
async def test_what_speaks_no_grpc_is_named_so(answer: bytes) -> None:
    async with _answering(answer) as port:
        with pytest.raises(UnreachableError, match="does not speak gRPC") as caught:
            await GrpcTransport().dial(f"grpc://127.0.0.1:{port}", Recorder())
    assert caught.value.hint


async def test_another_service_is_no_node() -> None:
    server = grpc.aio.server()
    port = server.add_insecure_port("127.0.0.1:0")
    await server.start()
    try:
        with pytest.raises(UnreachableError, match="no node of capsa"):
            await GrpcTransport().dial(f"grpc://127.0.0.1:{port}", Recorder())
    finally:
        await server.stop(None)


async def test_nobody_answers() -> None:
    async with opened(TcpTransport(), "tcp://127.0.0.1:0") as server:
        address = server.listener.address.replace("tcp", "grpc")
    with pytest.raises(UnreachableError, match=r": Connection refused\.$"):
        await GrpcTransport().dial(address, Recorder())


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
    async with opened(GrpcTransport("grpcs", files), "grpcs://127.0.0.1:0") as server:
        with pytest.raises(UnreachableError, match=reason) as caught:
            mine = files if trusted else replace(files, authorities="")
            await GrpcTransport("grpcs", mine).dial(server.listener.address, Recorder())
        assert caught.value.hint


async def test_no_tls_where_tls_is_expected() -> None:
    async with opened(GrpcTransport(), "grpc://127.0.0.1:0") as server:
        with pytest.raises(UnreachableError, match="TLS failed there"):
            await GrpcTransport("grpcs").dial(server.listener.address.replace("grpc", "grpcs"), Recorder())


async def test_listening_with_tls_needs_a_certificate() -> None:
    with pytest.raises(UsageError, match="certificate"):
        await GrpcTransport("grpcs").listen("grpcs://127.0.0.1:0", Recorder)


# --- here ----------------------------------------------------------------------------------------


async def test_a_port_that_is_taken_is_named_with_the_reason() -> None:
    async with opened(TcpTransport(), "tcp://127.0.0.1:0") as server:
        with pytest.raises(RefusedError, match="already in use"):
            await GrpcTransport().listen(server.listener.address.replace("tcp", "grpc"), Recorder)


async def test_a_missing_package_is_named_with_the_command_that_installs_it(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setitem(sys.modules, "grpc", None)
    transport = GrpcTransport()
    for attempt in (transport.listen("grpc://127.0.0.1:0", Recorder), transport.dial("grpc://127.0.0.1:1", Recorder())):
        with pytest.raises(UsageError, match="not installed") as caught:
            await attempt
        assert how_to_add("grpc") in caught.value.hint


@pytest.mark.parametrize("address", ["grpc://a:1/path", "grpc://a", "grpcs://a:1", "grpc://u@a:1"])
def test_malformed_addresses(address: str) -> None:
    with pytest.raises(UsageError):
        parse_address(address, "grpc")


async def test_the_accepting_side_may_end_first() -> None:
    async with paired(GrpcTransport(), "grpc://127.0.0.1:0") as (here, there):
        here.connection.pause_reading()
        data = pattern(2_000_000)
        there.connection.write(memoryview(data))
        there.connection.close()
        here.connection.resume_reading()
        await here.end()
        await there.end()
        assert here.data == data and here.error is None and there.error is None


async def test_the_terminal_is_left_alone(
    tmp_path: Path, capfd: pytest.CaptureFixture[str], caplog: pytest.LogCaptureFixture
) -> None:
    files = make_certificate(tmp_path)
    async with opened(GrpcTransport("grpcs", files), "grpcs://127.0.0.1:0") as server:
        with pytest.raises(UnreachableError):
            await GrpcTransport("grpcs").dial(server.listener.address, Recorder())
        here = Recorder()
        await GrpcTransport("grpcs", files).dial(server.listener.address, here)
        server.accepted[0].connection.abort()
        await here.end()
        assert here.error is not None
    assert capfd.readouterr() == ("", "") and not caplog.records


@pytest.mark.parametrize("steps", range(5))
def test_nothing_is_printed_if_the_peer_hangs_up_just_as_the_node_stops(capfd, steps):
    async def main():
        there, calls = Recorder(), []

        def accept():
            calls.append(asyncio.current_task())
            return there

        listener = await GrpcTransport().listen("grpc://127.0.0.1:0", accept)
        (await GrpcTransport().dial(listener.address, Recorder())).abort()
        async with asyncio.timeout(10):
            while not (calls[0].cancelling() or calls[0].done()):  # noqa: ASYNC110 - no event marks this step
                await asyncio.sleep(0)
        there.connection.abort()
        for _ in range(steps):
            await asyncio.sleep(0)
        await listener.close()
        assert calls[0].done()

    asyncio.run(main())
    assert not capfd.readouterr().err


async def test_a_peer_that_reads_nothing_does_not_keep_the_listener_from_closing(monkeypatch):
    monkeypatch.setattr("capsa.net.transports.grpc._LINGER_SECONDS", 0.01)
    async with _calling() as (server, call):
        await call.read()
        server.accepted[0].connection.write(memoryview(bytes(size := 64_000_000)))
        server.accepted[0].connection.close()
        await server.listener.close()
        while (message := await call.read()) is not grpc.aio.EOF:
            size -= len(decode(message))
        assert size == 0
