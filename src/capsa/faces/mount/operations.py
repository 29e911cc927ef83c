"""Answer the kernel, in the threads of libfuse: from what is at hand, else by way of the event loop."""

from __future__ import annotations

import asyncio
import ctypes
import errno
import stat
import threading
from collections.abc import Callable, Coroutine, Iterator
from concurrent.futures import Future
from itertools import count
from typing import Any, Final, TypeVar

from msgspec import Struct, field

from capsa.api.mount.spans import OpenFile
from capsa.api.mount.stats import Stat
from capsa.api.mount.volume import Volume, may_change
from capsa.core.files.pages import NAME_SIZE_MAX
from capsa.errors import CapsaError

T = TypeVar("T")

CACHED_SECONDS: Final = 1.0
"""How long the kernel believes a status."""
OPEN_MAX: Final = 4096
_THREADS_KEPT_MAX: Final = 32
_BLOCK_SIZE: Final = 512
_READ_SIZE: Final = 128 * 1024
_NO_ATTRIBUTE: Final[int] = getattr(errno, "ENOATTR", errno.ENODATA)
_READDIRPLUS: Final = 0b11 << 13
"""FUSE_CAP_READDIRPLUS and its AUTO. mfusepy gives no status with a name, so they would only make answers longer."""


class _File(Struct):
    path: str
    file: OpenFile
    status: Stat


class _Folder(Struct):
    """A listing under way: its `entries` begin with the number `first`, and it goes on at `rest`."""

    first: int = 0
    entries: list[tuple[str, Stat]] = field(default_factory=list)
    rest: str | None = ""


