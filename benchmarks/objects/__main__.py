"""Measure the systems in turns, and print each row, the medians and the goals. Exit with 1 if a goal is missed."""

from __future__ import annotations

import argparse
import statistics
import sys
import tempfile
from collections import defaultdict
from collections.abc import Sequence
from pathlib import Path

from benchmarks import ground
from benchmarks.objects import sections
from benchmarks.objects.clients import Clients, Figures
from benchmarks.objects.goals import GOALS, Results
from benchmarks.objects.lab import lab
from benchmarks.objects.sections import Rows
from benchmarks.processes import telling_failures
from benchmarks.s3_servers import systems

SECTIONS = ("requests", "sizes", "growth")
_PEERS = {"Garage": systems.of_garage, "SeaweedFS": systems.of_seaweedfs}
_SYSTEMS = ("capsa", "before", *_PEERS)
_NEEDED_BYTES = 12 * 10**9


def _measure(section: str, name: str, folder: Path, options: argparse.Namespace) -> Rows:
    """Start a new system in a folder, and yield its rows of one section."""
    if name in _PEERS:
        if section == "requests":
            with _PEERS[name](folder, options.tools) as (system,):
                yield from sections.requests(Clients(system, folder), options.scale)
        return
    with lab(folder, options.before if name == "before" else None) as cluster:
        clients = Clients(cluster.serve_s3(name), folder)
        if section == "requests":
            yield from sections.requests(clients, options.scale)
            yield from sections.capsa_requests(clients, cluster, options.scale)
        elif section == "sizes":
            yield from sections.sizes(clients, cluster, options.scale)
        else:
            yield from sections.growth(clients, cluster, options.scale)


def _measure_all(names: Sequence[str], folder: Path, options: argparse.Namespace) -> Results:
    """Print each row as it is measured, and return the medians of the turns."""
    turns: defaultdict[tuple[str, str], list[Figures]] = defaultdict(list)
    for section in options.sections or SECTIONS[:1]:
        for name in [*names] * options.turns:
            with ground.room(folder / "turn") as room:
                for row, figures in _measure(section, name, room / "data", options):
                    _print_row(name, row, figures)
                    turns[name, row].append(figures)
    return {key: _medians(own) for key, own in turns.items()}


def _medians(turns: Sequence[Figures]) -> Figures:
    return {unit: statistics.median(figures[unit] for figures in turns) for unit in turns[0]}


def _print_row(name: str, row: str, figures: Figures) -> None:
    cells = "; ".join(f"{value:,.{0 if value >= 100 else 2}f} {unit}" for unit, value in figures.items())
    print(f"{name:10} {row:40} {cells}", flush=True)


def _parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="python -m benchmarks.objects", description="Measure single objects.")
    parser.add_argument("sections", nargs="*", metavar="SECTION", help=f"of {', '.join(SECTIONS)} (the first)")
    parser.add_argument("--only", action="append", choices=_SYSTEMS, help="a system to measure (all)")
    parser.add_argument("--before", type=Path, metavar="PROGRAM", help="an earlier capsa in a virtual environment")
    parser.add_argument("--turns", type=int, default=3, help="of each system, of which the median counts (3)")
    parser.add_argument("--scale", type=float, default=1.0, help="the share of the objects to use, for a trial (1)")
    parser.add_argument("--tools", type=Path, default=Path("/var/tmp/capsa-peers"), help="where others are installed")
    parser.add_argument("--folder", type=Path, default=Path("/var/tmp"), help="on the disk to measure (/var/tmp)")
    options = parser.parse_args()
    if unknown := set(options.sections) - set(SECTIONS):
        parser.error(f"There is no section {min(unknown)}.")
    return options


def main() -> int:
    options = _parse_arguments()
    names = [name for name in options.only or _SYSTEMS if name != "before" or options.before]
    with telling_failures(), tempfile.TemporaryDirectory(prefix="capsa-bench-", dir=options.folder) as folder:
        ground.check(options.folder, int(_NEEDED_BYTES * options.scale))
        results = _measure_all(names, Path(folder), options)
    if options.turns > 1:
        print(f"\nMedians of {options.turns} turns:")
        for (name, row), figures in results.items():
            _print_row(name, row, figures)
    ratios = {goal: ratio for goal in GOALS if (ratio := goal.ratio_in(results)) is not None}
    print("", *(goal.describe(ratio) for goal, ratio in ratios.items()), sep="\n")
    return int(not all(goal.is_met_by(ratio) for goal, ratio in ratios.items()))


if __name__ == "__main__":
    sys.exit(main())
