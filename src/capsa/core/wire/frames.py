"""Frames: multiplex messages over one stream of bytes, so that small ones overtake bulk data.

A frame is a header of 4 bytes (kind, then length in 3 bytes, big-endian) and as many bytes. A small message is
one WHOLE frame. A bulk message is a FIRST frame, whose header is followed by the message's total length
(4 bytes), and MORE frames. At most one bulk message is under way in a direction; WHOLE frames may come between
its frames. Frames and records are cut independently: a frame may span records, a record may hold many frames.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Sequence
from typing import Final

from capsa.core.ids import Buffer
from capsa.core.messages import BODY_SIZE_MAX, PAYLOAD_SIZE_MAX
from capsa.core.wire.records import LARGE_PLAINTEXT_SIZE_MAX, PLAINTEXT_SIZE_MAX
from capsa.errors import ProtocolError

WHOLE: Final = 1
FIRST: Final = 2
MORE: Final = 3

HEADER_SIZE: Final = 4
FIRST_HEADER_SIZE: Final = 8
SMALL_SIZE_MAX: Final = 16 * 1024
SHORT_SIZE_MAX: Final = 128 * 1024
"""The size up to which a bulk message may overtake longer ones. The root page of a small file always fits."""
FRAME_SIZE_MAX: Final = 4 * PLAINTEXT_SIZE_MAX
"""The maximum size of a frame, four full records. It bounds how long a small message waits behind bulk data."""
LARGE_FRAME_SIZE_MAX: Final = LARGE_PLAINTEXT_SIZE_MAX
"""The maximum size of a frame on a fast connection, if both sides support large frames."""
MESSAGE_SIZE_MAX: Final = 16 + BODY_SIZE_MAX + PAYLOAD_SIZE_MAX

_DIRECT_SIZE_MIN: Final = 8 * 1024
"""The size from which a buffer is encrypted as its own record. Copying smaller ones into a shared record is faster."""
_SCRATCH_SIZE: Final = 16 * 1024
_NOTHING: Final = memoryview(b"")


class Outgoing:
    """A message to be sent, as parts whose bytes follow each other."""

    __slots__ = ("begun", "left", "on_sent", "parts", "size")

    def __init__(self, parts: Sequence[Buffer], on_sent: Callable[[], None] | None = None) -> None:
        self.parts = deque(memoryview(part).cast("B") for part in parts if len(part))
        self.size = sum(map(len, self.parts))
        self.left = self.size
        self.begun = False
        self.on_sent = on_sent

    def keep(self) -> None:
        """Copy the unsent bytes of the message, so that the caller may reuse its buffers."""
        self.parts = deque(memoryview(bytes(part)) for part in self.parts)


class FrameWriter:
    """Cuts queued messages into frames for encryption, without joining their buffers. Small messages go first.

    Bulk messages are sent in order, except that the first short message moves to the front after each long message.
    """

    def __init__(self) -> None:
        self._small: deque[Outgoing] = deque()
        self._bulk: deque[Outgoing] = deque()
        self._scratch = memoryview(bytearray(_SCRATCH_SIZE))
        self._current: Outgoing | None = None
        self._frame_left = 0
        self._frame_size_max = FRAME_SIZE_MAX

    def limit_frames(self, size: int, *, large: bool = False) -> None:
        """Limit future frames to `size` bytes, which bounds how long a small message waits behind bulk data.

        `large` allows sizes up to `LARGE_FRAME_SIZE_MAX` instead of `FRAME_SIZE_MAX`.
        """
        self._frame_size_max = min(size, LARGE_FRAME_SIZE_MAX if large else FRAME_SIZE_MAX)

    def send(self, message: Outgoing) -> None:
        """Queue a message of 1 to `MESSAGE_SIZE_MAX` bytes; its parts stay untouched until `on_sent` is called."""
        assert 0 < message.size <= MESSAGE_SIZE_MAX, message.size
        (self._small if message.size <= SMALL_SIZE_MAX else self._bulk).append(message)

    def withdraw(self, message: Outgoing) -> bool:
        """Cancel a queued message, and return True. If sending has begun, copy the rest instead, and return False.

        In both cases the caller may reuse its buffers.
        """
        if message.begun:
            message.keep()
            return False
        (self._small if message.size <= SMALL_SIZE_MAX else self._bulk).remove(message)
        return True

    def drop(self) -> None:
        """Discard all queued messages and free the buffers, when the connection has ended."""
        self._small.clear()
        self._bulk.clear()
        self._current = None
        self._frame_left = 0
        self._scratch = _NOTHING

    @property
    def pending(self) -> bool:
        """Whether anything is left to send."""
        return bool(self._frame_left or self._small or self._bulk)

    @property
    def bulky(self) -> bool:
        """Whether a bulk message is under way or waiting."""
        return bool(self._bulk)

    def next(self, limit: int) -> memoryview:
        """Return the next plaintext, at most `limit` (64 or more) bytes; empty when nothing is pending.

        Large ones are slices of the message's own parts; small ones are in a buffer that the next call reuses.
        """
        scratch = self._scratch
        room = min(limit, _SCRATCH_SIZE)
        used = 0
        while True:
            if not self._frame_left:
                if room - used < FIRST_HEADER_SIZE:
                    break
                header = self._begin_frame()
                if not header:
                    break
                scratch[used : used + len(header)] = header
                used += len(header)
            assert self._current is not None
            available = min(len(self._current.parts[0]), self._frame_left)
            if available >= _DIRECT_SIZE_MIN:
                return scratch[:used] if used else self._take(min(available, limit))
            take = min(available, room - used)
            if not take:
                break
            scratch[used : used + take] = self._take(take)
            used += take
        return scratch[:used]

    def _begin_frame(self) -> bytes:
        """Choose the message for the next frame, and return that frame's header; empty if nothing is queued."""
        if self._small:
            message = self._current = self._small.popleft()
            message.begun = True
            self._frame_left = message.size
            return (WHOLE << 24 | message.size).to_bytes(HEADER_SIZE, "big")
        if not self._bulk:
            return b""
        message = self._current = self._bulk[0]
        length = self._frame_left = min(message.left, self._frame_size_max)
        if message.begun:
            return (MORE << 24 | length).to_bytes(HEADER_SIZE, "big")
        message.begun = True
        return (FIRST << 24 | length).to_bytes(HEADER_SIZE, "big") + message.size.to_bytes(4, "big")

    def _take(self, size: int) -> memoryview:
        """Consume and return the next `size` bytes of the message being sent, all from its first remaining buffer."""
        message = self._current
        assert message is not None
        part = message.parts[0]
        if size == len(part):
            message.parts.popleft()
            piece = part
        else:
            piece = part[:size]
            message.parts[0] = part[size:]
        self._frame_left -= size
        message.left -= size
        if not message.left:
            if message.size > SMALL_SIZE_MAX:
                self._bulk.popleft()
            if message.size > SHORT_SIZE_MAX:
                self._advance_short()
            if message.on_sent is not None:
                message.on_sent()
        return piece

    def _advance_short(self) -> None:
        short = next((message for message in self._bulk if message.size <= SHORT_SIZE_MAX), None)
        if short is not None:
            self._bulk.remove(short)
            self._bulk.appendleft(short)


