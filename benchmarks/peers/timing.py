"""Steps that take several commands or requests, measured as if they were one command."""

from __future__ import annotations

import os
import time
from collections.abc import Callable
from pathlib import Path

from benchmarks.ground import files_of
from benchmarks.processes import Cpu, Finished


def timed(work: Callable[[], object]) -> Finished:
    """Measure `work`, with the CPU time of this process and its commands. The one line has its `result`."""
    began, before = time.perf_counter(), _cpu()
    result = work()
    seconds = time.perf_counter() - began
    return Finished([{"seconds": seconds, "result": result}], seconds, _cpu() - before, 0)


def sync(path: Path) -> None:
    """Flush a file, or the files of a folder, to the disk."""
    for one in files_of(path):
        with one.open("rb") as file:
            os.fsync(file.fileno())


def _cpu() -> Cpu:
    used = os.times()
    return Cpu(used.user + used.children_user, used.system + used.children_system)
