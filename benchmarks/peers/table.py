"""What came out, as a table for people and as a document for programs: medians over all runs."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import asdict, dataclass, field
from statistics import median
from typing import Any, Final

from benchmarks.peers.peer import Facts
from benchmarks.peers.workload import Measured

_NOTHING = "–"
_FACTS = ("", "copies", "encrypted", "synced")
_FIGURES: Final[Mapping[str, Callable[[Measured], float]]] = {
    "mb_per_second": lambda one: one.size / 1e6 / one.seconds,
    "files_per_second": lambda one: one.files / one.seconds,
    "work_seconds": lambda one: one.work_seconds,
    "cpu_seconds_per_gb": lambda one: one.cpu.total * 1e9 / one.size,
    "cpu_ms_per_file": lambda one: one.cpu.total * 1e3 / one.files,
}
_COLUMNS: Final[Sequence[tuple[str, str, str, int]]] = (
    ("put, MB/s", "put", "mb_per_second", 0),
    ("CPU-s/GB", "put", "cpu_seconds_per_gb", 1),
    ("get, MB/s", "get", "mb_per_second", 0),
    ("CPU-s/GB", "get", "cpu_seconds_per_gb", 1),
    ("1 MiB of it, s", "middle", "work_seconds", 3),
    ("small files put, a second", "put small", "files_per_second", 0),
    ("CPU-ms each", "put small", "cpu_ms_per_file", 1),
    ("got, a second", "get small", "files_per_second", 0),
    ("CPU-ms each", "get small", "cpu_ms_per_file", 1),
)
"""Heading, step of the work, figure, and decimals."""


@dataclass(slots=True)
class Row:
    """A system or a reference: each run's measurements by step, or a sentence that says why there are none."""

    facts: Facts
    runs: list[Mapping[str, Measured]] = field(default_factory=list)
    failed: str = ""
    version: str = ""

    def median(self, step: str, figure: str) -> float | None:
        """A figure of a step; None if it was not measured."""
        figures = [_FIGURES[figure](run[step]) for run in self.runs if step in run]
        return median(figures) if figures else None


def markdown(rows: Sequence[Row]) -> str:
    """The table, and below it how each system was set up."""
    headings = [*_FACTS, *(heading for heading, *_ in _COLUMNS)]
    lines = [headings, ["---"] * len(_FACTS) + ["--:"] * len(_COLUMNS), *map(_cells, rows)]
    table = "\n".join(f"| {' | '.join(cells)} |" for cells in lines)
    settings = "\n".join(f"- {row.facts.name}: {row.facts.settings}." for row in rows)
    return f"{table}\n\n{settings}"


def document(row: Row) -> dict[str, Any]:
    """A row with all figures, as JSON takes it; `seconds` are those of each run."""
    steps = dict.fromkeys(step for run in row.runs for step in run)
    measured = {
        step: {
            "seconds": [round(run[step].seconds, 3) for run in row.runs if step in run],
            **{figure: round(row.median(step, figure) or 0, 3) for figure in _FIGURES},
        }
        for step in steps
    }
    return {**asdict(row.facts), "version": row.version, "failed": row.failed or None, "measured": measured}


def _cells(row: Row) -> list[str]:
    facts = row.facts
    cells = [
        f"{facts.name} {row.version}".strip(),
        str(facts.copies),
        "yes" if facts.encrypted else "no",
        facts.synced,
    ]
    if row.failed:
        return [*cells, row.failed.replace("|", "\\|")]
    for _, step, figure, decimals in _COLUMNS:
        value = row.median(step, figure)
        cells.append(_NOTHING if value is None else f"{value:,.{decimals}f}")
    return cells
