"""The result of many seeds together."""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection
from dataclasses import dataclass, field
from typing import Final

from capsa.testing.swarm.results import RunResult

COVERAGE_SEEDS_MIN: Final = 1000
"""The number of seeds from which a campaign must reach every rare event. Shorter campaigns may miss some."""


@dataclass(slots=True)
class Summary:
    """The combined statistics and failures of many simulated seeds."""

    must_happen: Collection[str] = ()
    """The events that a long campaign must reach at least once in order to pass."""
    seeds: int = 0
    cpu_seconds: float = 0.0
    homes: int = 0
    actions: Counter[str] = field(default_factory=Counter)
    faults: Counter[str] = field(default_factory=Counter)
    rare_events: Counter[str] = field(default_factory=Counter)
    failed: list[RunResult] = field(default_factory=list)

    def add(self, result: RunResult) -> None:
        """Add the result of one seed to the totals."""
        self.seeds += 1
        self.cpu_seconds += result.cpu_seconds
        self.homes += result.homes
        self.actions.update(result.actions)
        self.faults.update(result.faults)
        self.rare_events.update(result.rare_events)
        if result.invariant:
            self.failed.append(result)

    @property
    def never(self) -> list[str]:
        """Return rare events that never happened; nothing if the campaign was too short for them."""
        if self.seeds < COVERAGE_SEEDS_MIN:
            return []
        return [event for event in self.must_happen if not self.rare_events[event] + self.faults[event]]

    @property
    def passed(self) -> bool:
        """Whether every invariant held, and all that has to happen did."""
        return not self.failed and not self.never
