"""Files that are being read, with what fsspec's caches and other processes need of them."""

from __future__ import annotations

import io
import threading
from collections.abc import Callable
from functools import partial
from typing import Any, Final

from fsspec.spec import AbstractBufferedFile

from capsa.api import Client

_BLOCK_SIZE: Final = 1024 * 1024
"""What a cache fetches at once, unless it is told otherwise: one chunk."""


class StoredFile(AbstractBufferedFile):  # type: ignore[misc] # fsspec has no types
    """One version of a file, open for reading. It has no cache of fsspec's unless one is asked for: it reads ahead."""

    def __init__(
        self,
        fs: Any,
        path: str,
        home: Callable[[], Client],
        version: str | int | None,
        block_size: int | None,
        **cache: Any,
    ) -> None:
        """Open a file of the client that `home` returns, which is another one after the file system was closed."""
        self.name = path
        self._home = home
        self._open = partial(Client.open, key=path, version=version, at=fs.at)
        self._lock = threading.Lock()
        self._client = home()
        self._reader: io.BufferedReader = self._open(self._client)
        size = self._reader.seek(0, io.SEEK_END)
        super().__init__(fs, path, "rb", block_size or _BLOCK_SIZE, size=size, version=version, **cache)

    def _reader_at(self, place: int) -> io.BufferedReader:
        if self.closed:
            raise ValueError("I/O operation on closed file.")
        if (client := self._home()) is not self._client:
            self._reader.close()
            self._reader, self._client = self._open(client), client
        self._reader.seek(place)
        return self._reader

    def _fetch_range(self, start: int, end: int) -> bytes:
        with self._lock:  # some caches fetch in a thread of their own
            return self._reader_at(start).read(max(0, min(end, self.size) - start))

    def readline(self, size: int | None = -1) -> bytes:
        """Read a line; fsspec would copy a whole block for each."""
        with self._lock:
            line = self._reader_at(self.loc).readline(size)
        self.loc += len(line)
        return line

    def read1(self, size: int = -1) -> bytes:
        return bytes(self.read(self.blocksize if size < 0 else size))

    def peek(self, size: int = 0) -> bytes:
        return self._fetch_range(self.loc, self.loc + max(size, 1))

    def __hash__(self) -> int:
        return id(self)  # fsspec's asks for what the path holds now

    def close(self) -> None:
        if not self.closed:
            super().close()
            self._reader.close()
