"""Measure in turns, and print each table with its worst ratios and its goals."""

from __future__ import annotations

import argparse
import tempfile
from collections.abc import Callable, Sequence
from functools import partial
from pathlib import Path

from benchmarks import ground
from benchmarks.everyday import backups, files
from benchmarks.everyday.table import Goal, Table
from benchmarks.processes import telling_failures

SECTIONS = ("files", "backups")
_NEEDED_BYTES = 16 * 10**9
_WORST_SHOWN = 10


def _parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="python -m benchmarks.everyday", description="Measure everyday operations.")
    add = parser.add_argument
    add("sections", nargs="*", choices=SECTIONS, metavar="SECTION", help=f"of {', '.join(SECTIONS)} (both)")
    add("--only", action="append", choices=files.COLUMNS, help="an interface or a peer of the section files (all)")
    add("--input", action="append", choices=sorted({*files.INPUTS, *backups.INPUTS}), help="an input to use (all)")
    add("--before", type=Path, metavar="PROGRAM", help="an earlier capsa, to measure its S3 and its commands too")
    add("--turns", type=int, default=3, help="of which the median counts (3)")
    add("--scale", type=float, default=1.0, help="a factor for the number of files and the size of the large one (1)")
    add("--tools", type=Path, default=Path("/var/tmp/capsa-peers"), help="where the peers are installed (%(default)s)")
    add("--folder", type=Path, default=Path("/var/tmp"), help="on the disk to measure (%(default)s)")
    return parser.parse_args()


def _measure(take_turn: Callable[[Table, Path], None], options: argparse.Namespace) -> Table:
    table = Table()
    for _ in range(options.turns):
        with tempfile.TemporaryDirectory(prefix="capsa-bench-", dir=options.folder) as room:
            take_turn(table, Path(room))
    return table


def _print_report(table: Table, goals: Sequence[Goal]) -> None:
    print("", "Milliseconds, and in brackets CPU milliseconds:", "", *table.lines(), sep="\n")
    print("\nThe worst ratios of CPU time:")
    for ratio, cell, reference in table.ratios()[:_WORST_SHOWN]:
        print(f"{ratio:6.1f} × {reference.column}: {cell}")
    print("\nGoals:")
    for goal in goals:
        if (ratio := table.ratio(goal.cell, goal.reference, goal.measure)) is not None:
            outcome = "met   " if ratio <= goal.factor else "MISSED"
            print(f"{outcome} {goal.cell}: {ratio:.2f} × the {goal.measure} of {goal.reference} ({goal.factor:.2f})")


def main() -> None:
    options = _parse_arguments()
    shared = {"scale": options.scale, "tools": options.tools, "before": options.before}
    columns = options.only or (files.COLUMNS_WITH_BEFORE if options.before else files.COLUMNS)
    sections = {
        "files": (partial(files.measure, columns=columns), files.INPUTS, files.GOALS),
        "backups": (backups.measure, backups.INPUTS, backups.GOALS),
    }
    with telling_failures():
        ground.check(options.folder, int(_NEEDED_BYTES * options.scale))
        for section in options.sections or SECTIONS:
            take_turn, inputs, goals = sections[section]
            if names := [name for name in inputs if name in (options.input or inputs)]:
                _print_report(_measure(partial(take_turn, names=names, **shared), options), goals)


if __name__ == "__main__":
    main()