def _fresh(size: int) -> memoryview:
    return memoryview(bytearray(size))


class FrameReader:
    """Reassembles messages from a decrypted stream of frames, and delivers each in its own buffer.

    Memory is taken when a header announces it, at most `SMALL_SIZE_MAX` + `size_max` at a time. Raises
    `ProtocolError` on a header that breaks the rules; the reader is of no use afterwards.
    """

    def __init__(
        self,
        deliver: Callable[[memoryview], None],
        size_max: int = MESSAGE_SIZE_MAX,
        memory: Callable[[int], memoryview] = _fresh,
    ) -> None:
        """Read messages into buffers that `memory` gives, which need not be zeroed."""
        self._deliver = deliver
        self._memory = memory
        self._size_max = size_max
        self.frame_size_max = FRAME_SIZE_MAX
        self._header = bytearray(FIRST_HEADER_SIZE)
        self._header_have = 0
        self._header_need = HEADER_SIZE
        self._bulk: memoryview | None = None
        self._bulk_have = 0
        self._small: memoryview | None = None
        self.room = _NOTHING
        """The part of the message's buffer that the rest of the current frame will fill; empty between frames."""

    @property
    def is_in_message(self) -> bool:
        """Whether a message has begun, and is not complete yet."""
        return self._bulk is not None or self._small is not None

    def drop(self) -> None:
        """Discard any partly received messages and free their buffers, when the connection has ended."""
        self._bulk = self._small = None
        self.room = _NOTHING

    def feed(self, data: memoryview) -> None:
        """Take the next bytes of the stream, which may be cut anywhere."""
        at, end = 0, len(data)
        while at < end:
            if self.room:
                size = min(len(self.room), end - at)
                self.room[:size] = data[at : at + size]
                self.advance(size)
            else:
                have = self._header_have
                size = min(self._header_need - have, end - at)
                self._header[have : have + size] = data[at : at + size]
                self._header_have = have + size
                if self._header_have == self._header_need:
                    self._begin_frame()
            at += size

    def advance(self, size: int) -> None:
        """Record that the next bytes were written directly into `room`, and deliver the message if it is complete."""
        self.room = self.room[size:]
        if self.room:
            return
        self._header_have, self._header_need = 0, HEADER_SIZE
        if self._small is not None:
            message, self._small = self._small, None
            self._deliver(message)
        elif self._bulk is not None and self._bulk_have == len(self._bulk):
            message, self._bulk = self._bulk, None
            self._deliver(message)

    def _begin_frame(self) -> None:
        header = self._header
        kind = header[0]
        length = header[1] << 16 | header[2] << 8 | header[3]
        if kind == FIRST and self._header_need == HEADER_SIZE:
            self._header_need = FIRST_HEADER_SIZE
        elif kind == FIRST:
            total = int.from_bytes(header[HEADER_SIZE:], "big")
            if self._bulk is not None or total > self._size_max:
                raise ProtocolError(
                    f"The other side began a message of {total} bytes that is too large or out of order."
                )
            if not 0 < length <= min(total, self.frame_size_max):
                raise ProtocolError(f"The other side sent a frame of {length} bytes.")
            self._bulk = self._memory(total)
            self._bulk_have = length
            self.room = self._bulk[:length]
        elif kind == MORE:
            if self._bulk is None:
                raise ProtocolError("The other side continued a message that it had not begun.")
            have = self._bulk_have
            if not 0 < length <= min(len(self._bulk) - have, self.frame_size_max):
                raise ProtocolError(f"The other side sent a frame of {length} bytes.")
            self._bulk_have = have + length
            self.room = self._bulk[have : have + length]
        elif kind == WHOLE and 0 < length <= SMALL_SIZE_MAX:
            self._small = memoryview(bytearray(length))
            self.room = self._small
        else:
            raise ProtocolError(f"The other side sent a frame of kind {kind} with {length} bytes.")
