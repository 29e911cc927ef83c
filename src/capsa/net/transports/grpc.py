"""The gRPC transport, for networks that route gRPC between services: `grpc://host:port`, or `grpcs://` with TLS.

A connection is one streaming call of the method in `node.proto`, on an HTTP/2 connection of its own. The boundaries
between its messages have no meaning.
"""

from __future__ import annotations

import asyncio
import logging
import os
from abc import abstractmethod
from functools import partial
from typing import Any, Final, TypeAlias
from urllib.parse import quote, unquote

from capsa.advice import at_terminal
from capsa.errors import ProtocolError, RefusedError, UnreachableError, UsageError
from capsa.installation import how_to_add
from capsa.net.base import Connection, Listener, Receiver, ReceiverFactory
from capsa.net.tls import HANDSHAKE_SECONDS, TlsFiles, explain_text, read_authorities, read_certificate
from capsa.net.transports.proxies import proxy_for
from capsa.net.transports.queued import QueuedConnection
from capsa.net.transports.tcp import format_address, listen_at
from capsa.net.transports.urls import Url, parse_web_address
from capsa.runtime import TaskGroup, start_task

SERVICE: Final = "capsa.v1.Node"
METHOD: Final = "Connect"
DATA_SIZE_MAX: Final = 512 * 1024
"""The maximum number of data bytes in one gRPC message."""
SILENCE_SECONDS: Final = 20.0
"""The interval between empty keep-alive messages. Proxies end calls after a silent minute, despite HTTP/2 pings."""
_WELCOME: Final = b""
"""The first message of the listening side, which tells the dialler that it has reached a capsa node."""
_FIELD: Final = 0x0A
"""The protobuf tag of field 1 with the wire type for bytes."""
_HEAD_SIZE: Final = 4
"""The size of the protobuf tag and length that precede the data of the largest message."""
_HEAD_SIZE_MAX: Final = 6
"""The largest accepted size of a protobuf tag and length. Other encoders may pad the length with zeros."""
_OPTIONS: Final = {
    "grpc.max_receive_message_length": DATA_SIZE_MAX + _HEAD_SIZE,
    "grpc.max_send_message_length": -1,
    "grpc.max_metadata_size": 16 * 1024,
    # Compression is off, because encrypted data does not compress.
    "grpc.compression_enabled_algorithms_bitset": 1,
    "grpc.per_message_decompression": 0,
    "grpc.http2.write_buffer_size": 256 * 1024,
    # With these two values, a vanished peer is noticed within two minutes, as over TCP.
    "grpc.keepalive_time_ms": 30_000,
    "grpc.keepalive_timeout_ms": 90_000,
}
_CLIENT_OPTIONS: Final = {
    # Without this, two calls to the same address would share a connection.
    "grpc.use_local_subchannel_pool": 1,
    "grpc.enable_retries": 0,
    "grpc.service_config_disable_resolution": 1,
}
_SERVER_OPTIONS: Final = {
    # Without this, several nodes could listen on the same port.
    "grpc.so_reuseport": 0,
    "grpc.max_concurrent_streams": 64,
    "grpc.server_handshake_timeout_ms": int(1000 * HANDSHAKE_SECONDS),
    # A connection that starts no call is closed.
    "grpc.max_connection_idle_ms": int(1000 * HANDSHAKE_SECONDS),
    "grpc.http2.min_ping_interval_without_data_ms": 10_000,
}
_FOREVER: Final = 1e9
_LINGER_SECONDS: Final = 1.0
"""How long a closing listener waits for calls that are ending: a peer that reads nothing can hold up its call."""
_ENVIRONMENT: Final = {
    # gRPC would write its log to the terminal.
    "GRPC_VERBOSITY": "NONE",
    # gRPC's own resolver does not know the names of the local network.
    "GRPC_DNS_RESOLVER": "native",
    # These experiments make gRPC read whole frames, which halves its CPU time on slow connections.
    "GRPC_EXPERIMENTS": "tcp_frame_size_tuning,tcp_rcv_lowat",
}


