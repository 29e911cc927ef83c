"""`python -m capsa.testing.world`: run seeds, run one again and print what happened, make a failing one small."""

from __future__ import annotations

import argparse
import gc
import os
import sys
import threading
from collections.abc import Iterator, Sequence
from concurrent.futures import ProcessPoolExecutor
from functools import partial
from multiprocessing import get_context, parent_process
from typing import Final
from unittest import mock

from msgspec.structs import replace

from capsa.platform.limits import peak_memory
from capsa.testing.swarm.reports import format_result, format_summary
from capsa.testing.swarm.results import RunResult
from capsa.testing.swarm.summary import Summary
from capsa.testing.swarm.violations import Invariant
from capsa.testing.swarm.workloads import FILES, WORKLOADS

_PROGRAM: Final = "python -m capsa.testing.world"
TWICE_ONE_IN: Final = 50
"""Seeds that are multiples of this number are run twice, to check that the simulation is deterministic."""
MEMORY_MAX: Final = 256 * 1024 * 1024
"""Resident bytes by which a whole network in one process may grow."""


def main(arguments: Sequence[str] | None = None) -> int:
    """Return the exit code: 0 if all invariants held."""
    options = _parser().parse_args(arguments)
    if options.replay is not None:
        return _replay(options.replay, options.workload, small=options.shrink)
    summary = Summary(WORKLOADS[options.workload].must_happen)
    for result in run_seeds(options.seeds, options.jobs, options.workload):
        summary.add(result)
        if result.invariant:
            _say(format_result(result))
            for line in WORKLOADS[options.workload].describe(WORKLOADS[options.workload].draw(result.seed)):
                _say(line)
            _say(f"To repeat it: {_PROGRAM} --workload {options.workload} --replay {result.seed} [--shrink]")
            if options.first:
                return 1
    for line in format_summary(summary):
        _say(line)
    return 0 if summary.passed else 1


def _replay(seed: int, name: str, *, small: bool) -> int:
    workload = WORKLOADS[name]
    plan = workload.draw(seed)
    result = workload.run(plan)
    if small and result.invariant:
        plan = workload.shrink(plan, lambda other: workload.run(other).invariant == result.invariant)
        result = workload.run(plan)
    for line in workload.describe(plan):
        _say(line)
    _say(format_result(result))
    return 1 if result.invariant else 0


def _parser() -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(prog=_PROGRAM, description=__doc__)
    what = parser.add_mutually_exclusive_group(required=True)
    what.add_argument("--seeds", type=_range, metavar="A-B", help="run all of these")
    what.add_argument("--replay", type=int, metavar="N", help="run this one, and tell what happens in it")
    parser.add_argument("--workload", choices=tuple(WORKLOADS), default=FILES, help="what happens there")
    parser.add_argument("--shrink", action="store_true", help="with --replay: leave out what it fails without")
    parser.add_argument("--first", action="store_true", help="end at the first violation")
    parser.add_argument("--jobs", type=int, default=os.cpu_count() or 1, help="processes at once")
    return parser


def _range(text: str) -> range:
    first, _, last = text.partition("-")
    try:
        return range(int(first), int(last or first) + 1)
    except ValueError:
        raise argparse.ArgumentTypeError(f"{text} is not a range of seeds such as 0-299") from None


def _say(line: str) -> None:
    sys.stdout.write(f"{line}\n")
    sys.stdout.flush()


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
