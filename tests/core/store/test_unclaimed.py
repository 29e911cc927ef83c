"""Whose release abandons blocks that were never claimed."""

from __future__ import annotations

import pytest

from capsa.core.store.segments import NO_CLAIM
from capsa.core.store.unclaimed import PUTS_MAX, UnclaimedPuts

pytestmark = pytest.mark.gate
ANN, BOB, CLAIM = b"a" * 32, b"b" * 32, b"c" * 16


@pytest.mark.parametrize(
    ("senders", "is_abandoned"), [([ANN, ANN], True), ([BOB], False), ([ANN, BOB], False), ([BOB, ANN], False)]
)
def test_only_the_release_of_the_only_sender_counts_whichever_comes_first(senders, is_abandoned):
    late, early = UnclaimedPuts(), UnclaimedPuts()
    assert early.note_released([CLAIM], ANN) == []
    for sender in senders:
        late.note_put(CLAIM, sender)
        early.note_put(CLAIM, sender)
    assert late.note_released([CLAIM], ANN) == [CLAIM] * is_abandoned
    assert early.is_abandoned(CLAIM) == is_abandoned


def test_claimed_puts_the_oldest_ones_and_blocks_without_a_claim_are_left_alone():
    puts, claims = UnclaimedPuts(), [number.to_bytes(16) for number in range(1, PUTS_MAX + 2)]
    for claim in (*claims, NO_CLAIM):
        puts.note_put(claim, ANN)
    puts.note_claimed(claims[1], ANN)
    puts.note_claimed(claims[2], BOB)
    assert puts.note_released([NO_CLAIM, *claims], ANN) == claims[2:]
