"""Channels, which send and receive whole messages over a connection.

`capsa.net.secure.SecureChannel` encrypts them with Noise. `PlainChannel` does not encrypt. It is for a node's control
socket, which only the node's own user can open.
"""

from __future__ import annotations

import asyncio
import logging
from abc import ABC, abstractmethod
from collections.abc import Callable, Sequence
from typing import Final, Protocol

from capsa.core.ids import Buffer
from capsa.core.wire.frames import LARGE_FRAME_SIZE_MAX, FrameReader, FrameWriter, Outgoing
from capsa.errors import CapsaError, LostConnectionError, ProtocolError
from capsa.net.base import Connection
from capsa.net.identity import LOCAL, Peer
from capsa.net.memory import BulkMemory

CLOSE_GRACE_SECONDS: Final = 5.0
"""How long closing a channel waits for the queued messages to be sent, before it aborts the connection."""
# After this many writes, a channel yields to the other tasks of the event loop.
_WRITES_A_TURN: Final = 4
_DIRECT_READ_SIZE_MIN: Final = 16 * 1024

_log = logging.getLogger(__name__)


class ChannelOwner(Protocol):
    """The callbacks through which a channel delivers its messages and events."""

    def proven(self, peer: Peer) -> None:
        """Receive the other side's authenticated identity. Messages can only arrive after this call."""
        ...

    def received(self, message: memoryview) -> None:
        """Handle an incoming message, whose buffer may be kept. Raising `ProtocolError` aborts the channel."""
        ...

    def worn(self) -> None:
        """Handle the warning that the channel's encryption keys are near their usage limit, so it must be replaced."""
        ...

    def ended(self, error: CapsaError | None) -> None:
        """Handle the end of the channel. This is the last call. `error` is None if either side closed it normally."""
        ...


