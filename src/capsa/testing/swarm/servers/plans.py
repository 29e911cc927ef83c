"""Draw from a seed what happens to a cluster of one owner."""

from __future__ import annotations

import random
from collections.abc import Iterator, Sequence
from enum import StrEnum
from typing import Final

from msgspec import Struct

from capsa.testing.world.sources import seeded_rng

_PATHS: Final = ("a", "a", "b")


class ActionKind(StrEnum):
    """The kinds of actions and faults in the servers workload."""

    PUT = "store a version"
    REMOVE = "remove a key"
    ACKNOWLEDGE = "acknowledge conflicts"
    POWER = "switch a node off or on"
    NETWORK = "cut a node off or reconnect it"
    CLOCK = "set a clock back"
    COMPARE = "compare all nodes"
    HANG = "let a disk hang"
    CRAWL = "let a disk crawl"
    STOP = "stop a node cleanly"


class QuorumEvent(StrEnum):
    """What happens to a cluster that requires a quorum, while its clients keep reading and writing."""

    SPLIT = "split the network under a quorum"
    POWER = "switch a node off or on under a quorum"
    HANG = "let a disk hang under a quorum"
    ADD = "add a host under a quorum"
    REVOKE = "revoke a host under a quorum"
    RESTORE = "restore a host from a backup under a quorum"
    CLOCK = "let a clock jump under a quorum"
    CUT = "cut a host off in the middle of a commit"


class GrowthEvent(StrEnum):
    """What happens to a cluster whose hosts hand data over when they run full, while a client keeps writing."""

    CROWD = "let hosts run full"
    ADD = "add a host to full ones"
    SPLIT = "cut a host off or heal the network while data moves"
    POWER = "switch a node off or on while data moves"


class LifecycleEvent(StrEnum):
    """What happens to a cluster whose buckets have lifecycle rules."""

    WRITE = "store objects under lifecycle rules"
    DELETE = "delete an object under lifecycle rules"
    UPLOAD = "leave an upload unfinished"
    RESTORE = "restore an expired object"
    DAYS = "let days pass under lifecycle rules"
    RACE = "change objects while they are being expired"
    CLOCK = "give one server a wrong clock, and let it write"
    POWER = "switch a node off or on under lifecycle rules"


class SurplusEvent(StrEnum):
    """What happens to servers that delete surplus copies, while a client keeps writing."""

    OUTAGE = "keep a server off until its copies are replaced"
    ADD = "add a server that takes its share"
    REPLACE = "replace a lost server"
    SPLIT = "cut a server off or heal the network while surplus copies are deleted"
    POWER = "switch a server off or on while surplus copies are deleted"


class ChurnEvent(StrEnum):
    """What happens in one month of a year in which programs keep replacing and deleting objects."""

    QUIET = "let a month of churn pass"
    BURST = "overwrite an object every second, and look back"
    POWER = "switch a host off for a month"
    CLOCK = "give one server a wrong clock for a month"
    EMPTY = "empty the bin of a host"
    NO_BIN = "give up the bin of a host"
    DRAWER = "put a host into a drawer until the year ends"
    IMAGE = "copy a disk, and restore that image when the year ends"


_MONTHS: Final = 12
_SEEDS_PER_CHURN: Final = 16
_SEEDS_PER_GROWTH: Final = 8
_SEEDS_PER_SURPLUS: Final = 8
_SEEDS_PER_LIFECYCLE: Final = 4
_SEEDS_PER_QUORUM: Final = 2
_SEEDS_PER_SHARED_KEY: Final = 8
_SEEDS_PER_REMOTE_SITE: Final = 5
_SICKNESSES: Final = (ActionKind.HANG, ActionKind.CRAWL, ActionKind.STOP)
"""The faults that are followed at once by writes on another node, which must not wait for the affected node."""


class Action(Struct, frozen=True):
    """One planned action or fault on a node, which starts when the previous action has ended."""

    kind: ActionKind
    home: str
    path: str
    is_large: bool = False
    """Whether a stored version has several blocks, which may have different holders."""


class ServersPlan(Struct, frozen=True):
    """The cluster and the actions of one run of the servers workload."""

    seed: int
    homes: tuple[str, ...]
    copies: int
    """The number of remote copies of each file."""
    actions: tuple[Action, ...]
    repairs_soon: bool
    """Whether offline nodes count as lost, which starts repairs, before the run's comparison of nodes, or never."""
    has_remote_site: bool = False
    """Whether the last node is at another site, behind a slow connection."""
    quorum_events: tuple[QuorumEvent, ...] = ()
    """The events of a last phase, in which all nodes require a quorum; empty if the run has no such phase."""
    growth_events: tuple[GrowthEvent, ...] = ()
    """The events of another last phase, in which all nodes have `offload_when_full`; empty if the run has none."""
    has_shared_key: bool = False
    """Whether a shared access key is added first, and removed amid the actions."""
    lifecycle_events: tuple[LifecycleEvent, ...] = ()
    """The events of a third last phase, in which buckets have lifecycle rules; empty if the run has none."""
    surplus_events: tuple[SurplusEvent, ...] = ()
    """The events of a fourth last phase, in which servers delete surplus copies; empty if the run has none."""
    churn_events: tuple[ChurnEvent, ...] = ()
    """The months of a year that follows the phase with lifecycle rules; empty if the run ends before it."""


