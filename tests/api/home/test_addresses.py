"""Addresses as people write them."""

from __future__ import annotations

import pytest

from capsa.api.home.addresses import advertised_addresses, listen_addresses, peer_addresses
from capsa.errors import UsageError


@pytest.mark.parametrize(
    ("typed", "url"),
    [
        ("192.168.1.5", "tcp://192.168.1.5:4747"),
        ("host:4748", "tcp://host:4748"),
        ("home.example.net", "tcp://home.example.net:4747"),
        ("tcp://host/", "tcp://host:4747"),
        (" TCP://host:1 ", "tcp://host:1"),
        ("::1", "tcp://[::1]:4747"),
        ("[::1]", "tcp://[::1]:4747"),
        ("[::1]:4748", "tcp://[::1]:4748"),
        ("ws://host:4748/", "ws://host:4748"),
        ("WSS://www.example.net/capsa/Ann", "wss://www.example.net:443/capsa/Ann"),
        ("ws://::1/capsa", "ws://[::1]:80/capsa"),
        ("http://host/capsa", "http://host:80/capsa"),
        ("https://www.example.net/capsa", "https://www.example.net:443/capsa"),
    ],
)
def test_what_a_url_leaves_open_is_usual(typed: str, url: str) -> None:
    for understood in (listen_addresses, peer_addresses, advertised_addresses):
        assert understood([typed], "--option") == (url,)


@pytest.mark.parametrize("typed", ["4748", ":4748", "*:4748"])
def test_a_port_alone_is_listened_on_and_never_dialled(typed: str) -> None:
    assert listen_addresses([typed], "--listen") == ("tcp://0.0.0.0:4748",)
    with pytest.raises(UsageError, match="no host"):
        peer_addresses([typed], "--peer")


@pytest.mark.parametrize(
    ("typed", "hint"),
    [
        ("www.example.net/capsa", "wss://www.example.net/capsa"),
        ("www.example.net:443/capsa", "wss://www.example.net:443/capsa"),
        ("tcp:host:4747", "tcp://host:4747"),
        ("wss:8443", "wss://8443"),
    ],
)
def test_an_incomplete_scheme_is_asked_for(typed: str, hint: str) -> None:
    for understood in (listen_addresses, peer_addresses, advertised_addresses):
        with pytest.raises(UsageError) as refused:
            understood([typed], "--option")
        assert hint in refused.value.hint


def test_none_is_nowhere_however_it_is_written() -> None:
    assert listen_addresses(["None"], "--listen") == advertised_addresses(["none"], "--advertise") == ()


@pytest.mark.parametrize(
    ("typed", "meanings"),
    [
        ("2001:db8::1:4748", "port 4748 of 2001:db8::1, or port 4747 of 2001:db8::1:4748"),
        ("off", "no address, or a host"),
    ],
)
def test_what_has_two_meanings_is_asked_about(typed: str, meanings: str) -> None:
    for understood in (listen_addresses, peer_addresses, advertised_addresses):
        with pytest.raises(UsageError, match=meanings):
            understood([typed], "--option")


@pytest.mark.parametrize("typed", ["", "ftp://host:1", "a,b", "some where", "host:", "host:99999", "none"])
def test_what_is_no_address_of_a_member_is_refused(typed: str) -> None:
    with pytest.raises(UsageError):
        peer_addresses([typed], "--peer")