class Operations:
    """The methods that mfusepy calls. They raise `OSError`: `EIO` where reading fails, and `complain` gets why."""

    use_ns = True

    def __init__(
        self,
        volume: Volume,
        tasks: asyncio.TaskGroup,
        complain: Callable[[str, CapsaError], None],
        end: Callable[[], None],
    ) -> None:
        """Do the work in `tasks`. `end` makes libfuse unmount, if one of its threads calls it."""
        self._volume = volume
        self._tasks = tasks
        self._complain = complain
        self._end = end
        self._loop = asyncio.get_running_loop()
        self._working: set[asyncio.Task[None]] = set()
        self._numbers = count(1)
        self._files: dict[int, _File] = {}
        self._folders: dict[int, _Folder] = {}
        self._told: tuple[float, dict[str, Stat], dict[str, Stat]] = 0.0, {}, {}
        """What the kernel may still believe of files that can change: since a time, and just before it."""
        self._threads: set[int] = set()
        self._is_closed = False
        self.ready = asyncio.Event()

    def close(self) -> None:
        """Fail all that waits, and unmount at the next `statfs`."""
        self._is_closed = True
        for task in self._working:
            task.cancel()

    # --- the mount

    def init_with_config(self, connection: Any, config: object) -> None:
        if config is not None:  # libfuse 3
            connection.want &= ~_READDIRPLUS
        self._loop.call_soon_threadsafe(self.ready.set)

    def statfs(self, path: str) -> dict[str, int]:
        if self._is_closed:
            self._end()
        return {"f_bsize": _READ_SIZE, "f_frsize": _BLOCK_SIZE, "f_namemax": NAME_SIZE_MAX}

    # --- names

    def getattr(self, path: str, handle: Any = None) -> dict[str, int]:
        self._keep_thread()
        opened = self._files.get(handle.fh) if handle is not None else None
        found = opened.status if opened else self._status(path)
        access = found.access
        if stat.S_ISREG(access.mode) and may_change(path):
            self._note_told(path, found)
        return {
            "st_ino": found.inode,
            "st_mode": access.mode,
            "st_nlink": 2 if access.is_linked else 1,  # of a folder, 1 tells programs that nothing was counted
            "st_uid": access.user,
            "st_gid": access.group,
            "st_rdev": access.device,
            "st_size": found.size,
            "st_blksize": _READ_SIZE,
            "st_blocks": -(-found.size // _BLOCK_SIZE),
            "st_atime": found.mtime_ns,
            "st_mtime": found.mtime_ns,
            "st_ctime": found.mtime_ns,
        }

    def readlink(self, path: str) -> str:
        return _there(self._ask(path, self._volume.read_link(path)))

    def listxattr(self, path: str) -> list[str]:
        return [name.decode(errors="surrogateescape") for name in self._extended(path)]

    def getxattr(self, path: str, name: str, position: int = 0) -> bytes:
        return _there(self._extended(path).get(name.encode(errors="surrogateescape")), _NO_ATTRIBUTE)[position:]

    def _extended(self, path: str) -> dict[bytes, bytes]:
        return self._ask(path, self._volume.extended(path)) if self._status(path).access.is_extended else {}

    def _status(self, path: str) -> Stat:
        found = self._volume.known(path) or self._ask(path, self._volume.stat(path))
        # fstat(2) asks by the path, too: a file that was removed has a status for as long as it is open.
        return _there(found or next((one.status for one in [*self._files.values()] if one.path == path), None))

    def _note_told(self, path: str, status: Stat) -> None:
        if (now := self._loop.time()) > self._told[0] + 2 * CACHED_SECONDS:
            self._told = now, {}, self._told[1]
        self._told[1][path] = status

    # --- folders

    def opendir(self, path: str) -> int:
        return self._keep(self._folders, _Folder())

    def readdir_with_offset(self, path: str, offset: int, handle: int) -> Iterator[tuple[str, dict[str, int], int]]:
        folder = self._folders[handle]
        if not offset or offset < folder.first:
            above = path.rpartition("/")[0] or "/"
            listing = self._volume.listed(path) or _there(self._ask(path, self._volume.listing(path)))
            entries = [(".", self._status(path)), ("..", self._status(above)), *listing.entries]
            folder = self._folders[handle] = _Folder(0, entries, listing.rest)
        while offset >= (end := folder.first + len(folder.entries)) and folder.rest is not None:
            listing = _there(self._ask(path, self._volume.listing(path, folder.rest)))
            folder = self._folders[handle] = _Folder(end, listing.entries, listing.rest)
        is_whole = not offset and folder.rest is None  # without offsets, libfuse keeps it, and asks no more
        for place in range(offset - folder.first, len(folder.entries)):
            name, found = folder.entries[place]
            yield (
                name,
                {"st_mode": found.access.mode, "st_ino": found.inode},
                0 if is_whole else folder.first + place + 1,
            )

    def releasedir(self, path: str, handle: int) -> None:
        del self._folders[handle]

    # --- files

    def open(self, path: str, handle: Any) -> None:
        file, status = _there(self._ask(path, self._volume.open(path)))
        if may_change(path):
            told = self._told[1].get(path) or self._told[2].get(path) or status
            if (told.size, told.mtime_ns) != (status.size, status.mtime_ns):
                self._note_told(path, status)
                raise OSError(errno.ESTALE, "")  # the kernel asks for the status again, and then opens it
            handle.direct_io = True  # the kernel's cache would mix the versions of a path
        else:
            handle.keep_cache = True
        handle.fh = self._keep(self._files, _File(path, file, status))

    def read(self, path: str, size: int, offset: int, handle: Any) -> bytes:
        file, spans = self._files[handle.fh].file, self._volume.spans
        found = spans.peek(file, offset, size)
        return self._ask(path, spans.read(file, offset, size)) if found is None else found

    def release(self, path: str, handle: Any) -> None:
        if (file := self._files.pop(handle.fh).file).window:
            self._loop.call_soon_threadsafe(self._volume.spans.leave, file)

    def _keep(self, handles: dict[int, T], opened: T) -> int:
        if len(handles) >= OPEN_MAX:
            raise OSError(errno.EMFILE, "")
        handles[number := next(self._numbers)] = opened
        return number

    # --- the way to the event loop

    def _keep_thread(self) -> None:
        """Have Python keep what it knows of this thread: it would make that anew for each call, with a `mmap`."""
        if len(self._threads) < _THREADS_KEPT_MAX and (thread := threading.get_ident()) not in self._threads:
            self._threads.add(thread)
            ctypes.pythonapi.PyGILState_Ensure()

    def _ask(self, path: str, work: Coroutine[None, None, T]) -> T:
        answer: Future[T] = Future()
        self._loop.call_soon_threadsafe(self._begin, path, work, answer)
        return answer.result()

    def _begin(self, path: str, work: Coroutine[None, None, T], answer: Future[T]) -> None:
        def end(task: asyncio.Task[None] | None = None) -> None:
            self._working.discard(task)
            work.close()
            if not answer.done():
                answer.set_exception(OSError(errno.EIO, ""))

        if self._is_closed:
            end()
        else:
            self._working.add(task := self._tasks.create_task(self._do(path, work, answer)))
            task.add_done_callback(end)

    async def _do(self, path: str, work: Coroutine[None, None, T], answer: Future[T]) -> None:
        try:
            async with self._volume.watchdog.watching():
                answer.set_result(await work)
        except CapsaError as error:
            self._complain(path, error)
        except Exception as error:  # noqa: BLE001 - the other files can still be read
            self._complain(path, CapsaError(f"Something went wrong inside capsa: {error!r}."))


def _there(found: T | None, otherwise: int = errno.ENOENT) -> T:
    if found is None:
        raise OSError(otherwise, "")
    return found
