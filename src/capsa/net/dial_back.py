"""Choose the addresses for a dial-back test, with which a member learns whether it is reachable from outside.

Only the host from which the member is connected is dialled, so that a member cannot direct a node at other computers.
"""

from __future__ import annotations

import ipaddress
from collections.abc import Iterable
from typing import Final
from urllib.parse import urlsplit

DIALLED_BACK_MAX: Final = 4
"""The maximum number of addresses that are dialled for one reachability test."""
_SCHEMES_WITHOUT_TLS: Final = ("tcp", "ws", "http", "grpc")
"""The schemes that can be dialled by IP address, because they check no host name in a certificate."""


def reveals_peer_host(address: str) -> bool:
    """Whether a connection's address reveals the peer's real host, which is only certain for plain TCP.

    Other transports may pass through a web server, which has its own address and needs a host name.
    """
    return address.startswith("tcp:")


def dial_back_addresses(remote: str, advertised: Iterable[str]) -> tuple[str, ...]:
    """Return a member's advertised addresses, with their hosts replaced by the host from which it is connected."""
    source = urlsplit(remote)
    if source.hostname is None or not reveals_peer_host(remote):
        return ()
    found = []
    for address in advertised:
        try:
            url = urlsplit(address)
            port = url.port
        except ValueError:
            continue
        if url.scheme in _SCHEMES_WITHOUT_TLS and port:
            host = f"[{source.hostname}]" if ":" in source.hostname else source.hostname
            found.append(url._replace(netloc=f"{host}:{port}").geturl())
    return tuple(dict.fromkeys(found))[:DIALLED_BACK_MAX]


def is_public_address(remote: str) -> bool:
    """Whether a URL's host is a public IP address, rather than a private address or a name."""
    try:
        return ipaddress.ip_address(urlsplit(remote).hostname or "").is_global
    except ValueError:
        return False
