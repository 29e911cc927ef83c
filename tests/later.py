"""Capsa on another day: its clock is ahead by as many seconds as a file says, which may change at any time.

`python -m tests.later`, with that file in $LATER, takes the arguments of `python -m capsa`. It may run released code.
"""

from __future__ import annotations

import os
import runpy
import struct
import time
from mmap import ACCESS_READ, mmap
from pathlib import Path

from capsa.api.runtime import SystemClock

VARIABLE = "LATER"
_SECONDS = struct.Struct("q")


class LaterClock(SystemClock):
    """The machine's clock, moved by what a file says."""

    def __init__(self, file: Path) -> None:
        with file.open("rb") as opened:
            self._ahead = mmap(opened.fileno(), _SECONDS.size, access=ACCESS_READ)

    def now(self) -> float:
        [ahead] = _SECONDS.unpack(self._ahead)
        return time.time() + float(ahead)


def set_ahead(file: Path, seconds: int) -> None:
    """Move the clocks of all processes that look at this file."""
    with file.open("r+b" if file.exists() else "wb") as opened:  # the same file: they have it mapped
        opened.write(_SECONDS.pack(seconds))


if __name__ == "__main__":
    clock = LaterClock(Path(os.environ[VARIABLE]))
    SystemClock.now = lambda self: clock.now()  # type: ignore[method-assign]
    runpy.run_module("capsa", run_name="__main__")
