"""The workload of servers: whole lives of a cluster of one owner, whose nodes must agree."""

from __future__ import annotations

import pytest

from capsa.testing.swarm.command import run_seeds
from capsa.testing.swarm.reports import format_result
from capsa.testing.swarm.servers.plans import ActionKind, draw_servers
from capsa.testing.swarm.workloads import SERVERS

LIVES = 2


def test_plan_depends_on_seed_alone_and_many_have_all_kinds_of_acts() -> None:
    plans = [draw_servers(seed) for seed in range(100)]
    assert plans == [draw_servers(seed) for seed in range(100)]
    assert {action.kind for plan in plans for action in plan.actions} == set(ActionKind)


@pytest.mark.gate
def test_every_invariant_holds_in_fresh_lives(fresh_seed: int) -> None:
    seeds = range(fresh_seed, fresh_seed + LIVES)
    failed = [result for result in run_seeds(seeds, jobs=1, workload=SERVERS) if result.invariant]
    command = "PYTHONPATH=src .venv/bin/python -m capsa.testing.world --workload servers --replay"
    assert not failed, "\n".join(f"{format_result(result)}\n  {command} {result.seed}" for result in failed)
