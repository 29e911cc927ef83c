"""A transport on which a liar sends blocks very slowly, while pings and other short messages pass."""

from __future__ import annotations

import asyncio
from typing import Final

from capsa.net.base import Connection, Listener, Receiver, ReceiverFactory, Transport
from capsa.testing.world.lying.lies import Liar, Lie

_SHORT: Final = 512
"""The largest write in bytes that is not slowed down. Pings and small answers fit, but blocks do not."""
_DROP_BYTES: Final = (16, 64, 512)
_DROP_SECONDS: Final = (0.1, 10.0)


class DrippingTransport:
    """A transport wrapper with which a simulated malicious node sends long messages a few bytes at a time."""

    def __init__(self, transport: Transport, liar: Liar) -> None:
        self._transport = transport
        self._liar = liar

    @property
    def scheme(self) -> str:
        return self._transport.scheme

    async def listen(self, address: str, accept: ReceiverFactory) -> Listener:
        return await self._transport.listen(address, lambda: _Dripping(accept(), self._liar))

    async def dial(self, address: str, receiver: Receiver) -> Connection:
        dripping = _Dripping(receiver, self._liar)
        await self._transport.dial(address, dripping)
        return dripping


class _Dripping:
    """A proxy between a receiver and its connection, which sends long writes a few bytes at a time."""

    def __init__(self, receiver: Receiver, liar: Liar) -> None:
        self._receiver = receiver
        self._liar = liar
        self._connection: Connection
        self._left = memoryview(b"")
        self._timer: asyncio.TimerHandle | None = None
        self.get_buffer = receiver.get_buffer
        self.buffer_updated = receiver.buffer_updated

    # The `Receiver` methods, which the real connection calls.

    def connected(self, connection: Connection) -> None:
        self._connection = connection
        self._receiver.connected(self)

    def writable(self) -> None:
        if self._left:
            self._drop_later()
        else:
            self._receiver.writable()

    def disconnected(self, error: Exception | None) -> None:
        self._stop()
        self._liar.kept_waiting.discard(self.remote)
        self._receiver.disconnected(error)

    # The `Connection` methods, which the real receiver calls.

    @property
    def remote(self) -> str:
        return self._connection.remote

    @property
    def local(self) -> str:
        return self._connection.local

    def write(self, data: memoryview) -> bool:
        if len(data) <= _SHORT or self.remote not in self._liar.kept_waiting:
            return self._connection.write(data)
        self._left = data
        self._drop_later()
        return False

    def pause_reading(self) -> None:
        self._connection.pause_reading()

    def resume_reading(self) -> None:
        self._connection.resume_reading()

    def close(self) -> None:
        self._stop()
        self._connection.close()

    def abort(self) -> None:
        self._stop()
        self._connection.abort()

    def _drop_later(self) -> None:
        seconds = self._liar.rng.uniform(*_DROP_SECONDS)
        self._timer = asyncio.get_running_loop().call_later(seconds, self._drop)

    def _drop(self) -> None:
        """Send the next few delayed bytes, or all of them if the node no longer misbehaves."""
        self._timer = None
        size = self._liar.rng.choice(_DROP_BYTES) if Lie.SLOW_DRIP in self._liar.lies else len(self._left)
        data, self._left = self._left[:size], self._left[size:]
        if not self._connection.write(data):
            # The connection will call `writable` when it accepts more data.
            return
        if self._left:
            self._drop_later()
        else:
            self._receiver.writable()

    def _stop(self) -> None:
        """Drop all that has not been sent."""
        if self._timer is not None:
            self._timer.cancel()
