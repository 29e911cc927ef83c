"""Port mapping: which ports to ask a router for, when to ask again, and what to tell people of the outcome."""

from __future__ import annotations

from collections.abc import Iterable
from enum import StrEnum
from typing import Final, Literal, TypeAlias

State: TypeAlias = Literal["off", "trying", "open", "failed", "elsewhere"]

LEASE_SECONDS: Final = 3600
"""The lifetime to request for a port mapping, as the UPnP Forum recommends. Abandoned mappings then expire."""
NONCE_SIZE: Final = 12
_PAUSE_SECONDS_MIN: Final = 4.0  # RFC 6887, section 11.2.1
_SPARE_PORTS: Final = range(20000, 32000)


class Outcome(StrEnum):
    """The result of the last attempt to map a port on the router. More informative failures are listed first."""

    OFF = "off"
    TRYING = "trying"
    OPEN = "open"
    IPV6_ONLY = "ipv6 only"
    INNER_ONLY = "inner only"
    PUBLIC = "public"
    ELSEWHERE = "elsewhere"
    NO_NODE = "no node"
    NO_PORT = "no port"
    NO_ROUTER = "no router"
    SHARED = "shared"
    DOUBLE_NAT = "double nat"
    NO_ADDRESS = "no address"
    REFUSED = "refused"
    SILENT = "silent"


_OR_OTHERS: Final = ", or have another household open its router: one is enough."
_ASK_PROVIDER: Final = f"Ask your provider for a public IPv4 address{_OR_OTHERS}"
WORDS: Final[dict[Outcome, tuple[State, str, str]]] = {
    Outcome.OFF: ("off", "capsa does not ask the router to let other households connect.", ""),
    Outcome.TRYING: ("trying", "Asking the router to let other households connect.", ""),
    Outcome.OPEN: ("open", "The router lets other households connect to this computer.", ""),
    Outcome.IPV6_ONLY: (
        "open",
        "The router lets other households connect to this computer, but only those that have IPv6.",
        "A household without IPv6 has to open its own router.",
    ),
    Outcome.INNER_ONLY: (
        "open",
        "The router forwards a port to this computer, but it is behind a second router, which capsa cannot open.",
        "Other households can connect only if the second router forwards everything to the first (exposed host, DMZ).",
    ),
    Outcome.PUBLIC: ("open", "This computer has a public address, and needs nothing from a router.", ""),
    Outcome.ELSEWHERE: (
        "elsewhere",
        "This is not the router that you allowed, so capsa leaves it alone.",
        "If it is your own, allow it in place of the other.",
    ),
    Outcome.NO_NODE: ("failed", "The router is not asked, because capsa is not running.", "Start capsa."),
    Outcome.NO_PORT: (
        "failed",
        "capsa is set to accept no TCP connections from other computers, so the router has nothing to forward.",
        f"Let it listen at its usual address{_OR_OTHERS}",
    ),
    Outcome.NO_ROUTER: (
        "failed",
        "This computer finds no router.",
        "Connect it to your home network, and switch off any VPN.",
    ),
    Outcome.SHARED: (
        "failed",
        "Your provider shares one internet address among its customers, so other households cannot connect to it.",
        _ASK_PROVIDER,
    ),
    Outcome.DOUBLE_NAT: (
        "failed",
        "The router is behind a second router, yours or your provider's, which capsa cannot open.",
        "Connect this computer to the router that has the internet line, or have that router forward everything to the "
        f"first and give capsa your dynamic DNS name{_OR_OTHERS}",
    ),
    Outcome.NO_ADDRESS: (
        "failed",
        "The router has no public address: it is offline, behind a second router, or your provider shares one.",
        f"If the internet works, ask your provider for a public IPv4 address{_OR_OTHERS}",
    ),
    Outcome.REFUSED: (
        "failed",
        "The router refuses to forward a port to this computer.",
        f"Allow this computer to open ports (UPnP) in the router's settings{_OR_OTHERS}",
    ),
    Outcome.SILENT: (
        "failed",
        "The router does not answer requests to forward a port.",
        f"Switch on UPnP or NAT-PMP in the router's settings{_OR_OTHERS}",
    ),
}
"""The state, explanation and advice for each outcome of port mapping.

The web UI shows these texts, so they mention no command or option.
"""


def judge_address(packed: bytes) -> Outcome:
    """Classify a router's external IPv4 address: `OPEN` if it is public, or else why it is not reachable."""
    match tuple(packed):
        case (100, second, _, _) if 64 <= second < 128:  # RFC 6598
            return Outcome.SHARED
        case (192, 0, 0, _):  # DS-Lite, RFC 6333
            return Outcome.SHARED
        case (10, _, _, _) | (192, 168, _, _):
            return Outcome.DOUBLE_NAT
        case (172, second, _, _) if 16 <= second < 32:
            return Outcome.DOUBLE_NAT
        case (first, second, _, _) if 0 < first < 224 and first != 127 and (first, second) != (169, 254):
            return Outcome.OPEN
    return Outcome.NO_ADDRESS


def most_informative(failures: Iterable[Outcome]) -> Outcome:
    """Return the most informative among the failures of several port mapping protocols."""
    return min(failures, key=list(Outcome).index, default=Outcome.SILENT)


def outer_ports(wanted: int, nonce: bytes) -> list[int]:
    """Return the external ports to request from the router, in order: the wanted port, then up to three spares.

    They are the same each time, so that the router's table does not fill up.
    """
    spare = (_SPARE_PORTS[int.from_bytes(nonce[at : at + 4], "big") % len(_SPARE_PORTS)] for at in (0, 4, 8))
    return list(dict.fromkeys((wanted, *spare)))


def renewal_seconds(leases: Iterable[int], usual: float) -> float:
    """Return the delay until port mappings are renewed: half the shortest lease, or `usual` if that is sooner.

    Even a long lease is renewed regularly, because routers lose their mappings.
    """
    return min([usual, *(max(_PAUSE_SECONDS_MIN, lease / 2) for lease in leases)])
