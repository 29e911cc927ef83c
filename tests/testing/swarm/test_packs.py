"""The workload of packs: whole lives in which an owner's devices store files in packs, and rewrite these."""

from __future__ import annotations

import pytest

from capsa.testing.swarm.command import run_seeds
from capsa.testing.swarm.packs.plans import FAULTS, PackActionKind, draw_packs
from capsa.testing.swarm.reports import format_result
from capsa.testing.swarm.workloads import PACKS

LIVES = 3


def test_plan_depends_on_seed_alone_and_many_have_all_kinds_of_acts() -> None:
    plans = [draw_packs(seed) for seed in range(100)]
    assert plans == [draw_packs(seed) for seed in range(100)]
    assert {action.kind for plan in plans for action in plan.actions} == {*PackActionKind, *FAULTS}


@pytest.mark.gate
def test_every_invariant_holds_in_fresh_lives(fresh_seed: int) -> None:
    seeds = range(fresh_seed, fresh_seed + LIVES)
    failed = [result for result in run_seeds(seeds, jobs=1, workload=PACKS) if result.invariant]
    command = "PYTHONPATH=src .venv/bin/python -m capsa.testing.world --workload packs --replay"
    assert not failed, "\n".join(f"{format_result(result)}\n  {command} {result.seed}" for result in failed)
