"""Receive requests to stop on Windows, through the console's control handler and through a hidden window.

A process that has no console, or has loaded user32.dll, learns of logoff and shutdown only through a top-level window
(see the remarks on SetConsoleCtrlHandler). `taskkill` without /F closes that window, too.
"""

from __future__ import annotations

import sys

assert sys.platform == "win32"

import ctypes
import os
import threading
import time
from collections.abc import Callable
from ctypes import wintypes
from ctypes.wintypes import BOOL, DWORD, HWND, LPARAM, LPCWSTR, LPVOID, UINT, WPARAM
from functools import cache
from typing import Final

from capsa.platform.windows.bindings import check, declare, kernel32

_EVENTS: Final = {0: "Ctrl-C", 1: "Ctrl-Break", 2: "CTRL_CLOSE_EVENT", 6: "CTRL_SHUTDOWN_EVENT"}
_CTRL_CLOSE_EVENT: Final = 2
_WM_CLOSE: Final = 0x10
_WM_ENDSESSION: Final = 0x16
_GRACE_SECONDS: Final = 5.0
"""How long the handler of a close or shutdown event waits for our exit. Windows ends the process when it returns."""

_HandlerRoutine = ctypes.WINFUNCTYPE(BOOL, DWORD)
_WindowProcedure = ctypes.WINFUNCTYPE(LPARAM, HWND, UINT, WPARAM, LPARAM)


class _WindowClass(ctypes.Structure):
    _fields_ = (
        ("style", UINT),
        ("lpfnWndProc", _WindowProcedure),
        ("cbExtra", ctypes.c_int * 2),
        ("hInstanceToMenuName", LPVOID * 5),
        ("lpszClassName", LPCWSTR),
    )


_user32: Final = ctypes.WinDLL("user32", use_last_error=True)
_SetConsoleCtrlHandler = declare(kernel32, "SetConsoleCtrlHandler", BOOL, _HandlerRoutine, BOOL)
_RegisterClassW = declare(_user32, "RegisterClassW", wintypes.ATOM, ctypes.POINTER(_WindowClass))
_CreateWindowExW = declare(
    _user32, "CreateWindowExW", HWND, DWORD, LPCWSTR, LPCWSTR, DWORD, *[ctypes.c_int] * 4, *[LPVOID] * 4
)
_DefWindowProcW = declare(_user32, "DefWindowProcW", LPARAM, HWND, UINT, WPARAM, LPARAM)
_GetMessageW = declare(_user32, "GetMessageW", BOOL, wintypes.LPMSG, HWND, UINT, UINT)
_DispatchMessageW = declare(_user32, "DispatchMessageW", LPARAM, wintypes.LPMSG)
_FindWindowW = declare(_user32, "FindWindowW", HWND, LPCWSTR, LPCWSTR)
_PostMessageW = declare(_user32, "PostMessageW", BOOL, HWND, UINT, WPARAM, LPARAM)

_listeners: Final[list[Callable[[str], object]]] = []
"""The process-wide stack of callbacks for stop requests. Only the last callback is called."""


def _dispatch(name: str, *, is_final: bool) -> bool:
    try:
        _listeners[-1](name)
    except IndexError, RuntimeError:  # Nobody listens, or the event loop is closed.
        return False
    if is_final:
        time.sleep(_GRACE_SECONDS)
    return True


def _on_console_event(event: int) -> bool:
    return event in _EVENTS and _dispatch(_EVENTS[event], is_final=event >= _CTRL_CLOSE_EVENT)


def _on_message(window: int, message: int, first: int, second: int) -> int:
    if message == _WM_CLOSE:
        _dispatch("WM_CLOSE", is_final=False)
    elif message == _WM_ENDSESSION and first:
        # The first parameter is zero if the logoff was cancelled.
        _dispatch("WM_ENDSESSION", is_final=True)
    else:
        return int(_DefWindowProcW(window, message, first, second))
    return 0


def _class_of(pid: int) -> str:
    return f"capsa-{pid}"


_HANDLER: Final = _HandlerRoutine(_on_console_event)
_CLASS: Final = _WindowClass(lpfnWndProc=_WindowProcedure(_on_message), lpszClassName=_class_of(os.getpid()))


@cache
def _install_handler() -> None:
    """Install the console control handler, which receives Ctrl-C and other requests to stop.

    It is never removed, because removing it would wait for a call that is in progress.
    """
    check(_SetConsoleCtrlHandler(_HANDLER, True))


@cache
def _open_window() -> None:
    opened = threading.Event()

    def run() -> None:
        _RegisterClassW(_CLASS)
        window = _CreateWindowExW(0, _CLASS.lpszClassName, "capsa", 0, 0, 0, 0, 0, None, None, None, None)
        opened.set()
        message = wintypes.MSG()
        while window and _GetMessageW(message, None, 0, 0) > 0:  # A session without a desktop has no windows.
            _DispatchMessageW(message)

    threading.Thread(target=run, name="capsa-window", daemon=True).start()
    opened.wait()


def listen(stop: Callable[[str], object], *, with_window: bool) -> Callable[[], None]:
    """Subscribe to Windows' requests to stop this process, and return a function that unsubscribes.

    `stop` is called on another thread with the event's name. `with_window` also opens a hidden window, which receives
    logoff and shutdown.
    """
    _listeners.append(stop)
    _install_handler()
    if with_window:
        _open_window()
    return lambda: _listeners.remove(stop)


def close_window(pid: int) -> bool:
    """Ask another process to stop through its hidden window; return whether it has one."""
    window = _FindWindowW(_class_of(pid), None)
    return bool(window and _PostMessageW(window, _WM_CLOSE, 0, 0))
