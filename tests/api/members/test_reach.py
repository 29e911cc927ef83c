"""From where the addresses in an invite can be reached. No address is dialled."""

from __future__ import annotations

import pytest

from capsa.api.members.reach import widest_reach
from capsa.core.peers.relays import SCHEME


@pytest.mark.parametrize(
    ("hosts", "reach"),
    [
        ("", "nowhere"),
        ("[broken", "nowhere"),
        ("127.0.0.1 [::1] localhost ann.localhost", "computer"),
        ("127.0.0.1 192.168.1.2", "local"),
        ("10.0.0.2 172.17.0.1 100.64.0.7 [fd00::2] [fe80::2] ann.local. nas.home.arpa", "local"),
        ("192.168.1.2 [2a00::2]", "ipv6"),
        ("192.168.1.2 203.0.113.7 [2a00::2]", "internet"),
        ("home.example.net", "internet"),
    ],
)
def test_the_best_address_counts(hosts, reach):
    assert widest_reach(f"tcp://{host}:4747" for host in hosts.split()) == reach


def test_a_relay_does_not_help_somebody_who_is_not_a_member_yet():
    assert widest_reach([f"{SCHEME}://member"]) == "nowhere"
