"""Measure networks of 10 to 1,000 nodes, made of pure machines, on virtual time.

    python -m benchmarks.scale [--nodes 10 30 100 300 1000] [--real 30] [--draw]

Prints a table, and keeps it as docs/pictures/scale.json and scale.svg if all sizes were measured. With --real, so many
real nodes in the simulated world are measured, too. With --draw, only the picture is drawn again.
"""

from __future__ import annotations

import argparse
from collections.abc import Sequence
from concurrent.futures import ProcessPoolExecutor
from pathlib import Path
from typing import Final

import msgspec

from benchmarks.provenance import Provenance
from benchmarks.scale.measuring import Row, measure

NODES: Final = (10, 30, 100, 300, 1000)
_PICTURES: Final = Path(__file__).parents[2] / "docs" / "pictures"


class Numbers(msgspec.Struct, frozen=True):
    """The rows of the table, and where they were made."""

    measured: Provenance
    rows: list[Row]


def _seconds(both: tuple[float, float]) -> str:
    return ", ".join(f"{value:.1f}" if value < 10 else f"{value:.0f}" for value in both)


def _line(row: Row, kind: str = "") -> str:
    learnt = " | ".join(map(_seconds, (row.joined, row.died, row.healed)))
    sessions = f"{row.sessions:.0f}" if row.sessions else ""
    false = "" if kind else f"{row.suspected:.1f} | {row.lost}"
    return f"| {row.nodes:,}{kind} | {learnt} | {row.messages:.1f} | {row.bytes:,.0f} | {sessions} | {false or ' |'} |"


def main(arguments: Sequence[str] | None = None) -> None:
    """Measure, print and draw."""
    parser = argparse.ArgumentParser(prog="python -m benchmarks.scale", description=(__doc__ or "").splitlines()[0])
    parser.add_argument("--nodes", type=int, nargs="*", default=NODES, help="sizes of networks (10 30 100 300 1000)")
    parser.add_argument("--real", type=int, nargs="*", default=(), help="sizes of networks of real nodes")
    parser.add_argument("--draw", action="store_true", help="draw again what was measured")
    options = parser.parse_args(arguments)
    numbers, picture = _PICTURES / "scale.json", _PICTURES / "scale.svg"
    if not options.draw:
        print("| nodes | join, s | death, s | healed, s | messages/s | bytes/s | sessions | suspected | gone |")
        print("|--:" * 9 + "|")
        rows = []
        with ProcessPoolExecutor() as run:
            for wait in [measure(nodes, run) for nodes in options.nodes]:
                rows.append(wait())
                print(_line(rows[-1]), flush=True)
        if options.real:
            from benchmarks.scale import real

            for nodes in options.real:
                print(_line(real.measure(nodes), " real"), flush=True)
        if tuple(options.nodes) != NODES:
            return
        kept = Numbers(Provenance.of("python -m benchmarks.scale"), rows)
        numbers.write_bytes(msgspec.json.format(msgspec.json.encode(kept), indent=2) + b"\n")
    from benchmarks.scale.drawing import draw  # needs the extra `bench`

    draw(msgspec.json.decode(numbers.read_bytes(), type=Numbers).rows, picture)


if __name__ == "__main__":
    main()
