"""The workload of years: whole lives in which an owner's computers are lost, replaced and found again."""

from __future__ import annotations

from unittest import mock

import pytest
from msgspec.structs import replace

from capsa.advice import advise
from capsa.client.snapshots import renewal
from capsa.testing.swarm.command import run_seeds
from capsa.testing.swarm.reports import format_result
from capsa.testing.swarm.workloads import WORKLOADS, YEARS
from capsa.testing.swarm.years.plans import (
    Action,
    ActionKind,
    Feature,
    RareEvent,
    YearsPlan,
    draw_concurrent,
    draw_without_target,
    draw_years,
)


def run(*actions, copies=1, friends=("ben",), slots=("home",)):
    """Live acts, given as (seconds, what, where), and check that all invariants hold."""
    planned = tuple(Action(at, kind, place, rng) for rng, (at, kind, place) in enumerate(actions))
    result = WORKLOADS[YEARS].run(YearsPlan(1, copies, slots, friends, one_folder=False, actions=planned))
    assert not result.invariant, result.found
    return result


def test_plan_depends_on_seed_alone_and_many_have_all_kinds_of_acts():
    plans = [WORKLOADS[YEARS].draw(seed) for seed in range(300)]
    assert plans == [WORKLOADS[YEARS].draw(seed) for seed in range(300)]
    assert {action.kind for plan in plans for action in plan.actions} == set(ActionKind)
    assert {feature for plan in plans for feature in plan.features} == set(Feature)


def test_plan_shrinks_to_acts_that_fail():
    plan = next(plan for seed in range(100) if len((plan := draw_years(seed)).actions) > 10)
    guilty = plan.actions[2], plan.actions[7]
    assert WORKLOADS[YEARS].shrink(plan, lambda some: {*guilty} <= {*some.actions}).actions == guilty


@pytest.mark.full
def test_each_act_of_a_routine_takes_effect_with_all_features():
    kinds = (
        ActionKind.BACKUP,
        ActionKind.S3,
        ActionKind.COPIES,
        ActionKind.NIGHT,
        ActionKind.ROT,
        ActionKind.BACKUP,
        ActionKind.REPAIR,
    )
    actions = tuple(Action(0, kind, "home", rng, routine=True) for rng, kind in enumerate(kinds))
    plan = YearsPlan(1, 1, ("home",), ("ben", "cat"), one_folder=False, actions=actions, features=tuple(Feature))
    result = WORKLOADS[YEARS].run(plan)
    assert not result.invariant, result.found
    assert result.faults.keys() == set(kinds)
    assert {
        RareEvent.IN_BUCKET,
        RareEvent.NO_LOCAL_COPY,
        RareEvent.RULE_FORGOT,
        RareEvent.RESTORED,
        RareEvent.EMPTIED,
    } <= {*result.rare_events}


@pytest.mark.full
def test_a_backup_goes_on_when_its_computer_is_replaced_twice():
    after_a_loss = (ActionKind.LOSE, ActionKind.RECOVER, ActionKind.REPLACE, ActionKind.RESTORE, ActionKind.NIGHT)
    actions = [(20 * number, kind, "home") for number, kind in enumerate((ActionKind.NIGHT, *after_a_loss * 2))]
    result = run(*actions)
    assert (result.rare_events[RareEvent.RESUMED], result.rare_events[RareEvent.REPLACED_TWICE]) == (2, 1)


@pytest.mark.full
def test_files_that_a_plan_destroys_are_counted():
    result = run(
        (0, ActionKind.PUT, "home"),
        (10, ActionKind.LOSE, "home"),
        (11, ActionKind.RECOVER, "home"),
        (40, ActionKind.WIPE, "ben"),
    )
    assert result.rare_events[RareEvent.DESTROYED]


@pytest.mark.full
def test_versions_and_snapshots_come_back_after_a_theft():
    actions = (
        ActionKind.PUT,
        ActionKind.NIGHT,
        ActionKind.STEAL,
        ActionKind.RECOVER,
        ActionKind.REPLACE,
        ActionKind.REWIND,
    )
    result = run(*((15 * number, kind, "home") for number, kind in enumerate(actions)))
    assert result.rare_events[RareEvent.VERSION_BACK] and result.rare_events[RareEvent.SNAPSHOT_BACK]


@pytest.mark.full
def test_a_backup_that_a_stolen_computer_has_written_only_to_the_drive_is_recovered_too():
    plan = draw_years(923059)
    kinds = [action.kind for action in plan.actions]
    theft = kinds.index(ActionKind.STEAL)
    assert kinds[theft - 2 : theft] == [ActionKind.PLUG, ActionKind.OFFLINE]
    result = WORKLOADS[YEARS].run(replace(plan, actions=plan.actions[theft - 2 : theft + 1]))
    assert not result.invariant, result.found


