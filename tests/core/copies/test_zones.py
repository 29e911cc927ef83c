"""In how many zones copies must be, and where the copies of a full host may go."""

from __future__ import annotations

import pytest

from capsa.core.copies.overflow import find_emptier, plan_replacement
from capsa.core.copies.placement import Candidate, NodeRankings, picks
from capsa.core.copies.plan import Need, plan
from capsa.core.copies.redundancy import Redundancy
from capsa.core.copies.zones import ZoneRule

HOME = Candidate(b"e0", b"ann", "e", 1)


def nodes(names):
    """Nodes such as `e1` or `w2:bob`, whose first letter is their zone."""
    split = (name.partition(":") for name in names.split())
    return [Candidate(node.encode(), (owner or "ann").encode(), node[0], 1) for node, _, owner in split]


def rule_of(names):
    return ZoneRule.for_home(HOME, [HOME, *nodes(names)])


@pytest.mark.parametrize(
    ("others", "copies", "goal"),
    [
        ("e1 e2", 2, 1),
        ("e1 w1", 0, 1),
        ("e1 w1", 1, 2),
        ("e1 w1 w2", 2, 2),
        ("e1 w1 n1", 1, 2),
        ("e1 w1 n1", 2, 3),
        ("e1:bob w1", 1, 1),
        ("e1:bob e2 w1", 2, 2),
    ],
)
def test_the_goal_is_what_placement_gives_every_block(others, copies, goal):
    rule, rankings = rule_of(others), NodeRankings(nodes(others))
    chosen = (
        picks(rankings.of_group(group), copies=copies, home=HOME.node, home_owner=HOME.owner, home_zone=HOME.zone)
        for group in range(30)
    )
    assert rule.goal(Redundancy(copies)) == goal == min(len(rule.zones(one, Redundancy(copies))) for one in chosen)


def test_a_node_that_stores_nothing_adds_no_zone():
    assert ZoneRule.for_home(HOME, [Candidate(b"w1", b"ann", "w", 0)]).has_one_zone


def test_only_blocks_with_all_their_copies_are_in_too_few_zones():
    held = {b"e1": 0b0011, b"w1": 0b0110, b"lost": 0b1001}
    assert rule_of("e1 w1").in_too_few_zones(held, Redundancy(1)) == 0b0001


def test_an_offloaded_block_has_no_copy_in_its_writers_zone():
    held = {b"w1": 0b11, b"w2": 0b01, b"e1": 0b10}
    assert rule_of("e1 w1 w2").in_too_few_zones(held, Redundancy(1, at_home=False)) == 0b01


@pytest.mark.parametrize(("takers", "receivers"), [("e2 w1 w2", "w1"), ("e2", "")])
def test_a_missing_zone_gets_one_copy_and_no_other_zone_gets_any(takers, receivers):
    able = takers.encode().split()
    need = rule_of("e1 e2 w1 w2").widen(Need(1, {b"e1"}, [b"e1", *able]), Redundancy(1), 2, able)
    assert list(plan({0: need}, able, hand_off=True)) == receivers.encode().split()


@pytest.mark.parametrize(
    ("at_home", "leaving", "holders", "receivers", "sent"),
    [
        (True, "e", "w1 w2", "", ""),
        (True, "e", "w1", "e2 w2", "e2"),
        (True, "e", "w1", "w1", None),
        (False, "e", "e1 w1", "e2", "e2"),
        (False, "e", "w1", "e2", None),
        (True, "w", "e1", "e2 w2", "w2"),
        (True, "w", "e1", "e2", None),
        (True, "w", "e1 e2", "", None),
        (True, "w", "e1 e2", "w2", "w2"),
        (False, "e", "w1 w2", "w3", None),
        (True, "e", "e1", "e2", "e2"),
    ],
)
def test_a_copy_leaves_a_full_host_only_if_the_block_keeps_its_copies_and_zones(
    at_home, leaving, holders, receivers, sent
):
    able, rule = receivers.encode().split(), rule_of("e1 e2 w1 w2 w3")
    need = plan_replacement(Redundancy(2, at_home), {*holders.encode().split()}, able, rule, leaving_zone=leaving)
    assert (None if need is None else b" ".join(plan({0: need}, able)).decode()) == sent


@pytest.mark.parametrize(("size", "emptier"), [(1, {b"b", b"c"}), (50, {b"c"}), (100, set())])
def test_data_moves_only_where_it_evens_out_the_disks(size, emptier):
    assert find_emptier({b"a": 110, b"b": 150, b"c": 200}, free=100, size=size, gap=10) == emptier
