"""The QUIC transport, built on the package `iroh`, for networks that allow UDP: `iroh://host:port/key`.

The key is the listener's public key in hexadecimal. It may be left out when listening, and `Listener.address` then
includes it. Each side sends on a unidirectional stream of its own.

No discovery service is contacted. A relay is only used if the address ends with `?relay=URL`. Two nodes behind NAT then
use the relay to find a direct path, or else to carry their traffic.
"""

from __future__ import annotations

import asyncio
import ctypes
import os
import re
import socket
import traceback
from collections.abc import Awaitable, Callable
from contextlib import ExitStack, suppress
from typing import Any, Final, NamedTuple
from weakref import WeakValueDictionary

from capsa.advice import advise, at_terminal
from capsa.core.keys import Ed25519Key
from capsa.errors import ProtocolError, RefusedError, UnreachableError, UsageError
from capsa.installation import how_to_add
from capsa.net.base import Connection, Listener, Receiver, ReceiverFactory
from capsa.net.tls import HANDSHAKE_SECONDS
from capsa.net.transports.queued import QueuedConnection
from capsa.net.transports.tcp import socket_error_reason
from capsa.net.transports.urls import Url, parse_web_address
from capsa.runtime import TaskGroup, start_task

_READ_SIZE: Final = 256 * 1024
_HANDSHAKES_MAX: Final = 64
"""Connections that may be in their handshake at once; more are refused."""
_ABORTED: Final = 1
"""The QUIC close code for an aborted connection. A normal close has the code 0."""
_KEY: Final = re.compile(r"(/[0-9a-f]{64})?", re.ASCII)
_RELAY_SECONDS: Final = 4.0
"""The timeout for connecting through an iroh relay, after which a direct connection is tried."""
_RELAY_MARK: Final = "?relay="
_RELAY: Final = re.compile(r"https?://([a-z0-9.-]+|\[[0-9a-f:.]+\])(:[0-9]{1,5})?/?", re.ASCII | re.IGNORECASE)
ALPN: Final = b"capsa/1"
"""The name of our protocol in QUIC's handshake."""
_LOOPBACK: Final = {socket.AF_INET: "127.0.0.1", socket.AF_INET6: "::1"}


class Address(NamedTuple):
    """An `iroh://` address. The URL's path is the key, if it has one; `relay` is a URL, or empty."""

    url: Url
    relay: str

    def __str__(self) -> str:
        return f"{self.url}{_RELAY_MARK}{self.relay}" if self.relay else str(self.url)


class IrohTransport:
    """A `Transport` over QUIC. `secret` is the 32-byte private key of its listeners, and is random by default."""

    scheme = "iroh"

    def __init__(self, secret: bytes = b"") -> None:
        self._secret = secret or os.urandom(32)
        self._diallers = WeakValueDictionary[str, _Dialler]()

    async def listen(self, address: str, accept: ReceiverFactory) -> Listener:
        url, relay = parse_address(address)
        iroh = load(address)
        try:
            port, places = choose_bind_addresses(url.port, await resolve(url))
        except (OSError, ValueError, OverflowError) as error:
            raise RefusedError(
                f"Cannot listen on {url}: {socket_error_reason(error)}.", at_terminal("Choose another with --listen.")
            ) from error
        path = f"/{Ed25519Key(self._secret).public.hex()}"
        if url.path not in {"", path}:
            raise UsageError(f"{address} has the key of another node.", "Leave it out: the node adds its own.")
        try:
            endpoint = await bind(places, self._secret, relay)
        except iroh.IrohError as error:
            raise RefusedError(
                f"Cannot listen on {url}: {error.message()}.", at_terminal("Choose another with --listen.")
            ) from error
        return _IrohListener(endpoint, str(Address(url._replace(port=port, path=path), relay)), accept)

    async def dial(self, address: str, receiver: Receiver) -> Connection:
        url, relay = parse_address(address)
        if not url.path:
            raise UsageError(
                f"{address} has no key.", advise("Copy the whole address: `capsa status --json` shows it there.")
            )
        load(address)
        # The relay is tried first, because the node's private address may belong to another node in our own network.
        for through in dict.fromkeys((relay, "")):
            dialler = self._diallers.setdefault(through, _Dialler(through))
            connection = await dialler.connect(bytes.fromhex(url.path[1:]), [] if through else await _places_of(url))
            if connection is not None:
                return _Dialled(receiver, str(url), connection, dialler)
        raise UnreachableError(
            f"Cannot connect to {url}: the node there does not accept the connection.",
            "Check that it runs, and that its address is still the same.",
        )


