"""`make mutants`: look for the first seed that catches each planted bug, and record it for `make gate`.

`python -m tests.mutants.search [--seeds 200] [PART OF A NAME ...]`
"""

from __future__ import annotations

import argparse
import sys
from typing import Final

from tests.mutants.bugs import BUGS
from tests.mutants.mutant import Mutant
from tests.mutants.recorded import read_seeds, write_seeds
from tests.mutants.swarm import first_seen, worth_living

_SEEDS: Final = 200


def main() -> int:
    """The exit code: 0 if every bug is caught."""
    parser = argparse.ArgumentParser(prog="python -m tests.mutants.search", description=__doc__)
    parser.add_argument("--seeds", type=int, default=_SEEDS, help=f"how many are tried for each ({_SEEDS})")
    parser.add_argument("part", nargs="*", help="only bugs with this in their names")
    options = parser.parse_args()
    chosen = [bug for bug in BUGS if not options.part or any(part in bug.name for part in options.part)]
    missed = [bug.name for bug in chosen if not _search(bug, options.seeds)]
    _say(f"{len(chosen) - len(missed)} of {len(chosen)} bugs were caught.")
    return 1 if missed else 0


def _search(bug: Mutant, seeds: int) -> bool:
    """Whether a seed catches it; the first one that does is recorded."""
    life = first_seen(bug, worth_living(bug, seeds))
    recorded = {name: seed for name, seed in read_seeds().items() if name != bug.name}
    if life is not None:
        recorded[bug.name] = life.seed
    write_seeds({one.name: recorded[one.name] for one in BUGS if one.name in recorded})
    _say(f"{bug.name:<60} {'MISSED' if life is None else f'{life.seed:>6}  {life.invariant}'}")
    return life is not None


def _say(line: str) -> None:
    sys.stdout.write(f"{line}\n")
    sys.stdout.flush()


if __name__ == "__main__":
    sys.exit(main())
