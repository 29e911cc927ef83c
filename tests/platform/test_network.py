"""The router is read from texts in the forms of Linux, macOS and Windows. Nothing is sent."""

from __future__ import annotations

import ssl
import struct
import sys
from ipaddress import IPv4Address

from capsa.platform.machine import network
from capsa.platform.machine.network import LinuxTables, MacTables, WindowsTables

ANY = "0" * 32
LINUX = {
    "route": """Iface Destination Gateway Flags RefCnt Use Metric Mask MTU Window IRTT
docker0 000011AC 00000000 0001 0 0 0 0000FFFF 0 0 0
wg0 00000000 00000000 0001 0 0 0 00000000 0 0 0
tun0 00000000 0100080A 0003 0 0 0 00000080 0 0 0
wlan0 00000000 0102A8C0 0003 0 0 1000 00000000 0 0 0
en0 00000000 0101A8C0 0003 0 0 600 00000000 0 0 0""",
    "arp": """IP address HW type Flags HW address Mask Device
192.168.1.1 0x1 0x0 00:00:00:00:00:00 * wlan0
192.168.1.1 0x1 0x2 12:34:56:78:9a:bc * en0""",
    "ipv6_route": f"{ANY} 00 {ANY} 00 fe80{1:028} 00000400 00000001 00000000 00000003 en0",
    "if_inet6": f"""fd000000{1:024} 02 40 00 00 en0
20010db8{2:024} 02 40 00 01 en0
20010db8{3:024} 02 40 00 20 en0
20010db8{4:024} 02 40 00 00 en0""",
}
MAC = {
    "-inet": "destination: default\n    gateway: 192.168.1.1\n  interface: en0\n",
    "-inet6": "destination: ::\n    gateway: fe80::1%en0\n  interface: en0\n",
    "-n": "? (192.168.1.1) at (incomplete) on wlan0\n? (192.168.1.1) at 12:34:56:78:9a:bc on en0 ifscope [ethernet]",
    "en0": """inet6 fe80::5%en0 prefixlen 64 secured scopeid 0x4
inet6 2001:db8::2 prefixlen 64 autoconf temporary
inet6 2001:db8::3 prefixlen 64 deprecated autoconf secured
inet6 2001:db8::4 prefixlen 64 autoconf secured""",
}


def test_the_default_router_and_the_lasting_address_are_chosen(tmp_path):
    for name, text in LINUX.items():
        (tmp_path / name).write_text(text)
    for tables in (LinuxTables(tmp_path), MacTables(lambda *words: MAC[words[-2]])):
        assert tables.default_route() == ("192.168.1.1", "en0")
        assert [tables.hardware_address("192.168.1.1", one) for one in ("en0", "wlan0")] == ["12:34:56:78:9a:bc", ""]
        assert [tables.ipv6(one) for one in ("en0", "wlan0")] == [("2001:db8::4", "fe80::1%en0"), None]


def test_the_tables_of_windows_are_read_by_their_documented_layout():
    def route(destination, mask, router, interface, kind, metric):
        start = b"".join(IPv4Address(one).packed for one in (destination, mask, 0, router))
        return start + struct.pack("<10I", interface, kind, 3, 99, 0, metric, 0, 0, 0, 0)

    def neighbour(interface, hardware, kind):
        return struct.pack("<II8s4sI", interface, 6, bytes.fromhex(hardware), IPv4Address("192.168.1.1").packed, kind)

    rows = {
        "GetIpForwardTable": [
            route(0, 0, "10.8.0.2", 9, 3, 1),  # a tunnel
            route(0, "128.0.0.0", "10.8.0.1", 9, 4, 1),
            route(0, 0, "192.168.2.1", 5, 4, 50),
            route(0, 0, "192.168.1.1", 7, 4, 25),
        ],
        "GetIpNetTable": [neighbour(5, "aaaaaaaaaaaa", 2), neighbour(7, "123456789abc", 3)],
    }
    tables = WindowsTables(lambda name: struct.pack("<I", len(rows[name])) + b"".join(rows[name]) + bytes(99))
    assert tables.default_route() == ("192.168.1.1", "7")
    assert [tables.hardware_address("192.168.1.1", one) for one in "75"] == ["12:34:56:78:9a:bc", ""]


def test_the_tables_of_this_system_can_be_read():
    tables = network.system_tables()
    router, interface = tables.default_route()
    assert bool(router and IPv4Address(router)) == bool(interface)
    assert tables.hardware_address("0.0.0.1", interface) == ""


def test_authorities_come_from_files_or_from_a_store_but_never_from_both():
    stored = network.system_ca_certificates()
    assert bool(network.ca_bundle_paths()) == (sys.platform != "win32")
    assert not (stored and network.ca_bundle_paths())
    if stored:
        ssl.create_default_context(cadata=stored.decode())


def test_only_macos_asks_for_a_permission(monkeypatch):
    for system in ("linux", "win32", "darwin"):
        monkeypatch.setattr(sys, "platform", system)
        assert ("Local Network" in network.local_network_hint()) == (system == "darwin")


def test_a_computer_that_is_offline_has_none(tmp_path):
    for tables in (LinuxTables(tmp_path), MacTables(lambda *words: ""), WindowsTables(lambda name: b"")):
        assert (tables.default_route(), tables.ipv6("en0")) == (("", ""), None)