async def _places_of(url: Url) -> list[str]:
    try:
        return [format_socket_address(host, url.port) for host in (await resolve(url)).values()]
    except (OSError, ValueError) as error:
        raise UnreachableError(f"Cannot connect to {url}: {socket_error_reason(error)}.") from error


def parse_address(address: str) -> Address:
    """Return the parts of an `iroh://` address; raises `UsageError`."""
    start, mark, relay = address.partition(_RELAY_MARK)
    url = parse_web_address(start, "iroh")
    if not _KEY.fullmatch(url.path) or "?" in start or "#" in start:
        raise UsageError(f"{address!r} is not an iroh:// address.", "Write it as iroh://host:port/key.")
    if mark and not _RELAY.fullmatch(relay):
        raise UsageError(f"{address!r} names no relay.", "End it with ?relay=https://relay.example.net.")
    return Address(url, relay)


class _Dialler:
    """A shared, reference-counted iroh endpoint for outgoing connections through one relay, or through none."""

    def __init__(self, relay: str) -> None:
        self._relay = relay
        self._endpoint: Any = None
        self._users = 0
        self._changing = asyncio.Lock()

    async def connect(self, key: bytes, places: list[str]) -> Any:
        """Connect to the node with the public `key`, and return the connection; None if that fails.

        `places` are its socket addresses. Call `give_back` when the connection has ended.
        """
        import iroh

        self._users += 1
        try:
            peer = iroh.EndpointAddr(iroh.EndpointId.from_bytes(key), self._relay or None, places)
            async with asyncio.timeout(_RELAY_SECONDS if self._relay else None):
                async with self._changing:
                    if self._endpoint is None:
                        self._endpoint = await bind([], None, self._relay)
                return await self._endpoint.connect(peer, ALPN)
        except BaseException as error:
            # iroh's frames refer to the endpoint, and would keep its sockets open for as long as the error exists.
            traceback.clear_frames(error.__traceback__)
            await self.give_back()
            if isinstance(error, iroh.IrohError | TimeoutError):
                return None
            raise

    async def give_back(self) -> None:
        self._users -= 1
        async with self._changing:
            if not self._users and self._endpoint is not None:
                endpoint, self._endpoint = self._endpoint, None
                await endpoint.close()


