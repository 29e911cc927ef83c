"""Nodes find each other in a local network, and tell nobody else who they are.

Multicast is sent within network namespaces only, never by this machine's own interfaces.
"""

from __future__ import annotations

import platform
import re
import sys
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path

import pytest

from tests.walks.lan import lan
from tests.walks.machines import Terminal
from tests.walks.pages import Line, walk
from tests.walks.walking import Walker, walking

NODES = ("eve", "ann", "ben")
LISTENER = """
import socket, sys
group = socket.inet_aton("224.0.0.251") + socket.inet_aton("192.168.1.4")
with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as ear, open("heard", "wb") as heard:
    ear.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    ear.bind(("", 5353))
    ear.setsockopt(socket.IPPROTO_IP, socket.IP_ADD_MEMBERSHIP, group)
    print("listens", flush=True)
    while True:
        heard.write(ear.recv(9000))
        heard.flush()
"""
FLOOD = """
import secrets, socket
from zeroconf import DNSOutgoing, DNSPointer, const
with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as mouth:
    mouth.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    mouth.bind(("192.168.1.4", 5353))
    print("begins", flush=True)
    while True:
        said = DNSOutgoing(const._FLAGS_QR_RESPONSE | const._FLAGS_AA)
        for _ in range(15):
            name = secrets.token_hex(30) + "a._capsa._tcp.local."
            said.add_answer_at_time(DNSPointer("_capsa._tcp.local.", const._TYPE_PTR, const._CLASS_IN, 4500, name), 0)
        for packet in said.packets():
            mouth.sendto(packet, ("224.0.0.251", 5353))
"""
"""Announces nodes without end, some ten thousand a second."""


@pytest.fixture
def street(tmp_path: Path) -> Iterator[Walker]:
    """Ann and Ben are of one network, Eve of another; Sam listens to what is said to all."""
    with lan(tmp_path) as street:
        machines = {name: street.machine(name, {}) for name in ("ann", "ben", "sam", "eve")}
        with walking(machines) as walker:
            walker.set_up("ann", "ben", "eve")
            for name in ("ann", "eve"):
                walker.type(name, Line(f"capsa init --name {name.title()} --copies 1 --no-passphrase", ""))
            walker.type("ann", Line("capsa up", ""))
            walker.type("ann", Line("capsa invite > ben.txt", ""))
            walker.carry("ben.txt", "ann", "ben")
            walker.type("ben", Line("capsa join --name Ben --no-passphrase --invite-file ben.txt", ""))
            walker.type("ben", Line("capsa up", ""))
            walker.type("ann", Line("capsa peers", "until Ben is alive"))
            yield walker


def move(walker: Walker, name: str, address: str) -> None:
    """The node ends, and its computer gets another address."""
    walker.interrupt(name)
    assert walker.run(name, f"ip addr flush dev eth0 && ip addr add {address}/24 dev eth0").code == 0


@pytest.mark.big
def test_members_whose_addresses_changed_find_each_other(street: Walker) -> None:
    (street.machines["sam"].folder / "listener.py").write_text(LISTENER)
    listener = Terminal(street.machines["sam"], f"{sys.executable} listener.py")
    listener.expect("listens")
    move(street, "ann", "192.168.1.102")
    move(street, "ben", "192.168.1.103")
    [start] = walk("local network")
    street.walk([replace(start, on=name) for name in NODES])
    street.type("ann", Line("capsa peers", "until Ben is alive"))
    street.type("ben", Line("capsa peers", "until Ann is alive"))
    listener.close()

    heard = (street.machines["sam"].folder / "heard").read_bytes()
    assert heard.count(b"_capsa") >= 3
    shown = "".join(street.run(name, f"capsa --json {what}").shown for name in NODES for what in ("peers", "status"))
    ids = set(re.findall("[a-z2-7]{52}", shown))
    assert len(ids) >= 2 * len(NODES)  # nodes and owners
    computer = platform.node().partition(".")[0].encode()
    secrets = {b"Ann", b"Ben", b"Eve", bytes((len(computer),)) + computer, *(one[:12].encode() for one in ids)}
    assert not [secret for secret in secrets if secret in heard]


@pytest.mark.big
def test_a_flood_of_other_nodes_keeps_members_from_nothing(street: Walker) -> None:
    (street.machines["sam"].folder / "flood.py").write_text(FLOOD)
    move(street, "ann", "192.168.1.102")
    move(street, "ben", "192.168.1.103")
    flood = Terminal(street.machines["sam"], f"{sys.executable} flood.py")
    flood.expect("begins")
    for name in ("ann", "ben"):
        street.type(name, Line("capsa up --lan on", ""))
    street.type("ann", Line("capsa peers", "until Ben is alive"))
    flood.close()


@pytest.mark.big
def test_running_nodes_whose_addresses_change_find_each_other_again(street: Walker) -> None:
    street.interrupt("ann")
    street.interrupt("ben")
    street.type("ben", Line("capsa up --lan on", ""))
    node = Terminal(street.machines["ann"], "capsa up --lan on")
    node.expect(" is up: ")
    street.type("ann", Line("capsa peers", "until Ben is alive"))
    for name, address in (("ann", "192.168.1.102"), ("ben", "192.168.1.103")):
        assert street.run(name, f"ip addr flush dev eth0 && ip addr add {address}/24 dev eth0").code == 0
    node.expect("no longer has the address")
    street.type("ann", Line("capsa peers", "until Ben is alive"))
    node.close()
