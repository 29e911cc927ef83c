"""Read pipes and stdin so that another thread can end the wait, and write to pipes and devices."""

from __future__ import annotations

import errno
import os
import re
import select
import sys
from contextlib import suppress
from pathlib import Path, PureWindowsPath
from typing import Final

from capsa.platform.status import is_symbolic_link

TEXT_SHELLS: Final = ("powershell", "powershell_ise")
"""The names of the Windows programs that re-encode the data in their pipes, in lower case and without `.exe`."""
STDIN_PATH: Final = None if sys.platform == "win32" else "/dev/stdin"
"""The path under which a process can open its stdin; None on Windows, which has no such path."""
_HOPS_MAX: Final = 8
_DESCRIPTOR: Final = re.compile(r"/(?:dev|proc/(?:self|thread-self))/fd/([0-9]{1,6})")

if sys.platform == "win32":
    from capsa.platform.windows import pipes as windows

    InterruptibleReader = windows.InterruptibleReader
else:

    class InterruptibleReader:
        """Reads a descriptor, and can be told, on another thread, to stop waiting for it."""

        def __init__(self, descriptor: int) -> None:
            self._descriptor = descriptor
            self._wake_reader, self._wake_writer = os.pipe()

        def read(self, size: int, /) -> bytes:
            """Wait for data and return at most `size` bytes; none at the end, or after `wake`."""
            ready, _, _ = select.select([self._descriptor, self._wake_reader], [], [])
            return b"" if self._wake_reader in ready else os.read(self._descriptor, size)

        def is_ready(self, seconds: float) -> bool:
            """Wait up to `seconds` for input, and return whether a read would now return at once."""
            return bool(select.select([self._descriptor, self._wake_reader], [], [], seconds)[0])

        def wake(self) -> None:
            """End a read that waits, and every later one, as if the input had ended."""
            os.write(self._wake_writer, b"!")

        def __del__(self) -> None:
            os.close(self._wake_writer)
            os.close(self._wake_reader)


def has_parent_ended(seconds: float) -> bool:
    """Wait up to `seconds` for the parent process to exit, and return whether it has.

    The exit is detected by the end of stdin, which must be a pipe to which the parent no longer writes.
    """
    if sys.platform == "win32":
        return InterruptibleReader(0).is_ready(seconds)
    else:
        # This uses the raw descriptor, because a pending read of `sys.stdin` would block Python's shutdown.
        return bool(select.select([0], [], [], seconds)[0])


def is_reader_gone(error: OSError) -> bool:
    """Whether a write failed because the pipe has no reader any more. Windows' C library reports this as EINVAL."""
    return isinstance(error, BrokenPipeError) or (sys.platform == "win32" and error.errno == errno.EINVAL)


def is_text_pipe(descriptor: int) -> bool:
    """Whether a descriptor is a pipe of Windows PowerShell, which re-encodes all data as lines of text.

    The parent process would not show this: it is usually a launcher, and it may only have passed the pipe on.
    """
    if sys.platform == "win32":
        with suppress(OSError):
            return PureWindowsPath(windows.creator_of(descriptor)).stem.lower() in TEXT_SHELLS
    return False


def is_descriptor_path(path: str) -> bool:
    """Whether a path stands for a file descriptor of this process, and so means something else in any other."""
    return path.startswith(("/dev/stdin", "/dev/fd/", "/proc/self/"))


def open_device(path: str) -> int:
    """Open a named pipe or a device for binary writing. A pipe without a reader is an error, and is not waited for."""
    if sys.platform == "win32":
        return os.open(path, os.O_WRONLY | os.O_BINARY)
    else:
        descriptor = os.open(path, os.O_WRONLY | os.O_NONBLOCK | os.O_NOCTTY)
        os.set_blocking(descriptor, True)
        return descriptor


def descriptor_of(path: str) -> int | None:
    """Return the descriptor that a path such as /dev/stdout stands for; None for other paths, and on Windows."""
    for _ in range(_HOPS_MAX):
        path = os.path.normpath(Path(path).absolute())
        if match := _DESCRIPTOR.fullmatch(path):
            return int(match[1])
        if not is_symbolic_link(path):
            return None
        path = str(Path(path).parent / Path(path).readlink())
    return None


def copy_inherited(descriptor: int) -> int:
    """Copy a descriptor that this process was started with, for binary access; raise EBADF for one that it opened."""
    if sys.platform == "win32":
        return windows.copy_standard(descriptor)
    elif os.get_inheritable(descriptor):
        return os.dup(descriptor)
    else:
        raise OSError(errno.EBADF, os.strerror(errno.EBADF))
