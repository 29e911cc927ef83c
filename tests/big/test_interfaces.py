"""Hosts find each other on real interfaces: over a VPN, without a default route, and when the network comes late."""

from __future__ import annotations

import subprocess
from urllib.parse import urlsplit

import pytest

from capsa.core.members.cards import parse_card
from tests.big.hosts import hosts

pytestmark = pytest.mark.big


def ip(host, *commands):
    for command in commands:
        subprocess.run([*host.within, "ip", *command.split()], check=True)


def add_interface(host, name, address, *, state="up"):
    """Add an interface whose packets vanish."""
    ip(host, f"link add {name} type veth peer name {name}-end", f"link set {name}-end up")
    ip(host, f"address add {address} dev {name}", f"link set {name} {state}")


def on_card(host):
    return [urlsplit(address).hostname for address in parse_card(host.ask("card")["card"]).members[0].addresses]


def test_hosts_that_share_only_a_second_network_form_a_cluster(tmp_path):
    with hosts(tmp_path) as street:
        machines = first, *others = [street.add(name) for name in ("store1", "store2", "store3")]
        for number, host in enumerate(machines, 1):
            add_interface(host, "home", f"10.{number}.0.2/24")
            add_interface(host, "docker0", "172.17.0.1/16")
            add_interface(host, "unplugged", f"10.{number}.9.2/24", state="down")
            ip(host, f"route replace default via 10.{number}.0.1")
        first.ask("init", "--name", "store1", "--copies", "2")
        first.up()
        assert on_card(first) == ["10.1.0.2", "192.168.1.2"]
        first.ask("kit", "-o", tmp_path / "kit.txt")
        for host in others:
            host.ask("join", "--kit", tmp_path / "kit.txt", "--name", host.home.name)
            host.up()
        for host in machines:
            host.sees("store1", "store2", "store3")
        first.down()
        others[0].ask("put", "-", "--as", "greeting", "--copies", "1", stdin="Salve")
        others[1].ask("get", "greeting", "-o", tmp_path / "greeting")


def test_a_node_that_starts_before_its_network_offers_the_address_that_it_gets(tmp_path):
    with hosts(tmp_path) as street:
        ann, ben = street.add("ann"), street.add("ben")
        ip(ann, "address flush dev eth0")
        ann.ask("init", "--name", "Ann")
        ann.up()
        assert on_card(ann) == ["127.0.0.1"]
        ip(ann, "address add 192.168.1.50/24 dev eth0")  # There is still no default route.
        assert ben.ask("join", "--name", "Ben", stdin=ann.ask("invite")["invite"])["admitted"]
