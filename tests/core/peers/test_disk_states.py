"""Which disks count as slow or hung, and which nodes are passed over."""

from __future__ import annotations

import pytest

from capsa.core.peers.disk_states import DiskState, find_passed_over, judge_busy_disk

STATES = {"s": DiskState.SLOW, "h": DiskState.HUNG}


@pytest.mark.parametrize(
    ("finished_jobs", "was_slow", "state"),
    [
        (0, False, DiskState.HUNG),
        (0, True, DiskState.HUNG),
        (6, False, DiskState.SLOW),
        (7, False, DiskState.WORKING),
        (7, True, DiskState.SLOW),
    ],
)
def test_a_busy_disk_is_judged_by_its_progress(finished_jobs, was_slow, state):
    assert judge_busy_disk(finished_jobs=finished_jobs, seconds=5, slow_seconds=1, was_slow=was_slow) is state


@pytest.mark.parametrize(
    ("takers", "for_write", "in_background"),
    [("wsh", "sh", "h"), ("sh", "h", "h"), ("h", "", ""), ("", "", "")],
)
def test_a_node_is_passed_over_only_while_a_better_one_takes_blocks(takers, for_write, in_background):
    assert find_passed_over(STATES, set(takers), is_for_write=True) == set(for_write)
    assert find_passed_over(STATES, set(takers), is_for_write=False) == set(in_background)
