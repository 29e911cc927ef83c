"""What follows the copying of new data to a target, in each situation."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from capsa.core.control.targets import Condition, TargetAddress, TargetLine, TargetWork
from capsa.core.targets.update_plan import (
    Deletion,
    Shortfall,
    combine_attempts,
    find_shortfall,
    needs_recount,
    plan_deletion,
    plan_second_round,
)
from capsa.errors import DiskError, NoSpaceError, UnreachableError

DISK = TargetLine("1", "usb", TargetAddress(b"/media/usb"), added=1)
DAMAGED_DISK = replace(DISK, fault=Condition.DAMAGED)
DUE = TargetWork(is_done=True, is_collection_due=True)


@pytest.mark.parametrize(
    ("work", "line", "shortfall", "deletion"),
    [
        (DUE, DISK, None, Deletion.EXPIRED),
        (replace(DUE, is_collection_due=False), DISK, None, Deletion.NOTHING),
        (replace(DUE, elsewhere=3), DISK, None, Deletion.EXPIRED),
        (replace(DUE, lacking=1, lacks_claims=True), DISK, Shortfall.UNKNOWN_CLAIMS, Deletion.NOTHING),
        (replace(DUE, lacking=3, elsewhere=3), DISK, Shortfall.ON_ABSENT_TARGETS, Deletion.NOTHING),
        (replace(DUE, lacking=4, elsewhere=3), DISK, Shortfall.UNAVAILABLE_BLOCKS, Deletion.NOTHING),
        (DUE, DAMAGED_DISK, Shortfall.LOST_MEANWHILE, Deletion.NOTHING),
    ],
)
def test_expired_data_is_deleted_only_from_a_complete_target(work, line, shortfall, deletion):
    assert find_shortfall(work, line) is shortfall
    assert plan_deletion(work, line) is deletion


@pytest.mark.parametrize(
    ("error", "deletion"),
    [(NoSpaceError, Deletion.FOR_SPACE), (DiskError, Deletion.NOTHING), (UnreachableError, Deletion.NOTHING)],
)
def test_no_error_but_a_full_target_leads_to_a_deletion(error, deletion):
    assert plan_deletion(error("It failed."), DISK) is deletion


@pytest.mark.parametrize(("lacking", "elsewhere", "expected"), [(0, 0, False), (3, 3, False), (4, 3, True)])
def test_needed_data_is_counted_again_only_for_blocks_that_no_target_has(lacking, elsewhere, expected):
    assert needs_recount(replace(DUE, lacking=lacking, elsewhere=elsewhere)) is expected


def test_a_second_attempt_keeps_the_findings_of_the_first_and_deletes_nothing():
    first = TargetWork(is_done=True, copied=10, repaired=1, lacking=5, found_fault=Condition.EMPTIED)
    combined = combine_attempts(first, replace(DUE, copied=5))
    assert combined == replace(first, copied=15, lacking=0)
    assert plan_deletion(combined, DISK) is Deletion.NOTHING


def test_the_second_round_leaves_out_current_failed_and_absent_targets():
    current = replace(DISK, id="2", is_current=True)
    failed = replace(DISK, id="3", failure="It is full.")
    absent = replace(DISK, id="4")
    assert plan_second_round([DISK, current, failed, absent], reached={"1", "2", "3"}) == [DISK]
