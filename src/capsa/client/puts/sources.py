"""The sources of a put: files, links, folders and streams. Synchronous; they are read on a lane."""

from __future__ import annotations

import errno
import os
import stat
from collections.abc import Callable
from io import FileIO
from pathlib import Path
from types import TracebackType
from typing import Final, Protocol, Self

from capsa.client.puts.fingerprints import Fingerprint, permissions_of
from capsa.core.files.filenames import spell_target
from capsa.core.files.pages import LINK_TARGET_SIZE_MAX, Kind, nearest_mtime
from capsa.errors import ChangedError, RefusedError, UsageError, from_os_error

STREAM_MODE: Final = 0o644


class Source(Protocol):
    """Something to put: bytes, read once from the beginning to the end; a link; or an empty folder."""

    @property
    def kind(self) -> Kind:
        """Return the kind; links and folders have no bytes."""
        ...

    @property
    def link_target(self) -> str:
        """Return a link's target as it is written there; else nothing."""
        ...

    @property
    def fingerprint(self) -> Fingerprint | None:
        """Return the fingerprint at opening; None if there is none by which a later reading could be recognised."""
        ...

    @property
    def size(self) -> int | None:
        """Return the number of bytes to come, if known."""
        ...

    @property
    def mtime_ns(self) -> int | None:
        """Return the nearest time of modification that can be stored, in nanoseconds since 1970, if known."""
        ...

    @property
    def mode(self) -> int:
        """Return its permission bits."""
        ...

    @property
    def growing(self) -> bool:
        """Whether more than `size` bytes were there at the end: then a second reading must give the same."""
        ...

    def read_into(self, buffer: memoryview) -> int:
        """Fill the buffer, and return how many bytes came: fewer than its length only at the end.

        Read to the end: only then is it known whether the file changed or grew. Raises `ChangedError` if it changed in
        any other way than by growing, another `CapsaError` if it cannot be read.
        """
        ...

    def read_again(self, buffer: memoryview, offset: int) -> int:
        """Read a growing file again from `offset`; return how many bytes came, 0 at the end. Raises as `read_into`."""
        ...

    def close(self) -> None:
        """Close it; a repeat does nothing."""
        ...


class Readable(Protocol):
    """A binary Python stream: anything with a blocking `read`."""

    def read(self, size: int, /) -> bytes | None: ...


class FileSource:
    """A regular file. Raises `NotFoundError`, `RefusedError` or `UsageError` (for a folder) when made.

    Without `follow`, a link is refused, even if it appeared after the file was listed.
    """

    kind = Kind.FILE
    link_target = ""

    def __init__(self, path: str | Path, *, follow: bool = True) -> None:
        self._path = path
        self._follow = follow
        self._read = 0
        self.growing = False
        try:
            # Without O_NONBLOCK, opening a FIFO would wait for a writer.
            flags = os.O_RDONLY | os.O_NONBLOCK | os.O_CLOEXEC
            descriptor = os.open(path, flags if follow else flags | os.O_NOFOLLOW)
        except OSError as error:
            raise from_os_error(error, f"{path} cannot be read") from error
        self._before = os.fstat(descriptor)
        if not stat.S_ISREG(self._before.st_mode):
            os.close(descriptor)
            if stat.S_ISDIR(self._before.st_mode):
                raise UsageError(f"{path} is a folder.", "Name the files in it, or store folders with -r.")
            raise RefusedError(f"{path} is not a regular file.", "To store what it outputs, use stdin: put - --as KEY.")
        self._file = FileIO(descriptor)
        self.size = self._before.st_size
        self.mtime_ns = nearest_mtime(self._before.st_mtime_ns)
        self.mode = permissions_of(self._before)

    @property
    def fingerprint(self) -> Fingerprint | None:
        return None if self.growing else Fingerprint.of(self._before)

    def read_into(self, buffer: memoryview) -> int:
        try:
            count = _fill(self._file, buffer[: self._before.st_size - self._read])
            self._read += count
            if count < len(buffer):
                self._check_unchanged()
        except OSError as error:
            raise from_os_error(error, f"{self._path} cannot be read") from error
        return count

    def read_again(self, buffer: memoryview, offset: int) -> int:
        try:
            return os.preadv(self._file.fileno(), [buffer], offset)
        except OSError as error:
            raise from_os_error(error, f"{self._path} cannot be read") from error

    def _check_unchanged(self) -> None:
        """Compare size and times of the open file, check that the path still leads to it, and that nothing follows.

        The change time covers everything: container files set the other one back.
        """
        before, more = self._before, self._file.read(1)  # files in /proc have more bytes than their size says
        after = os.fstat(self._file.fileno())
        there = os.stat(self._path, follow_symlinks=self._follow)  # noqa: PTH116 - a `Path` for each file takes longer
        whole = self._read == before.st_size and (there.st_dev, there.st_ino) == (before.st_dev, before.st_ino)
        self.growing = whole and after.st_size > before.st_size
        same = whole and not more and _looks(after) == _looks(before)
        if not (same or self.growing):
            raise ChangedError(f"{self._path} changed while it was read.", "Try again when no program writes to it.")

    def close(self) -> None:
        self._file.close()

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        self.close()


