"""A row of the result: a figure of each system, capsa's ratio to one of the others, and its goal."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from math import nan

from benchmarks.goals import Goal
from benchmarks.real.systems import Cost

_LINE = "{:<52} {:>8} {:>8} {:>8}  {:<18} {:<7} {}"
HEAD = _LINE.format("", "capsa", "restic", "borg", "ratio", "goal", "").rstrip()


@dataclass(frozen=True, slots=True)
class Row:
    """The goal is for the ratio to the figure that `against` names; without one, for capsa's own figure."""

    what: str
    figures: Mapping[str, float]
    against: str = ""
    goal: Goal | None = None
    parts: Mapping[str, float] = field(default_factory=dict)

    @property
    def ratio(self) -> float | None:
        """None if there is nothing to compare with."""
        other = self.figures.get(self.against)
        return self.figures["capsa"] / other if other else None

    @property
    def met(self) -> bool | None:
        """None without a goal, or without the figure that the goal is for."""
        value = self.ratio if self.against else self.figures["capsa"]
        return None if self.goal is None or value is None else self.goal.met_by(value)

    def document(self) -> dict[str, object]:
        """Return it for JSON."""
        judged = {"against": self.against or None, "ratio": self.ratio, "goal": self.goal and str(self.goal)}
        return {"measured": self.what, **self.figures, **judged, "met": self.met, "parts": self.parts}

    def __str__(self) -> str:
        figures = (_number(self.figures[name]) if name in self.figures else "" for name in ("capsa", "restic", "borg"))
        ratio = "" if self.ratio is None else f"{self.ratio:.3f} x {self.against}"
        verdict = {True: "met", False: "MISSED", None: "not compared" if self.goal else ""}[self.met]
        line = _LINE.format(self.what, *figures, ratio, str(self.goal or ""), verdict).rstrip()
        more = {name: value for name, value in self.figures.items() if name not in ("capsa", "restic", "borg")}
        parts = "; ".join(f"{name} {_number(value)}" for name, value in {**more, **self.parts}.items())
        return f"{line}\n    {parts}" if parts else line


def _number(value: float) -> str:
    return f"{value:,.0f}" if value >= 1000 or isinstance(value, int) else f"{value:.2f}"


def at_most(bound: float | None) -> Goal | None:
    """Return that goal, if there is a bound."""
    return None if bound is None else Goal(bound, at_least=False)


def stored(what: str, costs: Mapping[str, Cost], bound: float | None = None, against: str = "restic") -> Row:
    """Return the row of a step's bytes."""
    figures = {name: cost.stored / 1e6 for name, cost in costs.items()}
    parts = {part: size / 1e6 for part, size in costs["capsa"].growth.items()}
    return Row(f"{what}: stored, MB", figures, against, at_most(bound), parts)


def cpu(what: str, costs: Mapping[str, Cost], bound: float | None = None) -> Row:
    """Return the row of a step's CPU time."""
    figures = {name: sum(cost.cpu.values()) for name, cost in costs.items()}
    return Row(f"{what}: CPU, s", figures, "restic", at_most(bound), costs["capsa"].cpu)


def wall_time(what: str, costs: Mapping[str, Cost], bound: float | None = None) -> Row:
    """Return the row of the time that a step's command took."""
    return Row(f"{what}: time, s", {name: cost.seconds for name, cost in costs.items()}, "restic", at_most(bound))


def written(what: str, costs: Mapping[str, Cost], bound: float) -> Row:
    """Return the row of the bytes that a step wrote to any disk, for each byte that it stored."""
    figures = {name: cost.written_bytes / cost.stored or nan for name, cost in costs.items()}
    return Row(f"{what}: bytes written per byte", figures, "", at_most(bound))
