"""Plans are the same for a seed, and become small without losing what makes them fail."""

from __future__ import annotations

from collections import Counter

import pytest
from msgspec.structs import replace

from capsa.testing.swarm.plans import ActionKind, FaultKind, Plan, draw
from capsa.testing.swarm.shrinking import shrink


@pytest.mark.gate
def test_a_seed_is_one_plan_and_many_seeds_have_everything() -> None:
    plans = [draw(seed) for seed in range(400)]
    assert plans == [draw(seed) for seed in range(400)]
    assert {action.kind for plan in plans for action in plan.actions} == set(ActionKind)
    assert {fault.kind for plan in plans for fault in plan.faults} == set(FaultKind)
    sizes = Counter(len(plan.homes) for plan in plans)
    assert (min(sizes), max(sizes)) == (3, 9)
    assert {bool(plan.devices) for plan in plans} == {bool(plan.liars) for plan in plans} == {True, False}


def test_a_plan_shrinks_to_what_it_fails_by() -> None:
    plan = next(plan for seed in range(1000) if len((plan := draw(seed)).actions) > 6 and len(plan.faults) > 8)
    guilty = plan.actions[2], plan.actions[5], plan.faults[3]

    def fails(plan: Plan) -> bool:
        return {*guilty} <= {*plan.actions, *plan.faults}

    small = shrink(plan, fails)
    assert small == replace(plan, actions=guilty[:2], faults=guilty[2:], recovers=False)
