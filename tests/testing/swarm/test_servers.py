"""The workload of servers: whole lives of a cluster of one owner, whose nodes must agree."""

from __future__ import annotations

import pytest

from capsa.testing.swarm.campaign import run_seeds
from capsa.testing.swarm.reports import format_account
from capsa.testing.swarm.servers.plans import Does, draw_servers
from capsa.testing.swarm.workloads import SERVERS

LIVES = 2


def test_plan_depends_on_seed_alone_and_many_have_all_kinds_of_acts() -> None:
    plans = [draw_servers(seed) for seed in range(100)]
    assert plans == [draw_servers(seed) for seed in range(100)]
    assert {act.does for plan in plans for act in plan.acts} == set(Does)


@pytest.mark.gate
def test_every_invariant_holds_in_fresh_lives(fresh_seed: int) -> None:
    seeds = range(fresh_seed, fresh_seed + LIVES)
    failed = [account for account in run_seeds(seeds, jobs=1, workload=SERVERS) if account.invariant]
    command = "PYTHONPATH=src .venv/bin/python -m capsa.testing.world --workload servers --replay"
    assert not failed, "\n".join(f"{format_account(account)}\n  {command} {account.seed}" for account in failed)
