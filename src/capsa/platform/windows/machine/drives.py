"""Drive letters, and the disks behind them."""

from __future__ import annotations

import sys

assert sys.platform == "win32"

import _winapi
import ctypes
import msvcrt
import os
from contextlib import suppress
from ctypes import wintypes
from string import ascii_uppercase
from typing import Final

from capsa.platform.windows.bindings import close_handle, declare, kernel32

LOCAL: Final = frozenset({2, 3})  # DRIVE_REMOVABLE, and DRIVE_FIXED, which includes most USB disks
REMOTE: Final = frozenset({4})
_IOCTL_STORAGE_GET_DEVICE_NUMBER: Final = 0x2D1080
_SHARE_READ_WRITE: Final = 3
_MAX_PATH: Final = 260

_BUFFER: Final = (wintypes.LPVOID, wintypes.DWORD)
_GetLogicalDrives = declare(kernel32, "GetLogicalDrives", wintypes.DWORD)
_GetDriveTypeW = declare(kernel32, "GetDriveTypeW", wintypes.UINT, wintypes.LPCWSTR)
_GetVolumePathNameW = declare(kernel32, "GetVolumePathNameW", wintypes.BOOL, wintypes.LPCWSTR, *_BUFFER)
_GetVolumeInformationW = declare(
    kernel32, "GetVolumeInformationW", wintypes.BOOL, wintypes.LPCWSTR, *_BUFFER, *[wintypes.LPVOID] * 3, *_BUFFER
)
_DeviceIoControl = declare(
    kernel32, "DeviceIoControl", wintypes.BOOL, wintypes.HANDLE, wintypes.DWORD, *_BUFFER * 2, *[wintypes.LPVOID] * 2
)


def suppress_dialogs() -> None:
    """Make access to a drive without a medium fail at once, instead of showing a dialog that asks for a disk."""
    msvcrt.SetErrorMode(msvcrt.GetErrorMode() | msvcrt.SEM_FAILCRITICALERRORS)


def system_drive() -> str:
    """Return the root of the drive on which Windows is installed."""
    return os.environ.get("SYSTEMDRIVE", "C:").upper() + "\\"


def drives(types: frozenset[int]) -> list[str]:
    """Return the roots of the drives of some types, without opening any."""
    letters = _GetLogicalDrives()
    roots = (f"{letter}:\\" for bit, letter in enumerate(ascii_uppercase) if letters >> bit & 1)
    return [root for root in roots if _GetDriveTypeW(root) in types]


def other_disks() -> list[str]:
    """Return the roots of the local drives that have a readable medium, except for the system's."""
    suppress_dialogs()
    return [root for root in drives(LOCAL) if root != system_drive() and os.path.isdir(root)]


def disk_number(drive: str) -> int | None:
    """Return the number of the physical disk of a drive such as `D:`; None for a share or a spanned volume."""
    if not drive.endswith(":"):
        return None
    # The volume is opened without any access right, so that this works without administrator privileges.
    with suppress(OSError):
        volume = _winapi.CreateFile(f"\\\\.\\{drive}", 0, _SHARE_READ_WRITE, 0, _winapi.OPEN_EXISTING, 0, 0)
        try:
            found, size = (wintypes.DWORD * 3)(), ctypes.byref(wintypes.DWORD())  # STORAGE_DEVICE_NUMBER
            if _DeviceIoControl(volume, _IOCTL_STORAGE_GET_DEVICE_NUMBER, None, 0, found, 12, size, None):
                return int(found[0] << 32 | found[1])  # Disks are numbered within their device type.
        finally:
            close_handle(volume)
    return None


def file_system_of(path: str) -> str:
    """Return the type of the file system that holds an absolute path, such as `FAT32`; empty if it is unknown."""
    root, name = ctypes.create_unicode_buffer(len(path) + _MAX_PATH), ctypes.create_unicode_buffer(_MAX_PATH + 1)
    if not _GetVolumePathNameW(path, root, len(root)):
        return ""
    return name.value if _GetVolumeInformationW(root, None, 0, None, None, None, name, len(name)) else ""
