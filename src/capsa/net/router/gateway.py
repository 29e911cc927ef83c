"""Find the router of the default route and its hardware address, in the tables of Linux or macOS. Synchronous."""

from __future__ import annotations

import re
import socket
import subprocess
import sys
import time
from collections.abc import Callable
from ipaddress import IPv4Address, IPv6Address
from pathlib import Path
from typing import Final

from capsa.net.router.base import Gateway, Hop

_DISCARD_PORT: Final = 9
_ARP_SECONDS: Final = (0.02, 0.2, 0.8)
_COMMAND_SECONDS: Final = 2.0
_COMPLETE: Final = 0x02  # ATF_COM
_TEMPORARY: Final = 0x01  # IFA_F_TEMPORARY
_UNUSABLE: Final = 0x08 | 0x20 | 0x40  # IFA_F_DADFAILED, IFA_F_DEPRECATED, IFA_F_TENTATIVE


class LinuxTables:
    """The routes, neighbours and addresses in `/proc/net`. What is not there is empty."""

    def __init__(self, folder: Path = Path("/proc/net")) -> None:
        self._folder = folder

    def default_route(self) -> tuple[str, str]:
        """Return the router's IPv4 address and the interface. A tunnel has no router, and is passed over."""
        rows = [row for row in self._rows("route") if row[1] == row[7] == "00000000" != row[2]]
        row = min(rows, key=lambda row: int(row[6]), default=None)
        return (str(IPv4Address(int(row[2], 16).to_bytes(4, sys.byteorder))), row[0]) if row else ("", "")

    def hardware_address(self, router: str, interface: str) -> str:
        rows = (row for row in self._rows("arp") if (row[0], row[-1]) == (router, interface))
        return next((row[3] for row in rows if int(row[2], 16) & _COMPLETE), "")

    def ipv6(self, interface: str) -> Hop | None:
        """Return a global address and its router; a temporary one, which lasts a day, only if there is no other."""
        routes = [row for row in self._rows("ipv6_route") if (row[1], row[-1]) == ("00", interface) and int(row[4], 16)]
        own = [(int(row[4], 16), row[0]) for row in self._rows("if_inet6") if row[-1] == interface]
        usable = [(flags & _TEMPORARY, host) for flags, host in own if host[0] in "23" and not flags & _UNUSABLE]
        if not (routes and usable):
            return None
        router = IPv6Address(int(min(routes, key=lambda row: row[5])[4], 16))
        scope = f"%{interface}" if router.is_link_local else ""
        return Hop(str(IPv6Address(int(min(usable)[1], 16))), f"{router}{scope}")

    def _rows(self, name: str) -> list[list[str]]:
        try:
            return [line.split() for line in (self._folder / name).read_text(errors="replace").splitlines()]
        except OSError:
            return []


def _output_of(*words: str) -> str:
    try:
        done = subprocess.run(words, capture_output=True, timeout=_COMMAND_SECONDS, check=False)
    except (OSError, subprocess.TimeoutExpired):
        return ""
    return done.stdout.decode(errors="replace")


class MacTables:
    """The same as `LinuxTables`, from the programs of macOS."""

    def __init__(self, run: Callable[..., str] = _output_of) -> None:
        self._run = run

    def default_route(self, family: str = "-inet") -> tuple[str, str]:
        text = self._run("/sbin/route", "-n", "get", family, "default")
        found = re.search(r"gateway: ([\da-f]+[.:]\S+).*interface: (\S+)", text, re.DOTALL)
        return (found[1], found[2]) if found else ("", "")

    def hardware_address(self, router: str, interface: str) -> str:
        found = re.search(rf" at ([\da-f:]+) on {re.escape(interface)}\b", self._run("/usr/sbin/arp", "-n", router))
        return found[1] if found else ""

    def ipv6(self, interface: str) -> Hop | None:
        router, through = self.default_route("-inet6")
        if through != interface:
            return None
        own = re.findall(r"inet6 ([23][\da-f]{3}:\S+)(.*)", self._run("/sbin/ifconfig", interface, "inet6"))
        unusable = re.compile("deprecated|tentative|duplicated|detached|clat46")
        usable = [("temporary" in flags, host) for host, flags in own if not unusable.search(flags)]
        return Hop(min(usable)[1], router) if usable else None


def find_gateway() -> Gateway | None:
    """Return the present router, as `RouterLink.find`. If the system has forgotten it, it gets an empty datagram."""
    tables = MacTables() if sys.platform == "darwin" else LinuxTables()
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
    # The IP address counts, too: pairs of routers (VRRP) have the same hardware addresses everywhere.
    return Gateway(f"{hardware} {router}", hop, tables.ipv6(interface)) if hardware else None