class _IrohConnection(QueuedConnection):
    """A `Connection` over a pair of unidirectional QUIC streams."""

    piece_size = 256 * 1024

    def __init__(self, receiver: Receiver, remote: str, connection: Any) -> None:
        super().__init__(receiver, remote)
        self._connection = connection
        """iroh's connection object, or None after the connection has ended."""
        self._stream: Any = None
        """The unidirectional QUIC stream on which this end sends."""
        receiver.connected(self)

    def abort(self) -> None:
        self.close()
        self._outgoing.clear()
        if self._connection is not None:
            self._connection.close(_ABORTED, b"")

    # --- the streams -----------------------------------------------------------------------------

    async def run(self) -> None:
        """Send and receive until either side closes the connection, and then notify the receiver."""
        try:
            async with TaskGroup() as guards:
                guards.create_task(self._refuse(self._connection.accept_bi))
                try:
                    async with TaskGroup() as tasks:
                        tasks.create_task(self._send())
                        tasks.create_task(self._receive(guards))
                finally:
                    # Closing the connection ends the tasks in `guards`, which wait for unexpected streams.
                    self._connection.close(0, b"")
        finally:
            self._ended = True
            # Each of these objects keeps the endpoint's sockets open while it exists.
            self._connection = self._stream = None
            self._outgoing.clear()
            self._receiver.disconnected(self._fault)

    async def _send(self) -> None:
        import iroh

        # `_receive` gets the same failure, and reports it.
        with suppress(iroh.IrohError):
            self._stream = await self._connection.open_uni()
            await self._send_written()
            await self._stream.finish()
            # This returns once the other side has received all the data.
            await self._stream.stopped()

    async def _send_piece(self, data: memoryview) -> None:
        await self._stream.write_all(bytes(data))

    async def _refuse(self, accept: Callable[[], Awaitable[object]]) -> None:
        """End the connection if the other side opens a stream too many: the library keeps a megabyte for each."""
        import iroh

        with suppress(iroh.IrohError):
            await accept()
            if not self._ended:
                self._fault = ProtocolError("The other side opened a second stream.")
            self.abort()

    async def _receive(self, guards: TaskGroup) -> None:
        import iroh

        try:
            stream = await self._connection.accept_uni()
            guards.create_task(self._refuse(self._connection.accept_uni))
            while data := await stream.read(_READ_SIZE):
                await self._deliver(memoryview(data))
        except iroh.IrohError as error:
            if not self._ended:
                self._fault = ConnectionResetError(error.message())
        # The other side has closed the connection, so it no longer needs our unsent data.
        if not self._ended:
            self.close()
            self._outgoing.clear()
            self._connection.close(0, b"")


class _Dialled(_IrohConnection):
    """The client's end of a QUIC connection, which releases the shared endpoint when it ends."""

    def __init__(self, receiver: Receiver, remote: str, connection: Any, dialler: _Dialler) -> None:
        super().__init__(receiver, remote, connection)
        self._dialler = dialler
        self._task = start_task(self._run_and_release())

    async def _run_and_release(self) -> None:
        try:
            await self.run()
        finally:
            await self._dialler.give_back()


class _IrohListener:
    """A `Listener` of an endpoint, which lives, and keeps its port, until the last accepted connection has ended."""

    def __init__(self, endpoint: Any, address: str, accept: ReceiverFactory) -> None:
        self.address = address
        self._endpoint = endpoint
        self._accept = accept
        self._closed = False
        self._handshakes = 0
        self._connections: set[asyncio.Task[None]] = set()
        self._task = start_task(self._accept_all(endpoint))

    async def close(self) -> None:
        self._closed = True
        await self._end_if_idle()

    async def _end_if_idle(self) -> None:
        if self._closed and not self._connections and self._endpoint is not None:
            endpoint, self._endpoint = self._endpoint, None
            await endpoint.close()
            await self._task

    async def _accept_all(self, endpoint: Any) -> None:
        while (incoming := await endpoint.accept_next()) is not None:
            task = start_task(self._serve(incoming))
            self._connections.add(task)

    async def _serve(self, incoming: Any) -> None:
        import iroh

        try:
            # Failed handshakes are normal: the client may be a stranger, or may have gone away.
            with suppress(iroh.IrohError, TimeoutError):
                if self._closed or self._handshakes >= _HANDSHAKES_MAX:
                    await incoming.refuse()
                    return
                remote = f"iroh://{getattr(await incoming.remote_addr(), 'addr', '')}"
                connection = await self._shake_hands(incoming)
                await _IrohConnection(self._accept(), remote, connection).run()
        finally:
            task = asyncio.current_task()
            assert task is not None
            self._connections.discard(task)
            await self._end_if_idle()

    async def _shake_hands(self, incoming: Any) -> Any:
        self._handshakes += 1
        try:
            async with asyncio.timeout(HANDSHAKE_SECONDS):
                return await (await incoming.accept()).connect()
        finally:
            self._handshakes -= 1


