"""Which nodes take blocks, by what they say of their space, and which are asked for them first."""

from __future__ import annotations

from unittest.mock import Mock

import pytest

from capsa.core.ids import NodeId
from capsa.core.members.statements import NodeRecord
from capsa.core.peers.disk_states import DiskState
from capsa.node.blocks.placement import Placement

BEN = NodeId(b"b" * 32)


@pytest.mark.parametrize(
    ("capacity", "free", "full", "takes", "spacious"),
    [
        (1000, 1000, False, True, True),
        (1000, 201, False, True, True),
        (1000, 200, False, True, False),
        (1000, 900, True, False, False),
        (0, 0, False, False, False),
    ],
)
def test_only_a_node_that_would_keep_them_gets_more_copies_than_wanted(
    capacity: int, free: int, full: bool, takes: bool, spacious: bool
) -> None:
    record = NodeRecord(bytes(32), (), capacity, free, "", full, 1, "ben")
    members, links = Mock(record={BEN: record}.get), Mock(reachable=lambda: {BEN})
    placement = Placement(members, links, Mock())
    assert placement.takers() == ({BEN} if takes else set())
    assert placement.spacious() == ({BEN} if spacious else set())


def test_a_node_with_a_bad_disk_is_asked_for_a_block_last() -> None:
    order = [Mock(node=name) for name in ("hung", "distrusted", "good")]
    members = Mock(orders=lambda: Mock(of=lambda block: order))
    links = Mock(reachable=lambda: {one.node for one in order}, distrusted=lambda node: node == "distrusted")
    placement = Placement(members, links, Mock(states={"hung": DiskState.HUNG}))
    assert placement.readers(bytes(32)) == ["good", "distrusted", "hung"]


@pytest.mark.parametrize(
    ("copies", "expected"), [(0, {"a": [1], "b": [2], "d": [3]}), (1, {"a": [1, 2], "d": [3]}), (3, {"a": [1, 2, 3]})]
)
def test_a_run_is_requested_from_few_nodes_that_are_likely_to_have_it(copies: int, expected: dict) -> None:
    orders = {1: "abcd", 2: "bacd", 3: "dcba"}
    members = Mock(orders=lambda: Mock(of=lambda block: [Mock(node=name) for name in orders[block]]))
    links = Mock(reachable=lambda: set("abcd"), distrusted=lambda node: False)
    assert Placement(members, links, Mock(states={})).group_readers(orders, copies) == expected
