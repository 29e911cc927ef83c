"""The console. Its input is read as key events, which needs no change of its mode and can be given up at any time."""

from __future__ import annotations

import sys

assert sys.platform == "win32"

import _winapi
import ctypes
import os
import shutil
import time
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager
from ctypes import wintypes
from typing import Final

from capsa.platform.windows.bindings import check, declare, handle_of, kernel32

_ENABLE_PROCESSED_INPUT: Final = 0x1
_ANSI_OUTPUT: Final = 0x1 | 0x4  # ENABLE_PROCESSED_OUTPUT, ENABLE_VIRTUAL_TERMINAL_PROCESSING
_KEY_EVENT: Final = 1
_VK_MENU: Final = 0x12
_POLL_SECONDS: Final = 0.05
_ENDS_OF_INPUT: Final = "\x04\x1a"  # Ctrl-D and Ctrl-Z
_STANDARD_HANDLES: Final = (_winapi.STD_INPUT_HANDLE, _winapi.STD_OUTPUT_HANDLE, _winapi.STD_ERROR_HANDLE)


class InputRecord(ctypes.Structure):
    """INPUT_RECORD, with the fields of a key event."""

    _fields_ = (
        ("EventType", wintypes.WORD),
        ("bKeyDown", wintypes.BOOL),
        ("wRepeatCount", wintypes.WORD),
        ("wVirtualKeyCode", wintypes.WORD),
        ("wVirtualScanCode", wintypes.WORD),
        ("UnicodeChar", wintypes.WORD),
        ("dwControlKeyState", wintypes.DWORD),
    )


_BOOL, _DWORD, _HANDLE, _LPDWORD = wintypes.BOOL, wintypes.DWORD, wintypes.HANDLE, wintypes.LPDWORD
_GetConsoleCP = declare(kernel32, "GetConsoleCP", wintypes.UINT)
_GetConsoleMode = declare(kernel32, "GetConsoleMode", _BOOL, _HANDLE, _LPDWORD)
_SetConsoleMode = declare(kernel32, "SetConsoleMode", _BOOL, _HANDLE, _DWORD)
_SetStdHandle = declare(kernel32, "SetStdHandle", _BOOL, _DWORD, _HANDLE)
_FlushConsoleInputBuffer = declare(kernel32, "FlushConsoleInputBuffer", _BOOL, _HANDLE)
_GetNumberOfConsoleInputEvents = declare(kernel32, "GetNumberOfConsoleInputEvents", _BOOL, _HANDLE, _LPDWORD)
_ReadConsoleInputW = declare(kernel32, "ReadConsoleInputW", _BOOL, _HANDLE, wintypes.LPVOID, _DWORD, _LPDWORD)
_WriteConsoleW = declare(kernel32, "WriteConsoleW", _BOOL, _HANDLE, wintypes.LPVOID, _DWORD, _LPDWORD, wintypes.LPVOID)


def creation_flags() -> int:
    """Return the flags with which a child shares our console, or gets an invisible one: pythonw.exe has none."""
    return 0 if _GetConsoleCP() else _winapi.CREATE_NO_WINDOW


def is_console(descriptor: int) -> bool:
    """Whether a descriptor leads to a console."""
    return bool(_GetConsoleMode(handle_of(descriptor), wintypes.DWORD()))


def enable_ansi(descriptor: int) -> bool:
    """Let a console interpret ANSI sequences; return whether it does."""
    handle, mode = handle_of(descriptor), wintypes.DWORD()
    return bool(_GetConsoleMode(handle, mode) and _SetConsoleMode(handle, mode.value | _ANSI_OUTPUT))


def pass_to_children(descriptor: int) -> None:
    """Let children inherit a standard stream that was replaced. The C library does this only in console programs."""
    if descriptor < len(_STANDARD_HANDLES):
        _SetStdHandle(_STANDARD_HANDLES[descriptor], handle_of(descriptor))


def _read_keys(handle: int) -> str:
    """Return the waiting characters as UTF-16 code units, with a line feed for Enter."""
    text, count, event = "", wintypes.DWORD(), InputRecord()
    while True:
        check(_GetNumberOfConsoleInputEvents(handle, count))
        if not count.value:
            return text.replace("\r\n", "\n").replace("\r", "\n")
        check(_ReadConsoleInputW(handle, ctypes.byref(event), 1, count))
        # A character that the keyboard lacks is typed or pasted as Alt and digits, and comes with the release of Alt.
        if (
            event.EventType == _KEY_EVENT
            and event.UnicodeChar
            and (event.bKeyDown or event.wVirtualKeyCode == _VK_MENU)
        ):
            text += chr(event.UnicodeChar) * max(1, event.wRepeatCount)


