"""Measure curves, and draw them for benchmarks/README.md.

    python -m benchmarks.curves [NAME[=PLACE,...] ...] [--size 1GiB] [--copies 3] [--repeat 3] [--draw]

Each curve leaves `NAME.json` and `NAME.svg` in docs/pictures. With --draw the numbers are taken from there, and nothing
is measured. Needs the extra `bench`; `make curves` installs it.
"""

from __future__ import annotations

import argparse
import sys
import tempfile
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Final

import msgspec

from benchmarks import ground
from benchmarks.curves.axes import AXES
from benchmarks.curves.drawing import draw
from benchmarks.curves.points import Load, Numbers, measure, read, write
from benchmarks.processes import telling_failures
from benchmarks.provenance import Provenance
from benchmarks.telling import load as load_averages
from benchmarks.telling import tell
from capsa.core.text.quantities import parse_size
from capsa.errors import UsageError

_PICTURES: Final = Path(__file__).parents[2] / "docs" / "pictures"


def _chosen(words: Sequence[str]) -> dict[str, Sequence[int]]:
    """The places of the curves that were named, or of all."""
    chosen: dict[str, Sequence[int]] = {}
    for word in words or AXES:
        name, _, places = word.partition("=")
        if name not in AXES:
            raise UsageError(f"There is no curve {name!r}.", f"There are {', '.join(AXES)}.")
        chosen[name] = [parse_size(place) for place in places.split(",")] if places else AXES[name].places
    return chosen


def _options(arguments: Sequence[str]) -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="python -m benchmarks.curves", description=(__doc__ or "").splitlines()[0])
    parser.add_argument("curves", nargs="*", metavar="NAME[=PLACE,...]", help=f"of {', '.join(AXES)}")
    parser.add_argument("--size", default="1GiB", help="what goes each way, where the size is not what changes (1GiB)")
    parser.add_argument("--copies", type=int, default=Load(0).copies, help="on other nodes (3)")
    parser.add_argument("--repeat", type=int, default=3, help="how often, up to 4 GiB at each place (3)")
    parser.add_argument("--folder", type=Path, default=Path("/var/tmp"), help="on the disk to measure (/var/tmp)")
    parser.add_argument(
        "--pictures", type=Path, default=_PICTURES, help="where numbers and pictures are (docs/pictures)"
    )
    parser.add_argument("--draw", action="store_true", help="draw again what was measured")
    return parser.parse_args(arguments)


def _measure(chosen: Mapping[str, Sequence[int]], options: argparse.Namespace, measured: Provenance) -> None:
    usual = Load(parse_size(options.size), copies=options.copies)
    curves = {name: [(place, AXES[name].at(usual, place)) for place in places] for name, places in chosen.items()}
    # Of all, before anything is measured: later is no time to say that the disk is too small.
    ground.check(options.folder, max(load.room(options.repeat) for loads in curves.values() for _, load in loads))
    for name, loads in curves.items():
        points = []
        for place, load in loads:
            with tempfile.TemporaryDirectory(prefix="capsa-bench-", dir=options.folder) as room:
                points.append(measure(Path(room), place, load, options.repeat))
            tell({"curve": name, **msgspec.to_builtins(points[-1]), "load": load_averages()})
        write(Numbers(measured, points), options.pictures / f"{name}.json")


def _run(arguments: Sequence[str]) -> None:
    options = _options(arguments)
    chosen = _chosen(options.curves)
    options.pictures.mkdir(exist_ok=True)
    if not options.draw:
        _measure(chosen, options, Provenance.of(" ".join(("python -m benchmarks.curves", *arguments))))
    for name in chosen:
        draw(read(options.pictures / f"{name}.json"), AXES[name], options.pictures / f"{name}.svg")


def main() -> None:
    """Run it with what was typed."""
    with telling_failures():
        _run(sys.argv[1:])


if __name__ == "__main__":
    main()