def draw_servers(seed: int) -> ServersPlan:
    """Generate the servers workload's plan for a seed."""
    rng = seeded_rng(seed, "plan of servers")
    homes = ("n1", "n2", "n3", "n4")[: rng.choice((3, 3, 4))]
    kinds = [kind for kind in ActionKind if kind not in _SICKNESSES]
    weights = {**dict.fromkeys(kinds, 1), ActionKind.PUT: 7, ActionKind.POWER: 4, ActionKind.NETWORK: 3}
    drawn = rng.choices(list(weights), list(weights.values()), k=rng.randint(3, 7))
    actions = tuple(
        Action(kind, rng.choice(homes), rng.choice(_PATHS)) for kind in (ActionKind.PUT, *drawn, ActionKind.COMPARE)
    )
    actions = _add_sicknesses(actions, homes, seeded_rng(seed, "sick servers"))
    has_lifecycle = seed % _SEEDS_PER_LIFECYCLE == _SEEDS_PER_LIFECYCLE - 1
    has_churn = seed % _SEEDS_PER_CHURN == _SEEDS_PER_CHURN - 1
    return ServersPlan(
        seed,
        homes,
        rng.randrange(1, len(homes)),
        actions,
        repairs_soon=rng.random() < 0.3,
        has_remote_site=seed % _SEEDS_PER_REMOTE_SITE == _SEEDS_PER_REMOTE_SITE - 1,
        quorum_events=() if seed % _SEEDS_PER_QUORUM else _draw_quorum_events(seeded_rng(seed, "quorum of servers")),
        growth_events=_draw_growth_events(seeded_rng(seed, "growth")) if seed % _SEEDS_PER_GROWTH == 1 else (),
        has_shared_key=seed % _SEEDS_PER_SHARED_KEY == _SEEDS_PER_SHARED_KEY - 1,
        lifecycle_events=_draw_lifecycle_events(seeded_rng(seed, "lifecycle")) if has_lifecycle else (),
        surplus_events=_draw_surplus_events(seeded_rng(seed, "surplus")) if seed % _SEEDS_PER_SURPLUS == 5 else (),
        churn_events=_draw_churn_events(seeded_rng(seed, "churn")) if has_churn else (),
    )


def _draw_quorum_events(rng: random.Random) -> tuple[QuorumEvent, ...]:
    weights = {**dict.fromkeys(QuorumEvent, 1), QuorumEvent.SPLIT: 4, QuorumEvent.POWER: 2, QuorumEvent.CUT: 4}
    return tuple(rng.choices(list(weights), list(weights.values()), k=rng.randint(5, 9)))


def _draw_growth_events(rng: random.Random) -> tuple[GrowthEvent, ...]:
    others = rng.choices((GrowthEvent.CROWD, GrowthEvent.SPLIT, GrowthEvent.POWER), k=rng.randint(2, 5))
    events = [*others, GrowthEvent.CROWD, *[GrowthEvent.ADD] * rng.randint(1, 2)]
    rng.shuffle(events)
    return tuple(events)


def _draw_lifecycle_events(rng: random.Random) -> tuple[LifecycleEvent, ...]:
    weights = {**dict.fromkeys(LifecycleEvent, 1), LifecycleEvent.DAYS: 5, LifecycleEvent.RACE: 2}
    weights |= {LifecycleEvent.WRITE: 2, LifecycleEvent.CLOCK: 2}
    return LifecycleEvent.WRITE, *rng.choices(list(weights), list(weights.values()), k=rng.randint(8, 14))


def _draw_surplus_events(rng: random.Random) -> tuple[SurplusEvent, ...]:
    others = rng.choices((SurplusEvent.SPLIT, SurplusEvent.POWER), k=rng.randint(1, 3))
    events = [*others, SurplusEvent.OUTAGE, SurplusEvent.ADD, *[SurplusEvent.REPLACE] * rng.randrange(2)]
    rng.shuffle(events)
    return tuple(events)


def _draw_churn_events(rng: random.Random) -> tuple[ChurnEvent, ...]:
    lasting = (ChurnEvent.DRAWER, ChurnEvent.IMAGE)
    months = rng.choices([event for event in ChurnEvent if event not in lasting], k=_MONTHS - 1)
    return rng.choice(lasting), *months


def _add_sicknesses(actions: Sequence[Action], homes: Sequence[str], rng: random.Random) -> tuple[Action, ...]:
    """Insert up to two sicknesses between the first and the last action, each with two writes on another node."""
    extended = list(actions)
    for _ in range(rng.choice((0, 1, 1, 2))):
        sick, writer = rng.sample(homes, 2)
        place = rng.randrange(1, len(extended))
        writes = [Action(ActionKind.PUT, writer, rng.choice(_PATHS), is_large) for is_large in (True, False)]
        extended[place:place] = [Action(rng.choice(_SICKNESSES), sick, ""), *writes]
    return tuple(extended)


def describe_servers(plan: ServersPlan) -> Iterator[str]:
    """Yield a line that describes the cluster, and a line for each action."""
    yield f"{', '.join(plan.homes)}; {plan.copies} copies besides the writer's{'; repairs soon' * plan.repairs_soon}"
    if plan.has_shared_key:
        yield f"{plan.homes[0]} adds a shared access key"
    if plan.has_remote_site:
        yield f"{plan.homes[-1]} is behind a slow connection"
    for action in plan.actions:
        yield f"{action.home} {action.kind}{f' ({action.path})' * (action.kind in (ActionKind.PUT, ActionKind.REMOVE))}"
    yield from plan.quorum_events
    yield from plan.growth_events
    yield from plan.lifecycle_events
    yield from plan.surplus_events
    yield from plan.churn_events
