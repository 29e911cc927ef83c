"""A set of hashes knows its members, and no others."""

from __future__ import annotations

import tracemalloc

from capsa.core.hash_set import HashSet


def test_members_are_found_and_others_are_not():
    found = HashSet()
    for number in range(50_000):
        found.add((f"file {number}", number % 2 == 0))
    assert all((f"file {number}", number % 2 == 0) in found for number in range(50_000))
    assert not any((f"file {number}", number % 2 == 1) in found for number in range(50_000))


def test_a_member_takes_few_bytes_and_a_repeat_none():
    found, count = HashSet(), 65_536
    tracemalloc.start()
    for number in range(count):
        found.add(str(number))
    before, _ = tracemalloc.get_traced_memory()
    for number in range(2 * count):
        found.add(str(number))
    after, _ = tracemalloc.get_traced_memory()
    tracemalloc.stop()
    assert after - before < 12 * count
