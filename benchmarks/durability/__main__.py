"""How evenly nodes fill up, and how likely an owner loses a file within a year.

    python -m benchmarks.durability [--nodes 8 100 1000]

Prints a table, and how a simulation with more frequent losses agrees with the formula behind it.
"""

from __future__ import annotations

import argparse
import math
from collections import Counter
from collections.abc import Iterator, Sequence
from random import Random
from typing import Final

from benchmarks.durability.losses import Losses
from benchmarks.durability.spread import PATTERN, Spread
from capsa.core.copies.placement import Candidate
from capsa.node.settings import REPAIR_PERCENT, Timing

COPIES: Final = (3, 4, 5)
"""The home's included; the second is what `capsa init` sets."""
LOST_A_YEAR: Final = (0.10, 0.25)
TOGETHER: Final = 0.1
"""Share of the losses that take a whole house."""
HELD_BYTES: Final = 10**12
UPLINK_BITS: Final = 20_000_000
"""A second: what the FCC calls broadband since 2024."""

_YEAR_SECONDS: Final = 365 * 86400
_COMPLETE_NODES_MAX: Final = 200
"""Larger networks take minutes: only how they fill up is computed, from a part of the groups."""
_SAMPLED_GROUPS: Final = 8192
_FASTER: Final = 20
_SIMULATED_YEARS: Final = 100_000


def losses(nodes: int, lost_a_year: float) -> Losses:
    """Return how nodes are lost; all that are left send what a lost one held."""
    sending_seconds = HELD_BYTES * 8 / (UPLINK_BITS * REPAIR_PERCENT / 100 * (nodes - 1))
    rate = -math.log1p(-lost_a_year)
    return Losses(rate * (1 - TOGETHER), rate * TOGETHER, (Timing().repair_after + sending_seconds) / _YEAR_SECONDS)


def _alike(spread: Spread, home: Candidate, copies: int) -> Counter[tuple[int, ...]]:
    """Count a home's sets of holders by how many are in each house: such sets are lost equally often."""
    house = {node.node: node.zone for node in spread.nodes}
    sets = spread.holders(home, copies)
    return Counter(tuple(sorted(Counter(house[node] for node in holders).values())) for holders in sets)


def _rows(nodes: int) -> Iterator[str]:
    rng = Random(nodes)
    if nodes > _COMPLETE_NODES_MAX:
        yield f"| {nodes:,} | {Spread(nodes, rng, _SAMPLED_GROUPS).fullest(COPIES[1], rng):.1f} |{' |' * 4}"
        return
    spread = Spread(nodes, rng)
    fullest = spread.fullest(COPIES[1], rng)
    homes = spread.nodes[: len(PATTERN)]
    alike = [sum((_alike(spread, home, copies) for home in homes), Counter[tuple[int, ...]]()) for copies in COPIES]
    for lost_a_year in LOST_A_YEAR:
        model = losses(nodes, lost_a_year)
        risks = [sum(model.a_year(one) * number for one, number in some.items()) / len(homes) for some in alike]
        yield f"| {nodes:,} | {fullest:.1f} | {lost_a_year * 100:.0f} % | {' | '.join(map(one_in, risks))} |"


def one_in(risk: float) -> str:
    """Return a small risk in words, with two digits; the model says nothing about less than one in a billion."""
    if risk < 1e-9:
        return "under 1 in a billion"
    number = float(f"{1 / risk:.1e}")
    return f"1 in {number / 1e6:,.3g} million" if number >= 1e6 else f"1 in {number:,.0f}"


def _check() -> str:
    spread, usual = Spread(len(PATTERN), Random(0)), losses(len(PATTERN), LOST_A_YEAR[0])
    model = Losses(usual.alone * _FASTER, usual.together * _FASTER, usual.window)
    home, copies = spread.nodes[0], COPIES[0]
    found = model.simulate(spread.houses, spread.holders(home, copies), _SIMULATED_YEARS, Random(0))
    computed = _SIMULATED_YEARS * sum(
        model.a_year(one) * number for one, number in _alike(spread, home, copies).items()
    )
    return f"With losses {_FASTER} times as frequent: {found:,} simulated, {computed:,.0f} computed."


def main(arguments: Sequence[str] | None = None) -> None:
    """Compute and print."""
    parser = argparse.ArgumentParser(
        prog="python -m benchmarks.durability", description=(__doc__ or "").splitlines()[0]
    )
    parser.add_argument("--nodes", type=int, nargs="+", default=[8, 100, 1000], help="sizes of networks (8 100 1000)")
    options = parser.parse_args(arguments)
    if min(options.nodes) < len(PATTERN):
        parser.error(f"a network has at least {len(PATTERN)} nodes here")
    print("| nodes | fullest | nodes lost a year |", *(f"{copies} copies |" for copies in COPIES))
    print("|--:|--:|--:|" + "--:|" * len(COPIES))
    for nodes in options.nodes:
        print(*_rows(nodes), sep="\n", flush=True)
    print(f"\n{_check()}")


if __name__ == "__main__":
    main()
