"""The workload of snapshots: whole lives in which an owner's devices make and forget them at once."""

from __future__ import annotations

import pytest

from capsa.testing.swarm.campaign import run_seeds
from capsa.testing.swarm.reports import format_account
from capsa.testing.swarm.snapshots.plans import Does, draw_snapshots
from capsa.testing.swarm.workloads import SNAPSHOTS, WORKLOADS

LIVES = 3


def test_plan_depends_on_seed_alone_and_many_have_all_kinds_of_acts() -> None:
    plans = [draw_snapshots(seed) for seed in range(200)]
    assert plans == [draw_snapshots(seed) for seed in range(200)]
    assert {act.does for plan in plans for act in plan.acts} == set(Does)


def test_plan_shrinks_to_acts_that_fail() -> None:
    plan = next(plan for seed in range(100) if len((plan := draw_snapshots(seed)).acts) > 10)
    guilty = plan.acts[2], plan.acts[7]
    small = WORKLOADS[SNAPSHOTS].shrink(plan, lambda some: {*guilty} <= {*some.acts})
    assert small.acts == guilty


@pytest.mark.full
# A full disk, a device taken for gone, a store lost while apart, a maker that died and was taken for gone.
@pytest.mark.parametrize("seed", [4, 7, 14, 30, 195, 539])
def test_every_invariant_holds(seed: int) -> None:
    account = WORKLOADS[SNAPSHOTS].live(draw_snapshots(seed))
    assert not account.invariant, account.found


@pytest.mark.gate
def test_every_invariant_holds_in_fresh_lives(fresh_seed: int) -> None:
    seeds = range(fresh_seed, fresh_seed + LIVES)
    failed = [account for account in run_seeds(seeds, jobs=1, workload=SNAPSHOTS) if account.invariant]
    command = "PYTHONPATH=src .venv/bin/python -m capsa.testing.world --workload snapshots --replay"
    assert not failed, "\n".join(f"{format_account(account)}\n  {command} {account.seed}" for account in failed)
