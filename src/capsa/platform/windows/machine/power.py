"""The cost of the connection, and power requests on Windows."""

from __future__ import annotations

import sys

assert sys.platform == "win32"

import asyncio
import ctypes
import struct
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from ctypes import wintypes
from typing import Final

from capsa.platform.windows.bindings import INVALID_HANDLE_VALUE, check, close_handle, declare, kernel32

_ANSWER_SECONDS: Final = 3.0
_METERED_COSTS: Final = (2, 3)  # NetworkConnectivityCostHintFixed and NetworkConnectivityCostHintVariable
_SIMPLE_STRING: Final = 1
_SYSTEM_REQUIRED, _EXECUTION_REQUIRED = 1, 3


class _ReasonContext(ctypes.Structure):
    _fields_ = (
        ("Version", wintypes.ULONG),
        ("Flags", wintypes.DWORD),
        ("SimpleReasonString", wintypes.LPCWSTR),
        ("RestOfUnion", wintypes.BYTE * 16),
    )


_iphlpapi: Final = ctypes.WinDLL("iphlpapi")
_PowerCreateRequest = declare(kernel32, "PowerCreateRequest", wintypes.HANDLE, ctypes.POINTER(_ReasonContext))
_PowerSetRequest = declare(kernel32, "PowerSetRequest", wintypes.BOOL, wintypes.HANDLE, ctypes.c_int)
_PowerClearRequest = declare(kernel32, "PowerClearRequest", wintypes.BOOL, wintypes.HANDLE, ctypes.c_int)
_GetNetworkConnectivityHint = None
# This function is missing before Windows 10 version 2004.
with suppress(AttributeError):
    _GetNetworkConnectivityHint = declare(_iphlpapi, "GetNetworkConnectivityHint", wintypes.DWORD, wintypes.LPVOID)


async def is_metered() -> bool:
    """Whether the connection is known to be metered."""
    hint = ctypes.create_string_buffer(12)  # NL_NETWORK_CONNECTIVITY_HINT
    with suppress(TimeoutError):  # The call may wait for a system service.
        if ask := _GetNetworkConnectivityHint:
            failure = await asyncio.wait_for(asyncio.to_thread(ask, hint), _ANSWER_SECONDS)
            _level, cost, _near_limit, is_over_limit, is_roaming = struct.unpack_from("ii???", hint)
            return not failure and (cost in _METERED_COSTS or is_over_limit or is_roaming)
    return False


@contextmanager
def power_request(reason: str) -> Iterator[None]:
    """Keep the system and this process running; `powercfg /requests` shows the reason.

    Unlike SetThreadExecutionState, a request belongs to no thread, so concurrent backups do not undo each other's.
    """
    request = _PowerCreateRequest(_ReasonContext(0, _SIMPLE_STRING, reason))
    check(request != INVALID_HANDLE_VALUE)
    granted = [kind for kind in (_SYSTEM_REQUIRED, _EXECUTION_REQUIRED) if _PowerSetRequest(request, kind)]
    try:
        yield
    finally:
        for kind in granted:
            _PowerClearRequest(request, kind)
        close_handle(request)
