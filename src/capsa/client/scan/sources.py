"""The sources of a put (files, links, folders and streams), and their fingerprints.

This code blocks, and runs in worker threads.
"""

from __future__ import annotations

import errno
import os
import re
import stat
from collections.abc import Callable
from contextlib import suppress
from io import FileIO
from pathlib import Path
from typing import Any, Final, Protocol

from blake3 import blake3
from msgspec import Struct

from capsa.advice import at_terminal
from capsa.client.files.disk_paths import encode_path
from capsa.core.files.attributes import ACCESS_ACL, without_acl
from capsa.core.files.filenames import escape_link_target
from capsa.core.files.pages import LINK_TARGET_SIZE_MAX, Kind, nearest_mtime
from capsa.errors import CapsaError, ChangedError, RefusedError, UsageError, WrongTypeError, from_os_error
from capsa.platform.extended import Target, get_extended
from capsa.platform.files import open_file
from capsa.platform.source_files import find_data, is_locked, read_link_target
from capsa.platform.status import Status, read_status

STEP_SIZE: Final = 16 * 1024 * 1024
"""The number of bytes that one job in a worker thread hashes. A command can be interrupted only between jobs."""
READ_SIZE: Final = 1024 * 1024
BLOCK_SIZE: Final = 512
"""The unit of `st_blocks`."""
_SECOND_NS: Final = 1_000_000_000
RACY_NS: Final = 60 * _SECOND_NS
"""How long after a file's last timestamp its content may still change without a new timestamp.

Writes to mapped memory set the times once, then not again until the kernel has written the page to the disk: after 35 s
at the latest, unless somebody set it otherwise. Times that tick by whole seconds are covered as well.
"""
_COARSE_NS: Final = 2 * _SECOND_NS
"""The precision of times on file systems with whole seconds (FAT: even ones)."""
_FIELD_NAMES: Final = re.compile(":[^:]*:")
"""Matches the names in the format of a buffer of records (PEP 3118)."""


class Fingerprint(Struct, frozen=True, gc=False):
    """The file metadata by which an unchanged file is recognised without reading it."""

    size: int
    mtime_ns: int
    inode: int
    device: int
    """The device number of the file system. It is needed because inode numbers are unique only within a file system."""
    ctime_ns: int = 0
    """The inode's change time in Unix nanoseconds. Unlike the modification time, programs cannot set it back."""
    mode: int = 0
    """The permission bits to store."""

    @classmethod
    def of(cls, found: Status, acl: bytes | None = None) -> Fingerprint:
        """Return the fingerprint for a `stat` result, with permission bits that are safe to restore on their own.

        Restored without the ACL and the sticky bit, the bits must not give more users access. In a sticky folder such
        as /tmp, many users may write, but each can remove only their own files.
        """
        mode = without_acl(stat.S_IMODE(found.st_mode), acl) if acl else stat.S_IMODE(found.st_mode)
        if mode & stat.S_ISVTX and stat.S_ISDIR(found.st_mode):
            mode &= ~(stat.S_IWGRP | stat.S_IWOTH)
        return cls(found.st_size, nearest_mtime(found.st_mtime_ns), found.st_ino, found.st_dev, found.st_ctime_ns, mode)

    def is_racy(self, before_ns: int) -> bool:
        """Whether the file may change, or have changed since it was opened, without a new fingerprint.

        `before_ns`, in nanoseconds since 1970, is a moment before it was opened. The next put then reads the file
        again, as it does every file from the future.
        """
        return max(self.mtime_ns, self.ctime_ns) >= before_ns - RACY_NS

    def has_mtime(self, mtime_ns: int) -> bool:
        """Whether the file was modified at that time, within the precision of its file system."""
        # A program may set the modification time to a whole second, so the change time must confirm a coarse file
        # system.
        coarse = self.mtime_ns % _SECOND_NS == self.ctime_ns % _SECOND_NS == 0
        return abs(self.mtime_ns - mtime_ns) < (_COARSE_NS if coarse else 1)


