"""Splitting things into batches."""

from __future__ import annotations

import pytest

from capsa.core.batches import batched


@pytest.mark.parametrize(
    ("sizes", "count_max", "size_max", "batches"),
    [
        ([], 2, 10, []),
        ([5, 5, 1], 9, 10, [[5, 5], [1]]),
        ([1, 1, 1], 2, 10, [[1, 1], [1]]),
        ([1, 11, 1], 9, 10, [[1], [11], [1]]),
        ([0, 0, 0, 0], 2, 0, [[0, 0], [0, 0]]),
    ],
)
def test_batches_are_bounded_in_number_and_size(
    sizes: list[int], count_max: int, size_max: int, batches: list[list[int]]
) -> None:
    assert list(batched(sizes, count_max, size_max=size_max, size=int)) == batches


def test_without_sizes_the_number_alone_counts() -> None:
    assert list(batched("abcde", 2)) == [["a", "b"], ["c", "d"], ["e"]]
