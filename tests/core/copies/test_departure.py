"""Whether a node can leave its network without harm."""

from __future__ import annotations

import pytest

from capsa.core.copies.departure import LeaveReply, Readiness, judge_readiness


@pytest.mark.parametrize(
    ("told", "readiness"),
    [
        (LeaveReply(True, False, others=2), Readiness.READY),
        (LeaveReply(True, False, moving=1, stuck=1, alone=1, others=2), Readiness.MOVING),
        (LeaveReply(True, False, stuck=1, alone=1, others=2), Readiness.ALONE),
        (LeaveReply(True, False, stuck=1, others=2), Readiness.STUCK),
        (LeaveReply(True, False, moving=1), Readiness.NO_OTHERS),
    ],
)
def test_what_is_in_the_way_first_is_told(told: LeaveReply, readiness: Readiness) -> None:
    assert judge_readiness(told) is readiness
