"""Lists of more nodes than fit into one message."""

from __future__ import annotations

from typing import Any

import msgspec
import pytest

from capsa.api.home.node_status import ask_peers
from capsa.core.control.status import PeerLine, Peers, PeersReply
from capsa.core.messages import BODY_SIZE_MAX
from capsa.node.members.node_lists import page_of


def line(number: int, addresses: int = 1) -> PeerLine:
    node = number.to_bytes(32, "big")
    return PeerLine(node, bytes(32), f"n{number:04}", "", "alive", ("x" * 1024,) * addresses, 0, 0, 0.0)


class Node:
    """Answers as a node does, within the bounds of messages; members may go between two pages."""

    def __init__(self, lines: list[PeerLine], gone: int = 0) -> None:
        self.lines = lines
        self.gone = gone
        self.asked = 0

    async def ask(self, message: Peers) -> Any:
        self.asked += 1
        body = msgspec.msgpack.encode(page_of(self.lines, message.after))
        assert len(body) <= BODY_SIZE_MAX
        told = msgspec.msgpack.decode(body, type=PeersReply)
        if self.gone:
            self.lines = [one for one in self.lines if one != told.nodes[-1]]
        return told


@pytest.mark.parametrize(("count", "addresses"), [(1, 1), (2500, 0), (200, 16)])
@pytest.mark.parametrize("gone", [0, 1])
async def test_all_nodes_are_listed_however_many_there_are(count: int, addresses: int, gone: int) -> None:
    here, others = line(5000, addresses), [line(number, addresses) for number in range(100, 99 + count)]
    node = Node([here, *others], gone)
    reply = await ask_peers(node)  # type: ignore[arg-type]
    assert [one.node for one in reply] == [one.node for one in (here, *others)]
    assert node.asked > 1 or count == 1
