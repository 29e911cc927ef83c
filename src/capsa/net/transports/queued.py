"""Adapt a library's asynchronous send and receive calls to the `Connection` interface, for `grpc` and `iroh`."""

from __future__ import annotations

import asyncio
from abc import ABC, abstractmethod
from typing import ClassVar, Final

from capsa.net.base import Receiver

_UNSENT_MAX: Final = 64 * 1024
"""The number of queued outgoing bytes above which `write` signals backpressure."""


class QueuedConnection(ABC):
    """The base class of a `Connection` over a library's async stream, which queues writes and paces reads."""

    local = ""
    piece_size: ClassVar[int]
    """The maximum number of bytes in one send call to the library."""

    def __init__(self, receiver: Receiver, remote: str) -> None:
        self.remote = remote
        self._receiver = receiver
        self._outgoing: list[bytes | memoryview] = []
        self._unsent = 0
        """The number of written bytes that are still queued, or that the library is sending."""
        self._written = asyncio.Event()
        self._waiting = False
        """Whether the receiver is waiting for a call to `writable` before it writes again."""
        self._readable = asyncio.Event()
        self._readable.set()
        self._ended = False
        """Whether the connection accepts no more data in either direction."""
        self._fault: Exception | None = None

    # --- Connection ------------------------------------------------------------------------------

    def write(self, data: memoryview) -> bool:
        if self._ended:
            return True
        self._unsent += len(data)
        self._waiting = self._unsent > _UNSENT_MAX
        self._outgoing.append(data if self._waiting else bytes(data))
        self._written.set()
        return not self._waiting

    def pause_reading(self) -> None:
        if not self._ended:
            self._readable.clear()

    def resume_reading(self) -> None:
        self._readable.set()

    def close(self) -> None:
        self._ended = True
        self._written.set()
        # A paused read is woken, so that it can discard any further data.
        self._readable.set()

    # --- for subclasses --------------------------------------------------------------------------

    @abstractmethod
    async def _send_piece(self, data: memoryview) -> None:
        """Send bytes through the library, and return once it is ready for more."""

    async def _send_written(self) -> None:
        """Send all that is written, until the connection is closed."""
        while self._outgoing or not self._ended:
            await self._written.wait()
            self._written.clear()
            while self._outgoing:
                await self._send_outgoing()

    async def _send_outgoing(self) -> None:
        parts, self._outgoing = self._outgoing, []
        data = memoryview(parts[0] if len(parts) == 1 else b"".join(parts))
        for at in range(0, len(data) or 1, self.piece_size):
            await self._send_piece(data[at : at + self.piece_size])
        self._unsent -= len(data)
        if self._waiting and not self._outgoing:
            self._waiting = False
            if not self._ended:
                self._receiver.writable()

    async def _deliver(self, data: memoryview) -> None:
        """Copy received bytes into the receiver's buffers, and return once the receiver is ready for more."""
        while data:
            await self._readable.wait()
            if self._ended:
                return
            buffer = self._receiver.get_buffer()
            size = min(len(buffer), len(data))
            buffer[:size] = data[:size]
            data = data[size:]
            self._receiver.buffer_updated(size)
        await self._readable.wait()
