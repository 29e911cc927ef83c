"""Measure, stand the figures beside their goals and beside those that were recorded, and say what got worse.

    python -m benchmarks [NAME[=SIZE] ...] [--repeat 5] [--folder DIR] [--record]

Prints a JSON line for each measurement of each run, then a table of medians. Ends with 1 if a figure that is compared
lost more than 15 %, or if something was not as it must be.
"""

from __future__ import annotations

import argparse
import sys
import tempfile
from collections.abc import Iterator, Sequence
from pathlib import Path

from benchmarks import ground, recorded
from benchmarks.figures import Line, medians
from benchmarks.judging import LOSS_MAX, Verdict, judge
from benchmarks.processes import telling_failures
from benchmarks.provenance import Provenance, this_machine
from benchmarks.recorded import Record
from benchmarks.table import table
from benchmarks.telling import load, tell, tell_measured
from benchmarks.workloads import WORKLOADS
from capsa.core.text.quantities import parse_size
from capsa.errors import UsageError


def measure(chosen: Sequence[tuple[str, int]], folder: Path, repeat: int) -> Iterator[Line]:
    """Run each workload, with its size, so many times, taking turns, each time in an empty folder."""
    for name, size in chosen:
        ground.check(folder, WORKLOADS[name].room * size)
    for number in range(1, repeat + 1):
        for name, size in chosen:
            tell({"workload": name, "run": number, "of": repeat, "load": load()})
            with tempfile.TemporaryDirectory(prefix="capsa-bench-", dir=folder) as room:
                for line in WORKLOADS[name].measure(Path(room), size):
                    tell_measured(line)
                    yield line


def _chosen(words: Sequence[str]) -> list[tuple[str, int]]:
    """The workloads that were named, and their sizes; of none, all but those that take very long."""
    chosen = []
    for word in words or [name for name, workload in WORKLOADS.items() if not workload.by_name_only]:
        name, _, size = word.partition("=")
        if name not in WORKLOADS:
            raise UsageError(f"There is no workload {name!r}.", f"There are {', '.join(WORKLOADS)}.")
        chosen.append((name, parse_size(size) if size else WORKLOADS[name].size))
        if not chosen[-1][1]:
            raise UsageError(f"{word} leaves nothing to measure.", "Give a size above 0, or none.")
    return chosen


def _options(arguments: Sequence[str]) -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="python -m benchmarks", description=(__doc__ or "").splitlines()[0])
    parser.add_argument("workloads", nargs="*", metavar="NAME[=SIZE]", help=f"of {', '.join(WORKLOADS)}")
    parser.add_argument("--repeat", type=int, default=5, metavar="N", help="runs to take the medians of (5)")
    parser.add_argument("--folder", type=Path, default=Path("/var/tmp"), help="on the disk to measure (/var/tmp)")
    parser.add_argument(
        "--record", action="store_true", help="keep these figures, in place of those that were recorded"
    )
    options = parser.parse_args(arguments)
    if options.repeat < 1:
        parser.error("--repeat takes 1 or more")
    return options


def bench(arguments: Sequence[str], record: Path = recorded.PATH) -> int:
    """Do what the command line says, with that record; the exit code."""
    options = _options(arguments)
    chosen = _chosen(options.workloads)
    was, machine = recorded.read(record), this_machine()
    figures = medians(measure(chosen, options.folder, options.repeat))
    same_machine = was is not None and was.measured.machine == machine
    judged = judge(was.figures if was else {}, figures, same_machine=same_machine)
    print(f"\n{table(judged)}\n")
    if was is not None:
        said = was.measured
        print(f"Recorded on {said.date} at {said.commit}, by '{said.command}', on {said.machine}.")
        if not same_machine:
            print(f"This is another machine, {machine}: shares are judged, CPU seconds are not.")
    if options.record:
        command = " ".join(("python -m benchmarks", *arguments))
        recorded.write(Record.of(Provenance.of(command), figures), record)
        print(f"These figures are in {record} now.")
        return 0
    if was is None:
        print("Nothing is recorded yet: --record keeps these figures.")
    worse = [f"{one.name} ({one.unit})" for one in judged if one.verdict is Verdict.WORSE]
    if worse:
        print(f"Worse by more than {LOSS_MAX:.0%}: {', '.join(worse)}.")
    return 1 if worse else 0


def main() -> None:
    """Run it with what was typed."""
    with telling_failures():
        sys.exit(bench(sys.argv[1:]))


if __name__ == "__main__":
    main()