class Channel(ABC):
    """Turns a connection's bytes into messages, and messages into bytes."""

    secret: bytes = b""
    """The network secret that the handshake has used; empty for an unencrypted channel."""

    def __init__(self, owner: ChannelOwner, memory: BulkMemory) -> None:
        self._owner = owner
        self._connection: Connection | None = None
        self._writer = FrameWriter()
        self._reader = FrameReader(self._deliver, memory=memory.take)
        self._bytes_in = self._bytes_out = 0
        self._open = False
        self._clogged = False
        self._scheduled = False
        self._closing = False
        self._over = False
        self._error: CapsaError | None = None
        self._grace: asyncio.TimerHandle | None = None

    # --- called by the channel's owner -----------------------------------------------------------

    @property
    def remote(self) -> str:
        """Return the other side's address, for display; empty before the connection is made."""
        return self._connection.remote if self._connection is not None else ""

    @property
    def local(self) -> str:
        """Return this end's address."""
        return self._connection.local if self._connection is not None else ""

    def moved_in(self) -> int:
        """Return the number of bytes received so far."""
        return self._bytes_in

    def moved_out(self) -> int:
        """Return the number of bytes sent so far."""
        return self._bytes_out

    @property
    def is_receiving(self) -> bool:
        """Whether a message is arriving: some of its bytes have come, but not all."""
        return self._reader.is_in_message

    @property
    def is_clogged(self) -> bool:
        """Whether the connection takes no more bytes for now."""
        return self._clogged

    @abstractmethod
    def agree(self, *, large: bool) -> None:
        """Apply the negotiated size limits. `large` says whether both sides support large records and frames."""

    def send(self, parts: Sequence[Buffer], on_sent: Callable[[], None] | None = None) -> Outgoing:
        """Queue the concatenation of `parts` as one message.

        The buffers must stay unchanged until `on_sent` is called.

        If the channel has ended, the message is dropped.
        """
        message = Outgoing(parts, on_sent)
        if not self._over:
            self._writer.send(message)
            self._schedule()
        return message

    def withdraw(self, message: Outgoing) -> bool:
        """Try to cancel a queued message. Returns False if its transmission has begun, and will be completed."""
        return self._over or self._writer.withdraw(message)

    def pause_reading(self) -> None:
        if self._connection is not None:
            self._connection.pause_reading()

    def resume_reading(self) -> None:
        if self._connection is not None:
            self._connection.resume_reading()

    def close(self) -> None:
        """Send the queued messages and close the channel. It is aborted if that takes over `CLOSE_GRACE_SECONDS`."""
        if self._over or self._closing:
            return
        self._closing = True
        self._grace = asyncio.get_running_loop().call_later(CLOSE_GRACE_SECONDS, self.abort)
        if self._open:
            self._schedule()
        elif self._connection is not None:
            self._connection.close()

    @property
    def is_closing(self) -> bool:
        """Whether the channel was closed or aborted, even if its connection has not ended yet."""
        return self._closing

    def abort(self, error: CapsaError | None = None) -> None:
        """Close the channel at once, and report `error` to its owner."""
        if self._error is None:
            self._error = error
        self._closing = True
        if self._connection is not None:
            self._connection.abort()
        else:
            self._end(None)

    # --- called by the connection ----------------------------------------------------------------

    def connected(self, connection: Connection) -> None:
        self._connection = connection
        if self._closing:
            connection.abort()
        else:
            self._begin()

    @abstractmethod
    def get_buffer(self) -> memoryview: ...

    def buffer_updated(self, size: int) -> None:
        if self._over:
            return
        self._bytes_in += size
        try:
            self._bytes_received(size)
        except CapsaError as error:
            # The traceback is dropped, because it would keep the message in memory.
            self.abort(error.with_traceback(None))

    def writable(self) -> None:
        self._clogged = False
        self._flush()

    def disconnected(self, error: Exception | None) -> None:
        self._end(error)

    # --- for subclasses --------------------------------------------------------------------------

    @abstractmethod
    def _begin(self) -> None:
        """Start the channel's protocol, such as its handshake, once the connection is established."""

    @abstractmethod
    def _bytes_received(self, size: int) -> None:
        """Process `size` bytes that have arrived in the buffer from `get_buffer`. A `CapsaError` aborts the channel."""

    @abstractmethod
    def _next_bytes(self) -> memoryview:
        """Return the next bytes to write, which stay unchanged until they are written; empty if there are none."""

    def _drop_buffers(self) -> None:
        """Free the buffers now, because sessions are in reference cycles and outlive their connections.

        Otherwise, a peer could fill the memory by connecting repeatedly and announcing large messages.
        """
        self._writer.drop()
        self._reader.drop()

    def _opened(self, peer: Peer) -> None:
        self._open = True
        self._owner.proven(peer)
        self._schedule()

    def _write(self, data: memoryview) -> None:
        assert self._connection is not None
        self._bytes_out += len(data)
        self._clogged = not self._connection.write(data)

    # --- internals -------------------------------------------------------------------------------

    def _deliver(self, message: memoryview) -> None:
        if not self._over:
            self._owner.received(message)

    def _schedule(self) -> None:
        """Flush at the end of this turn of the loop, so that messages sent together travel together."""
        if self._open and not self._scheduled and not self._clogged:
            self._scheduled = True
            asyncio.get_running_loop().call_soon(self._flush)

    def _flush(self) -> None:
        self._scheduled = False
        if not self._open or self._over:
            return
        try:
            for _ in range(_WRITES_A_TURN):
                if self._clogged:
                    return
                data = self._next_bytes()
                if not data:
                    if self._closing and self._connection is not None:
                        self._connection.close()
                    return
                self._write(data)
        except ProtocolError as error:
            self.abort(error)
            return
        self._schedule()

    def _end(self, error: Exception | None) -> None:
        if self._over:
            return
        self._over = True
        proven, self._open = self._open, False
        self._drop_buffers()
        if self._grace is not None:
            self._grace.cancel()
        # Only errors of authenticated peers are logged, so that strangers cannot fill the log.
        if proven and isinstance(self._error, ProtocolError):
            _log.warning("ended a session with %s: %s", self.remote or "a peer", self._error.message)
        reason = self._error
        if reason is None and error is not None:
            reason = LostConnectionError(f"The connection failed: {error}.")
        self._owner.ended(reason)


class PlainChannel(Channel):
    """Sends messages without encryption; bulk bytes are received straight into their message."""

    def __init__(self, owner: ChannelOwner, memory: BulkMemory) -> None:
        super().__init__(owner, memory)
        self._buffer = memoryview(bytearray(_DIRECT_READ_SIZE_MIN))
        self._direct = False
        self._reader.frame_size_max = LARGE_FRAME_SIZE_MAX

    def agree(self, *, large: bool) -> None:
        self._writer.limit_frames(LARGE_FRAME_SIZE_MAX, large=large)

    def get_buffer(self) -> memoryview:
        self._direct = len(self._reader.room) >= _DIRECT_READ_SIZE_MIN
        return self._reader.room if self._direct else self._buffer

    def _drop_buffers(self) -> None:
        super()._drop_buffers()
        self._buffer = memoryview(b"")

    def _begin(self) -> None:
        self._opened(LOCAL)

    def _bytes_received(self, size: int) -> None:
        if self._direct:
            self._reader.advance(size)
        else:
            self._reader.feed(self._buffer[:size])

    def _next_bytes(self) -> memoryview:
        return self._writer.next(LARGE_FRAME_SIZE_MAX)
