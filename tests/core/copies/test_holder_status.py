"""Which copies count, and what a claim comes to by them."""

from __future__ import annotations

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from capsa.core.copies.holder_status import (
    ClaimRange,
    HolderStatus,
    bits_of,
    count_copies,
    counting_holders,
    indexes_of,
    status_of_holder,
)
from capsa.core.copies.redundancy import CopyStatus, worst
from capsa.core.ids import ClaimId, NodeId

PRESENT, OFFLINE, AWAY, LOST = HolderStatus
A, B, C, D = (NodeId(bytes([letter]) * 32) for letter in b"abcd")
FIRST, SECOND = ClaimId(bytes(16)), ClaimId(b"2" * 16)


@pytest.mark.parametrize(
    ("member", "alive", "absent_s", "expected"),
    [
        (True, True, 0.0, PRESENT),
        (True, True, 1e9, PRESENT),
        (True, False, 0.0, OFFLINE),
        (True, False, 100.0, OFFLINE),
        (True, False, 100.1, LOST),
        (False, True, 0.0, LOST),
        (False, False, 0.0, LOST),
    ],
)
def test_a_holder_counts_until_it_is_away_for_too_long_or_no_member(
    member: bool, alive: bool, absent_s: float, expected: HolderStatus
) -> None:
    assert status_of_holder(member=member, alive=alive, absent_s=absent_s, repair_after_s=100.0) is expected


def test_a_claim_has_the_copies_of_its_worst_block_and_says_which_are_offline() -> None:
    claims = [ClaimRange(FIRST, 0, 2, 3), ClaimRange(SECOND, 2, 1, 1)]
    held = {A: 0b111, B: 0b011, C: 0b001}
    statuses = {A: PRESENT, B: OFFLINE, C: PRESENT}
    assert count_copies(claims, held, statuses) == {FIRST: CopyStatus(3, 4, 1), SECOND: CopyStatus(2, 2, 0)}
    assert count_copies(claims, held, {A: LOST, B: PRESENT}) == {FIRST: CopyStatus(2, 4), SECOND: CopyStatus(1, 2)}
    assert count_copies(claims, {}, statuses) == {FIRST: CopyStatus(1, 4), SECOND: CopyStatus(1, 2)}


@pytest.mark.parametrize(
    ("statuses", "copies"),
    [
        ({A: AWAY, B: PRESENT, C: PRESENT}, CopyStatus(4, 4, 1)),
        ({A: AWAY, B: AWAY, C: OFFLINE}, CopyStatus(4, 4, 3)),
        ({A: AWAY, B: LOST, C: PRESENT}, CopyStatus(3, 4, 1)),
        ({A: AWAY, B: AWAY, C: AWAY}, CopyStatus(1, 4)),
        ({A: AWAY, B: LOST, C: LOST}, CopyStatus(1, 4)),
    ],
    ids=["one", "two", "one lost", "all", "the last"],
)
def test_an_announced_absence_counts_only_while_another_copy_is_left(
    statuses: dict[NodeId, HolderStatus], copies: CopyStatus
) -> None:
    assert count_copies([ClaimRange(FIRST, 0, 2, 3)], {A: 0b11, B: 0b11, C: 0b11}, statuses) == {FIRST: copies}
    counting = counting_holders([A, B, C], statuses, at_home=True)
    assert len(counting) == copies.durable - 1


def test_of_an_offloaded_claim_one_more_node_has_the_homes_copy() -> None:
    claims = [ClaimRange(FIRST, 0, 2, 1, offloaded=True)]
    assert count_copies(claims, {A: 0b11, B: 0b11, C: 0b11}, {A: PRESENT, B: OFFLINE}) == {
        FIRST: CopyStatus(2, 2, 1, at_home=False)
    }
    assert count_copies(claims, {A: 0b11, B: 0b01}, {A: PRESENT, B: PRESENT}) == {
        FIRST: CopyStatus(1, 2, at_home=False)
    }
    assert count_copies(claims, {}, {}) == {FIRST: CopyStatus(0, 2, at_home=False)}


def test_of_several_the_one_that_lacks_most_is_the_worst_and_then_the_one_with_most_offline() -> None:
    assert worst([CopyStatus(2, 2), CopyStatus(3, 4), CopyStatus(4, 4)]) == CopyStatus(3, 4)
    assert worst([CopyStatus(4, 4), CopyStatus(4, 4, 2)]) == CopyStatus(4, 4, 2)


def test_of_equal_counts_the_one_that_includes_the_home_is_the_worst():
    assert worst([CopyStatus(1, 2, at_home=False), CopyStatus(1, 2)]).at_home


@pytest.mark.full
@settings(max_examples=200, derandomize=True)
@given(
    blocks=st.integers(1, 12),
    first=st.integers(0, 5),
    held=st.dictionaries(st.sampled_from([A, B, C, D]), st.integers(0, 2**17 - 1)),
    statuses=st.dictionaries(st.sampled_from([A, B, C, D]), st.sampled_from(HolderStatus)),
)
def test_copies_are_those_that_counting_block_by_block_finds(
    blocks: int, first: int, held: dict[NodeId, int], statuses: dict[NodeId, HolderStatus]
) -> None:
    def least(*counting: HolderStatus) -> int:
        indexes = range(first, first + blocks)
        return min(
            sum(index in indexes_of(bits) for node, bits in held.items() if statuses.get(node) in counting)
            for index in indexes
        )

    found = count_copies([ClaimRange(FIRST, first, blocks, 3)], held, statuses)[FIRST]
    left = least(PRESENT, OFFLINE)
    counting, present = min(3, least(PRESENT, OFFLINE, AWAY) if left else 0), min(3, least(PRESENT))
    assert found == CopyStatus(1 + counting, 4, counting - present)


@given(st.sets(st.integers(0, 1023)))
def test_indexes_are_bits_and_come_back(indexes: set[int]) -> None:
    assert indexes_of(bits_of(indexes)) == sorted(indexes)
