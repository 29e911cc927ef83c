"""Draw from a seed what happens to a cluster of one owner."""

from __future__ import annotations

from collections.abc import Iterator
from enum import StrEnum
from typing import Final

from msgspec import Struct

from capsa.testing.world.sources import dice

_PATHS: Final = ("a", "a", "b")


class Does(StrEnum):
    """The kinds of actions and faults in the servers workload."""

    PUT = "store a version"
    REMOVE = "remove a key"
    ACKNOWLEDGE = "acknowledge conflicts"
    POWER = "switch a node off or on"
    NETWORK = "cut a node off or reconnect it"
    CLOCK = "set a clock back"
    COMPARE = "compare all nodes"


class Act(Struct, frozen=True):
    """One planned action or fault on a node, which starts when the previous action has ended."""

    does: Does
    home: str
    path: str


class ServersPlan(Struct, frozen=True):
    """The cluster and the actions of one run of the servers workload."""

    seed: int
    homes: tuple[str, ...]
    copies: int
    """The number of remote copies of each file."""
    acts: tuple[Act, ...]
    repairs_soon: bool
    """Whether absent nodes count as lost before the nodes are compared, or never."""


def draw_servers(seed: int) -> ServersPlan:
    """Generate the servers workload's plan for a seed."""
    chance = dice(seed, "plan of servers")
    homes = ("n1", "n2", "n3", "n4")[: chance.choice((3, 3, 4))]
    weights = {**dict.fromkeys(Does, 1), Does.PUT: 7, Does.POWER: 4, Does.NETWORK: 3}
    drawn = chance.choices(list(weights), list(weights.values()), k=chance.randint(3, 7))
    acts = tuple(Act(does, chance.choice(homes), chance.choice(_PATHS)) for does in (Does.PUT, *drawn, Does.COMPARE))
    return ServersPlan(seed, homes, chance.randrange(1, len(homes)), acts, repairs_soon=chance.random() < 0.3)


def describe_servers(plan: ServersPlan) -> Iterator[str]:
    """Yield a line that describes the cluster, and a line for each action."""
    yield f"{', '.join(plan.homes)}; {plan.copies} copies besides the writer's{'; repairs soon' * plan.repairs_soon}"
    for act in plan.acts:
        yield f"{act.home} {act.does}{f' ({act.path})' * (act.does in (Does.PUT, Does.REMOVE))}"
