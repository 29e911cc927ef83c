"""The steps that `verify`, `repair` and the weekly reconciliation take in each situation."""

from __future__ import annotations

from itertools import product

import pytest

from capsa.core.copies.repair_plan import (
    Inspection,
    Losses,
    Places,
    RepairRequest,
    Step,
    plan_follow_up,
    plan_inspection,
    plan_weekly_pass,
)
from capsa.errors import UsageError

VERIFY = RepairRequest()
VERIFY_DEEP = RepairRequest(deep=True)
VERIFY_FOLDER = RepairRequest(everything=False)
REPAIR = RepairRequest(repair=True)
REPAIR_FOLDER = RepairRequest(repair=True, everything=False)
RELEASE = RepairRequest(repair=True, release_unneeded=True)

FRIENDS = Places()
BOTH = Places(has_targets=True)
DISK = Places(has_targets=True, only_targets=True)

INTACT = Losses()
MISSING = Losses(missing_copies=True)
UNCLAIMED = Losses(missing_copies=True, suspected=True)
DAMAGED = Losses(damaged_snapshots=True)

RENEWAL = (Step.AWAIT_INHERITANCE, Step.RENEW)
RECOUNT = (Step.FIND_LOST_CATALOGS, Step.COUNT)


@pytest.mark.parametrize(
    ("command", "places", "plan"),
    [
        (VERIFY, FRIENDS, Inspection()),
        (VERIFY_DEEP, BOTH, Inspection(deep=True)),
        (VERIFY, DISK, Inspection(repair=True)),
        (REPAIR_FOLDER, BOTH, Inspection(repair=True)),
        (REPAIR, FRIENDS, Inspection(preparation=RENEWAL, repair=True)),
        (RELEASE, DISK, Inspection(preparation=(*RENEWAL, Step.RENEW_FOR_TARGETS), deep=True, repair=True)),
    ],
)
def test_the_inspection_depends_on_the_command_and_on_where_the_copies_are(command, places, plan):
    assert plan_inspection(command, places) == plan


@pytest.mark.parametrize(
    ("command", "places", "losses", "steps"),
    [
        (VERIFY, DISK, INTACT, [Step.FIND_LOST_CATALOGS, Step.COUNT_IF_LOSS_SUSPECTED]),
        (VERIFY, DISK, MISSING, [*RECOUNT]),
        (VERIFY, DISK, DAMAGED, [*RECOUNT]),
        (VERIFY, DISK, UNCLAIMED, [Step.HEAL, *RECOUNT]),
        (VERIFY, BOTH, UNCLAIMED, [*RECOUNT]),
        (VERIFY_FOLDER, DISK, UNCLAIMED, [Step.COUNT]),
        (VERIFY_FOLDER, DISK, INTACT, [Step.COUNT_IF_LOSS_SUSPECTED]),
        (REPAIR_FOLDER, DISK, DAMAGED, []),
        (REPAIR, FRIENDS, INTACT, [Step.RELEASE_DUE, *RECOUNT]),
        (REPAIR, BOTH, DAMAGED, [Step.HEAL, Step.RELEASE_DUE, Step.UPDATE_TARGETS, *RECOUNT]),
        (RELEASE, DISK, MISSING, [Step.RELEASE_AT_ONCE, Step.UPDATE_TARGETS, *RECOUNT]),
    ],
)
def test_the_follow_up_depends_on_what_the_inspection_has_found(command, places, losses, steps):
    assert plan_follow_up(command, places, losses) == steps


def test_only_a_repair_of_all_data_releases_claims_and_it_renews_them_first():
    commands = (VERIFY, VERIFY_DEEP, VERIFY_FOLDER, REPAIR, REPAIR_FOLDER, RELEASE)
    for command, places, losses in product(commands, (FRIENDS, BOTH, DISK), (INTACT, MISSING, UNCLAIMED, DAMAGED)):
        follow_up = plan_follow_up(command, places, losses)
        assert (Step.RELEASE_DUE in follow_up) == (command == REPAIR)
        assert (Step.RELEASE_AT_ONCE in follow_up) == (command == RELEASE)
        assert (Step.RENEW in plan_inspection(command, places).preparation) == (command in (REPAIR, RELEASE))


def test_the_weekly_pass_renews_before_it_releases_and_keeps_the_waiting_period():
    assert plan_weekly_pass(is_new_home=False) == [Step.RENEW, Step.RELEASE_DUE, Step.COUNT]
    assert plan_weekly_pass(is_new_home=True) == []


def test_only_a_plain_verification_leaves_the_targets_unread():
    assert [command.reads_targets for command in (VERIFY, VERIFY_DEEP, REPAIR_FOLDER)] == [False, True, True]


def test_releasing_the_unneeded_data_of_one_folder_is_refused():
    with pytest.raises(UsageError, match="belongs to no file"):
        RepairRequest(repair=True, everything=False, release_unneeded=True)
