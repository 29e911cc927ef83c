"""A `Bucket` that is a folder: an object is a file that was written, synced and renamed.

It needs no links, locks, permissions or times, so FAT32, exFAT, SMB and NFS serve. No file stays open between calls, so
the disk can be unmounted at any pause. Each call has a thread of its own, since one may hang with its share for ever.

Somebody else may have had the disk. So each path is opened one name at a time, relative to the open folder before it,
and no link is followed on the way. Only regular files count as objects, and no existing file is opened for writing.
"""

from __future__ import annotations

import asyncio
import errno
import os
import stat
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack, contextmanager, suppress
from itertools import count, islice
from pathlib import Path
from threading import BoundedSemaphore, Thread
from typing import Final

from capsa.core.health.fat32 import FOLDER_IS_FULL, USE_EXFAT
from capsa.core.target_kinds import TargetKind
from capsa.core.targets.layout import DESCRIPTOR, DESCRIPTOR_COPY, FOLDER, README_NAME
from capsa.core.targets.layout import UNFINISHED as UNFINISHED  # noqa: PLC0414 - for other kinds of drives
from capsa.errors import CapsaError, NoSpaceError, reason_of
from capsa.platform.durable_files import (
    read_at,
    read_from_drive,
    replace_file_in,
    retry_while_held,
    sync_file,
    sync_folder,
    sync_open_folder,
    write_at,
)
from capsa.platform.files import long_path, open_file, open_folder, open_regular_file
from capsa.platform.folders import Entry, list_folder, make_folder, remove
from capsa.platform.machine.drives import is_drive_missing, is_on_fat, may_be_media_error
from capsa.platform.space import disk_space
from capsa.platform.status import is_symbolic_link, read_status
from capsa.stores.bucket.base import BucketRefusedError, ObjectInfo, UnansweredError, UnreadableError, timeout_error
from capsa.stores.disk import FILE_IN_USE_HINT

_ABSENT_HINT: Final = "Plug in its disk, or mount its share."
_REMOTE_ABSENT_HINT: Final = "Check that its server can be reached, and that its folder is still there and mounted."
_OUT_OF_REACH_HINT: Final = "Check the address, the network, and that the server is switched on."
_THREADS_MAX: Final = 64
_SLOW_SECONDS: Final = 5.0
"""The duration from which a failed read is not retried, because the drive has already retried it many times."""
_PROBE_SIZE: Final = 4096
"""The size of a test read: one sector. Smaller files may be stored within the file system's cached metadata."""
_PROBES_MAX: Final = 4
_AMPLE_SPACE: Final = 256 * 1024 * 1024
"""The free space above which `ENOSPC` on FAT means that a folder is full, and not the disk.

It is more than removing the files that have just failed to fit can have freed.
"""
_UNFINISHED_TRIES: Final = 100
"""How many names are tried for an unfinished file. An earlier process with the same id may have left some."""


class AbsentError(BucketRefusedError):
    """The target is not where it was: its disk is unplugged, or its share is not mounted."""

    def __init__(self, message: str = "The target is not there.", hint: str = _ABSENT_HINT) -> None:
        super().__init__(message, hint)


class RemoteAbsentError(AbsentError):
    """The target's folder is not on its server, for example because a volume is not mounted there.

    The target still counts as a copy. Unlike an unplugged disk, this is not normal, so the update fails and the health
    status shows a warning.
    """

    def __init__(self, message: str = "The target is not there.", hint: str = _REMOTE_ABSENT_HINT) -> None:
        super().__init__(message, hint)


class OutOfReachError(AbsentError, UnansweredError):
    """No connection to the target's server can be made. That is normal for a household's NAS while a laptop travels.

    A server that answers and then refuses the user, or whose identity is wrong, is never reported with this class.
    """

    def __init__(self, message: str = "The target is out of reach.", hint: str = _OUT_OF_REACH_HINT) -> None:
        super().__init__(message, hint)


def absence_of(kind: TargetKind) -> AbsentError:
    """Return the error for a target that is not at its location, with the advice that suits its kind."""
    return AbsentError() if kind.is_removable else RemoteAbsentError()


