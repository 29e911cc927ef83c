"""Notifications, dialogs and the user's name on Windows. As a program, it shows the notification in its arguments."""

from __future__ import annotations

import sys

assert sys.platform == "win32"

import ctypes
import time
from ctypes import wintypes
from typing import Final

from capsa.platform.windows.bindings import check, declare

_SHOWN_SECONDS: Final = 20.0
"""How long the tray icon is kept. Windows withdraws a notification together with its icon."""
_NIM_ADD, _NIM_DELETE = 0, 2
_NIF_ICON, _NIF_TIP, _NIF_INFO = 0x2, 0x4, 0x10
_NIIF_INFO, _NIIF_WARNING = 1, 2
_IDI_INFORMATION: Final = 32516
_QUNS_ACCEPTS_NOTIFICATIONS: Final = 5
_MB_ICONERROR, _MB_SETFOREGROUND = 0x10, 0x10000
_NAME_DISPLAY: Final = 3


class _NotifyIconData(ctypes.Structure):
    _fields_ = (
        ("cbSize", wintypes.DWORD),
        ("hWnd", wintypes.HWND),
        ("uID", wintypes.UINT),
        ("uFlags", wintypes.UINT),
        ("uCallbackMessage", wintypes.UINT),
        ("hIcon", wintypes.HICON),
        ("szTip", wintypes.WCHAR * 128),
        ("dwState", wintypes.DWORD),
        ("dwStateMask", wintypes.DWORD),
        ("szInfo", wintypes.WCHAR * 256),
        ("uVersion", wintypes.UINT),
        ("szInfoTitle", wintypes.WCHAR * 64),
        ("dwInfoFlags", wintypes.DWORD),
        ("guidItem", wintypes.BYTE * 16),
        ("hBalloonIcon", wintypes.HICON),
    )


_user32: Final = ctypes.WinDLL("user32", use_last_error=True)
_shell32: Final = ctypes.WinDLL("shell32", use_last_error=True)
_TEXT, _POINTER = wintypes.LPCWSTR, wintypes.LPVOID
_MessageBoxW = declare(_user32, "MessageBoxW", ctypes.c_int, wintypes.HWND, _TEXT, _TEXT, wintypes.UINT)
_LoadIconW = declare(_user32, "LoadIconW", wintypes.HICON, wintypes.HINSTANCE, _POINTER)
_CreateWindowExW = declare(
    _user32, "CreateWindowExW", wintypes.HWND, wintypes.DWORD, _TEXT, _TEXT, *[ctypes.c_int] * 5, *[_POINTER] * 4
)
_DestroyWindow = declare(_user32, "DestroyWindow", wintypes.BOOL, wintypes.HWND)
_PeekMessageW = declare(_user32, "PeekMessageW", wintypes.BOOL, wintypes.LPMSG, wintypes.HWND, *[wintypes.UINT] * 3)
_Shell_NotifyIconW = declare(_shell32, "Shell_NotifyIconW", wintypes.BOOL, wintypes.DWORD, _POINTER)
_SHQueryUserNotificationState = declare(_shell32, "SHQueryUserNotificationState", wintypes.LONG, wintypes.PINT)


def show_error(text: str) -> None:
    """Show an error in a Windows message box, and wait until the user dismisses it."""
    _MessageBoxW(None, text, "capsa", _MB_ICONERROR | _MB_SETFOREGROUND)


def display_name() -> str:
    """Return the user's full name; empty if the account has none."""
    get_name = declare(
        ctypes.WinDLL("secur32"), "GetUserNameExW", wintypes.BOOLEAN, ctypes.c_int, wintypes.LPWSTR, wintypes.PULONG
    )
    name = ctypes.create_unicode_buffer(256)
    return name.value if get_name(_NAME_DISPLAY, name, wintypes.ULONG(len(name))) else ""


def notify(urgency: str, title: str, text: str, seconds: float = _SHOWN_SECONDS) -> bool:
    """Show a notification for some seconds. Return False if the screen is locked or a presentation is running."""
    state = ctypes.c_int(_QUNS_ACCEPTS_NOTIFICATIONS)
    _SHQueryUserNotificationState(state)
    if state.value != _QUNS_ACCEPTS_NOTIFICATIONS:
        return False
    check(window := _CreateWindowExW(0, "STATIC", "capsa", 0, 0, 0, 0, 0, None, None, None, None))
    icon = _NotifyIconData(ctypes.sizeof(_NotifyIconData), window, 0, _NIF_ICON | _NIF_TIP | _NIF_INFO)
    icon.hIcon, icon.szTip = _LoadIconW(None, _IDI_INFORMATION), "capsa"
    icon.szInfoTitle, icon.szInfo = _shortened(title, 63), _shortened(text, 255)
    icon.dwInfoFlags = _NIIF_WARNING if urgency == "critical" else _NIIF_INFO
    try:
        if not _Shell_NotifyIconW(_NIM_ADD, ctypes.byref(icon)):  # The taskbar has not started yet.
            return False
        for _ in range(int(10 * seconds)):
            _PeekMessageW(wintypes.MSG(), None, 0, 0, 1)  # A window that answers no messages delays other programs.
            time.sleep(0.1)
        return True
    finally:
        _Shell_NotifyIconW(_NIM_DELETE, ctypes.byref(icon))
        _DestroyWindow(window)


def _shortened(text: str, units_max: int) -> str:
    """Cut a text to a number of UTF-16 code units."""
    data = text.encode("utf-16-le", "replace")
    return text if len(data) <= 2 * units_max else data[: 2 * units_max - 2].decode("utf-16-le", "ignore") + "…"


if __name__ == "__main__":
    sys.exit(0 if notify(sys.argv[1], sys.argv[2], sys.argv[3]) else 1)
