"""The workload of memberships: whole lives in which people come, go, and are revoked."""

from __future__ import annotations

import pytest

from capsa.testing.swarm.command import run_seeds
from capsa.testing.swarm.members.plans import Action, ActionKind, MembersPlan, draw_members
from capsa.testing.swarm.reports import format_result
from capsa.testing.swarm.workloads import MEMBERS, WORKLOADS
from tests.variants import few

LIVES = 5


def test_plan_depends_on_seed_alone_and_many_have_all_kinds_of_acts() -> None:
    plans = [draw_members(seed) for seed in range(200)]
    assert plans == [draw_members(seed) for seed in range(200)]
    assert {action.kind for plan in plans for action in plan.actions} == set(ActionKind)


def test_plan_shrinks_to_acts_that_fail() -> None:
    plan = next(plan for seed in range(100) if len((plan := draw_members(seed)).actions) > 10)
    guilty = plan.actions[2], plan.actions[7]
    small = WORKLOADS[MEMBERS].shrink(plan, lambda some: {*guilty} <= {*some.actions})
    assert small.actions == guilty


@pytest.mark.gate
@pytest.mark.parametrize("seed", few([3, 20, 12]))
def test_every_invariant_holds(seed: int) -> None:
    result = WORKLOADS[MEMBERS].run(draw_members(seed))
    assert not result.invariant, result.found


@pytest.mark.full
def test_a_node_that_dies_before_it_ends_its_announced_absence_is_not_replaced() -> None:
    actions = Action(10.0, ActionKind.AWAY, "ann", "ann", "", 0), Action(15.0, ActionKind.GONE, "ann", "ben", "", 0)
    result = WORKLOADS[MEMBERS].run(MembersPlan(1, 2, ("ann", "ben", "cat", "dan"), actions))
    assert not result.invariant, result.found


@pytest.mark.full
def test_a_computer_that_left_may_have_a_secret_that_it_made_itself() -> None:
    actions = Action(1.0, ActionKind.LEAVE, "dan", "dan", "", 0), Action(80.0, ActionKind.ROTATE, "dan", "dan", "", 0)
    result = WORKLOADS[MEMBERS].run(MembersPlan(1, 2, ("ann", "ben", "cat", "dan"), actions))
    assert not result.invariant, result.found


@pytest.mark.full
def test_a_computer_may_leave_its_files_with_members_of_whose_revocation_it_cannot_know() -> None:
    unheard = [Action(at, ActionKind.REVOKE, "ann", other, "", 1) for at, other in ((40.0, "ben"), (45.0, "dan"))]
    actions = (
        Action(1.0, ActionKind.LEAVE, "ann", "ann", "", 0),
        *unheard,
        Action(50.0, ActionKind.LEAVE, "cat", "cat", "", 0),
    )
    result = WORKLOADS[MEMBERS].run(MembersPlan(1, 1, ("ann", "ben", "cat", "dan", "eve"), actions))
    assert not result.invariant, result.found


@pytest.mark.full
def test_a_founder_who_was_invited_again_does_not_go_with_the_inviter() -> None:
    invite = Action(1.0, ActionKind.INVITE_AGAIN, "ben", "ann", "new1", 0)
    actions = invite, Action(30.0, ActionKind.REVOKE_WITH_INVITEES, "ann", "ben", "", 1)
    result = WORKLOADS[MEMBERS].run(MembersPlan(1, 2, ("ann", "ben", "cat", "dan"), actions))
    assert not result.invariant, result.found


@pytest.mark.full
@pytest.mark.parametrize(
    "seed",
    [
        pytest.param(62, id="a newcomer's only acquaintance moves"),
        pytest.param(112, id="a revoked computer stores files alone"),
        pytest.param(430, id="a holder is revoked while it gives a receipt"),
    ],
)
def test_every_invariant_holds_in_a_rare_life(seed):
    result = WORKLOADS[MEMBERS].run(draw_members(seed))
    assert not result.invariant, result.found


@pytest.mark.full
def test_every_invariant_holds_in_fresh_lives(fresh_seed: int) -> None:
    seeds = range(fresh_seed, fresh_seed + LIVES)
    failed = [result for result in run_seeds(seeds, jobs=1, workload=MEMBERS) if result.invariant]
    command = "PYTHONPATH=src .venv/bin/python -m capsa.testing.world --workload members --replay"
    assert not failed, "\n".join(f"{format_result(result)}\n  {command} {result.seed}" for result in failed)
