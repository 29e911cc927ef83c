"""What `capsa.runtime` does itself."""

from __future__ import annotations

import pytest

from capsa.runtime import batches_of


@pytest.mark.parametrize(("total", "batches"), [(0, []), (1, [[0]]), (2, [[0, 1]]), (5, [[0, 1], [2, 3], [4]])])
async def test_items_come_in_batches(total, batches):
    async def numbers():
        for number in range(total):
            yield number

    assert [batch async for batch in batches_of(numbers(), 2)] == batches
