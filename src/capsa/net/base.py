"""The `Transport` interface, which provides reliable, ordered byte streams in both directions.

A connection delivers incoming data by asking its `Receiver` for a buffer, filling it, and reporting the number of
bytes, as in `asyncio.BufferedProtocol`. Everything runs on the event loop's thread, and no method blocks.
`capsa.testing.transports` tests this contract.

`Server` is the base class for accepting connections over any transport.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from contextlib import AsyncExitStack
from typing import Protocol

from capsa.errors import UsageError
from capsa.runtime import TaskOwner


class NoTransportError(UsageError):
    """The plug-in for the scheme of an address is not installed, or is broken."""


class Receiver(Protocol):
    """The consumer of a connection's bytes and events. capsa implements it, and the transport calls it."""

    def connected(self, connection: Connection) -> None:
        """Receive the newly established connection. This is called once, before all other methods."""
        ...

    def get_buffer(self) -> memoryview:
        """Return a buffer for at least one incoming byte. Called again after each `buffer_updated`."""
        ...

    def buffer_updated(self, size: int) -> None:
        """Process `size` bytes that have arrived at the start of the buffer from the last `get_buffer`."""
        ...

    def writable(self) -> None:
        """Report that the bytes of a `write` that returned `False` have left. This is not needed after `close`."""
        ...

    def disconnected(self, error: Exception | None) -> None:
        """Report the end of the connection, whichever side has ended it. This is called once, and last.

        `error` is `None` after an orderly end or this side's own `close` or `abort`, and otherwise any exception.
        """
        ...


class Connection(Protocol):
    """One end of a byte stream, which a transport implements.

    Do not call the `Receiver` from within a method of the connection; use `loop.call_soon`.
    """

    @property
    def remote(self) -> str:
        """Return the other side's address as a URL, for display. It may be empty."""
        ...

    @property
    def local(self) -> str:
        """Return our side's address as a URL; may be empty."""
        ...

    def write(self, data: memoryview) -> bool:
        """Send bytes, and return whether the caller may reuse `data` and write more at once.

        False means backpressure: the connection still uses `data`, which must stay unchanged, and nothing may be
        written until `Receiver.writable` is called. After the connection has ended, a write is dropped and returns
        True.
        """
        ...

    def pause_reading(self) -> None:
        """Stop calling `get_buffer` until `resume_reading`. Repeating the call does nothing.

        During a pause, the other end's `write` must return `False` sooner or later.
        """
        ...

    def resume_reading(self) -> None:
        """Undo `pause_reading`; a repeat does nothing."""
        ...

    def close(self) -> None:
        """Send the remaining data and close the connection. `Receiver.disconnected` follows. A repeat does nothing."""
        ...

    def abort(self) -> None:
        """Close the connection at once, dropping unsent data.

        `Receiver.disconnected` follows. A repeat does nothing.
        """
        ...


class Listener(Protocol):
    """An address at which connections are accepted."""

    @property
    def address(self) -> str:
        """Return the URL that is listened on, with the real port where port 0 was asked for."""
        ...

    async def close(self) -> None:
        """Stop accepting connections, and leave the accepted connections open. Repeating the call does nothing."""
        ...


ReceiverFactory = Callable[[], Receiver]


class Transport(Protocol):
    """A way to carry ordered bytes in both directions. capsa adds encryption, authentication and framing.

    An address is a URL of at most 256 characters, such as `scheme://host:port/path` or `scheme:///path`. An address
    with another transport's scheme counts as malformed. All methods run on the event loop, and must not block.
    """

    @property
    def scheme(self) -> str:
        """The scheme of this transport's URLs, in lower case."""

    async def listen(self, address: str, accept: ReceiverFactory) -> Listener:
        """Accept connections on `address`, each with a receiver of its own.

        Raises `UsageError` if the address is malformed, `RefusedError` if it is in use or not this computer's.
        """
        ...

    async def dial(self, address: str, receiver: Receiver) -> Connection:
        """Connect to `address`; `receiver.connected` has been called on return.

        Raises `UsageError` if the address is malformed, `UnreachableError` if it does not answer. Cancellation leaves
        nothing open.
        """
        ...


class CallbackListener:
    """A ready-made `Listener` that calls a function at its first `close`."""

    def __init__(self, address: str, on_close: Callable[[], object]) -> None:
        self.address = address
        self._on_close = on_close
        self._is_closed = False

    async def close(self) -> None:
        if not self._is_closed:
            self._is_closed = True
            self._on_close()


class Refuser:
    """A receiver that aborts its connection at once. It is used to test whether an address can be reached."""

    def connected(self, connection: Connection) -> None:
        connection.abort()

    def get_buffer(self) -> memoryview:
        return memoryview(bytearray(1))

    def buffer_updated(self, size: int) -> None: ...

    def writable(self) -> None: ...

    def disconnected(self, error: Exception | None) -> None: ...


class Server(TaskOwner):
    """The base class of servers, which owns their listeners and the tasks that serve their connections."""

    def __init__(self) -> None:
        self._running = asyncio.Event()
        self._listeners: list[Listener] = []

    async def run(self) -> None:
        """Serve until cancelled, and then close all listeners and end all sessions."""
        self._running.set()
        try:
            await super().run()
        finally:
            self._running.clear()
            # The exit stack closes every listener, even if this task is cancelled again.
            async with AsyncExitStack() as closing:
                for listener in reversed(self._listeners):
                    closing.push_async_callback(listener.close)

    async def wait_until_running(self) -> None:
        await self._running.wait()

    async def _listen(self, transport: Transport, address: str, accept: ReceiverFactory) -> Listener:
        """Wait until `run` has started, and listen at an address. The listener is closed when `run` ends."""
        await self._running.wait()
        listener = await transport.listen(address, accept)
        self._listeners.append(listener)
        return listener
