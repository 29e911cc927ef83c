"""The router is read from texts in the forms of Linux and macOS. Nothing is sent."""

from __future__ import annotations

from capsa.net.router.base import Hop
from capsa.net.router.gateway import LinuxTables, MacTables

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
        assert [tables.ipv6(one) for one in ("en0", "wlan0")] == [Hop("2001:db8::4", "fe80::1%en0"), None]


def test_a_computer_that_is_offline_has_none(tmp_path):
    for tables in (LinuxTables(tmp_path), MacTables(lambda *words: "")):
        assert (tables.default_route(), tables.ipv6("en0")) == (("", ""), None)
