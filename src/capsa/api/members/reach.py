"""From where the addresses in an invite or a contact card can be reached, judged by the addresses alone."""

from __future__ import annotations

from collections.abc import Iterable
from ipaddress import IPv6Address, ip_address
from typing import Final, Literal, TypeAlias, get_args
from urllib.parse import urlsplit

from capsa.core.peers.port_mapping import Outcome, judge_address
from capsa.core.peers.relays import is_relayed

Reach: TypeAlias = Literal["nowhere", "computer", "local", "ipv6", "internet"]
"""From where an address can be reached, from the narrowest to the widest.

`ipv6` is separate from `internet`, because most household computers have a public IPv6 address that their router
blocks.
"""

INVITE_WARNINGS: Final[dict[Reach, str]] = {
    "nowhere": "This invite contains no address, so the other person's computer cannot connect to yours.",
    "computer": "This invite's address works only on this computer, so no other computer can connect to it.",
    "local": "This invite's address works only in your local network or VPN, not from another household.",
    "ipv6": "This invite works from another household only if it has IPv6, and your router lets IPv6 connections in.",
    "internet": "",
}
"""The warning to show with a new invite, depending on from where its addresses can be reached."""

_LOCAL_DOMAINS: Final = (".local", ".lan", ".internal", ".home.arpa")


def widest_reach(addresses: Iterable[str]) -> Reach:
    """Return the reach of the best address. Relayed addresses do not count, because relays serve only members."""
    reaches: list[Reach] = ["nowhere", *(_reach_of(address) for address in addresses if not is_relayed(address))]
    return max(reaches, key=get_args(Reach).index)


def _reach_of(address: str) -> Reach:
    try:
        host = urlsplit(address).hostname or ""
    except ValueError:  # another member may advertise any text
        return "nowhere"
    try:
        number = ip_address(host)
    except ValueError:
        return _reach_of_name(host.removesuffix("."))
    if number.is_loopback:
        return "computer"
    if isinstance(number, IPv6Address):
        return "ipv6" if number.is_global else "local"
    return "internet" if judge_address(number.packed) is Outcome.OPEN else "local"


def _reach_of_name(host: str) -> Reach:
    if host.rpartition(".")[2] in ("localhost", ""):  # an address without a host names a socket or a pipe
        return "computer"
    return "local" if host.endswith(_LOCAL_DOMAINS) else "internet"