class DriveError(BucketRefusedError):
    """The drive has reported an I/O error that may affect the whole disk, rather than a single file."""


class FolderFullError(NoSpaceError):
    """A folder on FAT32 accepts no further name. Deleting files in other folders does not help."""


def is_absence(error: CapsaError) -> bool:
    """Whether an error, which may have come from the node, says that a target is unplugged or out of reach."""
    return error.hint in (_ABSENT_HINT, _OUT_OF_REACH_HINT)


def is_missing_folder(error: CapsaError) -> bool:
    """Whether an error, which may have come from the node, says that a target's folder does not exist."""
    return error.hint in (_ABSENT_HINT, _REMOTE_ABSENT_HINT)


class DirectoryBucket:
    """A `Bucket` whose objects are the files below `place / folder`.

    That folder is never created. If it is missing, all methods raise `AbsentError`.

    `place` and its entry `capsa-target` may be links, since the owner chooses where a target is. A link further down
    raises `BucketRefusedError` if it stands for a folder, and counts as missing if it stands for a file.
    """

    page_size = 100_000
    billed_days_min = 0
    drive_seconds = 150.0
    """The timeout for a read. A drive can retry a bad sector for a minute, and read-ahead may ask for it twice."""

    def __init__(self, place: Path, folder: str = "") -> None:
        self.location = os.fsencode(place / folder).hex()
        self._place = long_path(place)
        self._root = folder.split("/") if folder else []
        """The path components from the target's location to the folder with the objects."""
        self._threads = BoundedSemaphore(_THREADS_MAX)
        self._numbers = count()
        self._good_sectors: tuple[tuple[Sequence[str], int], ...] = ()
        """The paths of the last large files that were read, each with the offset of a sector that was readable."""

    def _path(self, name: str) -> list[str]:
        return [*self._root, *name.split("/")]

    @contextmanager
    def _opened(self, path: Sequence[str], *, create: bool = False) -> Iterator[int]:
        """Open a folder of the target without following links, and yield its descriptor.

        If `create` is set, missing folders below the bucket's root are created.
        """
        is_in_target = bool(path) and path[0] == FOLDER
        start = self._place / FOLDER if is_in_target else self._place
        if create and is_in_target and not self._root and not os.path.lexists(start):
            start.mkdir(exist_ok=True)
            sync_folder(self._place)
        with ExitStack() as opened:
            opened.callback(os.close, folder := open_folder(start))
            for depth in range(is_in_target, len(path)):
                may_create = create and depth >= len(self._root)
                opened.callback(os.close, folder := _open_subfolder(path[: depth + 1], folder, create=may_create))
            yield folder

    async def put(self, name: str, pieces: Sequence[bytes]) -> str:
        await self._run(lambda: self._write(self._path(name), pieces))
        # Files get no ETag. Their modification time would not do, because it changes when a disk is copied, or when a
        # FAT disk moves to another time zone.
        return ""

    def _write(self, path: Sequence[str], pieces: Sequence[bytes]) -> None:
        with self._opened(path[:-1], create=True) as folder:
            unfinished, descriptor = self._create_unfinished(path, folder)
            try:
                try:
                    write_at(descriptor, 0, pieces)
                    sync_file(descriptor)
                finally:
                    os.close(descriptor)
                replace_file_in(unfinished, path[-1], folder=folder, folder_path=self._place.joinpath(*path[:-1]))
            except OSError as error:
                with suppress(OSError):
                    remove(unfinished, folder=folder)
                if error.errno == errno.EISDIR:
                    raise wrong_entry_error(path, "a folder, where capsa needs a file") from None
                raise
            sync_open_folder(folder)

    def _create_unfinished(self, path: Sequence[str], folder: int) -> tuple[str, int]:
        """Create the temporary file for an object, and return its name and descriptor.

        An existing file is never reused, because it may be a hard link to a file outside the target.
        """
        for number in islice(self._numbers, _UNFINISHED_TRIES):
            name = f"{path[-1]}.{os.getpid()}-{number}{UNFINISHED}"
            with suppress(FileExistsError):
                return name, open_file(name, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o666, follow=False, folder=folder)
        raise wrong_entry_error([*path[:-1], name], "one of many unfinished files")

    async def get(self, name: str, start: int, stop: int) -> tuple[bytes, ObjectInfo] | None:
        path, time = self._path(name), asyncio.get_running_loop().time

        def read() -> tuple[bytes, ObjectInfo] | None:
            found = self._unless_missing(lambda: self._read(path, start, stop))
            return found and (found[0], ObjectInfo(name, found[1], ""))

        def read_or_blame_medium(*, is_first: bool = True) -> tuple[bytes, ObjectInfo] | None:
            began = time()
            try:
                return read()
            except OSError as error:
                was_slow = time() - began >= _SLOW_SECONDS
                if not self._is_media_error(error, path):
                    raise
                if was_slow or not is_first:
                    raise UnreadableError(f"The target has a file that cannot be read: {error.strerror}.") from None
            # A quick failure is retried once, because the disk may have been disconnected for only a moment.
            return read_or_blame_medium(is_first=False)

        if (found := await self._run(read_or_blame_medium)) and found[0] and found[1].size > _PROBE_SIZE:
            others = (one for one in self._good_sectors if one[0] != path)
            self._good_sectors = ((path, start - start % _PROBE_SIZE), *others)[:_PROBES_MAX]
        return found

    @contextmanager
    def _opened_file(self, path: Sequence[str]) -> Iterator[int | None]:
        """Yield a file that is open for reading; None if it is not a regular file."""
        with self._opened(path[:-1]) as folder:
            descriptor = retry_while_held(lambda: open_regular_file(path[-1], folder=folder))
        try:
            yield descriptor
        finally:
            if descriptor is not None:
                os.close(descriptor)

    def _read(self, path: Sequence[str], start: int, stop: int) -> tuple[bytes, int] | None:
        """Return a range of a file, and the file's size; None if it is not a regular file."""
        with self._opened_file(path) as descriptor:
            if descriptor is None:
                return None
            size = os.fstat(descriptor).st_size
            return read_at(descriptor, start, min(stop, size) - start) if start < min(stop, size) else b"", size

    def _is_media_error(self, error: OSError, failed: Sequence[str] = ()) -> bool:
        """Whether an I/O error is a bad sector, rather than a failure of the whole disk.

        `failed` is the file's path.

        An unplugged disk and a share that has timed out report the same errors as a bad sector. So it is only a media
        error if another file can still be read, bypassing the system's cache. The test uses sectors that were read a
        moment ago. If there are none, it uses the small files that every target has, although some file systems serve
        those from memory.
        """
        if not may_be_media_error(error):
            return False
        has_failed = False
        for path, offset in self._good_sectors:
            if answer := self._can_read_sector(path, offset) if path != failed else None:
                return True
            has_failed |= answer is not None
        small = (self._path(README_NAME), DESCRIPTOR_COPY.split("/"), DESCRIPTOR.split("/"))
        return not has_failed and any(self._can_read_sector(path, 0) for path in small if path != failed)

    def _can_read_sector(self, path: Sequence[str], offset: int) -> bool | None:
        """Whether the drive itself delivers a sector of a file; None if the file has no such sector, or is gone."""
        try:
            with self._opened_file(path) as descriptor:
                return True if descriptor is not None and read_from_drive(descriptor, offset, _PROBE_SIZE) else None
        except FileNotFoundError:
            return None
        except OSError:
            return False

    async def page(self, folder: str, after: str) -> list[ObjectInfo]:
        def scan() -> list[ObjectInfo]:
            with self._opened(self._path(folder)) as opened:
                entries = {f"{folder}/{name}": entry for name, entry in list_folder(opened).items()}
                sizes = ((name, self._size_of(entries[name])) for name in sorted(entries) if name > after)
                files = (ObjectInfo(name, size, "") for name, size in sizes if size is not None)
                return list(islice(files, self.page_size))

        return await self._run(lambda: self._unless_missing(scan)) or []

    def _size_of(self, entry: Entry) -> int | None:
        """Return the size of a regular file, or None for anything else."""
        try:
            status = entry.stat(follow_symlinks=False)
        # The file was renamed or deleted after the folder was listed.
        except FileNotFoundError:
            return None
        except OSError as error:
            if self._is_media_error(error):
                # The file is listed as empty, because one unreadable inode must not hide the other files.
                return 0
            raise
        return status.st_size if stat.S_ISREG(status.st_mode) else None

    async def delete(self, name: str) -> None:
        def delete() -> None:
            *parents, last = self._path(name)
            with self._opened(parents) as folder:
                if stat.S_ISREG(read_status(last, follow=False, folder=folder).st_mode):
                    remove(last, folder=folder)

        await self._run(lambda: self._unless_missing(delete))

    def _unless_missing[R](self, job: Callable[[], R]) -> R | None:
        """Run a job, and return None if its file or folder does not exist. Raises if the whole target is missing."""
        try:
            return job()
        except FileNotFoundError, NotADirectoryError:
            # If the target's folder is a link, the link is tested too, because it may lead to an unplugged disk.
            is_linked = not self._root and is_symbolic_link(self._place / FOLDER)
            with self._opened([FOLDER] if is_linked else self._root):
                return None

    async def _run[R](self, job: Callable[[], R]) -> R:
        if not self._threads.acquire(blocking=False):
            raise timeout_error()

        def explained() -> R:
            try:
                return job()
            except OSError as error:
                if error.errno == errno.ENOSPC and self._is_fat_with_free_space():
                    raise FolderFullError(f"The target {FOLDER_IS_FULL}", USE_EXFAT) from None
                raise _explain(error) from None
            finally:
                self._threads.release()

        return await in_own_thread(explained)

    def _is_fat_with_free_space(self) -> bool:
        with suppress(OSError):
            return is_on_fat(self._place / FOLDER) and disk_space(self._place / FOLDER).free > _AMPLE_SPACE
        return False


