"""Fingerprints: which may be gone by later, and which may hide a change."""

from __future__ import annotations

import pytest

from capsa.client.scan.sources import RACY_NS, Fingerprint

SECOND = 10**9
OPENED_NS = 1_700_000_000 * SECOND


@pytest.mark.parametrize(
    ("mtime_ns", "ctime_ns", "racy"),
    [
        (OPENED_NS, OPENED_NS, True),
        (OPENED_NS - RACY_NS, OPENED_NS - RACY_NS, True),  # mapped memory may be written on, and no time tells
        (OPENED_NS - RACY_NS - 1, OPENED_NS - RACY_NS - 1, False),
        (7, OPENED_NS, True),  # changed just now, and dated back
        (OPENED_NS + SECOND, OPENED_NS + SECOND, True),  # written while it waited to be opened
        (99 * OPENED_NS, 7, True),  # or the file system's clock is ahead of ours
    ],
)
def test_a_file_that_was_just_written_may_change_unseen(mtime_ns: int, ctime_ns: int, racy: bool) -> None:
    assert Fingerprint(1, mtime_ns, 7, 1, ctime_ns).is_racy(OPENED_NS) is racy


@pytest.mark.parametrize(
    ("mtime_ns", "ctime_ns", "stored_ns", "same"),
    [
        (SECOND + 7, 1, SECOND + 7, True),
        (SECOND + 7, 1, SECOND + 8, False),
        (2 * SECOND, 8 * SECOND, 3 * SECOND + 999, True),  # the same file on a stick that has even seconds only
        (2 * SECOND, 8 * SECOND, 4 * SECOND, False),
        (2 * SECOND, 8 * SECOND + 1, 3 * SECOND, False),  # somebody set a whole second
    ],
)
def test_times_are_compared_as_exactly_as_the_file_system_has_them(
    mtime_ns: int, ctime_ns: int, stored_ns: int, same: bool
) -> None:
    assert Fingerprint(1, mtime_ns, 7, 1, ctime_ns).has_mtime(stored_ns) is same
