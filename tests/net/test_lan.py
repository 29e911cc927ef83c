"""What is announced in a local network. Nothing is sent here: tests/walks/test_local_network.py does that."""

from __future__ import annotations

import sys
from ipaddress import IPv4Address

import pytest

from capsa.errors import UsageError
from capsa.installation import how_to_add
from capsa.net.lan import announced_ports, check_installed


@pytest.mark.parametrize(
    ("listen", "ports"),
    [
        (["tcp://0.0.0.0:4747", "tcp://[::]:4748"], [4747, 4748]),
        (["tcp://192.168.1.2:4747"], [4747]),
        (["tcp://127.0.0.1:4747", "tcp://192.168.1.3:1", "tcp://[::1]:1", "tcp://home.example:1"], []),
        (["ws://0.0.0.0:80/capsa", "memory:ann"], []),
        ([], []),
    ],
)
def test_only_ports_that_others_reach_at_an_address_are_announced_there(listen: list[str], ports: list[int]) -> None:
    assert announced_ports(IPv4Address("192.168.1.2"), listen) == ports


def test_a_missing_package_is_named(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setitem(sys.modules, "zeroconf", None)
    with pytest.raises(UsageError) as caught:
        check_installed()
    assert how_to_add("lan") in caught.value.hint
