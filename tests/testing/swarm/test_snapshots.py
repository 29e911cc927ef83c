"""The workload of snapshots: whole lives in which an owner's devices make and forget them at once."""

from __future__ import annotations

import pytest

from capsa.testing.swarm.command import run_seeds
from capsa.testing.swarm.reports import format_result
from capsa.testing.swarm.snapshots.plans import ActionKind, draw_snapshots
from capsa.testing.swarm.workloads import SNAPSHOTS, WORKLOADS

LIVES = 3


def test_plan_depends_on_seed_alone_and_many_have_all_kinds_of_acts() -> None:
    plans = [draw_snapshots(seed) for seed in range(200)]
    assert plans == [draw_snapshots(seed) for seed in range(200)]
    assert {action.kind for plan in plans for action in plan.actions} == set(ActionKind)


def test_plan_shrinks_to_acts_that_fail() -> None:
    plan = next(plan for seed in range(100) if len((plan := draw_snapshots(seed)).actions) > 10)
    guilty = plan.actions[2], plan.actions[7]
    small = WORKLOADS[SNAPSHOTS].shrink(plan, lambda some: {*guilty} <= {*some.actions})
    assert small.actions == guilty


@pytest.mark.full
# A full disk, a device taken for gone, a store lost while apart, a maker that died and was taken for gone.
@pytest.mark.parametrize("seed", [4, 7, 14, 30, 195, 539])
def test_every_invariant_holds(seed: int) -> None:
    result = WORKLOADS[SNAPSHOTS].run(draw_snapshots(seed))
    assert not result.invariant, result.found


@pytest.mark.gate
def test_every_invariant_holds_in_fresh_lives(fresh_seed: int) -> None:
    seeds = range(fresh_seed, fresh_seed + LIVES)
    failed = [result for result in run_seeds(seeds, jobs=1, workload=SNAPSHOTS) if result.invariant]
    command = "PYTHONPATH=src .venv/bin/python -m capsa.testing.world --workload snapshots --replay"
    assert not failed, "\n".join(f"{format_result(result)}\n  {command} {result.seed}" for result in failed)


@pytest.mark.full
def test_a_release_that_waits_for_the_count_of_another_devices_copies_happens_in_the_end() -> None:
    [result] = run_seeds([3929929], jobs=1, workload=SNAPSHOTS)
    assert not result.invariant, format_result(result)
