"""The blocking file that `Client.open` returns, below its buffer."""

from __future__ import annotations

import io
from collections.abc import Callable
from typing import Any

from capsa.api.blocking.thread import ClientThread
from capsa.api.files.get import reopen_file
from capsa.api.files.open_file import AsyncStoredFile
from capsa.api.open_home import connection_of


class RawStoredFile(io.RawIOBase):
    """A blocking `io.RawIOBase` adapter for an `AsyncStoredFile`. In a forked process, it reads the same version."""

    mode = "rb"

    def __init__(
        self, what: str, file: AsyncStoredFile, thread: ClientThread, opened: Callable[[], ClientThread]
    ) -> None:
        """Wrap an open file, whose reads run in the client's background thread, `thread`.

        A forked process opens the file again. For that, `what` is the file's stored path or cap, and `opened` returns
        the client's background thread in the current process.
        """
        self._opened = opened
        self._what = what
        self._file = file
        self._thread = thread

    @property
    def name(self) -> str:
        return self._file.name

    def readable(self) -> bool:
        return True

    def seekable(self) -> bool:
        return True

    def seek(self, offset: int, whence: int = io.SEEK_SET, /) -> int:
        return self._file.seek(offset, whence)

    def tell(self) -> int:
        return self._file.tell()

    def readinto(self, buffer: Any, /) -> int:
        data = self._read(len(buffer))
        buffer[: len(data)] = data
        return len(data)

    def readall(self) -> bytes:
        return self._read(-1)

    def _read(self, size: int) -> bytes:
        if self._thread.is_inherited:
            thread = self._opened()
            connection = thread.run(connection_of(thread.client, keys=False))
            self._file = reopen_file(connection, self._what, self._file)
            self._thread = thread
        return self._thread.run(self._file.read(size))

    def close(self) -> None:
        if not self.closed:
            super().close()
            self._thread.clean_up(self._file.close(), wait=False)