class GrpcTransport:
    """A `Transport` over gRPC; `grpcs` with the given certificates."""

    def __init__(
        self, scheme: str = "grpc", tls: TlsFiles | None = None, *, silence_seconds: float = SILENCE_SECONDS
    ) -> None:
        self.scheme = scheme
        self._tls = (tls or TlsFiles()) if scheme == "grpcs" else None
        self._silence_seconds = silence_seconds

    async def listen(self, address: str, accept: ReceiverFactory) -> Listener:
        url = parse_address(address, self.scheme)
        grpc = _load(address)
        calls: _Calls = {}

        async def serve(_: object, context: Any) -> None:
            task = asyncio.current_task()
            assert task is not None
            calls[task] = _Accepted(accept(), _format_peer(context.peer(), self.scheme), context, self._silence_seconds)
            task.add_done_callback(calls.pop)
            await calls[task].run()

        handler = grpc.stream_stream_rpc_method_handler(serve)
        server = grpc.aio.server(
            handlers=[grpc.method_handlers_generic_handler(SERVICE, {METHOD: handler})],
            options=[*_OPTIONS.items(), *_SERVER_OPTIONS.items()],
        )
        add = server.add_insecure_port
        if self._tls is not None:
            credentials = grpc.ssl_server_credentials([read_certificate(self._tls, address)])
            add = partial(server.add_secure_port, server_credentials=credentials)
        try:
            port = add(url.authority)
        except RuntimeError as error:
            # gRPC gives no reason, so a plain TCP listener is tried, which raises a more helpful error.
            await (await listen_at(url, accept)).close()
            raise RefusedError(f"Cannot listen on {url}.", at_terminal("Choose another with --listen.")) from error
        await server.start()
        return _GrpcListener(server, str(url._replace(port=port)), calls)

    async def dial(self, address: str, receiver: Receiver) -> Connection:
        url = parse_address(address, self.scheme)
        grpc = _load(address)
        target = f"dns:///{url.authority}"
        options = [*_OPTIONS.items(), *_CLIENT_OPTIONS.items(), *_proxy_options(url)]
        if self._tls is None:
            channel = grpc.aio.insecure_channel(target, options)
        else:
            credentials = grpc.ssl_channel_credentials(await asyncio.to_thread(read_authorities, self._tls))
            channel = grpc.aio.secure_channel(target, credentials, options)
        try:
            call = channel.stream_stream(f"/{SERVICE}/{METHOD}")()
            if await call.read() != _WELCOME:
                raise UnreachableError(*_explain(url, "UNIMPLEMENTED", ""))
        except BaseException as error:
            await channel.close()
            if isinstance(error, grpc.RpcError):
                raise UnreachableError(*_explain(url, error.code().name, error.details())) from error
            raise
        return _Dialled(receiver, str(url), channel, call, self._silence_seconds)


def parse_address(address: str, scheme: str) -> Url:
    """Return the parts of a URL of this scheme, which has a host and a port; raises `UsageError`."""
    url = parse_web_address(address, scheme)
    if url.path.strip("/"):
        raise UsageError(f"{address!r} is not a {scheme}:// address.", f"Write it as {scheme}://host:port.")
    return url._replace(path="")


def encode(data: bytes | memoryview) -> bytes:
    """Wrap data for gRPC in a protobuf message with a single field (`Bytes` in `node.proto`)."""
    size, head = len(data), bytearray((_FIELD,))
    while size > 0x7F:
        head.append(size & 0x7F | 0x80)
        size >>= 7
    head.append(size)
    return b"".join((head, data)) if data else b""


def decode(message: bytes) -> memoryview:
    """Extract the data from the protobuf message `Bytes`; raises `ProtocolError` if it contains anything else."""
    if not message:
        return memoryview(b"")
    size = shift = 0
    for at, byte in enumerate(message[1:_HEAD_SIZE_MAX], 2):
        size |= (byte & 0x7F) << shift
        shift += 7
        if byte < 0x80:
            if message[0] == _FIELD and size == len(message) - at:
                return memoryview(message)[at:]
            break
    raise ProtocolError("The other side sent what is no message of capsa.")


class _GrpcConnection(QueuedConnection):
    """A `Connection` over one end of a bidirectional gRPC streaming call."""

    piece_size = DATA_SIZE_MAX

    def __init__(self, receiver: Receiver, remote: str, stream: Any, silence_seconds: float) -> None:
        super().__init__(receiver, remote)
        self._stream = stream
        """gRPC's object for the streaming call, which has the same `read` and `write` on the client and the server."""
        self._silence_seconds = silence_seconds
        self._loop = asyncio.get_running_loop()
        self._aborted = False
        self._tasks: tuple[asyncio.Task[None], ...] = ()
        self._alarm: asyncio.TimerHandle

    def abort(self) -> None:
        self._ended = self._aborted = True
        for task in self._tasks:
            task.cancel()

    # --- the call --------------------------------------------------------------------------------

    async def _run(self) -> None:
        """Send and receive until either side ends the call, and then notify the receiver."""
        self._alarm = self._loop.call_later(self._silence_seconds, self._send_keepalive)
        try:
            await self._begin()
            async with TaskGroup() as tasks:
                self._tasks = (tasks.create_task(self._send()), tasks.create_task(self._receive()))
                if self._aborted:
                    self.abort()
        # gRPC cancels this task when the other side has vanished.
        except asyncio.CancelledError:
            self._fault = None if self._ended else ConnectionResetError("The other side ended the connection.")
            raise
        finally:
            self._ended = True
            self._alarm.cancel()
            self._outgoing.clear()
            self._receiver.disconnected(self._fault)

    async def _send(self) -> None:
        import grpc

        try:
            await self._send_written()
            await self._finish()
        except grpc.RpcError, grpc.aio.BaseError, asyncio.InvalidStateError:
            # `_receive` gets the same failure, and reports it.
            return

    async def _send_piece(self, data: memoryview) -> None:
        await self._stream.write(encode(data))

    def _send_keepalive(self) -> None:
        self._alarm = self._loop.call_later(self._silence_seconds, self._send_keepalive)
        if not self._unsent and not self._ended:
            self._outgoing.append(b"")
            self._written.set()

    async def _receive(self) -> None:
        import grpc

        try:
            while isinstance(message := await self._stream.read(), bytes):
                await self._deliver(decode(message))
        except (grpc.RpcError, grpc.aio.BaseError, ProtocolError) as error:
            if not self._ended:
                self._fault = error if isinstance(error, ProtocolError) else ConnectionError(_describe(error))
        self._tasks[0].cancel()

    @abstractmethod
    async def _begin(self) -> None:
        """Perform this side's opening step, before any data is sent."""

    @abstractmethod
    async def _finish(self) -> None:
        """End the call gracefully, after all data has been sent."""


