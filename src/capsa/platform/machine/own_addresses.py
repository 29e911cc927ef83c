"""Find the IP addresses at which other computers may reach this one, on all of its network interfaces."""

from __future__ import annotations

import logging
import re
import socket
from collections.abc import Iterable, Sequence
from ipaddress import IPv4Interface, IPv6Interface, ip_address, ip_interface
from typing import Final, NamedTuple

HOSTS_MAX: Final = 8
"""The maximum number of this computer's addresses that are offered to others."""
_OUTSIDE: Final = {socket.AF_INET: "192.0.2.1", socket.AF_INET6: "2001:db8::1"}
"""Addresses that stand for any on the internet (RFC 5737, RFC 3849)."""
_IPV6_PREFIX: Final = 64
"""The prefix length of practically all IPv6 subnets. psutil does not report the real one on Windows."""
_INTERNAL: Final = re.compile(
    r"(docker|podman|cni|cni-podman|virbr|lxcbr|lxdbr|incusbr|kube-ipvs)\d+|br-[0-9a-f]{12}|docker_gwbridge"
    r"|nodelocaldns|vEthernet \((WSL.*|Default Switch)\)"
)
"""The names of interfaces that lead only to this computer's own containers and virtual machines.

Many computers have the same address there, such as Docker's 172.17.0.1. The guests reach the other addresses, too.
"""

_log = logging.getLogger(__name__)


class InterfaceAddress(NamedTuple):
    """One IP address of a network interface."""

    interface: str
    """The name of the interface, such as `eth0`."""
    address: IPv4Interface | IPv6Interface
    """The address with its subnet."""


def own_hosts() -> tuple[str, ...]:
    """Return the addresses of this computer that `choose_hosts` selects, or loopback if it has none. Sends nothing."""
    return choose_hosts(routed_hosts(), list_addresses()) or ("127.0.0.1",)


def choose_hosts(routed: Sequence[str], listed: Iterable[InterfaceAddress]) -> tuple[str, ...]:
    """Select up to `HOSTS_MAX` addresses to offer: those in `routed`, then the other IPv4 and IPv6 addresses.

    An interface contributes one address for each of its subnets, so that temporary IPv6 addresses and aliases do not
    crowd out a VPN. Public addresses come before private ones. Otherwise the order of `listed` is kept.
    """
    default = {ip_address(host.partition("%")[0]) for host in routed}
    by_subnet: dict[tuple[str, object], IPv4Interface | IPv6Interface] = {}
    for interface, address in sorted(filter(_is_suitable, listed), key=lambda one: one.address.ip not in default):
        by_subnet.setdefault((interface, address.network), address)
    others = sorted((address.ip for address in by_subnet.values()), key=lambda host: (host.version, not host.is_global))
    return tuple(dict.fromkeys((*routed, *map(str, others))))[:HOSTS_MAX]


def _is_suitable(listed: InterfaceAddress) -> bool:
    host = listed.address.ip
    # A link-local address works only together with the name of an interface of the dialling computer.
    return not (host.is_loopback or host.is_link_local or host.is_unspecified or _INTERNAL.fullmatch(listed.interface))


def routed_hosts() -> tuple[str, ...]:
    """Return the IPv4 and the IPv6 address from which this computer reaches the internet, if it has such routes."""
    found = []
    for family, target in _OUTSIDE.items():
        try:
            with socket.socket(family, socket.SOCK_DGRAM) as probe:
                probe.connect((target, 9))  # Connecting a datagram socket only picks a route.
                found.append(str(probe.getsockname()[0]))
        except OSError:
            continue
    return tuple(found)


def list_addresses() -> list[InterfaceAddress]:
    """Return the IP addresses of all interfaces that are up; none if the system does not let this process list them.

    A sandbox can forbid that, such as a systemd unit whose `RestrictAddressFamilies` lacks `AF_NETLINK`.
    """
    # The import is deferred, because most commands offer no addresses.
    import psutil

    try:
        interfaces = psutil.net_if_addrs()
    except (OSError, RuntimeError) as error:  # psutil raises the latter on Windows
        _log.debug("cannot list the network interfaces: %s", error)
        return []
    try:
        down = {name for name, state in psutil.net_if_stats().items() if not state.isup}
    except (OSError, RuntimeError) as error:  # One driver that refuses a query fails the whole call.
        _log.debug("cannot tell which network interfaces are down: %s", error)
        down = set()
    return [
        InterfaceAddress(name, _with_subnet(entry.address, entry.netmask))
        for name, entries in interfaces.items()
        if name not in down
        for entry in entries
        if entry.family in _OUTSIDE
    ]


def _with_subnet(host: str, netmask: str | None) -> IPv4Interface | IPv6Interface:
    if ":" in host:
        return ip_interface(f"{host.partition('%')[0]}/{_IPV6_PREFIX}")
    return ip_interface(f"{host}/{int(ip_address(netmask or '255.255.255.255')).bit_count()}")
