"""Wait for anonymous pipes, which support neither `select` nor overlapped reads."""

from __future__ import annotations

import sys

assert sys.platform == "win32"

import _winapi
import ctypes
import errno
import msvcrt
import os
import threading
import time
from ctypes import wintypes
from typing import Final

from capsa.platform.windows.bindings import check, close_handle, declare, handle_of, kernel32

_PAUSE_SECONDS: Final = 0.01
_PAUSE_SECONDS_MAX: Final = 0.5
_CANCELLATIONS_MAX: Final = 100
_PROCESS_QUERY_LIMITED_INFORMATION: Final = 0x1000
_PATH_LENGTH_MAX: Final = 32_768

_CancelIoEx = declare(kernel32, "CancelIoEx", wintypes.BOOL, wintypes.HANDLE, wintypes.LPVOID)
_GetNamedPipeServerProcessId = declare(
    kernel32, "GetNamedPipeServerProcessId", wintypes.BOOL, wintypes.HANDLE, wintypes.LPDWORD
)
_OpenProcess = declare(kernel32, "OpenProcess", wintypes.HANDLE, wintypes.DWORD, wintypes.BOOL, wintypes.DWORD)
_QueryFullProcessImageNameW = declare(
    kernel32,
    "QueryFullProcessImageNameW",
    wintypes.BOOL,
    *(wintypes.HANDLE, wintypes.DWORD, wintypes.LPWSTR, wintypes.LPDWORD),
)


class InterruptibleReader:
    """A blocking reader of a descriptor, whose wait another thread can interrupt."""

    def __init__(self, descriptor: int) -> None:
        self._descriptor = descriptor
        self._handle = handle_of(descriptor)
        self._woken = threading.Event()
        self._reading = threading.Lock()

    def read(self, size: int, /) -> bytes:
        """Wait for data and return at most `size` bytes; none at the end, or after `wake`."""
        with self._reading:
            try:
                data = b"" if self._woken.is_set() else os.read(self._descriptor, size)
            except OSError:
                if not self._woken.is_set():
                    raise
                data = b""
        return data

    def is_ready(self, seconds: float) -> bool:
        """Wait up to `seconds` for input, and return whether a read would now return at once."""
        end, pause = time.monotonic() + seconds, _PAUSE_SECONDS
        while not self._woken.is_set() and self._is_empty_pipe():
            if (left := end - time.monotonic()) <= 0:
                return False
            self._woken.wait(min(pause, left))
            pause = min(2 * pause, _PAUSE_SECONDS_MAX)
        return True

    def wake(self) -> None:
        """End a read that waits, and every later one, as if the input had ended."""
        self._woken.set()
        # The cancellation is repeated, because it misses a read that is just about to begin.
        for _ in range(_CANCELLATIONS_MAX):
            if self._reading.locked():
                _CancelIoEx(self._handle, None)
            if self._reading.acquire(timeout=_PAUSE_SECONDS):
                self._reading.release()
                return

    def _is_empty_pipe(self) -> bool:
        try:
            return not _winapi.PeekNamedPipe(self._handle)[0]
        except OSError:
            # The pipe is closed, or the descriptor is a file. In both cases, a read does not block.
            return False


def copy_standard(descriptor: int) -> int:
    """Duplicate the descriptor of stdin, stdout or stderr, for binary access.

    Raises EBADF for any other descriptor, because only the three standard streams are inherited on Windows.
    """
    if descriptor not in (0, 1, 2):
        raise OSError(errno.EBADF, os.strerror(errno.EBADF))
    copy = os.dup(descriptor)
    msvcrt.setmode(copy, os.O_BINARY)
    return copy


def creator_of(descriptor: int) -> str:
    """Return the path of the program that created a pipe. Raises `OSError` for a file, or if that program has ended."""
    pid, path = wintypes.DWORD(), ctypes.create_unicode_buffer(_PATH_LENGTH_MAX)
    check(_GetNamedPipeServerProcessId(handle_of(descriptor), pid))
    check(process := _OpenProcess(_PROCESS_QUERY_LIMITED_INFORMATION, 0, pid))
    try:
        check(_QueryFullProcessImageNameW(process, 0, path, wintypes.DWORD(len(path))))
    finally:
        close_handle(process)
    return path.value
