"""The goals of this benchmark. Each is a ratio of two figures from the same run."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from itertools import pairwise, product
from typing import TypeAlias

from benchmarks.objects.clients import Figures
from benchmarks.objects.sections import SWEPT_SIZES, SWEPT_WRITERS, swept_row

Results: TypeAlias = Mapping[tuple[str, str], Figures]
"""The figures of a run, by the names of the system and the row."""


@dataclass(frozen=True)
class Goal:
    """A bound for a figure of capsa, as a multiple of another figure."""

    row: str
    factor: float
    other_system: str = "capsa"
    other_row: str = ""
    """The row of the other figure; empty for the same row."""
    unit: str = "CPU-ms"

    def ratio_in(self, results: Results) -> float | None:
        """Return the measured ratio, or None if one of the figures was not measured."""
        own = results.get(("capsa", self.row))
        other = results.get((self.other_system, self.other_row or self.row))
        return own[self.unit] / other[self.unit] if own and other else None

    def is_met_by(self, ratio: float) -> bool:
        """Whether a ratio is within the bound."""
        return ratio >= self.factor if self._is_rate else ratio <= self.factor

    def describe(self, ratio: float) -> str:
        """Return a line for the output."""
        outcome = "met   " if self.is_met_by(ratio) else "MISSED"
        bound = f"at {'least' if self._is_rate else 'most'} {self.factor}"
        return f"{outcome} {self.row}, {self.unit}: {ratio:.2f} × {self.other_row or self.other_system} ({bound})"

    @property
    def _is_rate(self) -> bool:
        return self.unit in ("a second", "MB/s")


def _sweep_goals() -> Iterator[Goal]:
    for way, writers, (half, size) in product(("PUT", "Client.write"), SWEPT_WRITERS, pairwise(SWEPT_SIZES)):
        yield Goal(swept_row(way, writers, size), 2.5, other_row=swept_row(way, writers, half))


GOALS = (
    Goal("PUT, 1 client", 0.75, "before"),
    Goal("PUT, 1 client", 0.85, "Garage"),
    Goal("PUT, 1 client", 1.0, "Garage", unit="a second"),
    Goal("PUT, 16 clients", 2.0, "Garage", unit="a second"),
    Goal("PUT, 16 clients", 2.0, "SeaweedFS"),
    Goal("GET, 1 client", 1.5, "SeaweedFS"),
    Goal("GET, 16 clients", 2.0, "SeaweedFS"),
    Goal("GET from another node", 1.5, "SeaweedFS"),
    Goal("LIST of 1,000", 1.25, "SeaweedFS"),
    Goal("PUT of 100 kB, 16 clients", 2.5, other_row="PUT, 16 clients"),
    Goal("Client.write of 100 kB, 16 threads", 2.5, other_row="Client.write, 16 threads"),
    Goal("GET of a new object among 100,000", 1.5, other_row="GET of a new object from another node"),
    Goal("PUT of 256 MB", 1.0, "Garage"),
    Goal("GET of 256 MB", 1.0, "Garage", unit="MB/s"),
    Goal("GET of 256 MB", 1.0, "SeaweedFS", unit="MB/s"),
    *_sweep_goals(),
    Goal("late: PUT", 1.5, other_row="early: PUT"),
    Goal("late: GET", 1.5, other_row="early: GET"),
    Goal("late: idle", 2.0, other_row="early: idle"),
    Goal("late: idle", 1.5, other_row="early: idle", unit="MB"),
    Goal("late: restart", 1.5, other_row="early: restart"),
    Goal("late: audit", 4.0, other_row="early: audit"),
)