def _open_subfolder(path: Sequence[str], parent: int, *, create: bool) -> int:
    """Open the folder `path[-1]` relative to the descriptor `parent`, and return its descriptor. Links are refused."""
    try:
        return open_folder(path[-1], follow=False, folder=parent)
    except OSError as error:
        if error.errno in (errno.ELOOP, errno.ENOTDIR):
            raise wrong_entry_error(path, "a link or a file, where capsa needs a folder") from None
        if error.errno != errno.ENOENT or not create:
            raise
    with suppress(FileExistsError):
        make_folder(path[-1], folder=parent)
    sync_open_folder(parent)
    return _open_subfolder(path, parent, create=False)


def wrong_entry_error(path: Sequence[str], what: str) -> BucketRefusedError:
    """Return the error for an entry of the wrong type inside a target, such as a link where a folder is needed."""
    return BucketRefusedError(
        f"The target cannot be used: {'/'.join(path)} is {what}.",
        f"Remove it, or put back what was there. capsa follows no links inside the folder {FOLDER}.",
    )


async def in_own_thread[R](job: Callable[[], R]) -> R:
    """Run a blocking job that may hang in a new daemon thread. Neither a cancelled caller nor exit waits for it."""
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
        # If the event loop was closed in the meantime, nobody waits for the outcome.
        with suppress(RuntimeError):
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
            reason = f": {reason_of(error)}" if error.errno == errno.EPERM else ""
            return BucketRefusedError(
                f"This user may not use the target's files{reason}.", "Check their owner and permissions."
            )
        case errno.EBUSY:
            return BucketRefusedError("Another program is using a file of the target.", FILE_IN_USE_HINT)
        case errno.ENOENT | errno.ENOTDIR | errno.ENODEV | errno.ENXIO | errno.ENOTCONN | errno.ESTALE:
            return AbsentError()
    kind = DriveError if may_be_media_error(error) else BucketRefusedError
    return kind(f"The target failed: {error.strerror or error}.", "Check its disk and its cable.")
