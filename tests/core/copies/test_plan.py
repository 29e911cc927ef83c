"""What a part still lacks, who is sent it, and how many copies there are."""

from __future__ import annotations

import pytest
from hypothesis import given
from hypothesis import strategies as st

from capsa.core.claims import ClaimItem, ClaimPart, make_part
from capsa.core.copies.plan import Need, holders_first, missing_size, plan
from capsa.core.copies.redundancy import Redundancy
from capsa.core.ids import BlockId, ClaimId, NetworkId, NodeId
from capsa.core.keys import Ed25519Key

A, B, C, D, E = NODES = tuple(NodeId(name.encode() * 32) for name in "abcde")
FIRST, SECOND = ClaimId(b"1" * 16), ClaimId(b"2" * 16)


def nodes(names: str) -> set[NodeId]:
    return {NodeId(name.encode() * 32) for name in names}


def part(*copies: int) -> ClaimPart:
    """A claim of one block for each number of copies wanted."""
    items = [
        ClaimItem(ClaimId(index.to_bytes(16, "big")), wanted, 0, (BlockId(index.to_bytes(32, "big")),), (9,))
        for index, wanted in enumerate(copies)
    ]
    return make_part(Ed25519Key(bytes(32)), NetworkId(bytes(32)), NodeId(bytes(32)), 0, items)


@pytest.mark.parametrize(
    ("why", "copies", "holders", "reachable", "expected"),
    [
        ("a new block goes to all picks", 3, "", "abcde", "abc"),
        ("holders are sent nothing", 3, "b", "abcde", "ac"),
        ("nothing is left to do", 3, "abc", "abcde", ""),
        ("the next stands in", 3, "", "bcde", "bcd"),
        ("two stand in, in order", 3, "", "cde", "cde"),
        ("one is enough for each", 2, "", "acde", "ac"),
        ("whoever stands in counts", 3, "d", "bcde", "bc"),
        ("it hands off when the pick is back", 3, "bcd", "abcde", "a"),
        ("an unreachable pick that holds it needs no stand-in", 3, "a", "bcde", "bc"),
        ("an unreachable stand-in counts too", 3, "e", "bcd", "bc"),
        ("nobody is there", 3, "", "", ""),
        ("fewer than asked", 3, "", "d", "d"),
        ("no copies wanted", 0, "", "abcde", ""),
        ("more copies than nodes", 9, "", "abcde", "abcde"),
    ],
)
def test_who_is_sent_a_block(why: str, copies: int, holders: str, reachable: str, expected: str) -> None:
    planned = plan({0: Need(copies, nodes(holders), NODES)}, nodes(reachable), hand_off=True)
    assert list(planned.items()) == [(node, [0]) for node in sorted(nodes(expected))], why


@pytest.mark.parametrize(
    ("holders", "takers", "expected"),
    [("", "abcde", "abc"), ("bcd", "abcde", ""), ("de", "abcde", "a"), ("abcde", "abcde", ""), ("a", "ae", "e")],
)
def test_without_a_hand_off_only_missing_copies_are_sent(holders: str, takers: str, expected: str) -> None:
    assert plan({0: Need(3, nodes(holders), NODES)}, nodes(takers)) == {node: [0] for node in nodes(expected)}


@pytest.mark.parametrize(
    ("holders", "takers", "blocks"), [((), 4, 5), ((0b11,), 4, 3), ((0b11, 0b01), 4, 2), ((), 1, 2)]
)
def test_what_is_to_be_sent_is_what_holders_lack(holders: tuple[int, ...], takers: int, blocks: int) -> None:
    some = part(3, 2, 9)
    claims = {item.claim for item in some.items[:2]}
    assert missing_size(some, claims, holders, takers=takers) == blocks * 9


def test_an_offloaded_block_gets_one_copy_more() -> None:
    needs = {index: Need(Redundancy(1, at_home).elsewhere, (), NODES) for index, at_home in enumerate((True, False))}
    assert plan(needs, NODES, hand_off=True) == {A: [0, 1], B: [1]}


def test_a_node_that_has_a_block_is_asked_before_others_would_be_sent_it() -> None:
    assert holders_first(NODES, {E, C}) == [C, E, A, B, D]


def test_pushes_are_gathered_by_node() -> None:
    needs = {0: Need(2, {A}, (A, B, C)), 1: Need(1, (), (B, C, A)), 2: Need(2, {C}, (C, A, B))}
    assert list(plan(needs, NODES, hand_off=True).items()) == [(B, [0, 1]), (A, [2])]


@given(st.integers(0, 5), st.sets(st.sampled_from(NODES)), st.sets(st.sampled_from(NODES)), st.permutations(NODES))
def test_a_carried_out_plan_leaves_nothing_that_could_be_done(
    copies: int, holders: set[NodeId], reachable: set[NodeId], preferred: list[NodeId]
) -> None:
    sent_to = set(plan({0: Need(copies, holders, preferred)}, reachable, hand_off=True))
    assert sent_to <= reachable - holders
    after = holders | sent_to
    assert len(after) >= min(copies, len(holders | reachable))
    assert {node for node in preferred[:copies] if node in reachable} <= after
    assert plan({0: Need(copies, after, preferred)}, reachable, hand_off=True) == {}
