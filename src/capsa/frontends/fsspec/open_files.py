"""The file objects that the fsspec file system returns for reading and for writing."""

from __future__ import annotations

import io
import os
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from tempfile import SpooledTemporaryFile
from types import TracebackType
from typing import Any, BinaryIO, Final, cast

from fsspec.spec import AbstractBufferedFile
from fsspec.transaction import Transaction

from capsa.api import Client
from capsa.errors import UsageError
from capsa.frontends.fsspec.closing import USE_WITH, Closer, CloseWatcher, still_open, warn_unclosed
from capsa.platform.forks import ProcessLock, stop_withholding, withhold_from_forks

_BLOCK_SIZE: Final = 1024 * 1024
"""The default block size for fsspec's read caches, which is the size of one chunk."""
_IN_MEMORY: Final = 8 * 1024 * 1024
"""The maximum size in bytes of a file that is buffered in memory for writing. Larger files use a temporary file."""


def read_slice(fs: Any, path: str, start: int | None = None, end: int | None = None, **options: Any) -> bytes:
    """Return what the slice `[start:end]` of a file's content has."""
    with fs.open(path, "rb", **options) as file:
        wanted = range(file.seek(0, io.SEEK_END))[start:end]
        file.seek(wanted.start)
        return bytes(file.read(len(wanted)))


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
        self._lock = ProcessLock()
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

    Nothing is stored if a `with` block ends with an exception, or if the program never closes the file. A wrapper that
    closes it only because that wrapper was dropped does not count.
    """

    def __init__(self, path: str, store: Callable[[BinaryIO], object], *, autocommit: bool) -> None:
        """Start an empty file.

        The callback `store` is called once, with the whole content, when the file is committed.
        """
        self.path = path
        self._store = store
        self._autocommit = autocommit
        self._content = SpooledTemporaryFile(_IN_MEMORY)  # noqa: SIM115 - `commit` and `discard` close it
        # A forked child would write its copy of the buffer into the same temporary file when it exits.
        withhold_from_forks(self, partial(_descriptor_of, self._content))
        self._process = os.getpid()
        self._watcher = CloseWatcher()
        self._is_abandoned = False
        """Whether the file was discarded because the program had dropped it."""
        self.unclosed_hint = USE_WITH

    @property
    def is_unfinished(self) -> bool:
        """Whether the program has neither closed nor discarded the file."""
        return self._is_abandoned or not self.closed

    def writable(self) -> bool:
        return True

    def seekable(self) -> bool:
        return True

    def write(self, data: Any, /) -> int:
        self._check_process()
        try:
            return self._content.write(data)
        except OSError:
            # The file would have a gap if the program went on, or closed it in a `finally` clause.
            self.discard()
            raise

    def seek(self, offset: int, whence: int = io.SEEK_SET, /) -> int:
        return self._content.seek(offset, whence)

    def tell(self) -> int:
        return self._content.tell()

    def close(self) -> None:
        if self.closed:
            return
        closer = self._watcher.closer()
        if closer is Closer.FAILED_BLOCK:
            self.discard()
        elif closer is Closer.PROGRAM:
            super().close()
            if self._autocommit:
                self.commit()

    def _dealloc_warn(self, wrapper: object) -> None:
        """Note that the wrapper is dropped unclosed. Python's wrappers call this, and then `close`."""
        self._watcher.note_dropped_wrapper()

    def _check_process(self) -> None:
        if self._process != os.getpid():
            raise UsageError(
                f"{self.path} was opened before the process was forked, and can be written only in the parent.",
                "Open the file in the process that writes it.",
            )

    def commit(self) -> None:
        """Store the content, unless it has been discarded. Raises `UsageError` if the file was never closed."""
        self._check_process()
        if self.is_unfinished:
            self.discard()
            raise still_open(self.path)
        # A closed buffer means that the content was discarded.
        if self._content.closed:
            return
        with self._content:
            self._content.seek(0)
            self._store(cast(BinaryIO, self._content))

    def discard(self) -> None:
        """Close the file and drop its content without storing it. Calling this again has no effect."""
        super().close()
        stop_withholding(self)
        # Closing writes the buffer, which fails again on a full disk.
        with suppress(OSError):
            self._content.close()

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        if kind is not None:
            self.discard()
        self.close()

    def __del__(self) -> None:
        if self.closed:
            return
        self._is_abandoned = True
        self.discard()
        if self._process == os.getpid():
            warn_unclosed(self.path, self.unclosed_hint)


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


class WholeTransaction(Transaction):  # type: ignore[misc] # fsspec has no types
    """A transaction that changes nothing, and raises `UsageError`, if one of its files was never closed."""

    def complete(self, commit: bool = True) -> None:
        unclosed = [file.path for file in self.files if isinstance(file, NewFile) and file.is_unfinished]
        super().complete(commit and not unclosed)
        if commit and unclosed:
            raise still_open(unclosed[0])


def _descriptor_of(content: SpooledTemporaryFile[bytes]) -> int:
    """Return the descriptor of a temporary file; -1 if it is closed, or still in memory."""
    return -1 if content.closed or content.name is None else content.fileno()
