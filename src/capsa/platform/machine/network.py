"""The system's routing and neighbour tables, its certificate authorities, and its permission for the local network."""

from __future__ import annotations

import re
import ssl
import struct
import subprocess
import sys
from collections.abc import Callable, Iterator
from ipaddress import IPv4Address, IPv6Address
from pathlib import Path
from typing import Any, Final

_BUNDLES: Final = (
    "/etc/ssl/certs/ca-certificates.crt",  # Debian, Ubuntu, Arch, Gentoo
    "/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem",  # Fedora, RHEL
    "/etc/pki/tls/certs/ca-bundle.crt",  # the same, by an older name
    "/etc/ssl/ca-bundle.pem",  # openSUSE
    "/etc/ssl/cert.pem",  # Alpine, macOS
)
"""The usual paths of CA certificate bundles. OpenSSL knows only the path of the system on which it was built."""
_INVALID_NEIGHBOUR: Final = 2  # MIB_IPNET_TYPE_INVALID
_INDIRECT_ROUTE: Final = 4  # MIB_IPROUTE_TYPE_INDIRECT
_COMMAND_SECONDS: Final = 2.0
_COMPLETE: Final = 0x02  # ATF_COM
_TEMPORARY: Final = 0x01  # IFA_F_TEMPORARY
_UNUSABLE: Final = 0x08 | 0x20 | 0x40  # IFA_F_DADFAILED, IFA_F_DEPRECATED, IFA_F_TENTATIVE


class LinuxTables:
    """Reads routes, neighbours and addresses from `/proc/net`. A missing table counts as empty."""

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

    def ipv6(self, interface: str) -> tuple[str, str] | None:
        """Return an interface's global IPv6 address and its router.

        A stable address is preferred to a temporary one.
        """
        routes = [row for row in self._rows("ipv6_route") if (row[1], row[-1]) == ("00", interface) and int(row[4], 16)]
        own = [(int(row[4], 16), row[0]) for row in self._rows("if_inet6") if row[-1] == interface]
        usable = [(flags & _TEMPORARY, host) for flags, host in own if host[0] in "23" and not flags & _UNUSABLE]
        if not (routes and usable):
            return None
        router = IPv6Address(int(min(routes, key=lambda row: row[5])[4], 16))
        scope = f"%{interface}" if router.is_link_local else ""
        return str(IPv6Address(int(min(usable)[1], 16))), f"{router}{scope}"

    def _rows(self, name: str) -> list[list[str]]:
        try:
            return [line.split() for line in (self._folder / name).read_text(errors="replace").splitlines()]
        except OSError:
            return []


def _output_of(*words: str) -> str:
    try:
        done = subprocess.run(words, capture_output=True, timeout=_COMMAND_SECONDS, check=False)
    except OSError, subprocess.TimeoutExpired:
        return ""
    return done.stdout.decode(errors="replace")


class MacTables:
    """Reads routes, neighbours and addresses on macOS, by running `route`, `arp` and `ifconfig`."""

    def __init__(self, run: Callable[..., str] = _output_of) -> None:
        self._run = run

    def default_route(self, family: str = "-inet") -> tuple[str, str]:
        text = self._run("/sbin/route", "-n", "get", family, "default")
        found = re.search(r"gateway: ([\da-f]+[.:]\S+).*interface: (\S+)", text, re.DOTALL)
        return (found[1], found[2]) if found else ("", "")

    def hardware_address(self, router: str, interface: str) -> str:
        found = re.search(rf" at ([\da-f:]+) on {re.escape(interface)}\b", self._run("/usr/sbin/arp", "-n", router))
        return found[1] if found else ""

    def ipv6(self, interface: str) -> tuple[str, str] | None:
        router, through = self.default_route("-inet6")
        if through != interface:
            return None
        own = re.findall(r"inet6 ([23][\da-f]{3}:\S+)(.*)", self._run("/sbin/ifconfig", interface, "inet6"))
        unusable = re.compile("deprecated|tentative|duplicated|detached|clat46")
        usable = [("temporary" in flags, host) for host, flags in own if not unusable.search(flags)]
        return (min(usable)[1], router) if usable else None


class WindowsTables:
    """Reads IPv4 routes and neighbours on Windows. `read` returns the table from a named IP Helper API function."""

    def __init__(self, read: Callable[[str], bytes]) -> None:
        self._read = read

    def default_route(self) -> tuple[str, str]:
        rows = self._rows("GetIpForwardTable", "<II4x4sII12xI16x")  # MIB_IPFORWARDROW
        routes = [
            (metric, str(IPv4Address(router)), str(interface))
            for destination, mask, router, interface, kind, metric in rows
            if not (destination or mask) and kind == _INDIRECT_ROUTE and any(router)
        ]
        return min(routes)[1:] if routes else ("", "")

    def hardware_address(self, router: str, interface: str) -> str:
        for index, size, hardware, address, kind in self._rows("GetIpNetTable", "<II8s4sI"):  # MIB_IPNETROW
            is_known = kind != _INVALID_NEIGHBOUR and any(hardware[:size])
            if is_known and (str(IPv4Address(address)), str(index)) == (router, interface):
                return bytes(hardware[:size]).hex(":")
        return ""

    def ipv6(self, interface: str) -> tuple[str, str] | None:
        return None

    def _rows(self, function: str, layout: str) -> Iterator[tuple[Any, ...]]:
        table = self._read(function)
        return struct.iter_unpack(layout, table[4 : 4 + int.from_bytes(table[:4], "little") * struct.calcsize(layout)])


def system_tables() -> LinuxTables | MacTables | WindowsTables:
    """Return a reader for this system's routing and neighbour tables. Reading them sends no packets."""
    if sys.platform == "win32":
        from capsa.platform.windows.machine.network import read_table

        return WindowsTables(read_table)
    else:
        return MacTables() if sys.platform == "darwin" else LinuxTables()


def local_network_hint() -> str:
    """Return what else to try if the local network seems unreachable; empty if no permission is needed for it."""
    hint = (
        "macOS may also be keeping capsa out of the local network: allow it under System Settings > Privacy & "
        "Security > Local Network, or install it as a system service."
    )
    return hint if sys.platform == "darwin" else ""


def ca_bundle_paths() -> tuple[str, ...]:
    """Return the possible paths of the system's CA bundle; none on Windows, where any user could create them."""
    return () if sys.platform == "win32" else _BUNDLES


def system_ca_certificates() -> bytes:
    """Return, in PEM format, the authorities that are not kept in files: the certificate store of Windows."""
    certificates = ssl.create_default_context().get_ca_certs(binary_form=True) if sys.platform == "win32" else []
    return "".join(map(ssl.DER_cert_to_PEM_cert, certificates)).encode()
