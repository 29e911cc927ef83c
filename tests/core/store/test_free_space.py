"""The room of a cluster, and when a bin is filling a disk."""

from __future__ import annotations

import pytest

from capsa.core.store.free_space import is_bin_filling_disk, room_for_files

GB = 10**9


@pytest.mark.parametrize(
    ("rooms", "copies", "room"),
    [
        ([7], 1, 7),
        ([10, 20, 30], 1, 60),
        ([10, 20, 30], 3, 10),
        ([10, 10, 10], 2, 15),
        ([10, 10, 1000], 2, 20),
        ([0, 10, 1000, 1000], 3, 10),
        ([0, 1000, 1000], 3, 0),
    ],
)
def test_no_host_takes_more_than_one_copy_of_everything(rooms, copies, room):
    assert room_for_files(rooms, copies) == room


@pytest.mark.parametrize(
    ("binned", "free", "is_filling"),
    [(60, 40, False), (25, 29, True), (20, 29, False), (2, 6, True), (0.5, 5, False), (0, 0, False)],
)
def test_a_bin_is_reported_when_the_disk_gets_full_and_emptying_it_would_help(binned, free, is_filling):
    assert is_bin_filling_disk(int(binned * GB), free=free * GB, disk_size=100 * GB) is is_filling
