"""Missing copies are said to be under way only if they are."""

from __future__ import annotations

import pytest

from capsa.core.copies.outlook import CopyOutlook


@pytest.mark.parametrize(
    ("outlook", "expected"),
    [
        (CopyOutlook(2, 2), "the node makes the missing copies"),
        (CopyOutlook(3, 1), "when more computers are online"),
        (CopyOutlook(1, 1), "need more computers: run 'capsa invite', or 'capsa copies 1'"),
        (CopyOutlook(1, 1, has_one_owner=True), "add one with 'capsa join --kit FILE', or run 'capsa copies 1'"),
        (CopyOutlook(0, 0, is_serving=False), "stored on this computer only: add a destination"),
        (CopyOutlook(0, 0, has_targets=True), "'capsa target sync'"),
        (CopyOutlook(2, 0, is_serving=False), "'capsa up' makes"),
        (CopyOutlook(2, 2, is_paused=True), "paused"),
        (CopyOutlook(2, 0, is_shut_out=True), "members refuse"),
    ],
)
def test_it_says_what_two_copies_wait_for(outlook, expected):
    assert expected in outlook.explain(2)
