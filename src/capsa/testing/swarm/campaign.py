"""Run many seeds on all processors, and sum up the results."""

from __future__ import annotations

import gc
import os
import threading
from collections.abc import Iterator, Sequence
from concurrent.futures import ProcessPoolExecutor
from functools import partial
from multiprocessing import get_context, parent_process
from typing import Final
from unittest import mock

from msgspec.structs import replace

from capsa.platform.limits import peak_memory
from capsa.testing.swarm.results import RunResult
from capsa.testing.swarm.violations import Invariant
from capsa.testing.swarm.workloads import FILES, WORKLOADS

TWICE_ONE_IN: Final = 50
"""Seeds that are multiples of this number are run twice, to check that the simulation is deterministic."""
MEMORY_MAX: Final = 256 * 1024 * 1024
"""Resident bytes by which a whole network in one process may grow."""


def run_seed(seed: int, workload: str = FILES) -> RunResult:
    """Simulate one seed and check its memory use. Every fiftieth seed runs twice, and must give the same events."""
    draw, run = WORKLOADS[workload].draw, WORKLOADS[workload].run
    before, result = peak_memory(), run(draw(seed))
    if not result.invariant and seed % TWICE_ONE_IN == 0:
        again = run(draw(seed))
        if again.schedule != result.schedule:
            found = f"{result.schedule[:16]} and {again.schedule[:16]}"
            result = replace(result, invariant=str(Invariant.SAME_AGAIN), found=found)
    grown = peak_memory() - before
    if not result.invariant and grown > MEMORY_MAX:
        return replace(result, invariant=str(Invariant.BOUNDED), found=f"{grown} more bytes resident")
    return result


def run_seeds(seeds: Sequence[int], jobs: int, workload: str = FILES) -> Iterator[RunResult]:
    """Simulate seeds in parallel worker processes, and yield their results in order.

    The workers have a fixed `PYTHONHASHSEED`, so that they iterate over sets in the same order each time.
    """
    with (
        mock.patch.dict(os.environ, PYTHONHASHSEED="0"),
        ProcessPoolExecutor(jobs, get_context("spawn"), initializer=_init_worker) as processes,
    ):
        yield from processes.map(partial(run_seed, workload=workload), seeds, chunksize=4)


def _init_worker() -> None:
    """Prepare a process: exempt loaded modules from garbage collection, which runs at least twice a seed."""
    gc.collect()
    gc.freeze()
    threading.Thread(target=_end_with_parent, daemon=True).start()


def _end_with_parent() -> None:
    """End this process with its parent, even if that is killed."""
    if parent := parent_process():
        parent.join()
        os._exit(1)
