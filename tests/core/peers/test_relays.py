"""Addresses of relayed nodes, and which members are asked to pass on a connection."""

from __future__ import annotations

from collections import Counter

import pytest

from capsa.core.ids import NodeId
from capsa.core.peers.relays import RELAYS_TRIED, RelayAddress, choose_relays, is_relayed, parse_relay_address
from capsa.errors import UsageError

A, B, *RELAYS = (NodeId(bytes([number]) * 32) for number in range(12))


def test_an_address_is_read_as_it_was_written() -> None:
    address = RelayAddress(A, B)
    assert parse_relay_address(str(address)) == address
    assert is_relayed(str(address)) and not is_relayed("tcp://relay:1")


@pytest.mark.parametrize(
    "address",
    [
        "",
        "relay://",
        f"relay://{A.hex()}",
        f"relay://{A.hex()}/{B.hex()[2:]}",
        f"relay://{A.hex()}/{B.hex()}/",
        "tcp://a:1",
    ],
)
def test_malformed_addresses(address: str) -> None:
    with pytest.raises(UsageError):
        parse_relay_address(address)


def test_both_ends_ask_the_same_few_members() -> None:
    asked = [address.relay for address in choose_relays(A, B, RELAYS, {})]
    assert asked == [address.relay for address in choose_relays(B, A, RELAYS[::-1], {})]
    assert len(set(asked)) == RELAYS_TRIED


def test_an_end_is_no_relay() -> None:
    assert choose_relays(A, B, [A, B], {}) == []


def test_many_pairs_share_the_relays() -> None:
    nodes = [NodeId(bytes([100 + number]) * 32) for number in range(30)]
    first = Counter(choose_relays(one, other, RELAYS, {})[0].relay for one in nodes for other in nodes if one < other)
    assert set(first) == set(RELAYS) and max(first.values()) < 2 * 435 / len(RELAYS)


def test_all_relays_get_their_turn() -> None:
    """The one that failed longest ago first; another node's failures do not count."""
    failed_at = {RelayAddress(relay, A): 1e9 for relay in RELAYS[:5]}
    asked: list[NodeId] = []
    for now in range(4):
        for address in choose_relays(A, B, RELAYS, failed_at):
            asked.append(address.relay)
            failed_at[address] = float(now)
    assert set(asked[: len(RELAYS)]) == set(RELAYS)
    assert asked[len(RELAYS) :] == asked[: len(asked) - len(RELAYS)]