class Source:
    """The base class of the inputs of a put: a stream of bytes that is read once, a link, or an empty folder."""

    kind = Kind.FILE
    link_target = ""
    """The unresolved target of a symbolic link; empty for other sources."""
    size: int | None = 0
    """The number of bytes that the source will deliver; None if unknown."""
    mtime_ns: int | None = None
    """The nearest time of modification that can be stored, in nanoseconds since 1970, if known."""
    mode = 0o644
    fingerprint: Fingerprint | None = None
    """The file's size, times and inode when it was opened; None if these cannot show later that it is unchanged."""
    growing = False
    """Whether the file grew while it was read. It must then be read again, to verify that its start is unchanged."""
    is_mostly_holes = False
    on_change: Callable[[], None] | None = None
    """If set, a change during the reading is no error: this is called, and the bytes count as they were read."""

    def note_change(self, name: object = "It") -> None:
        """Handle a change during the reading: call `on_change`, or else raise `ChangedError`."""
        if self.on_change is None:
            raise ChangedError(f"{name} changed while it was read.", "Try again when no program writes to it.")
        self.fingerprint = None
        self.on_change()

    def skip_hole(self, size: int) -> bool:
        """Skip the next `size` bytes if they are all in a hole of a sparse file; return whether they were skipped."""
        return False

    def read_into(self, buffer: memoryview) -> int:
        """Fill the buffer, and return how many bytes came: fewer than its length only at the end.

        Read to the end: only then is it known whether the file changed or grew. Raises `ChangedError` if it changed in
        any other way than by growing, another `CapsaError` if it cannot be read.
        """
        return 0

    def read_again(self, buffer: memoryview, offset: int) -> int:
        """Read a growing file again from `offset`; return how many bytes came, 0 at the end. Raises as `read_into`."""
        return 0

    def close(self) -> None:
        """Close the source. Further calls do nothing."""

    def digest_without_content(self) -> bytes:
        """Return the digest that a catalog has for a link (that of its target) or a folder."""
        return blake3(self.link_target.encode()).digest()

    def _describe(self, found: Status, target: Target | None = None) -> None:
        """Set this source's fingerprint, time and permission bits from a `stat` result and the ACL of `target`."""
        self.fingerprint = Fingerprint.of(found, None if target is None else get_extended(target, ACCESS_ACL))
        self.mtime_ns, self.mode = self.fingerprint.mtime_ns, self.fingerprint.mode


class ResumedSource(Source):
    """Wraps a partly read source, and replays the bytes that were already read (`head`) before it continues."""

    def __init__(self, source: Source, head: memoryview, *, ended: bool) -> None:
        self._source = source
        self._head = head
        self._ended = ended
        self.on_change = source.on_change
        self.size, self.mtime_ns, self.mode, self.fingerprint = (
            source.size,
            source.mtime_ns,
            source.mode,
            source.fingerprint,
        )

    def read_into(self, buffer: memoryview) -> int:
        count = min(len(buffer), len(self._head))
        buffer[:count], self._head = self._head[:count], self._head[count:]
        if count < len(buffer) and not self._ended:
            count += self._source.read_into(buffer[count:])
        self.growing, self.fingerprint = self._source.growing, self._source.fingerprint
        return count

    def skip_hole(self, size: int) -> bool:
        return not self._head and self._source.skip_hole(size)

    def read_again(self, buffer: memoryview, offset: int) -> int:
        return self._source.read_again(buffer, offset)

    def close(self) -> None:
        self._source.close()


class Readable(Protocol):
    """A binary Python stream: anything with a blocking `read`."""

    def read(self, size: int, /) -> bytes | None: ...


class FileLockedError(ChangedError):
    """Another program keeps a file from being read. As with a file that changed, a put tries once more at its end."""

    def __init__(self, path: str | Path) -> None:
        super().__init__(
            f"{path} cannot be read: another program has locked it.",
            "Close that program and back up again, or exclude the file. capsa does not use shadow copies (VSS).",
        )


class FileSource(Source):
    """Reads a regular file as the input of a put, and detects whether it changes meanwhile.

    The constructor raises `NotFoundError`, `RefusedError` or, for a folder, `UsageError`. Without `follow`, a link is
    refused, even if it appeared after the file was listed.
    """

    def __init__(self, path: str | Path, *, follow: bool = True) -> None:
        self._path = path
        self._follow = follow
        self._read = 0
        try:
            descriptor = open_file(path, follow=follow, keep_access_time=True)
        except OSError as error:
            raise self._failure(error, was_open=False) from error
        self._before = read_status(descriptor)
        if not stat.S_ISREG(self._before.st_mode):
            os.close(descriptor)
            if stat.S_ISDIR(self._before.st_mode):
                raise UsageError(f"{path} is a folder.", at_terminal("Name the files in it, or store folders with -r."))
            raise RefusedError(
                f"{path} is not a regular file.", at_terminal("To store its output, use stdin: put - --as NAME.")
            )
        self._file = FileIO(descriptor)
        self.size = self._before.st_size
        self._describe(self._before, descriptor)
        self._hole_size = self.size - self._before.st_blocks * BLOCK_SIZE
        self.is_mostly_holes = 2 * self._hole_size > self.size

    def skip_hole(self, size: int) -> bool:
        if self._hole_size < size:
            return False
        is_hole = find_data(self._file.fileno(), self._read, self._before.st_size) >= self._read + size
        self._read = self._file.seek(self._read + size * is_hole)
        return is_hole

    def read_into(self, buffer: memoryview) -> int:
        try:
            count = _fill(self._file, buffer[: self._before.st_size - self._read])
            self._read += count
            if count < len(buffer):
                self._check_unchanged()
        except OSError as error:
            raise self._failure(error) from error
        return count

    def read_again(self, buffer: memoryview, offset: int) -> int:
        try:
            self._file.seek(offset)
            return _read_some(self._file, buffer)
        except OSError as error:
            raise self._failure(error) from error

    def _failure(self, error: OSError, *, was_open: bool = True) -> CapsaError:
        if is_locked(error, was_open=was_open):
            return FileLockedError(self._path)
        return from_os_error(error, f"{self._path} cannot be read")

    def _check_unchanged(self) -> None:
        """Detect whether the file has grown, changed or been replaced while it was read.

        The change time is compared too, because programs that write container files set the modification time back.
        """
        # Try to read past the end, because files in /proc have more bytes than their size says.
        before, more = self._before, self._file.read(1)
        after = read_status(self._file.fileno())
        there = read_status(self._path, follow=self._follow)
        whole = self._read == before.st_size and (there.st_dev, there.st_ino) == (before.st_dev, before.st_ino)
        self.growing = whole and after.st_size > before.st_size
        if self.growing:
            self.fingerprint = None
        elif not whole or more or _size_and_times(after) != _size_and_times(before):
            self.note_change(self._path)

    def close(self) -> None:
        self._file.close()


