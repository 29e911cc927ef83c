"""`capsa.Client`: a blocking wrapper that runs an `AsyncClient` in a background thread."""

from __future__ import annotations

import asyncio
import atexit
import inspect
import io
import os
import threading
import weakref
from collections.abc import AsyncIterator, Callable, Coroutine, Iterator
from concurrent.futures import CancelledError, Future
from contextlib import suppress
from functools import wraps
from types import TracebackType
from typing import Any, Concatenate, Final, ParamSpec, Self, TypeVar

from capsa.api.async_client import AsyncClient
from capsa.api.catalog.gaps import OnIncomplete
from capsa.api.files.open_file import AsyncStoredFile
from capsa.api.keystore.unlock import Passphrase
from capsa.api.snapshots.point_in_time import When
from capsa.errors import CapsaError, LostConnectionError, UsageError

P = ParamSpec("P")
T = TypeVar("T")
_BUFFER_SIZE: Final = 256 * 1024
_BATCH_SIZE: Final = 256
"""The number of listing entries that are fetched from the background thread in one batch."""


def _blocking_method(
    method: Callable[Concatenate[AsyncClient, P], Coroutine[Any, Any, T]],
) -> Callable[Concatenate[Client, P], T]:
    """Wrap a coroutine method of `AsyncClient` as a blocking method of `Client`."""

    @wraps(method)
    def call(self: Client, /, *args: P.args, **options: P.kwargs) -> T:
        loop = self._opened()
        return loop.run(method(loop.client, *args, **options))

    return call


def _blocking_iterator(
    method: Callable[Concatenate[AsyncClient, P], AsyncIterator[T]], *, batch_size: int = 1
) -> Callable[Concatenate[Client, P], Iterator[T]]:
    """Wrap an async generator method of `AsyncClient` as a blocking generator method of `Client`.

    `batch_size` is the number of items that are fetched from the background thread at a time.
    """

    @wraps(method)
    def each(self: Client, /, *args: P.args, **options: P.kwargs) -> Iterator[T]:
        loop = self._opened()
        items = method(loop.client, *args, **options)
        try:
            while True:
                some, error = loop.run(_take(items, batch_size))
                yield from some
                if error is not None:
                    raise error
                if not some:
                    return
        finally:
            loop.finish(_close(items))

    signature = inspect.signature(method)
    returned = str(signature.return_annotation).removeprefix("Async")
    # This makes `help` show the return type of the blocking method.
    vars(each)["__signature__"] = signature.replace(return_annotation=returned)
    return each


