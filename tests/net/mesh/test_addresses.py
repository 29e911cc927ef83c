"""A peer that listens on all interfaces advertises this computer's addresses, and follows their changes."""

from __future__ import annotations

import asyncio
import logging
from urllib.parse import urlsplit

import pytest

from capsa.core.members.statements import ADDRESSES_MAX
from capsa.net import Peer
from tests.net.mesh.cast import SECRET, address, simulated
from tests.node.network import until

ALL = "tcp://0.0.0.0:0"
EIGHT = [f"127.0.0.{number}" for number in range(1, 9)]


@pytest.fixture
def hosts(monkeypatch):
    """The addresses of this computer. At first it has none for IPv4, as before DHCP has answered."""
    found = ["::1"]
    monkeypatch.setattr("capsa.net.mesh.peer.own_hosts", lambda: tuple(found))
    monkeypatch.setattr("capsa.net.mesh.peer.HOSTS_SECONDS", 0.01)
    return found


@pytest.mark.full
async def test_a_connected_peer_is_found_at_a_new_address_and_never_seems_to_leave(hosts):
    async with (
        Peer(SECRET, listen="tcp://127.0.0.1:0") as hub,
        Peer(SECRET, listen=ALL, bootstrap=hub.addresses) as late,
        Peer(SECRET, listen=[], bootstrap=hub.addresses) as caller,
    ):
        known = await hub.wait_for_peers(2)
        [first] = await late.wait_for_peers()
        assert late.addresses == ()
        async with late.open_stream(first) as stream:
            message = await anext(hub.messages())
            hosts.append("127.0.0.1")
            assert late.id in {peer.id for peer in await caller.wait_for_peers(2)}
            async with message.stream as received:
                await stream.write(b"unbroken")
                assert await received.read() == b"unbroken"
        assert hub.peers == known and urlsplit(late.addresses[0]).hostname == "127.0.0.1"


@pytest.mark.full
async def test_a_peer_learns_new_addresses_from_the_reply_to_its_own(hosts, monkeypatch):
    """The peer that replies does not send its record again."""
    async with (
        Peer(SECRET, listen="tcp://127.0.0.1:0") as hub,
        Peer(SECRET, listen=ALL, bootstrap=hub.addresses) as late,
    ):
        await hub.wait_for_peers()
        await late.wait_for_peers()
        monkeypatch.setattr(late._membership, "_watch", lambda *arguments, **options: None)
        hosts.append("127.0.0.1")

        async def has_changed():
            return bool(late.addresses)

        await until(has_changed)
        [member] = hub._membership.members.values()
        await hub._membership._tell_addresses(member, await hub._membership.session_with(member), member.told)
        assert recorded(hub, late) == [(late.id, late.addresses)]


def recorded(peer, other):
    """Return what a peer would pass on about another one."""
    members = peer._membership.members.values()
    return [(one.peer.id, one.record.facts.addresses) for one in members if one.peer.id == other.id]


async def test_every_listener_is_advertised_however_many_addresses_the_computer_has(hosts):
    hosts[:] = EIGHT
    async with Peer(SECRET, listen=[ALL, "http://0.0.0.0:0/a", "http://0.0.0.0:0/b", "tcp://127.0.0.1:0"]) as peer:
        assert len(peer.addresses) == ADDRESSES_MAX
        assert sum(urlsplit(one).hostname == "127.0.0.1" for one in peer.addresses) == 4


async def test_long_addresses_are_advertised_as_far_as_they_fit_into_a_record(hosts):
    hosts[:] = EIGHT
    async with Peer(SECRET, listen=[f"http://0.0.0.0:0/{letter * 220}" for letter in "ab"]) as peer:
        assert len(peer.addresses) == 10


@pytest.mark.gate
@simulated
async def test_a_peer_that_cannot_be_reached_is_logged_once(mesh, caplog):
    caplog.set_level(logging.INFO, "capsa.net.mesh")
    await mesh.start("a")
    await mesh.start("b", "a", advertise=address("nowhere"))
    await mesh.start("c", "a", listen=[])
    await asyncio.sleep(200)
    assert sum("cannot connect to" in line for line in caplog.messages) == 1
