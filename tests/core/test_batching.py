"""How many blocks travel together, by the recent speed."""

from __future__ import annotations

import pytest

from capsa.core.batches import BATCH_MAX, MEASURED_SECONDS, batch_size_for_rate
from capsa.core.encryption import sealed_size
from capsa.core.files.pages import DEFAULT_SHAPE
from capsa.core.messages import PAYLOAD_SIZE_MAX
from capsa.core.meters import RecentRate

BLOCK = sealed_size(DEFAULT_SHAPE.chunk_size)


@pytest.mark.parametrize(("mbit", "batch"), [(1, 1), (100, 1), (150, 2), (250, 3), (10_000, 3)])
def test_faster_lines_carry_more_blocks_together_until_they_pause(mbit: int, batch: int) -> None:
    rate, now = RecentRate(MEASURED_SECONDS), 0.0
    assert batch_size_for_rate(rate.at(now)) == 1
    for _ in range(200):
        now += BLOCK * 8 / (mbit * 1e6)
        rate.note(BLOCK, now)
    assert batch_size_for_rate(rate.at(now)) == batch
    assert batch_size_for_rate(rate.at(now + 5)) == 1


def test_the_largest_batch_fills_a_message_of_the_first_release() -> None:
    assert PAYLOAD_SIZE_MAX // BLOCK == BATCH_MAX
