"""The result of many seeds together."""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection
from dataclasses import dataclass, field
from typing import Final

from capsa.testing.swarm.accounts import Account

SEEDS_TELLING: Final = 1000
"""The number of seeds from which a campaign must reach every rare event. Shorter campaigns may miss some."""


@dataclass(slots=True)
class Summary:
    """The combined statistics and failures of many simulated seeds."""

    must_happen: Collection[str] = ()
    """The events that a long campaign must reach at least once in order to pass."""
    seeds: int = 0
    cpu_seconds: float = 0.0
    homes: int = 0
    deeds: Counter[str] = field(default_factory=Counter)
    troubles: Counter[str] = field(default_factory=Counter)
    sometimes: Counter[str] = field(default_factory=Counter)
    failed: list[Account] = field(default_factory=list)

    def add(self, account: Account) -> None:
        """Add the result of one seed to the totals."""
        self.seeds += 1
        self.cpu_seconds += account.cpu_seconds
        self.homes += account.homes
        self.deeds.update(account.deeds)
        self.troubles.update(account.troubles)
        self.sometimes.update(account.sometimes)
        if account.invariant:
            self.failed.append(account)

    @property
    def never(self) -> list[str]:
        """Return rare events that never happened; nothing if the campaign was too short for them."""
        if self.seeds < SEEDS_TELLING:
            return []
        return [event for event in self.must_happen if not self.sometimes[event] + self.troubles[event]]

    @property
    def passed(self) -> bool:
        """Whether every invariant held, and all that has to happen did."""
        return not self.failed and not self.never
