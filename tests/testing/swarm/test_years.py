"""The workload of years: whole lives in which an owner's computers are lost, replaced and found again."""

from __future__ import annotations

from unittest import mock

import pytest
from msgspec.structs import replace

from capsa.advice import advise
from capsa.client.snapshots import renewal
from capsa.testing.swarm.campaign import run_seeds
from capsa.testing.swarm.reports import format_account
from capsa.testing.swarm.workloads import WORKLOADS, YEARS
from capsa.testing.swarm.years.plans import (
    Act,
    Does,
    Feature,
    Seen,
    YearsPlan,
    draw_concurrent,
    draw_without_target,
    draw_years,
)


def live(*acts, copies=1, friends=("ben",), desks=("home",)):
    """Live acts, given as (seconds, what, where), and check that all invariants hold."""
    planned = tuple(Act(at, does, place, chance) for chance, (at, does, place) in enumerate(acts))
    account = WORKLOADS[YEARS].live(YearsPlan(1, copies, desks, friends, one_folder=False, acts=planned))
    assert not account.invariant, account.found
    return account


def test_plan_depends_on_seed_alone_and_many_have_all_kinds_of_acts():
    plans = [WORKLOADS[YEARS].draw(seed) for seed in range(300)]
    assert plans == [WORKLOADS[YEARS].draw(seed) for seed in range(300)]
    assert {act.does for plan in plans for act in plan.acts} == set(Does)
    assert {feature for plan in plans for feature in plan.features} == set(Feature)


def test_plan_shrinks_to_acts_that_fail():
    plan = next(plan for seed in range(100) if len((plan := draw_years(seed)).acts) > 10)
    guilty = plan.acts[2], plan.acts[7]
    assert WORKLOADS[YEARS].shrink(plan, lambda some: {*guilty} <= {*some.acts}).acts == guilty


@pytest.mark.full
def test_each_act_of_a_routine_takes_effect_with_all_features():
    kinds = (Does.BACKUP, Does.S3, Does.COPIES, Does.NIGHT, Does.ROT, Does.BACKUP, Does.REPAIR)
    acts = tuple(Act(0, does, "home", chance, routine=True) for chance, does in enumerate(kinds))
    plan = YearsPlan(1, 1, ("home",), ("ben", "cat"), one_folder=False, acts=acts, features=tuple(Feature))
    account = WORKLOADS[YEARS].live(plan)
    assert not account.invariant, account.found
    assert account.troubles.keys() == set(kinds)
    assert {Seen.IN_BUCKET, Seen.NO_LOCAL_COPY, Seen.RULE_FORGOT, Seen.RESTORED, Seen.EMPTIED} <= {*account.sometimes}


@pytest.mark.full
def test_a_backup_goes_on_when_its_computer_is_replaced_twice():
    after_a_loss = (Does.LOSE, Does.RECOVER, Does.REPLACE, Does.RESTORE, Does.NIGHT)
    acts = [(20 * number, does, "home") for number, does in enumerate((Does.NIGHT, *after_a_loss * 2))]
    account = live(*acts)
    assert (account.sometimes[Seen.RESUMED], account.sometimes[Seen.REPLACED_TWICE]) == (2, 1)


@pytest.mark.full
def test_files_that_a_plan_destroys_are_counted():
    account = live((0, Does.PUT, "home"), (10, Does.LOSE, "home"), (11, Does.RECOVER, "home"), (40, Does.WIPE, "ben"))
    assert account.sometimes[Seen.DESTROYED]


@pytest.mark.full
def test_versions_and_snapshots_come_back_after_a_theft():
    acts = (Does.PUT, Does.NIGHT, Does.STEAL, Does.RECOVER, Does.REPLACE, Does.REWIND)
    account = live(*((15 * number, does, "home") for number, does in enumerate(acts)))
    assert account.sometimes[Seen.VERSION_BACK] and account.sometimes[Seen.SNAPSHOT_BACK]


@pytest.mark.full
def test_a_seed_is_the_same_in_another_scratch_folder():
    seed = next(seed for seed in range(100) if WORKLOADS[YEARS].draw(seed).has(Does.NIGHT, Does.REPLACE, Does.RESTORE))
    first, second = run_seeds([seed, seed], jobs=1, workload=YEARS)
    assert first.schedule == second.schedule, format_account(first)


@pytest.mark.full
def test_a_seed_with_backups_to_a_target_is_the_same_each_time():
    first, second = (WORKLOADS[YEARS].live(draw_years(412375)) for _ in range(2))
    assert first.schedule == second.schedule, format_account(first)


@pytest.mark.full
def test_a_stopped_backup_is_named_though_a_friend_joins_as_its_computer_is_revoked():
    acts = (Does.NIGHT, Does.LOSE, Does.RECOVER, Does.READ, Does.READ, Does.INVITE)
    live(*((20 * number, does, "home") for number, does in enumerate(acts)))


@pytest.mark.full
@pytest.mark.parametrize("seed", [1498, 1346], ids=["of files", "of settings and of a snapshot"])
def test_claims_that_were_lost_without_their_blocks_are_signed_again(seed):
    """Whether these acts lose a claim depends on the order of events, so they are lived in several orders."""
    plans = [replace(draw_concurrent(seed), seed=order) for order in range(seed, seed + 30)]
    with mock.patch.object(renewal, "OpenClaim", wraps=renewal.OpenClaim) as claim:
        while plans and not claim.called:
            account = WORKLOADS[YEARS].live(plans.pop(0))
            assert not account.invariant, account.found
    assert claim.called


@pytest.mark.gate
def test_every_invariant_holds_in_fresh_lives(fresh_seed):
    accounts = run_seeds(range(fresh_seed, fresh_seed + 3), jobs=1, workload=YEARS)
    failed = [account for account in accounts if account.invariant]
    command = "PYTHONPATH=src .venv/bin/python -m capsa.testing.world --workload years --replay"
    assert not failed, "\n".join(f"{format_account(account)}\n  {command} {account.seed}" for account in failed)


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
    ],
)
def test_lives_with_a_rare_coincidence_end_well(seed):
    account = WORKLOADS[YEARS].live(draw_without_target(seed))
    assert not account.invariant, format_account(account)


@pytest.mark.full
@pytest.mark.parametrize(
    "seed",
    [412007, 412043, 412075, 412135, 412207, 412243, 412275, 412483, 413143],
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
    ],
)
def test_lives_with_a_target_end_well(seed):
    account = WORKLOADS[YEARS].live(draw_years(seed))
    assert not account.invariant, format_account(account)


@pytest.mark.full
def test_advice_that_does_not_help_fails_a_life(monkeypatch):
    wrong = advise("Run `capsa target add DISK`, or `capsa target remove {name}`.", name="no such target")
    monkeypatch.setattr("capsa.api.targets.records.advise_on_target", lambda target: wrong)
    account = WORKLOADS[YEARS].live(draw_years(412007))
    assert account.invariant and "is no longer updated" in format_account(account)
