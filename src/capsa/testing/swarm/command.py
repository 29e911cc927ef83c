"""`python -m capsa.testing.world`: run seeds, run one again and print what happened, make a failing one small."""

from __future__ import annotations

import argparse
import os
import sys
from collections.abc import Sequence
from typing import Final

from capsa.testing.swarm.campaign import run_seeds
from capsa.testing.swarm.reports import format_result, format_summary
from capsa.testing.swarm.summary import Summary
from capsa.testing.swarm.workloads import FILES, WORKLOADS

_PROGRAM: Final = "python -m capsa.testing.world"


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
