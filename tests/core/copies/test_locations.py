"""What a target is worth for a claim."""

from __future__ import annotations

import pytest

from capsa.core.copies.grades import Grade, Replication, TargetShare
from capsa.core.copies.locations import ClaimSpan, ShareCount, TargetRule, find_counting_targets, grade_with_targets

SOLE = TargetRule(("usb", "folder"), frozenset({"usb"}), replace_members=True)
BESIDE_MEMBERS = TargetRule(("usb", "folder"), frozenset({"usb"}))
ONLY_HERE = Replication(Grade.ALONE, remote=0, goal=1)


@pytest.mark.parametrize(
    ("gaps", "counting"),
    [
        ({b"a": {"usb": 0, "folder": 0}, b"b": {"usb": 0, "folder": 0}}, ("usb", "folder")),
        ({b"a": {"usb": 0, "folder": 0}, b"b": {"usb": 0}}, ("usb",)),
        ({b"a": {"usb": 0b1001}, b"b": {"usb": 0b10}}, ("usb",)),
        ({b"a": {"usb": 0b0100}, b"b": {"usb": 0}}, ()),
        ({b"a": {"usb": 0}, b"b": {"folder": 0}}, ()),
        ({b"a": {"removed": 0}, b"b": {"removed": 0}}, ()),
    ],
    ids=["both", "one part unlisted", "gaps of other claims", "own gap", "split", "unusable"],
)
def test_a_target_counts_if_it_lists_all_parts_of_a_claim_without_gaps(gaps, counting):
    spans = [ClaimSpan(b"claim", b"a", first=1, blocks=2), ClaimSpan(b"claim", b"b", first=0, blocks=1)]
    assert find_counting_targets(spans, gaps, SOLE) == {b"claim": counting}


@pytest.mark.parametrize(
    ("at_nodes", "targets", "rule", "grade", "has_enough_places"),
    [
        (ONLY_HERE, ("usb",), SOLE, Grade.SAFE, True),
        (ONLY_HERE, (), SOLE, Grade.ALONE, False),
        (ONLY_HERE, ("folder",), SOLE, Grade.ALONE, False),
        (Replication(Grade.UNCOPIED), ("folder",), SOLE, Grade.UNCOPIED, True),
        (Replication(Grade.UNCOPIED), (), SOLE, Grade.UNCOPIED, False),
        (ONLY_HERE, ("usb",), BESIDE_MEMBERS, Grade.ALONE, False),
        (Replication(Grade.SAFE, remote=1, goal=1), (), BESIDE_MEMBERS, Grade.SAFE, True),
        (Replication(Grade.LOST, goal=1), ("usb",), SOLE, Grade.UNKNOWN, False),
        (Replication(Grade.LOST, goal=1), ("folder",), BESIDE_MEMBERS, Grade.UNKNOWN, False),
        (Replication(Grade.LOST, claimed=False, released=True), ("usb",), SOLE, Grade.LOST, False),
    ],
)
def test_grades_with_targets(at_nodes, targets, rule, grade, has_enough_places):
    graded = grade_with_targets(at_nodes, targets, rule)
    assert (graded.grade, graded.has_enough_places) == (grade, has_enough_places)


def test_the_release_check_neither_relies_on_a_target_nor_waits_for_one():
    on_disk, not_yet = grade_with_targets(ONLY_HERE, ("usb",), SOLE), grade_with_targets(ONLY_HERE, (), SOLE)
    only_on_disk = grade_with_targets(Replication(Grade.LOST, goal=1), ("usb",), SOLE)
    assert not_yet.can_replace(on_disk)
    assert not on_disk.can_replace(Replication(Grade.SAFE, remote=1, goal=1))
    assert not only_on_disk.can_replace(not_yet)


def test_the_share_of_each_target():
    shares = ShareCount()
    for targets, is_file in [(("nas", "usb"), True), (("usb",), True), (("nas",), False)]:
        shares.add(Replication(Grade.SAFE, targets=targets), is_file=is_file)
    assert shares.result(is_whole=True) == (TargetShare("nas", 1, has_rest=True), TargetShare("usb", 2, has_rest=False))
    assert not any(share.has_rest for share in shares.result(is_whole=False))
