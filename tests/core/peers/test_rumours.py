"""Signed rumours: frozen vectors, what proves nothing, and how often each is passed on."""

from __future__ import annotations

import json
from pathlib import Path
from typing import Any

import pytest

from capsa.core.ids import NetworkId, NodeId
from capsa.core.keys import DeviceKey
from capsa.core.peers.rumours import (
    Rumour,
    RumourQueue,
    is_genuine,
    is_proven_alive,
    prove_alive,
    retransmit_limit,
    sign_rumour,
)

VECTORS: dict[str, Any] = json.loads((Path(__file__).parents[2] / "vectors" / "rumours.json").read_text())
KEY = DeviceKey(bytes.fromhex(VECTORS["device_seed"]))
NETWORK = NetworkId(bytes.fromhex(VECTORS["network"]))
NONCE = bytes.fromhex(VECTORS["there"]["nonce"])
ABOUT = NodeId(bytes.fromhex(VECTORS["rumour"]["node"]))
INCARNATION: int = VECTORS["rumour"]["incarnation"]


def test_vectors() -> None:
    rumour = sign_rumour(KEY, NETWORK, Rumour(ABOUT, INCARNATION, KEY.node))
    assert rumour.signature.hex() == VECTORS["rumour"]["signature"]
    assert is_genuine(NETWORK, rumour)
    assert prove_alive(KEY, NETWORK, NONCE).hex() == VECTORS["there"]["proof"]
    assert is_proven_alive(KEY.node, NETWORK, NONCE, bytes.fromhex(VECTORS["there"]["proof"]))


@pytest.mark.parametrize("case", VECTORS["must_fail"], ids=lambda case: case["name"])
def test_what_nobody_said(case: dict[str, Any]) -> None:
    fields = {"node": ABOUT.hex(), "incarnation": INCARNATION, "by": KEY.node.hex(), **VECTORS["rumour"], **case}
    said = Rumour(*(bytes.fromhex(fields["node"]), fields["incarnation"], bytes.fromhex(fields["by"])))
    signature = bytes.fromhex(fields["signature"])
    assert not is_genuine(NETWORK, Rumour(said.node, said.incarnation, said.by, signature))
    assert not is_proven_alive(KEY.node, NETWORK, NONCE, signature)


def test_each_rumour_is_passed_on_as_often_and_the_newest_first() -> None:
    queue = RumourQueue()
    first, second = (Rumour(bytes([number]) * 32, 1, KEY.node) for number in (1, 2))
    queue.add(first)
    assert queue.take(1, 100) == [first]
    queue.add(second)
    assert queue.take(1, 100) == [second]
    told = [rumour for _ in range(100) for rumour in queue.take(5, 100)]
    assert told.count(first) == told.count(second) == retransmit_limit(100) - 1
    assert len(queue) == 0


def test_a_nodes_own_word_ends_what_others_said_of_it() -> None:
    queue = RumourQueue()
    queue.add(Rumour(ABOUT, 1, KEY.node))
    word = Rumour(ABOUT, 2, ABOUT)
    queue.add(word)
    assert queue.take(5, 100) == [word]
