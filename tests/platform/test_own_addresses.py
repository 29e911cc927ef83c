"""Which of this computer's IP addresses are offered to others."""

from __future__ import annotations

import errno
import socket
from ipaddress import ip_interface
from types import SimpleNamespace

import psutil
import pytest

from capsa.platform.machine.own_addresses import (
    HOSTS_MAX,
    InterfaceAddress,
    choose_hosts,
    list_addresses,
    own_hosts,
    routed_hosts,
)

HOME, VPN = "eth0 192.168.1.2/24", "wg0 10.9.0.1/24"
CASES = {
    "the default route comes first": ("192.168.1.2", [VPN, HOME], "192.168.1.2 10.9.0.1"),
    "no default route": ("", ["lo 127.0.0.1/8", HOME, VPN], "192.168.1.2 10.9.0.1"),
    "no network": ("", ["lo 127.0.0.1/8", "lo ::1/64", "eth0 169.254.7.7/16", "eth0 fe80::1/64"], ""),
    "networks of containers": (
        "",
        ["docker0 172.17.0.1/16", "br-0123456789ab 172.18.0.1/16", "kube-ipvs0 10.96.0.1/32", "br-lan 10.0.0.1/24"],
        "10.0.0.1",
    ),
    "a default route through such a network": ("172.17.0.1", ["docker0 172.17.0.1/16"], "172.17.0.1"),
    "aliases and temporary addresses": (
        "192.168.1.2 2001:db8::7",
        ["eth0 192.168.1.200/24", HOME, "eth0 2001:db8::6/64", "eth0 2001:db8::7/64", "eth0 fd00::1/64", VPN],
        "192.168.1.2 2001:db8::7 10.9.0.1 fd00::1",
    ),
    "a cable and Wi-Fi in one subnet": ("", [HOME, "wlan0 192.168.1.3/24"], "192.168.1.2 192.168.1.3"),
}


def listed(lines):
    return [InterfaceAddress(name, ip_interface(address)) for name, address in map(str.split, lines)]


@pytest.mark.parametrize(("routed", "lines", "expected"), CASES.values(), ids=CASES)
def test_the_addresses_that_others_may_reach_are_chosen(routed, lines, expected):
    assert choose_hosts(routed.split(), listed(lines)) == tuple(expected.split())


def test_many_interfaces_crowd_out_neither_the_default_route_nor_a_public_address():
    lines = [*(f"vlan{number} 10.{number}.0.1/24" for number in range(200)), "eth1 11.0.0.1/24", HOME]
    hosts = choose_hosts(["192.168.1.2"], listed(lines))
    assert len(hosts) == HOSTS_MAX and hosts[:2] == ("192.168.1.2", "11.0.0.1")


def test_the_system_lists_its_loopback_address():
    assert "127.0.0.1" in {str(one.address.ip) for one in list_addresses()}


def refuse():
    raise OSError(errno.EAFNOSUPPORT, "Address family not supported by protocol")


def test_the_default_route_is_still_offered_if_interfaces_cannot_be_listed(monkeypatch):
    monkeypatch.setattr(psutil, "net_if_addrs", refuse)
    assert own_hosts() == (routed_hosts() or ("127.0.0.1",))


def test_interfaces_that_are_down_are_left_out_if_that_can_be_told(monkeypatch):
    interfaces = {
        "eth0": [SimpleNamespace(family=socket.AF_INET, address="192.168.1.2", netmask="255.255.255.0")],
        "tun0": [
            SimpleNamespace(family=socket.AF_INET, address="10.8.0.2", netmask=None),
            SimpleNamespace(family=socket.AF_INET6, address="fe80::1%tun0", netmask=None),
            SimpleNamespace(family=psutil.AF_LINK, address="02:00:00:00:00:01", netmask=None),
        ],
    }
    monkeypatch.setattr(psutil, "net_if_addrs", lambda: interfaces)
    monkeypatch.setattr(psutil, "net_if_stats", lambda: {"eth0": SimpleNamespace(isup=False)})
    assert list_addresses() == listed(["tun0 10.8.0.2/32", "tun0 fe80::1/64"])
    monkeypatch.setattr(psutil, "net_if_stats", refuse)
    assert list_addresses() == listed([HOME, "tun0 10.8.0.2/32", "tun0 fe80::1/64"])
