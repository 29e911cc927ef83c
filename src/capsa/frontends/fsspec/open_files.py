"""The file objects that the fsspec file system returns for reading and for writing."""

from __future__ import annotations

import io
import sys
import threading
import warnings
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from tempfile import SpooledTemporaryFile
from types import TracebackType
from typing import Any, BinaryIO, Final, cast

from fsspec.spec import AbstractBufferedFile

from capsa.api import Client

_BLOCK_SIZE: Final = 1024 * 1024
"""The default block size for fsspec's read caches, which is the size of one chunk."""
_IN_MEMORY: Final = 8 * 1024 * 1024
"""The maximum size in bytes of a file that is buffered in memory for writing. Larger files use a temporary file."""


class StoredFile(AbstractBufferedFile):  # type: ignore[misc] # fsspec has no types
    """One version of a stored file, open for reading.

    It does its own read-ahead, so fsspec's cache is off by default.
    """

    def __init__(
        self,
        fs: Any,
        path: str,
        home: Callable[[], Client],
        version: str | int | None,
        block_size: int | None,
        **cache: Any,
    ) -> None:
        """Open a stored file.

        `home` returns the current client, which changes if the file system is closed and reused.
        """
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
        # The lock is needed because some of fsspec's caches fetch in a background thread.
        with self._lock:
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
        # fsspec's own hash would look up the path's current content.
        return id(self)

    def close(self) -> None:
        if not self.closed:
            super().close()
            self._reader.close()


class NewFile(io.BufferedIOBase):
    """A file that is stored when it is closed, or at `commit` in a transaction of fsspec.

    Nothing is stored if a `with` block ends with an exception, or if the file is never closed.
    """

    def __init__(self, path: str, store: Callable[[BinaryIO], object], *, autocommit: bool) -> None:
        """Start an empty file.

        The callback `store` is called once, with the whole content, when the file is committed.
        """
        self.path = path
        self._store = store
        self._autocommit = autocommit
        self._content = SpooledTemporaryFile(_IN_MEMORY)  # noqa: SIM115 - `commit` and `discard` close it
        self._known = sys.exception()
        """The exception that was already being handled when the file was opened.

        It does not mean that writing failed.
        """

    def writable(self) -> bool:
        return True

    def seekable(self) -> bool:
        return True

    def write(self, data: Any, /) -> int:
        return self._content.write(data)

    def seek(self, offset: int, whence: int = io.SEEK_SET, /) -> int:
        return self._content.seek(offset, whence)

    def tell(self) -> int:
        return self._content.tell()

    def close(self) -> None:
        if self.closed:
            return
        if self._block_failed():
            self.discard()
            return
        super().close()
        if self._autocommit:
            self.commit()

    def commit(self) -> None:
        """Store the buffered content, unless it has been discarded. Errors from storing are raised."""
        with self._content:
            # A closed buffer means that the content was discarded.
            if not self._content.closed:
                self._content.seek(0)
                self._store(cast(BinaryIO, self._content))

    def discard(self) -> None:
        """Close the file and drop its content without storing it. Calling this again has no effect."""
        super().close()
        self._content.close()

    def _block_failed(self) -> bool:
        """Whether the file is being closed because an enclosing `with` block has raised an exception.

        `fsspec.open` and pandas simply call `close` in that case, so this method searches the stack for an `__exit__`
        that received the exception. An `except` clause that closes the file does not count.
        """
        error = sys.exception()
        if error is None or error is self._known:
            return False
        frame = sys._getframe()
        while frame.f_code.co_name != "__exit__":
            if frame.f_back is None:
                return False
            frame = frame.f_back
        handed = frame.f_locals.values()
        return any(error is each for one in handed for each in (one if isinstance(one, tuple) else (one,)))

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        if kind is not None:
            self.discard()
        self.close()

    def __del__(self) -> None:
        # Storing here could deadlock: it waits for the client's thread, in which the garbage collector may be running.
        if not self.closed:
            self.discard()
            warnings.warn(f"{self.path} was not closed, and is not stored", ResourceWarning, stacklevel=2)


class NewTextFile(io.TextIOWrapper):
    """A text-mode wrapper of `NewFile`. The content is stored on close, and discarded if the `with` block fails."""

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        if kind is not None:
            cast(NewFile, self.buffer).discard()
        self.close()

    def __del__(self) -> None:
        # If the constructor rejected the encoding, there is no buffer, and accessing it raises `ValueError`.
        with suppress(ValueError):
            cast(NewFile, self.buffer).__del__()
