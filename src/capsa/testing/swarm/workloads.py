"""The table of simulation workloads: files, members, snapshots, packs, servers, and years (all features combined)."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator, Mapping
from typing import Any, Final, Generic, TypeVar

from msgspec import Struct
from msgspec.structs import replace

from capsa.testing.swarm.accounts import Account
from capsa.testing.swarm.life import live
from capsa.testing.swarm.members.life import live_members
from capsa.testing.swarm.members.plans import Does, MembersPlan, draw_members
from capsa.testing.swarm.packs import plans as packs
from capsa.testing.swarm.packs.life import live_packs
from capsa.testing.swarm.plans import draw
from capsa.testing.swarm.reports import format_plan
from capsa.testing.swarm.servers import plans as servers
from capsa.testing.swarm.servers.life import live_servers
from capsa.testing.swarm.shrinking import fewest, shrink
from capsa.testing.swarm.snapshots.life import live_snapshots
from capsa.testing.swarm.snapshots.plans import Does as Deed
from capsa.testing.swarm.snapshots.plans import SnapshotsPlan, draw_snapshots
from capsa.testing.swarm.sometimes import Sometimes
from capsa.testing.swarm.targets.life import live_with_targets
from capsa.testing.swarm.targets.plans import draw_with_targets, is_about_targets
from capsa.testing.swarm.years.life import live_years
from capsa.testing.swarm.years.plans import MUST_HAPPEN, YearsPlan, describe_years, draw_years

P = TypeVar("P")
A = TypeVar("A", MembersPlan, SnapshotsPlan, YearsPlan, servers.ServersPlan)


class Workload(Struct, Generic[P], frozen=True):
    """The functions that generate, run, describe and shrink the plans of one kind of simulation."""

    draw: Callable[[int], P]
    live: Callable[[P], Account]
    describe: Callable[[P], Iterator[str]]
    shrink: Callable[[P, Callable[[P], bool]], P]
    must_happen: Collection[str]
    """The events that a long campaign must reach at least once."""


def _describe_members(plan: MembersPlan) -> Iterator[str]:
    yield f"{', '.join(plan.homes)}; {plan.copies} copies besides the home's"
    for act in plan.acts:
        yield f"{act.at:8.3f} {act.home:<5} {act.does} ({', '.join(filter(None, (act.other, act.new)))})"


def _describe_snapshots(plan: SnapshotsPlan) -> Iterator[str]:
    yield ", ".join(plan.devices)
    for act in plan.acts:
        yield f"{act.at:8.3f} {act.home:<5} {act.does}{f', killed at step {act.steps}' * bool(act.steps)}"


def _draw_years(seed: int) -> YearsPlan:
    return draw_with_targets(seed) if is_about_targets(seed) else draw_years(seed)


def _live_years(plan: YearsPlan) -> Account:
    return live_with_targets(plan) if plan.media else live_years(plan)


def _shrink_acts(plan: A, fails: Callable[[A], bool]) -> A:
    return replace(plan, acts=tuple(fewest(plan.acts, lambda some: fails(replace(plan, acts=tuple(some))))))


FILES: Final = "files"
MEMBERS: Final = "members"
SNAPSHOTS: Final = "snapshots"
PACKS: Final = "packs"
SERVERS: Final = "servers"
YEARS: Final = "years"
WORKLOADS: Final[Mapping[str, Workload[Any]]] = {
    FILES: Workload(draw, live, format_plan, shrink, tuple(Sometimes)),
    MEMBERS: Workload(draw_members, live_members, _describe_members, _shrink_acts, tuple(Does)),
    SNAPSHOTS: Workload(draw_snapshots, live_snapshots, _describe_snapshots, _shrink_acts, tuple(Deed)),
    PACKS: Workload(packs.draw_packs, live_packs, _describe_snapshots, _shrink_acts, tuple(packs.Deed)),
    SERVERS: Workload(servers.draw_servers, live_servers, servers.describe_servers, _shrink_acts, tuple(servers.Does)),
    YEARS: Workload(_draw_years, _live_years, describe_years, _shrink_acts, MUST_HAPPEN),
}
