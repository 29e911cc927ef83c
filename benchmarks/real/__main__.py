"""What real data costs in capsa, beside restic and Borg.

    python -m benchmarks.real [SECTION ...] [--before PROGRAM] [--without-peers] [--whole] [--scale 1] [--json]

Prints each row as soon as it is measured. A missed goal fails nothing; data that comes back different does.
"""

from __future__ import annotations

import argparse
import tempfile
from collections.abc import Sequence
from pathlib import Path

from benchmarks import ground
from benchmarks.processes import telling_failures
from benchmarks.provenance import this_machine
from benchmarks.real.rows import HEAD
from benchmarks.real.sections import SECTIONS, Setup
from benchmarks.real.systems import PACKAGES
from benchmarks.telling import load, tell

_ROOM = 12 * 10**9
_ROOM_OF_A_WHOLE_TREE = 3 * 10**9


def _options(arguments: Sequence[str] | None) -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="python -m benchmarks.real", description=(__doc__ or "").splitlines()[0])
    add = parser.add_argument
    add("sections", nargs="*", metavar="SECTION", help=f"{', '.join(SECTIONS)} (all)")
    add("--before", type=Path, metavar="PROGRAM", help="an earlier capsa, to compare the rates of put and get with")
    add("--without-peers", action="store_true", help="leave out restic and Borg")
    add("--whole", action="store_true", help="tree: all of the source; growth: ten times more, too")
    add("--trees", type=int, default=1, choices=range(1, 27), metavar="N", help="tree, target: use N copies (1)")
    add("--nights", type=int, default=365, help="year: how many (365)")
    add("--turns", type=int, default=3, help="runs that medians are taken of (3)")
    add("--scale", type=float, default=1.0, help="the share of the data to use; the goals are for all of it (1)")
    add("--json", action="store_true", help="print a JSON line for each row instead of a table")
    add("--source", type=Path, default=Path("/usr/src/linux-source-6.1.tar.xz"), help="the archive (%(default)s)")
    add("--cache", type=Path, default=Path("/var/tmp/capsa-real"), help="keeps the source and tools (%(default)s)")
    add("--folder", type=Path, default=Path("/var/tmp"), help="on the disk to measure (%(default)s)")
    options = parser.parse_intermixed_args(arguments)
    if unknown := [name for name in options.sections if name not in SECTIONS]:
        parser.error(f"there is no section {unknown[0]}: choose from {', '.join(SECTIONS)}")
    if not (0 < options.scale <= 1 and options.nights > 0 and options.turns > 0):
        parser.error("--scale, --nights and --turns must be above 0, and --scale at most 1")
    if options.before and not options.before.is_file():
        parser.error(f"--before: {options.before} is not a program")
    return options


def main(arguments: Sequence[str] | None = None) -> None:
    """Measure the sections that are named."""
    options = _options(arguments)
    names = options.sections or list(SECTIONS)
    with telling_failures():
        ground.check(options.folder, options.scale * max(_ROOM, options.whole * options.trees * _ROOM_OF_A_WHOLE_TREE))
        wanted = {} if options.without_peers or set(names) <= {"small", "line", "year"} else PACKAGES
        if set(names) <= {"linux", "growth", "disk", "target", "line"}:
            wanted = {name: package for name, package in wanted.items() if name == "restic"}
        peers = {name: package.obtain(options.cache / "tools" / name) for name, package in wanted.items()}
        setup = Setup(
            *(options.source, options.cache, peers, options.before and options.before.absolute()),
            *(options.scale, options.whole, options.trees, options.nights, options.turns),
        )
        about = {"machine": this_machine(), "load": load(), "scale": options.scale}
        about |= {name: program.version for name, program in peers.items()}
        if options.json:
            tell(about)
        else:
            print("; ".join(f"{name} {value}" for name, value in about.items()), HEAD, sep="\n", flush=True)
        for name in names:
            with tempfile.TemporaryDirectory(prefix="capsa-bench-", dir=options.folder) as folder:
                for row in SECTIONS[name](Path(folder).absolute(), setup):
                    if options.json:
                        tell({**row.document(), "load": load()})
                    else:
                        print(row, flush=True)


if __name__ == "__main__":
    main()