class Client:
    """A blocking client for the files, backups, node and network of one data directory.

    It has the same methods as `AsyncClient`. It opens on first use, and is closed by `close` or at the end of a `with`
    statement. Several threads may share a client. A `progress` callback runs in another thread, and must not use the
    client.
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
        self._make = lambda: AsyncClient(home, passphrase=passphrase, on_incomplete=on_incomplete)
        self._lock = threading.Lock()
        self._loop: _ClientThread | None = None
        self._closed = False

    def __enter__(self) -> Self:
        self._opened()
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        self.close()

    def close(self) -> None:
        """Shut the client down cleanly, and release the data directory. Further calls do nothing."""
        with self._lock:
            loop, self._loop, self._closed = self._loop, None, True
        if loop is not None:
            loop.close()

    @property
    def unanswered(self) -> tuple[str, ...]:
        """Return the names of your other computers that did not answer when the catalog was last read."""
        return self._opened().client.unanswered

    def _opened(self) -> _ClientThread:
        with self._lock:
            if self._closed:
                raise UsageError("This client is closed.", "Make a new one.")
            # A forked process does not inherit the background thread, so it needs a new thread.
            if self._loop is None or self._loop.process != os.getpid():
                self._loop = _ClientThread(self._make)
                weakref.finalize(self, self._loop.end).atexit = False
            return self._loop

    put = _blocking_method(AsyncClient.put)
    write = _blocking_method(AsyncClient.write)
    write_several = _blocking_method(AsyncClient.write_several)
    put_folder = _blocking_iterator(AsyncClient.put_folder)

    backup = _blocking_method(AsyncClient.backup)
    restore_folder = _blocking_method(AsyncClient.restore_folder)
    restore_as_tar = _blocking_method(AsyncClient.restore_as_tar)
    dismiss_restore = _blocking_method(AsyncClient.dismiss_restore)
    stop_backup = _blocking_method(AsyncClient.stop_backup)
    continue_backup = _blocking_method(AsyncClient.continue_backup)

    get = _blocking_method(AsyncClient.get)
    get_folder = _blocking_iterator(AsyncClient.get_folder)
    read = _blocking_method(AsyncClient.read)

    def open(self, key: str, *, version: str | int | None = None, at: When | None = None) -> io.BufferedReader:
        """Open a file, given by its stored path or a cap, as a seekable binary file with read-ahead."""
        loop = self._opened()
        opened = loop.run(loop.client.open(key, version=version, at=at))
        return io.BufferedReader(_StoredFile(loop, opened), _BUFFER_SIZE)

    ls = _blocking_iterator(AsyncClient.ls, batch_size=_BATCH_SIZE)
    find = _blocking_iterator(AsyncClient.find, batch_size=_BATCH_SIZE)
    browse = _blocking_method(AsyncClient.browse)
    search = _blocking_method(AsyncClient.search)
    look_up = _blocking_method(AsyncClient.look_up)
    usage = _blocking_method(AsyncClient.usage)
    info = _blocking_method(AsyncClient.info)
    details = _blocking_method(AsyncClient.details)
    holders = _blocking_method(AsyncClient.holders)
    history = _blocking_method(AsyncClient.history)
    share = _blocking_method(AsyncClient.share)
    copy = _blocking_method(AsyncClient.copy)
    move = _blocking_method(AsyncClient.move)
    remove = _blocking_method(AsyncClient.remove)
    trash = _blocking_iterator(AsyncClient.trash, batch_size=_BATCH_SIZE)
    empty_trash = _blocking_method(AsyncClient.empty_trash)
    empty_target_trash = _blocking_method(AsyncClient.empty_target_trash)
    restore = _blocking_method(AsyncClient.restore)
    restore_removed = _blocking_iterator(AsyncClient.restore_removed)
    restore_at = _blocking_iterator(AsyncClient.restore_at)
    acknowledge = _blocking_method(AsyncClient.acknowledge)
    acknowledge_bad_sectors = _blocking_method(AsyncClient.acknowledge_bad_sectors)
    acknowledge_lost_catalogs = _blocking_method(AsyncClient.acknowledge_lost_catalogs)
    acknowledge_unreadable_records = _blocking_method(AsyncClient.acknowledge_unreadable_records)
    meant = _blocking_method(AsyncClient.meant)

    albums = _blocking_method(AsyncClient.albums)
    publish = _blocking_method(AsyncClient.publish)
    unpublish = _blocking_method(AsyncClient.unpublish)
    search_albums = _blocking_method(AsyncClient.search_albums)
    save_album = _blocking_method(AsyncClient.save_album)
    thumbnail = _blocking_method(AsyncClient.thumbnail)
    update_thumbnails = _blocking_method(AsyncClient.update_thumbnails)

    snapshot = _blocking_method(AsyncClient.snapshot)
    snapshots = _blocking_method(AsyncClient.snapshots)
    diff = _blocking_iterator(AsyncClient.diff, batch_size=_BATCH_SIZE)
    bring_back = _blocking_method(AsyncClient.bring_back)
    forget_snapshots = _blocking_method(AsyncClient.forget_snapshots)

    backups = _blocking_method(AsyncClient.backups)
    restore_backup = _blocking_method(AsyncClient.restore_backup)
    resume_backup = _blocking_method(AsyncClient.resume_backup)
    dismiss_backup = _blocking_method(AsyncClient.dismiss_backup)

    targets = _blocking_method(AsyncClient.targets)
    add_target = _blocking_method(AsyncClient.add_target)
    sync_targets = _blocking_method(AsyncClient.sync_targets)
    remove_target = _blocking_method(AsyncClient.remove_target)
    import_target = _blocking_method(AsyncClient.import_target)

    wait = _blocking_method(AsyncClient.wait)
    verify = _blocking_method(AsyncClient.verify)
    repair = _blocking_method(AsyncClient.repair)
    drill = _blocking_method(AsyncClient.drill)
    compact = _blocking_method(AsyncClient.compact)
    offload = _blocking_method(AsyncClient.offload)

    status = _blocking_method(AsyncClient.status)
    peers = _blocking_method(AsyncClient.peers)
    members = _blocking_method(AsyncClient.members)
    revoke = _blocking_method(AsyncClient.revoke)
    replaceable = _blocking_method(AsyncClient.replaceable)
    replace = _blocking_method(AsyncClient.replace)
    health = _blocking_method(AsyncClient.health)
    figures = _blocking_method(AsyncClient.figures)
    find_failure = _blocking_method(AsyncClient.find_failure)
    check_room = _blocking_method(AsyncClient.check_room)
    balance = _blocking_method(AsyncClient.balance)
    evict = _blocking_method(AsyncClient.evict)
    copies = _blocking_method(AsyncClient.copies)
    router = _blocking_method(AsyncClient.router)
    set_router = _blocking_method(AsyncClient.set_router)
    use_card = _blocking_method(AsyncClient.use_card)
    away = _blocking_method(AsyncClient.away)
    leave = _blocking_iterator(AsyncClient.leave)
    what_if = _blocking_method(AsyncClient.what_if)
    traffic = _blocking_iterator(AsyncClient.traffic)
    events = _blocking_iterator(AsyncClient.events)
    rotate = _blocking_method(AsyncClient.rotate)
    card = _blocking_method(AsyncClient.card)
    invite = _blocking_method(AsyncClient.invite)

    keys = _blocking_method(AsyncClient.keys)
    unlock = _blocking_method(AsyncClient.unlock)
    lock = _blocking_method(AsyncClient.lock)
    kit = _blocking_method(AsyncClient.kit)


async def _take(items: AsyncIterator[T], count: int) -> tuple[list[T], CapsaError | None]:
    """Return up to `count` items of an iterator, and the error that interrupted it, if any.

    The list is empty when the iterator is exhausted.
    """
    taken: list[T] = []
    try:
        async for item in items:
            taken.append(item)
            if len(taken) == count:
                break
    except CapsaError as error:
        return taken, error
    return taken, None


async def _close(items: AsyncIterator[Any]) -> None:
    if (close := getattr(items, "aclose", None)) is not None:
        await close()


class _ClientThread:
    """A background thread that runs an event loop with an open `AsyncClient`."""

    def __init__(self, make: Callable[[], AsyncClient]) -> None:
        """Start the thread, and block until the client is open. Errors from opening it are raised here."""
        self.process = os.getpid()
        self.client: AsyncClient
        self._make = make
        self._error: BaseException | None = None
        self._loop: asyncio.AbstractEventLoop
        self._closing: asyncio.Event
        opened: Future[None] = Future()
        # A daemon thread lets a program exit even if it forgets to close the client. `atexit` closes the client first.
        self._thread = threading.Thread(target=self._work, args=(opened,), name="capsa-client", daemon=True)
        self._thread.start()
        opened.result()
        atexit.register(self.close)

    def run(self, work: Coroutine[Any, Any, T]) -> T:
        """Run a coroutine in the background thread, and return its result. An interrupt cancels the coroutine."""
        try:
            future = asyncio.run_coroutine_threadsafe(work, self._loop)
        except RuntimeError:  # the loop is closed
            work.close()
            raise self._why_ended() from None
        try:
            return future.result()
        except CancelledError:
            # The coroutine was cancelled because the event loop shut down.
            raise self._why_ended() from None
        except BaseException:
            future.cancel()
            raise

    def finish(self, work: Coroutine[Any, Any, None]) -> None:
        """Run a cleanup coroutine in the background thread, unless the client is closed already.

        The garbage collector may call this from the background thread itself. Then it does not wait, which would
        deadlock.
        """
        if threading.current_thread() is self._thread:
            asyncio.run_coroutine_threadsafe(work, self._loop)
            return
        with suppress(LostConnectionError):
            self.run(work)

    def _why_ended(self) -> CapsaError:
        if isinstance(self._error, CapsaError):
            return self._error
        return LostConnectionError("The client was closed during the call.", "Make a new one.")

    def close(self) -> None:
        """Close the client, and wait for the thread to exit. Does nothing if repeated, or in a forked process."""
        self.end()
        if self.process == os.getpid() and threading.current_thread() is not self._thread:
            self._thread.join()

    def end(self) -> None:
        """Ask the thread to shut down, without waiting. A finalizer may call this from any thread."""
        if self.process == os.getpid() and self._thread.is_alive():
            # The event loop may have closed since the check above.
            with suppress(RuntimeError):
                self._loop.call_soon_threadsafe(self._closing.set)

    def _work(self, opened: Future[None]) -> None:
        try:
            asyncio.run(self._serve(opened))
        except BaseException as error:  # noqa: BLE001 - the error is raised again in the client's caller
            self._error = error
            if not opened.done():
                opened.set_exception(error)
        finally:
            atexit.unregister(self.close)

    async def _serve(self, opened: Future[None]) -> None:
        self._loop, self._closing = asyncio.get_running_loop(), asyncio.Event()
        async with self._make() as self.client:
            opened.set_result(None)
            await self._closing.wait()


class _StoredFile(io.RawIOBase):
    """A blocking `io.RawIOBase` adapter for an `AsyncStoredFile`."""

    def __init__(self, loop: _ClientThread, file: AsyncStoredFile) -> None:
        self._loop = loop
        self._file = file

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
        data = self._loop.run(self._file.read(len(buffer)))
        buffer[: len(data)] = data
        return len(data)

    def readall(self) -> bytes:
        return self._loop.run(self._file.read())

    def close(self) -> None:
        if not self.closed:
            super().close()
            self._loop.finish(self._file.close())
