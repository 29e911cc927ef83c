"""Read a segment file record by record, and skip what is damaged."""

from __future__ import annotations

import errno
from abc import ABC, abstractmethod
from collections.abc import Iterator
from typing import Final

from blake3 import blake3
from msgspec import Struct

from capsa.core.store.segments import (
    ALIGNMENT,
    PAYLOAD_SIZE_MAX,
    RECORD_HEADER_SIZE,
    RECORD_MAGIC,
    RecordHeader,
    SegmentHeader,
    decode_record_header,
    padded_size,
    record_size,
)
from capsa.stores.disk import ReadableFile

_WINDOW_SIZE: Final = PAYLOAD_SIZE_MAX
_HEADERS_WINDOW_SIZE: Final = 64 * 1024
_PAGE_SIZE: Final = 4096


class FoundRecord(Struct, frozen=True):
    """A record with a valid header that a scan has found in a segment file."""

    offset: int
    """The position of the record's header, in bytes from the start of the file."""
    header: RecordHeader
    payload: bytes
    intact: bool
    """Whether the payload's hash matches the record's id."""

    @property
    def end(self) -> int:
        """Return the offset at which the next record would begin."""
        return self.offset + record_size(self.header.length)


class SummarisedFile(ABC):
    """A stand-in for a segment file that was uploaded to a bucket, which lists its records without the blocks' data."""

    @abstractmethod
    def records(self, start: int) -> Iterator[FoundRecord]:
        """Yield an uploaded segment file's records from the offset `start`.

        Blocks have no data, and count as intact.
        """


class UnreadableBytes(Struct):
    """A counter of the bytes that a scan could not read because of I/O errors."""

    size: int = 0


def scan(
    file: ReadableFile, segment: SegmentHeader, start: int, unreadable: UnreadableBytes | None = None
) -> Iterator[FoundRecord]:
    """Yield all records of a segment file from the record boundary `start` on, and skip bytes that belong to none.

    A read error raises `OSError`. If `unreadable` is given, such bytes are counted there and treated as damaged
    instead. Memory use is limited to one read buffer and one payload, whatever the file contains.
    """
    if isinstance(file, SummarisedFile):
        yield from file.records(start)
        return
    window = _Window(file, file.size(), _WINDOW_SIZE, unreadable)
    for position, header in _headers(window, segment, start):
        payload = window.read(position + RECORD_HEADER_SIZE, header.length)
        yield FoundRecord(position, header, payload, intact=blake3(payload).digest() == header.id)


def headers(file: ReadableFile, segment: SegmentHeader, start: int, stop: int) -> Iterator[tuple[int, RecordHeader]]:
    """Yield the offset and header of each record from the record boundary `start` to `stop`, skipping long payloads.

    Bytes that belong to no record are skipped. Raises `OSError` where the disk refuses to read.
    """
    return _headers(_Window(file, stop, _HEADERS_WINDOW_SIZE), segment, start)


def _headers(window: _Window, segment: SegmentHeader, start: int) -> Iterator[tuple[int, RecordHeader]]:
    position = start
    while position + RECORD_HEADER_SIZE <= window.stop:
        header = decode_record_header(segment, position, window.read(position, RECORD_HEADER_SIZE))
        if header is None:
            position = window.next_magic(position + ALIGNMENT)
            continue
        yield position, header
        # The header's tag authenticates the length, so the next record can be found even if this payload is damaged.
        position += record_size(header.length)


class _Window:
    """A buffered reader of a file up to the offset `stop`, which loads `size` bytes at a time."""

    def __init__(self, file: ReadableFile, stop: int, size: int, unreadable: UnreadableBytes | None = None) -> None:
        self._file = file
        self._size = size
        self._unreadable = unreadable
        self._start = 0
        self._data = b""
        self.stop = stop

    def read(self, offset: int, size: int) -> bytes:
        """Return up to `size` bytes from `offset`; fewer only at the end."""
        at = offset - self._start
        if at < 0 or at + size > len(self._data):
            self._load(offset, max(size, self._size))
            at = 0
        return self._data[at : at + size]

    def next_magic(self, position: int) -> int:
        """Return the next aligned offset that has a record header's magic bytes; `stop` if there is none."""
        while position < self.stop:
            if not self._start <= position < self._start + len(self._data):
                self._load(position, self._size)
            at = self._data.find(RECORD_MAGIC, position - self._start)
            while at >= 0 and (self._start + at) % ALIGNMENT:
                at = self._data.find(RECORD_MAGIC, at + 1)
            if at >= 0:
                return self._start + at
            # Each buffer begins at an aligned offset, and all but the last end at one, so the magic bytes never span
            # two buffers.
            position = self._start + max(padded_size(len(self._data)), ALIGNMENT)
        return self.stop

    def _load(self, offset: int, size: int) -> None:
        self._start = offset
        size = max(0, min(size, self.stop - offset))
        try:
            self._data = self._file.read(offset, size)
        except OSError as error:
            if self._unreadable is None or error.errno != errno.EIO:
                raise
            stop, unreadable = offset + size, self._unreadable
            pages = range(offset, stop, _PAGE_SIZE)
            self._data = b"".join(self._page(at, min(_PAGE_SIZE, stop - at), unreadable) for at in pages)

    def _page(self, offset: int, size: int, unreadable: UnreadableBytes) -> bytes:
        try:
            return self._file.read(offset, size)
        except OSError as error:
            if error.errno != errno.EIO:
                raise
            unreadable.size += size
            return bytes(size)
