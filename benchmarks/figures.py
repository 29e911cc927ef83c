"""What benchmarks come to: lines of figures, each figure with its unit, and their medians over several runs."""

from __future__ import annotations

import statistics
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from enum import StrEnum
from typing import Final, TypeAlias


class Unit(StrEnum):
    """What a figure counts."""

    SHARE = "of reference"
    """How fast, as a share of what the same run's reference did: more is better, on any machine."""
    CPU_PER_GB = "CPU-s/GB"
    """CPU seconds of all nodes and commands for 10⁹ bytes of plaintext: less is better."""
    CPU_EACH = "CPU-ms each"
    """The same for a file, or for a command that is over at once."""
    STEPS = "x the steps"
    """CPU seconds as a multiple of what `benchmarks.steps` takes in the same minute."""
    KERNEL_PER_GB = "kernel CPU-s/GB"
    MB_PER_SECOND = "MB/s"
    FILES_PER_SECOND = "files/s"
    MILLISECONDS = "ms"
    RESIDENT_MB = "MB resident"
    SENT_MB = "MB sent"


COMPARED: Final = frozenset({Unit.SHARE, Unit.CPU_PER_GB, Unit.CPU_EACH})
"""What is held against the record. All else moves with whatever the machine does besides."""

Figures: TypeAlias = Mapping[str, Mapping[Unit, float]]
"""Figures by the name of their line, then by unit."""


@dataclass(frozen=True, slots=True)
class Line:
    """One measurement: `what` was done, with how much (`amount`, which may be empty), and what it came to."""

    what: str
    amount: str
    figures: Mapping[Unit, float]

    @property
    def name(self) -> str:
        """Both, as `put: 1 GiB`: figures of another amount are other figures."""
        return f"{self.what}: {self.amount}" if self.amount else self.what


def medians(lines: Iterable[Line]) -> Figures:
    """The median of each figure over all lines of its name, in the order in which they first came."""
    gathered: dict[str, dict[Unit, list[float]]] = {}
    for line in lines:
        for unit, value in line.figures.items():
            gathered.setdefault(line.name, {}).setdefault(unit, []).append(value)
    return {
        name: {unit: statistics.median(values) for unit, values in figures.items()}
        for name, figures in gathered.items()
    }
