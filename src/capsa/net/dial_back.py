"""Which addresses a node dials for a member that asks whether it can be reached from outside.

It dials none but the address from which the member is connected, so that a member cannot point it at other computers.
"""

from __future__ import annotations

import ipaddress
from collections.abc import Iterable
from typing import Final
from urllib.parse import urlsplit

DIALLED_BACK_MAX: Final = 4
"""Addresses that are dialled for one question."""
_NAMELESS: Final = ("tcp", "ws", "http", "grpc")
"""Transports that work without the name in a certificate."""


def is_telling(address: str) -> bool:
    """Whether there is no web server between the two ends, which has an address of its own and wants a host's name."""
    return address.startswith("tcp:")


def addresses_back(remote: str, advertised: Iterable[str]) -> tuple[str, ...]:
    """Return where to dial a member that is connected from `remote`: its schemes, ports and paths, but that host."""
    source = urlsplit(remote)
    if source.hostname is None or not is_telling(remote):
        return ()
    found = []
    for address in advertised:
        try:
            url = urlsplit(address)
            port = url.port
        except ValueError:
            continue
        if url.scheme in _NAMELESS and port:
            host = f"[{source.hostname}]" if ":" in source.hostname else source.hostname
            found.append(url._replace(netloc=f"{host}:{port}").geturl())
    return tuple(dict.fromkeys(found))[:DIALLED_BACK_MAX]


def is_outside(remote: str) -> bool:
    """Whether this is an address on the internet, not in a network of one's own."""
    try:
        return ipaddress.ip_address(urlsplit(remote).hostname or "").is_global
    except ValueError:
        return False
