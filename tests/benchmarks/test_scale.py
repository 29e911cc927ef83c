"""Whole networks of pure machines: all learn of a new member, a death and what was said behind a cut."""

from __future__ import annotations

import pytest

from benchmarks.scale.measuring import cut, lose_probes, usual

SIZES = [40, pytest.param(200, marks=pytest.mark.full)]


@pytest.mark.gate
@pytest.mark.parametrize("nodes", SIZES)
def test_all_learn_of_a_new_member_and_of_a_death(nodes: int) -> None:
    row = usual(nodes)
    assert row.joined[1] < 10
    assert row.died[1] < 60
    assert row.bytes < 1000


@pytest.mark.gate
@pytest.mark.parametrize("nodes", SIZES)
def test_no_node_counts_as_gone_because_probes_get_lost(nodes: int) -> None:
    suspected, gone = lose_probes(nodes)
    assert suspected > 0
    assert gone == 0


@pytest.mark.gate
@pytest.mark.parametrize("nodes", SIZES)
def test_after_a_partition_all_know_and_see_each_other(nodes: int) -> None:
    known, alive = cut(nodes)
    assert known < 30
    assert alive < 120