async def bind(places: list[str], secret: bytes | None, relay: str) -> Any:
    """Create an iroh endpoint without discovery, at the given socket addresses or any port. `relay` may be empty."""
    import iroh

    builder = iroh.EndpointBuilder()
    builder.apply_minimal()
    builder.relay_mode(iroh.RelayMode.custom_from_urls([relay]) if relay else iroh.RelayMode.disabled())
    builder.alpns([ALPN])
    if secret is not None:
        builder.secret_key(secret)
    for place in places:
        builder.bind_addr(place)
    return await builder.bind()


async def resolve(url: Url) -> dict[int, str]:
    """Return the first IP address of a URL's host in each family; `::` stands for those of IPv4, too."""
    found = await asyncio.get_running_loop().getaddrinfo(url.host, url.port, type=socket.SOCK_DGRAM)
    hosts = {int(family): str(name[0]) for family, _, _, _, name in reversed(found)}
    return hosts | {socket.AF_INET: "0.0.0.0"} if url.host == "::" else hosts


def choose_bind_addresses(port: int, hosts: dict[int, str]) -> tuple[int, list[str]]:
    """Return the port and the socket addresses that make an iroh endpoint listen only on the given hosts.

    Each address is test-bound, and `OSError` is raised on failure, because iroh would not give the reason. An address
    family without a host gets its loopback address, because iroh would otherwise listen on all of its interfaces.
    """
    places = []
    with ExitStack() as probes:
        for family, host in hosts.items():
            port = _try_port(probes, family, host, port)
            places.append(format_socket_address(host, port))
        for family, host in _LOOPBACK.items():
            if family not in hosts:
                # This computer may not support the address family.
                with suppress(OSError):
                    _try_port(probes, family, host, 0)
                    places.append(format_socket_address(host, 0))
    return port, places


def _try_port(probes: ExitStack, family: int, host: str, port: int) -> int:
    probe = probes.enter_context(socket.socket(family, socket.SOCK_DGRAM))
    if family == socket.AF_INET6:
        probe.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_V6ONLY, 1)
    probe.bind((host, port))
    return int(probe.getsockname()[1])


def format_socket_address(host: str, port: int) -> str:
    return f"[{host}]:{port}" if ":" in host else f"{host}:{port}"


def load(address: str) -> Any:
    """Import and return the `iroh` package. Raises `UsageError` if it is not installed."""
    # If RUST_BACKTRACE is set, iroh would load up to 35 MiB of debug symbols for expected errors, and keep them.
    os.environ.setdefault("RUST_LIB_BACKTRACE", "0")
    try:
        # This import is deferred, because it is slow and the package is optional.
        import iroh
    except ImportError:
        raise UsageError(f"{address} needs a package that is not installed.", how_to_add("iroh")) from None
    patch_buffer_copy(iroh.iroh_ffi)
    return iroh


def patch_buffer_copy(binding: Any) -> bool:
    """Patch iroh's Python binding to copy outgoing data with `memmove`, which is 25 times faster than its own loop.

    Returns False, and changes nothing, if the binding's buffers do not have the expected layout.
    """
    builder: Any = getattr(binding, "_UniffiRustBufferBuilder", None)
    fields = getattr(getattr(binding, "_UniffiRustBuffer", None), "_fields_", None)
    known = [("capacity", ctypes.c_uint64), ("len", ctypes.c_uint64), ("data", ctypes.POINTER(ctypes.c_char))]
    if fields != known or not callable(getattr(builder, "write", None)) or not hasattr(builder, "_reserve"):
        return False
    builder.write = _write
    return True


def _write(builder: Any, value: bytes) -> None:
    with builder._reserve(len(value)):
        ctypes.memmove(ctypes.addressof(builder.rbuf.data.contents) + builder.rbuf.len, bytes(value), len(value))
