"""The priority of this process, and the limits of what it may use."""

from __future__ import annotations

import os
import signal
import sys
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from typing import Final

_POLL_SECONDS: Final = 0.05
_M_ARENA_MAX: Final = -8
"""The parameter of mallopt(3) that limits the number of glibc's heaps."""

if sys.platform == "win32":
    _ABORTED: Final = 3
    _CRASHES: Final = (_ABORTED, 0xC0000005, 0xC000001D, 0xC0000094, 0xC00000FD, 0xC0000374, 0xC0000409)
    """The exit statuses with which Windows reports that a process has crashed.

    They mean `abort`, an access violation, an illegal instruction, a division by zero, and a damaged stack or heap.
    """
else:
    import resource

    _SIGNALS: Final = (signal.SIGPROF, signal.SIGSEGV, signal.SIGABRT, signal.SIGBUS, signal.SIGFPE, signal.SIGILL)
    _CRASHES: Final = tuple(-number for number in _SIGNALS)


def allow_open_files(needed: int, wanted: int) -> None:
    """Raise the limit on open files towards `wanted`, if it is below `needed`.

    The default limit of macOS is only 256. Windows has a fixed limit of 8,192.
    """
    if sys.platform != "win32":
        soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
        if 0 <= soft < needed:
            with suppress(OSError, ValueError):  # `doctor` reports a limit that stays low
                resource.setrlimit(resource.RLIMIT_NOFILE, (wanted if hard < 0 else min(wanted, hard), hard))


def usable_cores() -> int:
    """Return on how many cores this process may run."""
    if sys.platform == "linux":
        return len(os.sched_getaffinity(0))
    else:
        return os.cpu_count() or 1


def lower_priority(niceness: int) -> None:
    """Let this process and its children yield the processor to others. Windows has one level for any `niceness`."""
    if sys.platform == "win32":
        from capsa.platform.windows import jobs

        jobs.lower_priority()
    else:
        os.nice(niceness)


def share_one_heap() -> None:
    """Limit glibc's malloc to one arena, so that memory which one thread has freed can be reused by all threads."""
    if sys.platform == "linux":
        import ctypes

        with suppress(AttributeError, OSError):
            ctypes.CDLL(None).mallopt(_M_ARENA_MAX, 1)


def trim_heap() -> None:
    """Return freed memory to the system. By itself, glibc's malloc returns only what lies at the end of its heap."""
    if sys.platform == "linux":
        import ctypes

        # This handle finds the functions of all loaded libraries. musl lacks this one.
        with suppress(AttributeError):
            ctypes.pythonapi.malloc_trim(0)


def peak_memory() -> int:
    """Return the most bytes of memory that this process has had resident."""
    if sys.platform == "win32":
        from capsa.platform.windows import jobs

        return jobs.peak_memory()
    else:
        return resource.getrusage(resource.RUSAGE_SELF).ru_maxrss * (1 if sys.platform == "darwin" else 1024)


def confine(memory_max: int) -> None:
    """Limit this process to `memory_max` bytes of memory, and disable core dumps and crash dialogs.

    Beyond the limit, allocations fail. macOS enforces no such limit, so there the process crashes shortly after it
    has passed it. Except on Windows, the process also cannot write to files any more.
    """
    if sys.platform == "win32":
        from capsa.platform.windows import jobs

        jobs.confine(memory_max)
    else:
        for kind, most in ((resource.RLIMIT_AS, memory_max), (resource.RLIMIT_CORE, 0), (resource.RLIMIT_FSIZE, 0)):
            # This fails if the limit is already lower, and macOS may refuse it altogether.
            with suppress(OSError, ValueError):
                resource.setrlimit(kind, (most, most))
        if sys.platform == "darwin":
            _crash_when(lambda: peak_memory() > memory_max)


@contextmanager
def limit_cpu(seconds: float) -> Iterator[None]:
    """Make this process crash if it uses more than the given CPU time within the context."""
    if sys.platform == "win32":
        end = time.process_time() + seconds
        cancel = _crash_when(lambda: time.process_time() > end)
        try:
            yield
        finally:
            cancel()
    else:
        signal.setitimer(signal.ITIMER_PROF, seconds)
        try:
            yield
        finally:
            signal.setitimer(signal.ITIMER_PROF, 0)


def has_crashed(returncode: int | None) -> bool:
    """Whether an exit status means a crash or an exceeded memory or CPU limit, and not a kill by another process."""
    return returncode in _CRASHES


def _crash_when(is_exceeded: Callable[[], bool]) -> Callable[[], None]:
    """Watch a limit that the system does not enforce, on a thread; return a function that ends the watching."""
    # Imported lazily, because every command loads this module.
    import threading

    cancelled = threading.Event()

    def watch() -> None:
        while not cancelled.wait(_POLL_SECONDS):
            if is_exceeded():
                if sys.platform == "win32":
                    os._exit(_ABORTED)
                else:
                    os.kill(os.getpid(), signal.SIGPROF)

    threading.Thread(target=watch, name="capsa-limit", daemon=True).start()
    return cancelled.set
