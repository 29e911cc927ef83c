"""Read the routing table and the ARP table on Windows, through the IP Helper API."""

from __future__ import annotations

import sys

assert sys.platform == "win32"

import ctypes
from ctypes import wintypes
from typing import Final

from capsa.platform.windows.bindings import declare

_TABLE_SIZE_MAX: Final = 1 << 20


def read_table(function: str) -> bytes:
    """Return what GetIpForwardTable or GetIpNetTable writes: a count and the rows. Return nothing if it fails."""
    read = declare(ctypes.WinDLL("iphlpapi"), function, wintypes.DWORD, wintypes.LPVOID, wintypes.PULONG, wintypes.BOOL)
    table = ctypes.create_string_buffer(_TABLE_SIZE_MAX)
    return b"" if read(table, wintypes.ULONG(_TABLE_SIZE_MAX), False) else table.raw
