"""`capsa.Client`: how it opens and closes, in each process that uses it."""

from __future__ import annotations

import io
import os
import sys
import weakref
from types import TracebackType
from typing import Any, Final, Self

from capsa.api.async_client import AsyncClient
from capsa.api.blocking.methods import BlockingMethods
from capsa.api.blocking.open_file import RawStoredFile
from capsa.api.blocking.thread import ClientThread
from capsa.api.catalog.gaps import OnIncomplete
from capsa.api.home.folder import home_folder
from capsa.api.keystore.unlock import Passphrase
from capsa.api.reminders import UnstartedCalls
from capsa.api.snapshots.point_in_time import When
from capsa.api.stored_paths import StoredPath, path_text
from capsa.errors import UsageError
from capsa.platform.forks import ProcessLock

_BUFFER_SIZE: Final = 256 * 1024


class Client(BlockingMethods):
    """A blocking client for the files, backups, node and network of one data directory.

    It has the same methods as `AsyncClient`. It opens on first use, and is closed by `close` or at the end of a `with`
    statement. Several threads may share a client. A `progress` callback runs in another thread, and must not use the
    client.

    A client and its open files continue to work in a forked process. A pickled client contains only the path of its
    data directory, and neither the passphrase nor `on_incomplete`.
    """

    def __init__(
        self,
        home: str | os.PathLike[str] | None = None,
        *,
        passphrase: Passphrase = None,
        on_incomplete: OnIncomplete = None,
    ) -> None:
        """Create a client for the data directory `home`, which has the same default as on the command line.

        The other arguments are the same as for `AsyncClient`.
        """
        self._home = home
        self._passphrase = passphrase
        self._on_incomplete = on_incomplete
        self._lock = ProcessLock()
        self._thread: ClientThread | None = None
        self._closed = False
        self._unstarted = UnstartedCalls("for")

    def __reduce__(self) -> tuple[Any, ...]:
        # A pickle may be written to a disk or sent to another computer, so it never contains the passphrase.
        return type(self), (home_folder(self._home),)

    def __copy__(self) -> Self:
        """Return an unopened client with the same arguments, including the passphrase."""
        return type(self)(self._home, passphrase=self._passphrase, on_incomplete=self._on_incomplete)

    def __deepcopy__(self, memo: dict[int, Any]) -> Self:
        return self.__copy__()

    def __enter__(self) -> Self:
        self._opened()
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        self._close(error)

    def close(self) -> None:
        """Shut the client down cleanly, and release the data directory. Further calls do nothing.

        Afterwards it raises `UsageError` if the result of a method such as `put_folder` was never iterated, unless
        another exception is under way.
        """
        self._close(sys.exception())

    def _close(self, under_way: BaseException | None) -> None:
        with self._lock:
            thread, self._thread, self._closed = self._thread, None, True
        if thread is not None:
            thread.close()
        self._unstarted.check(under_way)

    @property
    def unanswered(self) -> tuple[str, ...]:
        """Return the names of your other computers that did not answer when the catalog was last read."""
        return self._opened().client.unanswered

    def open(self, key: StoredPath, *, version: str | int | None = None, at: When | None = None) -> io.BufferedReader:
        """Open a file, given by its stored path or a cap, as a seekable binary file with read-ahead."""
        thread = self._opened()
        file = thread.run(thread.client.open(key, version=version, at=at))
        return io.BufferedReader(RawStoredFile(path_text(key), file, thread, self._opened), _BUFFER_SIZE)

    def _opened(self) -> ClientThread:
        with self._lock:
            if self._closed:
                raise UsageError("This client is closed.", "Make a new one.")
            if self._thread is None or self._thread.is_inherited:
                # The path is kept, because another process may have another working directory or environment.
                self._home = root = home_folder(self._home)
                client = AsyncClient(root, passphrase=self._passphrase, on_incomplete=self._on_incomplete)
                self._thread = ClientThread(client, root)
                weakref.finalize(self, self._thread.end).atexit = False
            return self._thread
