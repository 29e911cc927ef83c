"""A `Bucket` that is a folder: an object is a file that was written, synced and renamed.

It needs no links, locks, permissions or times, so FAT32, exFAT, SMB and NFS serve. No file stays open between calls, so
the disk can be unmounted at any pause. Each call has a thread of its own, since one may hang with its share for ever.
"""

from __future__ import annotations

import asyncio
import errno
import os
from collections.abc import Callable, Sequence
from contextlib import suppress
from itertools import count
from pathlib import Path
from threading import BoundedSemaphore, Thread
from typing import Final, TypeVar

from capsa.core.targets.layout import UNFINISHED as UNFINISHED  # noqa: PLC0414 - for other kinds of drives
from capsa.errors import CapsaError, NoSpaceError
from capsa.platform.durable_files import remove_file, replace_file, retry_while_held, sync_file, sync_folder, write_at
from capsa.platform.files import long_path, open_file
from capsa.platform.machine.drives import is_drive_missing
from capsa.stores.bucket.base import BucketRefusedError, ObjectInfo, silence
from capsa.stores.disk import HELD_HINT

R = TypeVar("R")

_ABSENT_HINT: Final = "Plug in its disk, or mount its share."
_THREADS_MAX: Final = 64


class AbsentError(BucketRefusedError):
    """The target is not where it was: its disk is unplugged, or its share is not mounted."""

    def __init__(self, message: str = "The target is not there.", hint: str = _ABSENT_HINT) -> None:
        super().__init__(message, hint)


def is_absence(error: CapsaError) -> bool:
    """Whether an error is an `AbsentError`, or was one before it came from the node."""
    return error.hint == _ABSENT_HINT


class DirectoryBucket:
    """The files below `root`. That folder itself is never created: without it, all methods raise `AbsentError`."""

    page_size = 100_000
    billed_days_min = 0

    def __init__(self, root: Path) -> None:
        self.location = os.fsencode(root).hex()
        self._root = long_path(root)
        self._threads = BoundedSemaphore(_THREADS_MAX)
        self._numbers = count()

    async def put(self, name: str, pieces: Sequence[bytes]) -> str:
        unfinished = self._root / f"{name}.{os.getpid()}-{next(self._numbers)}{UNFINISHED}"
        await self._run(lambda: self._write(unfinished, self._root / name, pieces))
        return ""  # times change when a disk is copied, or a FAT disk moves to another time zone

    def _write(self, unfinished: Path, path: Path, pieces: Sequence[bytes]) -> None:
        self._make_folder(path.parent)
        try:
            descriptor = open_file(unfinished, os.O_WRONLY | os.O_CREAT | os.O_TRUNC, 0o666)
            try:
                write_at(descriptor, 0, pieces)
                sync_file(descriptor)
            finally:
                os.close(descriptor)
            replace_file(unfinished, path)
        except OSError:
            with suppress(OSError):
                remove_file(unfinished)
            raise
        sync_folder(path.parent)

    def _make_folder(self, folder: Path) -> None:
        if folder != self._root and not folder.is_dir():
            self._make_folder(folder.parent)
            folder.mkdir(exist_ok=True)
            sync_folder(folder.parent)

    async def get(self, name: str, start: int, stop: int) -> tuple[bytes, ObjectInfo] | None:
        def read() -> tuple[bytes, ObjectInfo]:
            with open(
                self._root / name, "rb", opener=lambda path, _: retry_while_held(lambda: open_file(path))
            ) as file:
                size = os.fstat(file.fileno()).st_size
                file.seek(start)
                return file.read(max(0, min(stop, size) - start)), ObjectInfo(name, size, "")

        return await self._run(lambda: self._unless_missing(read))

    async def page(self, folder: str, after: str) -> list[ObjectInfo]:
        def scan() -> list[ObjectInfo]:
            with os.scandir(self._root / folder) as entries:
                files = {f"{folder}/{entry.name}": entry for entry in entries if entry.is_file()}
            found = []
            for name in sorted(name for name in files if name > after):
                with suppress(FileNotFoundError):  # it was renamed meanwhile
                    found.append(ObjectInfo(name, files[name].stat().st_size, ""))
                if len(found) == self.page_size:
                    break
            return found

        return await self._run(lambda: self._unless_missing(scan)) or []

    async def delete(self, name: str) -> None:
        await self._run(lambda: self._unless_missing(lambda: remove_file(self._root / name)))

    def _unless_missing(self, job: Callable[[], R]) -> R | None:
        """Return None if a file or folder does not exist, although the target is there."""
        try:
            return job()
        except (FileNotFoundError, NotADirectoryError):
            if not self._root.is_dir():
                raise
            return None

    async def _run(self, job: Callable[[], R]) -> R:
        if not self._threads.acquire(blocking=False):
            raise silence()

        def explained() -> R:
            try:
                return job()
            except OSError as error:
                raise _explain(error) from None
            finally:
                self._threads.release()

        return await in_own_thread(explained)


async def in_own_thread(job: Callable[[], R]) -> R:
    """Run a job that may never return. A caller who is cancelled leaves it behind, and so does the process."""
    loop = asyncio.get_running_loop()
    done: asyncio.Future[R] = loop.create_future()

    def finish(outcome: R | Exception) -> None:
        if done.done():
            return
        if isinstance(outcome, Exception):
            done.set_exception(outcome)
        else:
            done.set_result(outcome)

    def work() -> None:
        outcome: R | Exception
        try:
            outcome = job()
        except Exception as error:  # noqa: BLE001 - it is raised to the caller
            outcome = error
        with suppress(RuntimeError):  # the loop has ended
            loop.call_soon_threadsafe(finish, outcome)

    Thread(target=work, name="capsa-target", daemon=True).start()
    return await done


def _explain(error: OSError) -> CapsaError:
    if is_drive_missing(error):
        return AbsentError()
    match error.errno:
        case errno.ENOSPC | errno.EDQUOT:
            return NoSpaceError("The target is full.", "Free some space on it, or use a larger one.")
        case errno.EROFS:
            return BucketRefusedError("The target is read-only.", "Mount it for writing; its disk may have failed.")
        case errno.EACCES | errno.EPERM:
            return BucketRefusedError("This user may not use the target's files.", "Check their owner and permissions.")
        case errno.EBUSY:
            return BucketRefusedError("Another program is using a file of the target.", HELD_HINT)
        case errno.ENOENT | errno.ENOTDIR | errno.ENODEV | errno.ENXIO | errno.ENOTCONN | errno.ESTALE:
            return AbsentError()
    return BucketRefusedError(f"The target failed: {error.strerror}.", "Check its disk and its cable.")
