"""Nodes join, leave for a while and fill up: hardly more is sent than must be, and no copy is lost by it."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.big.large_files import check_pieces, write_pieces
from tests.big.members import Members, members, sent

pytestmark = [pytest.mark.big, pytest.mark.usefixtures("own_loopback")]
SIZE = 200 * 1024**2
COPIES = 2
SHARE_MAX = 0.65
"""Of the file on a fifth node: 2 of 4 holders have each block, and luck decides which."""
JOINING_MAX = 1.05
"""Bytes sent for each byte that a new node has to get: 1.01 were measured; the rest is what nodes say to each other."""
IDLE_MAX = 0.02
"""Bytes sent for each byte on the node that came back, or that frees space: 0.005 were measured, of proofs and news."""


def test_only_what_must_move_does(room: Path) -> None:
    with members(room / "homes", "") as network:
        network.make(["ann", "ben", "cat", "dan"], "--copies", str(COPIES))
        write_pieces(room / "film", "film", SIZE)
        assert network.ask("ann", "put", str(room / "film"))["copies"]["durable"] == COPIES + 1
        for change in (join, leave_for_a_while, fill_up):
            change(network)
            assert network.ask("ann", "verify")["missing"] == 0
        network.ask("ann", "get", "film", "-o", str(room / "out"))
        check_pieces(room / "out", "film", SIZE)


def join(network: Members) -> None:
    before = sent()
    network.join("eve", host="ann")
    network.wait("ann", "info film", lambda told: len(told["holders"]) == len(network.nodes))  # she has all of hers
    share = network.stored("eve")
    assert share < SHARE_MAX * SIZE
    assert sent() - before < JOINING_MAX * share


def leave_for_a_while(network: Members) -> None:
    before, held = sent(), network.stored()
    network.stop("cat")
    network.wait("ann", "status", lambda told: told["peers"]["gone"])
    network.start("cat")
    network.meet()
    assert network.stored() == held
    assert sent() - before < IDLE_MAX * network.stored("cat")


def fill_up(network: Members) -> None:
    before, held = sent(), {name: network.stored(name) for name in network.nodes}
    network.restart("ben", "--capacity", str(held["ben"] * 100 // 93))
    network.wait("ben", "status", lambda told: told["bytes"] < held["ben"])
    network.ask("ann", "wait")
    after = {name: network.stored(name) for name in network.nodes}
    assert after == held | {"ben": after["ben"]}
    assert sent() - before < IDLE_MAX * held["ben"]
