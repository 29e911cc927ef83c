"""Sums over folders, and sizes of equal contents counted once."""

from __future__ import annotations

import random

import pytest

from capsa.core.search.usage import DistinctSize


def test_equal_contents_count_once() -> None:
    found = DistinctSize(4)
    for content in (b"a", b"b", b"a", b"c", b"d", b"b"):
        found.add(content * 8, 100)
    assert (found.size, found.exact) == (400, True)


@pytest.mark.parametrize("seed", range(3))
def test_of_very_many_a_sample_is_enough(seed: int) -> None:
    rng, found, wanted = random.Random(seed), DistinctSize(2_000), 0
    for _ in range(20_000):
        content, size = rng.randbytes(8), int(rng.paretovariate(1.1) * 1000)
        wanted += size
        found.add(content, size)
        found.add(content, size)
    assert not found.exact
    assert abs(found.size / wanted - 1) < 0.05
