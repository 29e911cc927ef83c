"""Find the router of the default route and its hardware address, in the system's tables. Synchronous."""

from __future__ import annotations

import socket
import time
from typing import Final

from capsa.net.router.base import Gateway, Hop
from capsa.platform.machine.network import system_tables

_DISCARD_PORT: Final = 9
_ARP_SECONDS: Final = (0.02, 0.2, 0.8)


def find_gateway() -> Gateway | None:
    """Return the router of the default route; None if there is none, or if it cannot be identified.

    If the router is not in the ARP cache, an empty datagram is sent to it, so that the system looks it up.
    """
    tables = system_tables()
    router, interface = tables.default_route()
    if not router:
        return None
    try:
        with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as probe:
            probe.connect((router, _DISCARD_PORT))
            hop = Hop(probe.getsockname()[0], router)
            if not (hardware := tables.hardware_address(router, interface)):
                probe.send(b"")
    except OSError:
        return None
    for seconds in _ARP_SECONDS:
        if not hardware:
            time.sleep(seconds)
            hardware = tables.hardware_address(router, interface)
    if not hardware:
        return None
    ipv6 = tables.ipv6(interface)
    # The IP address counts, too: pairs of routers (VRRP) have the same hardware addresses everywhere.
    return Gateway(f"{hardware} {router}", hop, Hop(*ipv6) if ipv6 else None)
