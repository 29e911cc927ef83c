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
    """A record whose header is genuine; `intact` says whether its payload hashes to its id.

    `offset` is where the header begins, in bytes from the start of the file.
    """

    offset: int
    header: RecordHeader
    payload: bytes
    intact: bool

    @property
    def end(self) -> int:
        """Where the next record would begin."""
        return self.offset + record_size(self.header.length)


class SummarisedFile(ABC):
    """A sealed segment that knows its records, and whose blocks lie elsewhere."""

    @abstractmethod
    def records(self, start: int) -> Iterator[FoundRecord]:
        """Yield its records from `start` on; blocks have no payload, and count as intact."""


class Unreadable(Struct):
    """How many bytes a disk refused to read, in `size`."""

    size: int = 0


def scan(
    file: ReadableFile, segment: SegmentHeader, start: int, unreadable: Unreadable | None = None
) -> Iterator[FoundRecord]:
    """All records from `start` (where one begins) to the end of the file, skipping bytes that belong to none.

    Where the disk refuses to read, `OSError` is raised; with `unreadable`, such bytes count as wrong ones instead.
    Takes memory for a window and a payload, however long the file is and whatever it holds.
    """
    if isinstance(file, SummarisedFile):
        yield from file.records(start)
        return
    window = _Window(file, file.size(), _WINDOW_SIZE, unreadable)
    for position, header in _headers(window, segment, start):
        payload = window.read(position + RECORD_HEADER_SIZE, header.length)
        yield FoundRecord(position, header, payload, intact=blake3(payload).digest() == header.id)


def headers(file: ReadableFile, segment: SegmentHeader, start: int, stop: int) -> Iterator[tuple[int, RecordHeader]]:
    """Offset and header of each record from `start` (where one begins) up to `stop`, without reading long payloads.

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
        # The tag vouches for the length even where the payload is damaged, so the walk goes on behind it.
        position += record_size(header.length)


class _Window:
    """A file up to `stop`, read in pieces of `size` bytes one after the other."""

    def __init__(self, file: ReadableFile, stop: int, size: int, unreadable: Unreadable | None = None) -> None:
        self._file = file
        self._size = size
        self._unreadable = unreadable
        self._start = 0
        self._data = b""
        self.stop = stop

    def read(self, offset: int, size: int) -> bytes:
        """Up to `size` bytes from `offset`; fewer only at the end."""
        at = offset - self._start
        if at < 0 or at + size > len(self._data):
            self._load(offset, max(size, self._size))
            at = 0
        return self._data[at : at + size]

    def next_magic(self, position: int) -> int:
        """The first aligned position from `position` on where a header could begin; `stop` if there is none."""
        while position < self.stop:
            if not self._start <= position < self._start + len(self._data):
                self._load(position, self._size)
            at = self._data.find(RECORD_MAGIC, position - self._start)
            while at >= 0 and (self._start + at) % ALIGNMENT:
                at = self._data.find(RECORD_MAGIC, at + 1)
            if at >= 0:
                return self._start + at
            # Pieces begin and, but for the last, end aligned, so a header's first bytes never lie in two.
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

    def _page(self, offset: int, size: int, unreadable: Unreadable) -> bytes:
        try:
            return self._file.read(offset, size)
        except OSError as error:
            if error.errno != errno.EIO:
                raise
            unreadable.size += size
            return bytes(size)
