"""The file objects that the fsspec file system returns for reading and for writing."""

from __future__ import annotations

import dis
import io
import os
import sys
import warnings
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from tempfile import SpooledTemporaryFile
from types import TracebackType
from typing import Any, BinaryIO, Final, cast

from fsspec.spec import AbstractBufferedFile

from capsa.api import Client
from capsa.errors import CapsaError, UsageError
from capsa.platform.forks import ProcessLock, stop_withholding, withhold_from_forks

_BLOCK_SIZE: Final = 1024 * 1024
"""The default block size for fsspec's read caches, which is the size of one chunk."""
_IN_MEMORY: Final = 8 * 1024 * 1024
"""The maximum size in bytes of a file that is buffered in memory for writing. Larger files use a temporary file."""
_CALL_EXIT_WITH_ERROR: Final = dis.opmap.get("WITH_EXCEPT_START")
"""The bytecode instruction by which a `with` statement passes an exception to `__exit__`."""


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

    Nothing is stored if a `with` block ends with an exception, or if the file is dropped unclosed. If a dropped wrapper
    closes it, or its transaction ends first, it is stored with a warning that it may be incomplete.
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
        self._is_dropped = False
        """Whether a wrapper, such as `io.TextIOWrapper`, closes this file because the program has dropped it."""
        self._known = sys.exception()
        """The exception that was already being handled when the file was opened.

        It does not mean that writing failed.
        """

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
        if self._block_failed():
            self.discard()
        elif self._is_dropped:
            self._close_dropped()
        else:
            self._close_and_store()

    def _close_and_store(self) -> None:
        super().close()
        if self._autocommit:
            self.commit()

    def _dealloc_warn(self, wrapper: object) -> None:
        """Note that the wrapper is dropped unclosed. Python's wrappers call this, and then `close`."""
        self._is_dropped = True

    def _close_dropped(self) -> None:
        """Store what a dropped wrapper has written, unless the program is exiting or handles a new exception."""
        if self._process != os.getpid() or sys.is_finalizing() or sys.exception() not in (None, self._known):
            self._give_up()
            return
        try:
            self._close_and_store()
        except (CapsaError, OSError) as error:  # The wrapper's finalizer would hide it.
            _warn(f"{self.path} was not closed, and is not stored: {error}")

    def _give_up(self) -> None:
        """Discard a file that the program has never closed, and say so."""
        self.discard()
        if self._process == os.getpid():
            _warn(f"{self.path} was not closed, and is not stored. Write it in a 'with' statement.")

    def _check_process(self) -> None:
        if self._process != os.getpid():
            raise UsageError(
                f"{self.path} was opened before the process was forked, and can be written only in the parent.",
                "Open the file in the process that writes it.",
            )

    def commit(self) -> None:
        """Store the buffered content, unless it has been discarded. Errors from storing are raised."""
        self._check_process()
        # A closed buffer means that the content was discarded.
        if self._content.closed:
            return
        was_open = not self.closed
        super().close()
        with self._content:
            self._content.seek(0)
            self._store(cast(BinaryIO, self._content))
        if was_open or self._is_dropped:
            _warn(f"{self.path} was not closed. It is stored as far as it was written, and may be incomplete.")

    def discard(self) -> None:
        """Close the file and drop its content without storing it. Calling this again has no effect."""
        super().close()
        stop_withholding(self)
        # Closing writes the buffer, which fails again on a full disk.
        with suppress(OSError):
            self._content.close()

    def _block_failed(self) -> bool:
        """Whether the file is being closed because an enclosing `with` block has raised an exception.

        `fsspec.open`, pandas and Python's wrappers simply call `close` in that case, so this method searches the stack
        for an `__exit__` that received the exception. An `except` clause that closes the file does not count.
        """
        error = sys.exception()
        if error is None or error is self._known:
            return False
        frame = sys._getframe()
        while frame.f_code.co_name != "__exit__":
            # An `__exit__` that is written in C, as that of `io.TextIOWrapper` is, has no frame of its own.
            if frame.f_code.co_code[frame.f_lasti] == _CALL_EXIT_WITH_ERROR:
                return True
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
            self._give_up()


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


def _descriptor_of(content: SpooledTemporaryFile[bytes]) -> int:
    """Return the descriptor of a temporary file; -1 if it is closed, or still in memory."""
    return -1 if content.closed or content.name is None else content.fileno()


def _warn(message: str) -> None:
    """Issue a warning that Python shows by default, unlike a `ResourceWarning`, at the program's current line."""
    frame, level = sys._getframe(), 1
    while frame.f_back is not None and frame.f_globals is globals():
        frame, level = frame.f_back, level + 1
    warnings.warn(message, RuntimeWarning, stacklevel=level)
