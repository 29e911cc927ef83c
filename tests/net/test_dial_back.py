"""Where a member is dialled that asks whether it can be."""

from __future__ import annotations

import pytest

from capsa.net.dial_back import dial_back_addresses, is_public_address

HOME = "tcp://203.0.113.7:50123"


@pytest.mark.parametrize(
    ("remote", "advertised", "expected"),
    [
        (HOME, ["tcp://home.example.net:4747"], ["tcp://203.0.113.7:4747"]),
        (HOME, ["tcp://192.168.1.9:1", "tcp://10.0.0.1:1", "tcp://[::1]:2"], ["tcp://203.0.113.7:1", "tcp://203.0.113.7:2"]),
        (HOME, ["ws://a:80/capsa", "wss://a:443/capsa"], ["ws://203.0.113.7:80/capsa"]),
        ("tcp://[2001:db8::7]:50123", ["tcp://1.2.3.4:4747"], ["tcp://[2001:db8::7]:4747"]),
        (HOME, [f"tcp://a:{port}" for port in range(1, 17)], [f"tcp://203.0.113.7:{port}" for port in range(1, 5)]),
        (HOME, ["tcp://user@a:9/x", "tcp://a:0", "tcp://a", "tcp://a:x", "tcp://[", "relay://a/b", ""], ["tcp://203.0.113.7:9/x"]),
        ("ws://127.0.0.1:50123", ["tcp://a:22"], []),
        ("relay://a/b", ["tcp://a:22"], []),
        ("", ["tcp://a:22"], []),
    ],
)  # fmt: skip
def test_only_the_source_address_is_dialled(remote: str, advertised: list[str], expected: list[str]) -> None:
    assert dial_back_addresses(remote, advertised) == tuple(expected)


@pytest.mark.parametrize(
    ("remote", "outside"),
    [
        ("tcp://8.8.8.8:1", True),
        ("tcp://[2a00:1450::1]:1", True),
        ("tcp://192.168.1.9:1", False),
        ("tcp://100.64.0.1:1", False),
        ("tcp://[fe80::1]:1", False),
        ("tcp://127.0.0.1:1", False),
        ("tcp://a:1", False),
        ("", False),
    ],
)
def test_addresses_on_the_internet(remote: str, outside: bool) -> None:
    assert is_public_address(remote) is outside
