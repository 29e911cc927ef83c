"""The `Transport` interface: ordered bytes, both ways, and nothing else.

A connection pushes bytes: it asks its `Receiver` for a buffer, writes bytes into it, and says how many. Everything runs
on the event loop's thread; no method blocks. `capsa.testing.transports` tests the contract.

`Server` is the base of what accepts connections over any transport.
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
    """Takes a connection's bytes; made before the connection."""

    def connected(self, connection: Connection) -> None:
        """Take the connection; called once, before all other methods."""
        ...

    def get_buffer(self) -> memoryview:
        """Return a buffer for at least one incoming byte. Called again after each `buffer_updated`."""
        ...

    def buffer_updated(self, size: int) -> None:
        """Take `size` bytes from the start of the last buffer."""
        ...

    def writable(self) -> None:
        """Continue writing: all bytes of the write that returned false have left."""
        ...

    def disconnected(self, error: Exception | None) -> None:
        """Take the end of the connection; called once, last. None: the other side ended in order, or we closed."""
        ...


class Connection(Protocol):
    """One end of a byte stream."""

    @property
    def remote(self) -> str:
        """Return the other side's address as a URL, for people; may be empty."""
        ...

    @property
    def local(self) -> str:
        """Return our side's address as a URL; may be empty."""
        ...

    def write(self, data: memoryview) -> bool:
        """Send bytes. True: `data` may be reused at once and more may be written.

        False: the connection is clogged. It keeps `data`, which must stay untouched, and nothing may be written until
        `writable` is called. After the connection ended, a write is dropped and returns true.
        """
        ...

    def pause_reading(self) -> None:
        """Ask for no further buffers until `resume_reading`; a repeat does nothing."""
        ...

    def resume_reading(self) -> None:
        """Undo `pause_reading`; a repeat does nothing."""
        ...

    def close(self) -> None:
        """Send what was written, then end; `disconnected` follows. A repeat does nothing."""
        ...

    def abort(self) -> None:
        """End now; what was written may be lost. `disconnected` follows. A repeat does nothing."""
        ...


class Listener(Protocol):
    """An address at which connections are accepted."""

    @property
    def address(self) -> str:
        """Return the URL that is listened on, with the real port where port 0 was asked for."""
        ...

    async def close(self) -> None:
        """Accept no more; accepted connections stay open."""
        ...


ReceiverFactory = Callable[[], Receiver]


class Transport(Protocol):
    """A way to carry bytes between nodes; `scheme` is the first part of its URLs (`tcp://host:port`)."""

    @property
    def scheme(self) -> str: ...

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
    """A `Listener` that has nothing to close but what `on_close` does."""

    def __init__(self, address: str, on_close: Callable[[], object]) -> None:
        self.address = address
        self._on_close = on_close
        self._is_closed = False

    async def close(self) -> None:
        if not self._is_closed:
            self._is_closed = True
            self._on_close()


class Refuser:
    """A receiver that ends its connection at once: for a test of whether a connection is possible."""

    def connected(self, connection: Connection) -> None:
        connection.abort()

    def get_buffer(self) -> memoryview:
        return memoryview(bytearray(1))

    def buffer_updated(self, size: int) -> None: ...

    def writable(self) -> None: ...

    def disconnected(self, error: Exception | None) -> None: ...


class Server(TaskOwner):
    """Owns listeners, and the tasks that serve their connections."""

    def __init__(self) -> None:
        self._running = asyncio.Event()
        self._listeners: list[Listener] = []

    async def run(self) -> None:
        """Own all tasks until cancelled; then stop listening, and end all sessions."""
        self._running.set()
        try:
            await super().run()
        finally:
            self._running.clear()
            async with AsyncExitStack() as closing:  # all of them, even if it is cancelled again
                for listener in reversed(self._listeners):
                    closing.push_async_callback(listener.close)

    async def wait_until_running(self) -> None:
        await self._running.wait()

    async def _listen(self, transport: Transport, address: str, accept: ReceiverFactory) -> Listener:
        """Listen at an address, once `run` runs, until that ends or the listener is closed."""
        await self._running.wait()
        listener = await transport.listen(address, accept)
        self._listeners.append(listener)
        return listener
