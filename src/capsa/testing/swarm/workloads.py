"""The table of simulation workloads: files, members, snapshots, packs, servers, and years (all features combined)."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator, Mapping
from typing import Any, Final

from msgspec import Struct
from msgspec.structs import replace

from capsa.testing.swarm.coverage import RareEvent
from capsa.testing.swarm.members.plans import ActionKind, MembersPlan, draw_members
from capsa.testing.swarm.members.simulation import run_members
from capsa.testing.swarm.packs import plans as packs
from capsa.testing.swarm.packs.simulation import run_packs
from capsa.testing.swarm.plans import draw
from capsa.testing.swarm.reports import format_plan
from capsa.testing.swarm.results import RunResult
from capsa.testing.swarm.servers import plans as servers
from capsa.testing.swarm.servers.simulation import run_servers
from capsa.testing.swarm.shrinking import minimize, shrink
from capsa.testing.swarm.simulation import run_files
from capsa.testing.swarm.snapshots.plans import ActionKind as SnapshotsActionKind
from capsa.testing.swarm.snapshots.plans import SnapshotsPlan, draw_snapshots
from capsa.testing.swarm.snapshots.simulation import run_snapshots
from capsa.testing.swarm.targets.plans import draw_with_targets, is_about_targets, with_moves
from capsa.testing.swarm.targets.simulation import run_with_targets
from capsa.testing.swarm.years.plans import MUST_HAPPEN, YearsPlan, describe_years, draw_years, with_departure
from capsa.testing.swarm.years.simulation import run_years


class Workload[P](Struct, frozen=True):
    """The functions that generate, run, describe and shrink the plans of one kind of simulation."""

    draw: Callable[[int], P]
    run: Callable[[P], RunResult]
    describe: Callable[[P], Iterator[str]]
    shrink: Callable[[P, Callable[[P], bool]], P]
    must_happen: Collection[str]
    """The events that a long campaign must reach at least once."""


def _describe_members(plan: MembersPlan) -> Iterator[str]:
    yield f"{', '.join(plan.homes)}; {plan.copies} copies besides the home's"
    for action in plan.actions:
        yield f"{action.at:8.3f} {action.home:<5} {action.kind} ({', '.join(filter(None, (action.other, action.new)))})"


def _describe_snapshots(plan: SnapshotsPlan) -> Iterator[str]:
    yield ", ".join(plan.devices)
    for action in plan.actions:
        killed = f", killed at step {action.steps}" * bool(action.steps)
        yield f"{action.at:8.3f} {action.home:<5} {action.kind}{killed}"


def _draw_years(seed: int) -> YearsPlan:
    return with_moves(draw_with_targets(seed)) if is_about_targets(seed) else with_departure(draw_years(seed))


def _run_years(plan: YearsPlan) -> RunResult:
    return run_with_targets(plan) if plan.media else run_years(plan)


def _shrink_actions[A: (MembersPlan, SnapshotsPlan, YearsPlan, servers.ServersPlan)](
    plan: A, fails: Callable[[A], bool]
) -> A:
    return replace(plan, actions=tuple(minimize(plan.actions, lambda some: fails(replace(plan, actions=tuple(some))))))


FILES: Final = "files"
MEMBERS: Final = "members"
SNAPSHOTS: Final = "snapshots"
PACKS: Final = "packs"
SERVERS: Final = "servers"
YEARS: Final = "years"
WORKLOADS: Final[Mapping[str, Workload[Any]]] = {
    FILES: Workload(draw, run_files, format_plan, shrink, tuple(RareEvent)),
    MEMBERS: Workload(draw_members, run_members, _describe_members, _shrink_actions, tuple(ActionKind)),
    SNAPSHOTS: Workload(
        draw_snapshots, run_snapshots, _describe_snapshots, _shrink_actions, tuple(SnapshotsActionKind)
    ),
    PACKS: Workload(packs.draw_packs, run_packs, _describe_snapshots, _shrink_actions, tuple(packs.PackActionKind)),
    SERVERS: Workload(
        servers.draw_servers, run_servers, servers.describe_servers, _shrink_actions, tuple(servers.ActionKind)
    ),
    YEARS: Workload(_draw_years, _run_years, describe_years, _shrink_actions, MUST_HAPPEN),
}
