"""Open the records that arrive on a connection, and hand their plaintext to the reader of frames."""

from __future__ import annotations

from typing import Final

from capsa.core.wire.frames import LARGE_FRAME_SIZE_MAX, FrameReader
from capsa.core.wire.records import LARGE_LENGTH_SIZE, LARGE_PLAINTEXT_SIZE_MAX, LENGTH_SIZE, TAG_SIZE, NoiseOpener
from capsa.errors import ProtocolError
from capsa.net.memory import BulkMemory

_SIZE_MIN: Final = 16 * 1024
_SIZE_MAX: Final = 256 * 1024
_BEHIND_SIZE: Final = 8 * 1024
"""Room behind a record, so that the same read brings the length of the next large one."""


class Inbound:
    """One direction of a session. Its buffer grows with use; memory for a large record is only borrowed."""

    def __init__(self, key: bytes, reader: FrameReader, memory: BulkMemory) -> None:
        self.opener = NoiseOpener(key)
        self.may_switch = True
        """Whether an empty record announces large ones. It may come before the other side's hello is looked at."""
        self._reader = reader
        self._memory = memory
        self._length_size = LENGTH_SIZE
        self._buffer = self._own = memoryview(bytearray(_SIZE_MIN))
        self._end = 0
        """The bytes of `_buffer` up to here are the beginning of a record."""

    def room(self) -> memoryview:
        """Return where the next bytes are to land."""
        return self._buffer[self._end :]

    def landed(self, size: int) -> None:
        """Take `size` bytes from the start of `room`; `ProtocolError` if they are no records of this session."""
        data, start, end, awaited = self._buffer, 0, self._end + size, 0
        while (body := start + self._length_size) <= end:
            length = int.from_bytes(data[start:body], "big")
            if length < TAG_SIZE:
                raise ProtocolError("The other side sent a record shorter than its tag.")
            if length > LARGE_PLAINTEXT_SIZE_MAX + TAG_SIZE:
                raise ProtocolError(f"The other side sent a record of {length} bytes, which is too large.")
            if body + length > end:
                awaited = self._length_size + length
                break
            start = body + length
            self._open(data[body:start])
        self._end = end - start
        if start or awaited > len(data):
            self._buffer = self._fitting(awaited, bulk=end == len(data))
            self._buffer[: self._end] = data[start:end]

    def _fitting(self, record_size: int, *, bulk: bool) -> memoryview:
        if record_size > _SIZE_MAX:
            return self._memory.take(record_size + _BEHIND_SIZE)
        if len(self._own) < _SIZE_MAX and (bulk or record_size > len(self._own)):
            self._own = memoryview(bytearray(_SIZE_MAX))
        return self._own

    def _open(self, body: memoryview) -> None:
        reader, size = self._reader, len(body) - TAG_SIZE
        if 0 < size <= len(reader.room):
            self.opener.open_into(reader.room[:size], body)
            reader.advance(size)
            return
        plain = self._memory.take(size)
        self.opener.open_into(plain, body)
        reader.feed(plain)
        if not size and self.may_switch:
            self._length_size, reader.frame_size_max = LARGE_LENGTH_SIZE, LARGE_FRAME_SIZE_MAX