@pytest.mark.full
def test_a_seed_is_the_same_in_another_scratch_folder():
    seed = next(
        seed
        for seed in range(100)
        if WORKLOADS[YEARS].draw(seed).has(ActionKind.NIGHT, ActionKind.REPLACE, ActionKind.RESTORE)
    )
    first, second = run_seeds([seed, seed], jobs=1, workload=YEARS)
    assert first.schedule == second.schedule, format_result(first)


@pytest.mark.full
def test_a_seed_with_backups_to_a_target_is_the_same_each_time():
    first, second = (WORKLOADS[YEARS].run(draw_years(412375)) for _ in range(2))
    assert first.schedule == second.schedule, format_result(first)


@pytest.mark.full
def test_a_stopped_backup_is_named_though_a_friend_joins_as_its_computer_is_revoked():
    actions = (
        ActionKind.NIGHT,
        ActionKind.LOSE,
        ActionKind.RECOVER,
        ActionKind.READ,
        ActionKind.READ,
        ActionKind.INVITE,
    )
    run(*((20 * number, kind, "home") for number, kind in enumerate(actions)))


@pytest.mark.full
@pytest.mark.parametrize("seed", [1498, 1346], ids=["of files", "of settings and of a snapshot"])
def test_claims_that_were_lost_without_their_blocks_are_signed_again(seed):
    """Whether these acts lose a claim depends on the order of events, so they are lived in several orders."""
    plans = [replace(draw_concurrent(seed), seed=order) for order in range(seed, seed + 30)]
    with mock.patch.object(renewal, "OpenClaim", wraps=renewal.OpenClaim) as claim:
        while plans and not claim.called:
            result = WORKLOADS[YEARS].run(plans.pop(0))
            assert not result.invariant, result.found
    assert claim.called


@pytest.mark.gate
def test_every_invariant_holds_in_fresh_lives(fresh_seed):
    results = run_seeds(range(fresh_seed, fresh_seed + 3), jobs=1, workload=YEARS)
    failed = [result for result in results if result.invariant]
    command = "PYTHONPATH=src .venv/bin/python -m capsa.testing.world --workload years --replay"
    assert not failed, "\n".join(f"{format_result(result)}\n  {command} {result.seed}" for result in failed)


@pytest.mark.full
@pytest.mark.parametrize(
    "seed",
    [
        110082,
        110158,
        110302,
        130005,
        140418,
        140285,
        140051,
        160045,
        170018,
        180276,
        200059,
        210125,
        220498,
        240028,
        273436,
        274031,
        274367,
        275075,
        276249,
        282390,
        701706,
    ],
    ids=[
        "a superseded schedule is lost",
        "a schedule was released",
        "a receipt outlives its claim and block",
        "a computer drops inherited blocks",
        "a restored file was removed and stored again",
        "a backup drops the local copy of a put",
        "a schedule is written by hand for a paused backup",
        "an unreadable head follows a readable one within a second",
        "a deleted file has a version from a fork",
        "a full holder has the later copies of an old disk image",
        "a lost computer's last backup turns up after the restore",
        "a snapshot's record is updated while its holder is full",
        "a lost computer's block reached a holder without its claim",
        "the compaction after a backup finds rot",
        "a holder that lost its store reports the sums of its first hour",
        "a lost computer's released record is left only in its successor's cache",
        "the first scheduled backup is killed before it stores the schedule",
        "one part of an inherited claim has a local copy, and another has none",
        "a lost computer had forked, and its last catalog reached no holder",
        "a node gives a receipt for a cached block just before its rot is found",
        "a put without a network conflicts with a lost computer's",
    ],
)
def test_lives_with_a_rare_coincidence_end_well(seed):
    result = WORKLOADS[YEARS].run(draw_without_target(seed))
    assert not result.invariant, format_result(result)


@pytest.mark.full
@pytest.mark.parametrize(
    "seed",
    [412007, 412043, 412075, 412135, 412207, 412243, 412275, 412483, 413143, 701343],
    ids=[
        "a lost computer's target is left behind",
        "an update begins before a lost computer's releases are known",
        "an update begins before a lost computer's claims are known",
        "an owner without friends is safe on the target",
        "only an absent target may have a rotten block",
        "an old head arrives after a disk image has merged the later one from the target",
        "a recovered computer stores a file whose content is only on the target",
        "a target that is plugged in lacks a rotten listing, too",
        "a removal is lost with its catalog, and the target still has the file",
        "two computers each count on the other's copy of an inherited block",
    ],
)
def test_lives_with_a_target_end_well(seed):
    result = WORKLOADS[YEARS].run(draw_years(seed))
    assert not result.invariant, format_result(result)


@pytest.mark.full
def test_advice_that_does_not_help_fails_a_life(monkeypatch):
    wrong = advise("Run `capsa target add DISK`, or `capsa target remove {name}`.", name="no such target")
    monkeypatch.setattr("capsa.api.targets.records.advise_on_target", lambda target: wrong)
    result = WORKLOADS[YEARS].run(draw_years(412007))
    assert result.invariant and "is no longer updated" in format_result(result)
