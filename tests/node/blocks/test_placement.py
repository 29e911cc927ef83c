"""Which nodes take blocks, by what they say of their space."""

from __future__ import annotations

from unittest.mock import Mock

import pytest

from capsa.core.ids import NodeId
from capsa.core.members.statements import NodeRecord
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
    placement = Placement(members, links)
    assert placement.takers() == ({BEN} if takes else set())
    assert placement.spacious() == ({BEN} if spacious else set())
