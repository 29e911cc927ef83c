"""The vocabulary of port mapping, and the contract of the way to a router."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Mapping
from ipaddress import IPv4Address
from typing import Protocol

from msgspec import Struct

from capsa.core.peers.port_mapping import WORDS, Outcome, judge_address
from capsa.errors import RefusedError


class Hop(Struct, frozen=True):
    """This computer's IP address and the router's, of one family. A link-local one ends in `%interface`."""

    local: str
    router: str

    @property
    def is_ipv6(self) -> bool:
        return ":" in self.local


class Gateway(Struct, frozen=True):
    """The router of the default route. `identity` tells it from others; `ipv6` is None without a global address."""

    identity: str
    ipv4: Hop
    ipv6: Hop | None = None


class Request(Struct, frozen=True):
    """A TCP `port` of this computer, the one wanted outside, and the `nonce` that makes a mapping this node's."""

    hop: Hop
    port: int
    outer_port: int
    nonce: bytes
    has_public_host: bool = False
    """Whether the owner has named a host at which the internet reaches the router, maybe through a second router."""


class Lease(Struct, frozen=True):
    """Where the internet reaches the port, and for how many seconds. Both functions raise `MappingError`.

    `host` is empty if the router has only a private address.
    """

    host: str
    port: int
    seconds: int
    renew: Callable[[], Awaitable[Lease]]
    remove: Callable[[], Awaitable[object]]


class MappingError(RefusedError):
    """The router forwards no port: `outcome` says why, and `code` is UPnP's number for that."""

    def __init__(self, outcome: Outcome, code: str = "") -> None:
        super().__init__(*WORDS[outcome][1:])
        self.outcome = outcome
        self.code = code


def check_public(address: str | bytes, *, may_be_private: bool = False) -> str:
    """Return a router's outer IPv4 address as text; `MappingError` unless the internet reaches it.

    If it `may_be_private`, a private address is returned as an empty text, since it must not be announced.
    """
    try:
        parsed = IPv4Address(address)
    except ValueError:
        raise MappingError(Outcome.NO_ADDRESS) from None
    outcome = judge_address(parsed.packed)
    if outcome is Outcome.DOUBLE_NAT and may_be_private:
        return ""
    if outcome is not Outcome.OPEN:
        raise MappingError(outcome)
    return str(parsed)


class RouterLink(Protocol):
    """The way to the router. Each call ends within seconds, and raises `MappingError` without a usable answer."""

    async def find(self) -> Gateway | None:
        """Return the present router; None if there is none, or it cannot be identified."""

    async def ask(self, hop: Hop, port: int, data: bytes, fits: Callable[[bytes], bool], group: str = "") -> bytes:
        """Send a datagram a few times, to a multicast `group` too; return the router's first one that `fits`."""

    async def http(self, hop: Hop, port: int, path: str, headers: Mapping[str, str], body: bytes) -> tuple[int, str]:
        """POST a body to the router, or GET without one; return the status and a text of bounded size."""
