"""Keep a forked process from holding on to its parent's locks and sockets, or waiting for its parent's threads.

A child of `os.fork` inherits all descriptors, even those that are closed on `exec`. While it lives, a file that the
parent has closed stays locked, a port stays taken, and the other end of a connection does not see that it has ended.
The child also inherits the state of all locks, but not the threads that would release them.
"""

from __future__ import annotations

import os
import sys
import threading
from collections.abc import Callable
from typing import Final
from weakref import WeakKeyDictionary

_withheld: Final[WeakKeyDictionary[object, tuple[Callable[[], int], ...]]] = WeakKeyDictionary()
"""For each owner, the functions that return its descriptors. A fork concerns the whole process, so this is global."""


def withhold_from_forks(owner: object, *descriptors: Callable[[], int]) -> None:
    """Let no forked child inherit these descriptors, until `owner` is deleted or passed to `stop_withholding`.

    Each function returns a descriptor, or -1 once that is closed, as a socket's `fileno` does. It must not refer to
    `owner`.
    """
    _withheld[owner] = descriptors


def stop_withholding(owner: object) -> None:
    """Forget the descriptors of an owner, because their numbers are about to be free for other files."""
    _withheld.pop(owner, None)


class ProcessLock:
    """A lock for the threads of one process. It is free in a forked child, even if a thread of the parent holds it."""

    def __init__(self) -> None:
        self._locks: dict[int, threading.Lock] = {}

    def __enter__(self) -> None:
        self._of_this_process().acquire()

    def __exit__(self, *_: object) -> None:
        self._of_this_process().release()

    def _of_this_process(self) -> threading.Lock:
        return self._locks.setdefault(os.getpid(), threading.Lock())


def _replace_withheld() -> None:
    """Replace the withheld descriptors with the null device.

    They are not simply closed, because the inherited objects would later close other files that got their numbers.
    """
    descriptors = [descriptor() for of_owner in list(_withheld.values()) for descriptor in of_owner]
    _withheld.clear()
    with open(os.devnull, "r+b", buffering=0) as nothing:  # noqa: PTH123 - the device's name is a string
        for descriptor in descriptors:
            if descriptor >= 0:
                os.dup2(nothing.fileno(), descriptor, inheritable=False)


if sys.platform != "win32":
    os.register_at_fork(after_in_child=_replace_withheld)
