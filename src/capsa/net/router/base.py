"""The types that port mapping uses, and the `RouterLink` interface for talking to a router."""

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
    """The router of the default route, with the addresses by which this computer reaches it."""

    identity: str
    """The router's hardware address and IP address, which distinguish it from the routers of other networks."""
    ipv4: Hop
    ipv6: Hop | None = None
    """The IPv6 addresses of this computer and the router; None if this computer has no global address."""


class Request(Struct, frozen=True):
    """A request to a router to forward a TCP port to this computer."""

    hop: Hop
    port: int
    """The port at which this computer listens."""
    outer_port: int
    """The preferred port on the router's public side."""
    nonce: bytes
    """The value that identifies the mapping as this node's."""
    has_public_host: bool = False
    """Whether the owner has named a host at which the internet reaches the router, maybe through a second router."""


class Lease(Struct, frozen=True):
    """A port mapping that a router has granted for a limited time."""

    host: str
    """The public address at which the port is reachable; empty if the router has only a private address."""
    port: int
    """The port on the router's public side."""
    seconds: int
    """The lifetime that the router has granted."""
    renew: Callable[[], Awaitable[Lease]]
    """Extends the mapping, and returns the new lease. It raises `MappingError`."""
    remove: Callable[[], Awaitable[object]]
    """Deletes the mapping at the router. It raises `MappingError`."""


class MappingError(RefusedError):
    """The router has not forwarded the port. `outcome` says why, and `code` is the UPnP error code, if there is one."""

    def __init__(self, outcome: Outcome, code: str = "") -> None:
        super().__init__(*WORDS[outcome][1:])
        self.outcome = outcome
        self.code = code


def check_public(address: str | bytes, *, may_be_private: bool = False) -> str:
    """Return a router's external IPv4 address as text, or raise `MappingError` if it is not a public address.

    If `may_be_private` is set, a private address gives an empty string instead, since it must not be announced.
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
    """The interface for talking to the router. Each call returns within seconds, or raises `MappingError`."""

    async def find(self) -> Gateway | None:
        """Return the present router; None if there is none, or it cannot be identified."""

    async def ask(self, hop: Hop, port: int, data: bytes, fits: Callable[[bytes], bool], group: str = "") -> bytes:
        """Send a UDP request to the router, with retries, and return its first reply for which `fits` returns True.

        If `group` is given, the request is also sent to that multicast address.
        """

    async def http(self, hop: Hop, port: int, path: str, headers: Mapping[str, str], body: bytes) -> tuple[int, str]:
        """POST a body to the router, or GET without one; return the status and a text of bounded size."""