class _Accepted(_GrpcConnection):
    """The server's end of a gRPC connection."""

    @property
    def is_ending(self) -> bool:
        return self._ended

    async def run(self) -> None:
        """Hand the connection to its receiver, and serve the call until it ends."""
        import grpc

        self._receiver.connected(self)
        await self._run()
        if self._aborted or self._fault is not None:
            await self._stream.abort(grpc.StatusCode.ABORTED)

    async def _begin(self) -> None:
        await self._stream.write(_WELCOME)

    async def _finish(self) -> None:
        self._tasks[1].cancel()


class _Dialled(_GrpcConnection):
    """The client's end of a gRPC connection, which also owns the gRPC channel."""

    def __init__(self, receiver: Receiver, remote: str, channel: Any, call: Any, silence_seconds: float) -> None:
        super().__init__(receiver, remote, call, silence_seconds)
        self._channel = channel
        receiver.connected(self)
        self._task = start_task(self._run_and_release())

    async def _run_and_release(self) -> None:
        try:
            await self._run()
        finally:
            await self._channel.close()

    async def _begin(self) -> None: ...

    async def _finish(self) -> None:
        # The server ends the call once it has read all the data.
        await self._stream.done_writing()


_Calls: TypeAlias = dict[asyncio.Task[Any], _Accepted]
"""The accepted connections, by the library's tasks that serve them."""


class _GrpcListener:
    """A `Listener` of a server, which lives until its last call has ended."""

    def __init__(self, server: Any, address: str, calls: _Calls) -> None:
        self.address = address
        self._server = server
        self._calls = calls
        self._stopping: asyncio.Task[None] | None = None

    async def close(self) -> None:
        if self._stopping is None:
            self._stopping = start_task(self._stop())
            await asyncio.sleep(0)
        # The library prints a traceback if the event loop ends in the same step as a call.
        if ending := [task for task, connection in self._calls.items() if connection.is_ending]:
            await asyncio.wait(ending, timeout=_LINGER_SECONDS)

    async def _stop(self) -> None:
        try:
            await self._server.stop(_FOREVER)
        except asyncio.CancelledError:
            await self._server.stop(None)
            raise


def _load(address: str) -> Any:
    """Import and return the `grpc` package. Raises `UsageError` if it is not installed."""
    for name, value in _ENVIRONMENT.items():
        os.environ.setdefault(name, value)
    try:
        # This import is deferred, because it is slow and the package is optional.
        import grpc
    except ImportError:
        raise UsageError(f"{address} needs a package that is not installed.", how_to_add("grpc")) from None
    # gRPC would log a warning for each call that a shutdown ends, and a traceback if file descriptors run out. These
    # errors also reach capsa as exceptions.
    logging.getLogger("grpc._cython.cygrpc").setLevel(logging.CRITICAL)
    return grpc


def _proxy_options(url: Url) -> list[tuple[str, str | int]]:
    """Return the gRPC options that select or disable the proxy.

    By default, gRPC would proxy even loopback addresses.
    """
    proxy = proxy_for(url)
    if proxy is None:
        return [("grpc.enable_http_proxy", 0)]
    login = f"{quote(proxy.login, safe=':')}@" if proxy.login else ""
    return [("grpc.http_proxy", f"http://{login}{Url('http', proxy.host, proxy.port).authority}")]


def _format_peer(peer: str, scheme: str) -> str:
    """Convert gRPC's name for a peer, such as `ipv6:%5B::1%5D:80`, to a URL."""
    host, _, port = unquote(peer).partition(":")[2].rpartition(":")
    return format_address((host.strip("[]"), int(port)), scheme) if port.isdecimal() else ""


def _describe(error: Exception) -> str:
    details = getattr(error, "details", None)
    return str(details() if callable(details) else error)


def _explain(url: Url, code: str, details: str) -> tuple[str, str]:
    """Return the error message and the hint for a dial that has failed with a gRPC status code."""
    if code == "UNIMPLEMENTED":
        reason, hint = "the server there is no node of capsa", "Check the address, and its proxy's settings."
    elif "HTTP/2" in details or "http2" in details:
        reason, hint = "what answers there does not speak gRPC", "Check the scheme and the port."
    else:
        reason, hint = explain_text(details) or (details.rpartition(": ")[2].rstrip("."), "")
    return f"Cannot connect to {url}: {reason}.", hint
