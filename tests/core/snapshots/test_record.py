"""What the removals of a snapshot's file say of it."""

from __future__ import annotations

import pytest

from capsa.core.catalog.branches import separate
from capsa.core.catalog.entries import Dot, RemovalEntry
from capsa.core.catalog.removals import tombstones_in
from capsa.core.snapshots.record import was_forgotten

MAKER, OTHER = b"m" * 32, b"o" * 32
BEGUN, WHOLE = Dot(MAKER, 1, 0), Dot(MAKER, 2, 0)


def removal(device, sequence, *dots):
    return RemovalEntry("file", Dot(device, sequence, 1), sequence, dots)


FINISHED, RECOUNTED = removal(MAKER, 2, BEGUN), removal(MAKER, 3, WHOLE)


@pytest.mark.parametrize(
    ("removals", "forgotten"),
    [
        ([], False),
        ([FINISHED, RECOUNTED], False),
        ([FINISHED, RECOUNTED, removal(OTHER, 9, WHOLE)], True),
        ([FINISHED, removal(OTHER, 2, BEGUN), removal(OTHER, 3, Dot(OTHER, 2, 0))], False),
    ],
    ids=["begun", "written anew", "forgotten meanwhile", "finished while another took it for abandoned"],
)
def test_only_the_removal_of_a_finished_snapshot_by_another_device_forgets_it(removals, forgotten):
    assert was_forgotten(MAKER, tombstones_in(removals), {MAKER, OTHER}) is forgotten


def test_joining_a_fork_forgets_nothing():
    ours, theirs = RemovalEntry("file", WHOLE, 2, (BEGUN,)), RemovalEntry("file", WHOLE, 3, (BEGUN,))
    made_up = separate([ours], [theirs])
    assert any(WHOLE in one.removes for one in made_up)
    assert not was_forgotten(MAKER, tombstones_in([ours, *made_up]), {MAKER, OTHER})
