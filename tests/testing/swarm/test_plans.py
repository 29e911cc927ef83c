"""Plans are the same for a seed, and become small without losing what makes them fail."""

from __future__ import annotations

from collections import Counter

import pytest
from msgspec.structs import replace

from capsa.testing.swarm.plans import Befalls, Does, Plan, draw
from capsa.testing.swarm.shrinking import shrink


@pytest.mark.gate
def test_a_seed_is_one_plan_and_many_seeds_have_everything() -> None:
    plans = [draw(seed) for seed in range(400)]
    assert plans == [draw(seed) for seed in range(400)]
    assert {deed.does for plan in plans for deed in plan.deeds} == set(Does)
    assert {trouble.befalls for plan in plans for trouble in plan.troubles} == set(Befalls)
    sizes = Counter(len(plan.homes) for plan in plans)
    assert (min(sizes), max(sizes)) == (3, 9)
    assert {bool(plan.devices) for plan in plans} == {bool(plan.liars) for plan in plans} == {True, False}


def test_a_plan_shrinks_to_what_it_fails_by() -> None:
    plan = next(plan for seed in range(1000) if len((plan := draw(seed)).deeds) > 6 and len(plan.troubles) > 8)
    guilty = plan.deeds[2], plan.deeds[5], plan.troubles[3]

    def fails(plan: Plan) -> bool:
        return {*guilty} <= {*plan.deeds, *plan.troubles}

    small = shrink(plan, fails)
    assert small == replace(plan, deeds=guilty[:2], troubles=guilty[2:], recovers=False)