class LinkSource(Source):
    """The input of a put that stores a symbolic link itself, without following it.

    The constructor raises `NotFoundError` or `RefusedError`, `ChangedError` if the path is not a link, and `UsageError`
    if the link's target, as text, has more than 4,096 bytes.
    """

    kind = Kind.LINK

    def __init__(self, path: Path) -> None:
        try:
            found = read_status(path, follow=False)
            target = encode_path(read_link_target(str(path))) if stat.S_ISLNK(found.st_mode) else None
        except OSError as error:
            raise from_os_error(error, f"{path} cannot be read") from error
        if target is None:
            raise ChangedError(f"{path} is no longer a link.", "Try again when no program writes to it.")
        self._describe(found)
        self.link_target = escape_link_target(target)
        if len(self.link_target.encode()) > LINK_TARGET_SIZE_MAX:
            raise UsageError(f"The target of the link {path} is too long to be stored.", "Use a shorter one.")


class FolderSource(Source):
    """The input of a put that stores a folder's own time and permissions, but not the files in it.

    The constructor raises `NotFoundError` or `RefusedError`, and `ChangedError` if the path is not a folder.
    """

    kind = Kind.FOLDER

    def __init__(self, path: Path) -> None:
        try:
            found = read_status(path)
        except OSError as error:
            raise from_os_error(error, f"{path} cannot be read") from error
        if not stat.S_ISDIR(found.st_mode):
            raise ChangedError(f"{path} is no longer a folder.", "Try again when no program writes to it.")
        self._describe(found, f"{path}/.")


class SpecialSource(Source):
    """A fifo, a socket or a device, as an empty file: its attributes say what it is."""

    def __init__(self, fingerprint: Fingerprint) -> None:
        self.fingerprint, self.mtime_ns, self.mode = fingerprint, fingerprint.mtime_ns, fingerprint.mode


class StreamSource(Source):
    """Any binary stream, such as standard input; its `size` and the time when it was modified may be unknown."""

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
        self._close = close

    def read_into(self, buffer: memoryview) -> int:
        try:
            return _fill(self._stream, buffer)
        except OSError as error:
            raise from_os_error(error, f"{error.filename or 'The input'} cannot be read") from error

    def close(self) -> None:
        self._close()


def view_of_bytes(piece: Any) -> memoryview:
    """Return a view of a program's buffer. Raises `WrongTypeError` for anything else, such as a text."""
    kind = type(piece).__name__
    with suppress(TypeError, ValueError):
        # The buffer of an array of objects contains their addresses, and that of numpy's string its code points.
        if not isinstance(piece, str):
            if "O" not in _FIELD_NAMES.sub("", (view := memoryview(piece)).format):
                return view
            kind = "Python objects"
    raise WrongTypeError(
        f"The data to be stored must consist of bytes, not of {kind}.",
        "Open files in binary mode, and encode a text with text.encode().",
    )


def _size_and_times(found: Status) -> tuple[int, int, int]:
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
        count = None if piece is None else view_of_bytes(piece).nbytes
        buffer[:count] = piece or b""
    if count is None:
        # A non-blocking stream has no data yet, which must not be mistaken for its end.
        raise BlockingIOError(errno.EAGAIN, os.strerror(errno.EAGAIN))
    return count
