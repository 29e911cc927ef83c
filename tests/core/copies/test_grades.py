"""How well a claim is kept, by tables; and what the node stores of it."""

from __future__ import annotations

import pytest

from capsa.core.copies.grades import CountFingerprint, FileCount, Grade, StoredCount, grade_other, grade_own
from capsa.core.copies.holder_status import ClaimRange, HolderStatus
from capsa.core.copies.redundancy import CopyStatus
from capsa.core.encoding import decode, encode
from capsa.errors import FormatError

SAFE, ASLEEP, SHORT, ALONE, UNCOPIED, UNKNOWN, LOST = Grade
STATUSES = {
    "ben": HolderStatus.PRESENT,
    "cleo": HolderStatus.PRESENT,
    "dora": HolderStatus.OFFLINE,
    "eve": HolderStatus.LOST,
    "laptop": HolderStatus.OFFLINE,
}
ALL = 0b1100


@pytest.mark.parametrize(
    ("status", "at_home", "whole", "grade"),
    [
        ((3, 3, 1), True, True, SAFE),
        ((3, 3, 2), True, True, ASLEEP),
        ((2, 3, 0), True, True, SHORT),
        ((1, 3, 0), True, True, ALONE),
        ((1, 1, 0), True, True, UNCOPIED),
        ((3, 3, 0), True, False, SHORT),
        ((1, 3, 0), True, False, LOST),
        ((1, 1, 0), False, False, SAFE),
        ((1, 3, 0), False, True, SHORT),
        ((0, 3, 0), False, True, LOST),
    ],
)
def test_a_claim_with_receipts(status, at_home, whole, grade):
    assert grade_own(CopyStatus(*status, at_home=at_home), whole=whole) is grade


@pytest.mark.parametrize(
    ("copies", "held", "grade"),
    [
        (2, {"ben": ALL, "dora": ALL}, SAFE),
        (1, {"ben": 0b0100, "cleo": 0b1000}, SAFE),
        (2, {"ben": ALL, "me": ALL}, SAFE),
        (1, {"dora": ALL}, ASLEEP),
        (1, {"me": ALL, "laptop": ALL}, ASLEEP),
        (2, {"ben": ALL, "laptop": ALL, "eve": ALL}, SHORT),
        (2, {"ben": 0b0100, "laptop": ALL}, ALONE),
        (1, {"me": ALL}, ALONE),
        (0, {"laptop": ALL}, UNCOPIED),
        (1, {"ben": 0b0111, "eve": ALL}, UNKNOWN),
        (1, {}, UNKNOWN),
    ],
)
def test_a_claim_of_another_computer(copies, held, grade):
    assert grade_other(ClaimRange(b"claim", 2, 2, copies), held, STATUSES, home="laptop", me="me") is grade


def test_the_stored_count_is_frozen():
    kept = StoredCount(FileCount((1, 2, 3, 4, 5, 6, 7), SHORT, CountFingerprint(b"h", b"f", b"k"), 9), (b"\x01" * 32,))
    frozen = "92959701020304050607 02 93c40168c40166c4016b 09 c2 91c420" + "01" * 32
    assert decode(StoredCount, bytes.fromhex(frozen), size_max=1000, grown=True) == kept  # as capsa 0.3.0 wrote it
    frozen = "92969701020304050607 02 94c40168c40166c4016bc400 09 c2 90 91c420" + "01" * 32
    assert decode(StoredCount, bytes.fromhex(frozen), size_max=1000, grown=True) == kept  # before `lost_pages`
    frozen = "92979701020304050607 02 94c40168c40166c4016bc400 09 c2 90 90 91c420" + "01" * 32
    assert decode(StoredCount, bytes.fromhex(frozen), size_max=1000, grown=True) == kept  # before `unclaimed`
    frozen = "93989701020304050607 02 94c40168c40166c4016bc400 09 c2 90 90 90 91c420" + "01" * 32 + "00"
    assert decode(StoredCount, bytes.fromhex(frozen), size_max=1000, grown=True) == kept  # before `lost_catalogs`
    frozen = "94999701020304050607 02 94c40168c40166c4016bc400 09 c2 90 90 90 90 91c420" + "01" * 32 + "00 90"
    assert decode(StoredCount, bytes.fromhex(frozen), size_max=1000, grown=True) == kept  # before the last field
    frozen = "95999701020304050607 02 94c40168c40166c4016bc400 09 c2 90 90 90 90 91c420" + "01" * 32 + "00 90 c2"
    assert decode(StoredCount, bytes.fromhex(frozen), size_max=1000, grown=True) == kept  # as capsa 0.4.0 wrote it
    frozen = "959a9701020304050607 02 94c40168c40166c4016bc400 09 c2 90 90 90 90 90 91c420" + "01" * 32 + "00 90 c2"
    assert decode(StoredCount, bytes.fromhex(frozen), size_max=1000, grown=True) == kept  # before `conflicts`
    frozen = "959b9701020304050607 02 94c40168c40166c4016bc400 09 c2 90 90 90 90 90 00 91c420" + "01" * 32 + "00 90 c2"
    assert encode(kept) == bytes.fromhex(frozen)
    for wrong in (frozen.replace("9701", "96"), frozen.replace(" 02 ", " 07 "), frozen[:-2]):
        with pytest.raises(FormatError):
            decode(StoredCount, bytes.fromhex(wrong), size_max=1000)


def test_the_one_wanted_copy_of_a_backup_without_local_copy_waits_for_nothing():
    claim, statuses = ClaimRange(b"", 2, 2, 1), {"laptop": HolderStatus.PRESENT}
    assert grade_other(claim, {"me": ALL}, statuses, home="laptop", me="me") is UNCOPIED


def test_all_computers_agree_that_a_lost_computers_file_is_on_only_one_of_them():
    claim, statuses = ClaimRange(b"", 2, 2, 1), {"n1": HolderStatus.LOST, "n2": HolderStatus.PRESENT}
    for me in ("n2", "n3"):
        computers = {"n1", "n2", "n3"} - {me}
        assert grade_other(claim, {"n2": ALL}, statuses, home="n1", me=me, computers=computers) is ALONE
