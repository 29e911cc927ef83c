"""Job objects, which hold a process with all its descendants, and limit them."""

from __future__ import annotations

import sys

assert sys.platform == "win32"

import _winapi
import ctypes
import msvcrt
import weakref
from contextlib import suppress
from ctypes import wintypes
from typing import Final

from capsa.platform.windows.bindings import check, check_status, close_handle, declare, kernel32, ntdll

CREATE_SUSPENDED: Final = 0x4
_PROCESS_RIGHTS: Final = 0x1 | 0x100 | 0x800 | 0x1000  # terminate, set quota, suspend and resume, query
_EXTENDED_LIMIT_INFORMATION: Final = 9
_LIMIT_PROCESS_MEMORY: Final = 0x100
_LIMIT_KILL_ON_JOB_CLOSE: Final = 0x2000


class _BasicLimits(ctypes.Structure):
    _fields_ = (
        ("UserTimeLimits", wintypes.LARGE_INTEGER * 2),
        ("LimitFlags", wintypes.DWORD),
        ("WorkingSetSizes", ctypes.c_size_t * 2),
        ("ActiveProcessLimit", wintypes.DWORD),
        ("Affinity", ctypes.c_size_t),
        ("Classes", wintypes.DWORD * 2),
    )


class _ExtendedLimits(ctypes.Structure):
    _fields_ = (
        ("BasicLimitInformation", _BasicLimits),
        ("IoInfo", ctypes.c_uint64 * 6),
        ("ProcessMemoryLimit", ctypes.c_size_t),
        ("JobMemoryLimitAndPeaks", ctypes.c_size_t * 3),
    )


_BOOL, _DWORD, _HANDLE, _LPVOID = wintypes.BOOL, wintypes.DWORD, wintypes.HANDLE, wintypes.LPVOID
_CreateJobObjectW = declare(kernel32, "CreateJobObjectW", _HANDLE, _LPVOID, wintypes.LPCWSTR)
_SetInformationJobObject = declare(kernel32, "SetInformationJobObject", _BOOL, _HANDLE, ctypes.c_int, _LPVOID, _DWORD)
_AssignProcessToJobObject = declare(kernel32, "AssignProcessToJobObject", _BOOL, _HANDLE, _HANDLE)
_TerminateJobObject = declare(kernel32, "TerminateJobObject", _BOOL, _HANDLE, wintypes.UINT)
_SetPriorityClass = declare(kernel32, "SetPriorityClass", _BOOL, _HANDLE, _DWORD)
_GetProcessMemoryInfo = declare(kernel32, "K32GetProcessMemoryInfo", _BOOL, _HANDLE, _LPVOID, _DWORD)
_NtResumeProcess = declare(ntdll, "NtResumeProcess", wintypes.LONG, _HANDLE)

_jobs: Final = weakref.WeakKeyDictionary[object, tuple[int, int]]()
"""For each object that stands for an adopted process, the handles of its job and of the process."""


def adopt(owner: object, pid: int) -> None:
    """Put a suspended process into a new job, and resume it. If that fails, end it.

    The job's processes end if ours is killed. Once `owner` is gone, those that still run are left alone.
    """
    process = _winapi.OpenProcess(_PROCESS_RIGHTS, False, pid)
    try:
        job = _job_for(process, _LIMIT_KILL_ON_JOB_CLOSE)
        check_status(_NtResumeProcess(process))
    except OSError:
        _winapi.TerminateProcess(process, 1)
        close_handle(process)
        raise
    _jobs[owner] = job, process
    weakref.finalize(owner, _release, job, process)


def terminate(owner: object) -> None:
    """Kill a child process and all its descendants, unless the child has already exited successfully.

    `owner` is the object under which `adopt` has registered the child's job object.
    """
    job, process = _jobs[owner]
    if _winapi.GetExitCodeProcess(process):
        _TerminateJobObject(job, 1)


def peak_memory() -> int:
    """Return the peak size of this process's working set, in bytes."""
    counters = (ctypes.c_size_t * 9)()  # PROCESS_MEMORY_COUNTERS: two DWORDs, PeakWorkingSetSize, and seven more sizes
    check(_GetProcessMemoryInfo(_winapi.GetCurrentProcess(), counters, ctypes.sizeof(counters)))
    return int(counters[1])


def confine(memory_max: int) -> None:
    """Limit this process to `memory_max` bytes of memory, and disable crash dialogs."""
    msvcrt.SetErrorMode(msvcrt.SEM_NOGPFAULTERRORBOX | msvcrt.SEM_FAILCRITICALERRORS)
    close_handle(_job_for(_winapi.GetCurrentProcess(), _LIMIT_PROCESS_MEMORY, memory_max))


def lower_priority() -> None:
    """Set this process's CPU priority to "below normal"."""
    _SetPriorityClass(_winapi.GetCurrentProcess(), _winapi.BELOW_NORMAL_PRIORITY_CLASS)


def _job_for(process: int, flags: int, memory_max: int = 0) -> int:
    job: int = _CreateJobObjectW(None, None)
    check(job)
    try:
        _set_limits(job, flags, memory_max)
        check(_AssignProcessToJobObject(job, process))
    except OSError:
        close_handle(job)
        raise
    return job


def _set_limits(job: int, flags: int, memory_max: int = 0) -> None:
    limits = _ExtendedLimits(_BasicLimits(LimitFlags=flags), ProcessMemoryLimit=memory_max)
    check(_SetInformationJobObject(job, _EXTENDED_LIMIT_INFORMATION, ctypes.byref(limits), ctypes.sizeof(limits)))


def _release(job: int, process: int) -> None:
    with suppress(OSError):
        _set_limits(job, 0)
    close_handle(job)
    close_handle(process)