def _join_surrogates(units: str) -> str:
    """Join the surrogate pairs among UTF-16 code units."""
    return units.encode("utf-16-le", "surrogatepass").decode("utf-16-le", "surrogatepass")


class ConsoleDialogue:
    """A `Dialogue` that prompts the user at the Windows console, even if the standard streams are redirected."""

    def __init__(self) -> None:
        self._input = os.open("CONIN$", os.O_RDWR)
        self._output = os.open("CONOUT$", os.O_RDWR)
        self._typed = ""
        self._hidden = self._edited = self._woken = False

    @contextmanager
    def asking(self, *, hidden: bool, edited: bool) -> Iterator[None]:
        self._hidden, self._edited = hidden, edited
        if edited:
            _FlushConsoleInputBuffer(handle_of(self._input))
        try:
            yield
        finally:
            if hidden:
                _FlushConsoleInputBuffer(handle_of(self._input))

    def write(self, data: bytes, /) -> None:
        units = data.decode(errors="replace").replace("\n", "\r\n").encode("utf-16-le")
        check(_WriteConsoleW(handle_of(self._output), units, len(units) // 2, wintypes.DWORD(), None))

    def read(self, size: int, /) -> bytes:
        line = ""
        while self.is_ready(float("inf")) and not self._woken:
            key, self._typed = self._typed[0], self._typed[1:]
            if key in _ENDS_OF_INPUT:
                line += "" if self._edited else "\x04"
                break
            is_erasing = self._edited and key == "\b"
            if not self._hidden and (line or not is_erasing):
                self.write(b"\b \b" if is_erasing else key.encode(errors="replace"))
            line = _join_surrogates(line)[:-1] if is_erasing else line + key
            if key == "\n" or (len(line) >= size // 4 and not self._edited):
                break
        return b"" if self._woken else _join_surrogates(line).encode(errors="replace")[:size]

    def is_ready(self, seconds: float) -> bool:
        end, handle = time.monotonic() + seconds, handle_of(self._input)
        while not (self._typed or self._woken) and time.monotonic() <= end:
            _winapi.WaitForSingleObject(handle, round(_POLL_SECONDS * 1000))
            self._typed = _read_keys(handle)
        return bool(self._typed) or self._woken

    def wake(self) -> None:
        self._woken = True

    def close(self) -> None:
        os.close(self._input)
        os.close(self._output)


@contextmanager
def watch_keys(pressed: Callable[[bytes], None]) -> Iterator[None]:
    """Within the context, call `pressed` with the keys typed at the console, including Ctrl-C.

    It is called with no bytes when the console is closed.
    """
    handle, before = handle_of(sys.stdin.fileno()), wintypes.DWORD()

    def look() -> None:
        try:
            if keys := _read_keys(handle):
                pressed(_join_surrogates(keys).encode(errors="replace"))
        except OSError:
            pressed(b"")

    check(_GetConsoleMode(handle, before))
    # Without processed input, Ctrl-C arrives as a key press instead of a signal.
    _SetConsoleMode(handle, before.value & ~_ENABLE_PROCESSED_INPUT)
    try:
        with closing(_Poller(look)):
            yield
    finally:
        _SetConsoleMode(handle, before.value)


def watch_size(resized: Callable[[], None]) -> closing[_Poller]:
    """Return a context within which `resized` is called whenever the console's window has changed its size."""
    size = shutil.get_terminal_size()

    def look() -> None:
        nonlocal size
        before, size = size, shutil.get_terminal_size()
        if size != before:
            resized()

    return closing(_Poller(look))


class _Poller:
    """Lets the event loop call a function regularly, until it is closed."""

    def __init__(self, look: Callable[[], None]) -> None:
        # Imported lazily, because every command loads this module.
        import asyncio

        self._look, self._loop = look, asyncio.get_running_loop()
        self._timer = self._loop.call_later(_POLL_SECONDS, self._repeat)

    def _repeat(self) -> None:
        self._timer = self._loop.call_later(_POLL_SECONDS, self._repeat)
        self._look()

    def close(self) -> None:
        self._timer.cancel()