class _Bare:
    """A source without content: a link or an empty folder, as `found`."""

    link_target = ""
    size = 0
    growing = False

    def __init__(self, found: os.stat_result) -> None:
        self.fingerprint = Fingerprint.of(found)
        self.mtime_ns = self.fingerprint.mtime_ns
        self.mode = self.fingerprint.mode

    def read_into(self, buffer: memoryview) -> int:
        return 0

    def read_again(self, buffer: memoryview, offset: int) -> int:
        return 0

    def close(self) -> None:
        """Do nothing: no file is open."""


class LinkSource(_Bare):
    """A symbolic link, which is not followed.

    Raises `NotFoundError` or `RefusedError` when made, `ChangedError` if it is not a link, `UsageError` if its target,
    as text, has more than 4,096 bytes.
    """

    kind = Kind.LINK

    def __init__(self, path: Path) -> None:
        try:
            found = path.lstat()
            target = os.fsencode(path.readlink()) if stat.S_ISLNK(found.st_mode) else None
        except OSError as error:
            raise from_os_error(error, f"{path} cannot be read") from error
        if target is None:
            raise ChangedError(f"{path} is no longer a link.", "Try again when no program writes to it.")
        super().__init__(found)
        self.link_target = spell_target(target)
        if len(self.link_target.encode()) > LINK_TARGET_SIZE_MAX:
            raise UsageError(f"The target of the link {path} is too long to be stored.", "Use a shorter one.")


class FolderSource(_Bare):
    """A folder without its files.

    Raises `NotFoundError` or `RefusedError` when made, `ChangedError` if it is not a folder.
    """

    kind = Kind.FOLDER

    def __init__(self, path: Path) -> None:
        try:
            found = path.stat()
        except OSError as error:
            raise from_os_error(error, f"{path} cannot be read") from error
        if not stat.S_ISDIR(found.st_mode):
            raise ChangedError(f"{path} is no longer a folder.", "Try again when no program writes to it.")
        super().__init__(found)


class StreamSource:
    """Any binary stream, such as standard input; its `size` and the time when it was modified may be unknown."""

    kind = Kind.FILE
    link_target = ""
    fingerprint = None
    growing = False
    mode = STREAM_MODE

    def __init__(
        self,
        stream: Readable,
        *,
        size: int | None = None,
        mtime_ns: int | None = None,
        close: Callable[[], None] = lambda: None,
    ) -> None:
        """Read from a stream. `close` is called when the put is done with it, maybe while a read waits."""
        self._stream = stream
        self.size = size
        self.mtime_ns = None if mtime_ns is None else nearest_mtime(mtime_ns)
        self.close = close

    def read_into(self, buffer: memoryview) -> int:
        try:
            return _fill(self._stream, buffer)
        except OSError as error:
            raise from_os_error(error, "The input cannot be read") from error

    def read_again(self, buffer: memoryview, offset: int) -> int:
        return 0


def _looks(found: os.stat_result) -> tuple[int, int, int]:
    return found.st_size, found.st_mtime_ns, found.st_ctime_ns


def _fill(stream: Readable, buffer: memoryview) -> int:
    count = 0
    while count < len(buffer):
        got = _read_some(stream, buffer[count:])
        if got == 0:
            break
        count += got
    return count


def _read_some(stream: Readable, buffer: memoryview) -> int:
    count: int | None
    if (read_into := getattr(stream, "readinto", None)) is not None:
        count = read_into(buffer)
    else:
        piece = stream.read(len(buffer))
        count = None if piece is None else len(piece)
        buffer[:count] = piece or b""
    if count is None:  # a non-blocking stream has nothing *yet*; this is not its end
        raise BlockingIOError(errno.EAGAIN, os.strerror(errno.EAGAIN))
    return count
