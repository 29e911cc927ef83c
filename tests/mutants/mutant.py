"""A planted bug: real code, changed in a few lines, which an invariant of the swarm must see."""

from __future__ import annotations

from collections.abc import Callable, Set
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Final

from capsa.testing.swarm.violations import Invariant
from capsa.testing.swarm.workloads import FILES

GONE: Final = frozenset({Invariant.NOTHING_DROPPED, Invariant.READS_BACK, Invariant.REPLICATED, Invariant.COPIES_EXIST})
"""Who sees that blocks are gone: that depends on what happens next."""


class RenewalError(Exception):
    """The code around a planted bug has changed, so that it cannot be planted any more."""


@dataclass(frozen=True, slots=True)
class Edit:
    """`new` in place of `old`, whole lines of a file of `src/capsa`. Both begin and end with a line break."""

    file: str
    old: str
    new: str

    def apply(self, package: Path) -> None:
        """Change a copy of the package; `RenewalError` unless the old lines are there exactly once."""
        path = package / self.file
        text = path.read_text()
        if (count := text.count(self.old)) != 1:
            raise RenewalError(
                f"these lines are {count} times in {self.file}, so that the bug must be renewed:{self.old}"
            )
        path.write_text(text.replace(self.old, self.new))


@dataclass(frozen=True, slots=True)
class Mutant:
    """A bug with a name that says what is wrong, and the invariants that may see it.

    A life of the `workload` whose plan has not what the bug `needs` cannot show it.
    """

    name: str
    seen_by: frozenset[Invariant]
    edits: tuple[Edit, ...]
    needs: Callable[[Any], bool]
    workload: str


def mutant(
    name: str,
    seen_by: Set[Invariant],
    *edits: Edit,
    needs: Callable[[Any], bool] = lambda plan: True,
    workload: str = FILES,
) -> Mutant:
    """A `Mutant`."""
    return Mutant(name, frozenset(seen_by), edits, needs, workload)
