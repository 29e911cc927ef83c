"""Peers find each other, notice who has left, and reconnect."""

from __future__ import annotations

import asyncio

import pytest

from capsa.errors import DeadlineError, RefusedError, UnreachableError, UsageError
from capsa.net import Peer
from capsa.net.mesh.membership import GOSSIP_SECONDS
from tests.net.mesh.cast import SECRET, address, echo, names, simulated

pytestmark = pytest.mark.gate


def record_events(mesh, peer):
    async def record():
        async for event in peer.events():
            seen.append(("+" if event.joined else "-") + event.peer.name)

    seen = []
    mesh.beside(record())
    return seen


@simulated
async def test_a_chain_of_introductions_connects_all_and_outlives_the_first_peer(mesh):
    a, b, c, d = [await mesh.start(*hosts) for hosts in ("a", "ba", "cb", "dc")]
    assert names(await d.wait_for_peers(3)) == ["a", "b", "c"]
    await mesh.stop(a)
    assert names(await (await mesh.start("e", "a", "c")).wait_for_peers(3)) == ["b", "c", "d"]
    assert "a" not in names([*b.peers, *c.peers])


@pytest.mark.full
@simulated
async def test_a_hundred_peers_know_each_other_within_ten_rounds(mesh):
    peers = [await mesh.start(f"p{number}", "p0") for number in range(100)]
    await asyncio.sleep(10 * GOSSIP_SECONDS)
    assert {len(peer.peers) for peer in peers} == {99}


@pytest.mark.parametrize("seed", range(3))
@simulated
async def test_peers_with_one_bootstrap_list_join_once(mesh, seed):
    peers = [await mesh.start(host, *"abc") for host in "abc"]
    events = [record_events(mesh, peer) for peer in peers]
    await asyncio.sleep(40)
    assert [sorted(seen) for seen in events] == [["+b", "+c"], ["+a", "+c"], ["+a", "+b"]]


@simulated
async def test_the_bootstrap_peer_may_start_late_and_restart_with_a_new_id(mesh):
    events = record_events(mesh, await mesh.start("b", "a"))
    for _ in range(2):
        await asyncio.sleep(30)
        a = await mesh.start("a")
        await a.wait_for_peers()
        await asyncio.sleep(1)
        await mesh.stop(a)
    assert events == ["+a", "-a", "+a", "-a"]


@simulated
async def test_a_peer_that_restarts_with_its_key_elsewhere_is_found_there(mesh):
    _, c = await mesh.connected("a", "c")
    old = await mesh.start("b", "a", key=bytes(32))
    await old.wait_for_peers(2)
    events = record_events(mesh, c)
    await asyncio.sleep(1)
    await mesh.kill(old)
    mesh.beside(echo(await mesh.start("moved", "a", key=bytes(32))))
    await asyncio.sleep(30)
    assert events == ["+a", "+b", "-b", "+moved"]
    assert await c.request(old.id, 1) == 1


@pytest.mark.parametrize("lifetime", [20, 3600])
@simulated
async def test_a_partition_heals_even_after_all_records_have_expired(mesh, lifetime, monkeypatch):
    monkeypatch.setattr("capsa.core.mesh.directory.LIFETIME_SECONDS", lifetime)
    peers = await mesh.connected(*"abcd")
    mesh.network.partition("ab", "cd")
    await asyncio.sleep(60)
    assert [names(peer.peers) for peer in peers] == [["b"], ["a"], ["d"], ["c"]]
    mesh.network.heal()
    for peer in peers:
        assert len(await peer.wait_for_peers(3)) == 3


@simulated
async def test_a_partition_heals_without_the_peer_at_the_bootstrap_address(mesh):
    first, b, _ = await mesh.connected(*"abc")
    await mesh.stop(first)
    mesh.network.partition("b", "c")
    await asyncio.sleep(60)
    assert not b.peers
    mesh.network.heal()
    assert names(await b.wait_for_peers(1)) == ["c"]


@simulated
async def test_gossip_does_not_keep_a_dead_peer_alive(mesh, monkeypatch):
    monkeypatch.setattr("capsa.core.mesh.directory.LIFETIME_SECONDS", 20)
    *_, dead = await mesh.connected(*"abcd")
    await mesh.kill(dead)
    await asyncio.sleep(40)
    dials, connect = [], mesh.network.connect
    monkeypatch.setattr(mesh.network, "connect", lambda *ends: dials.append(ends[1]) or connect(*ends))
    await asyncio.sleep(20)
    assert "d" not in dials


@pytest.mark.parametrize("listen", [address("b"), []])
@simulated
async def test_neither_a_lost_connection_nor_new_session_keys_are_an_event(mesh, listen, monkeypatch):
    monkeypatch.setattr("capsa.net.session.LIFETIME_SECONDS", 12)
    a, b = await mesh.start("a"), await mesh.start("b", "a", listen=listen)
    events = record_events(mesh, a)
    mesh.beside(echo(b))
    await asyncio.sleep(1)
    mesh.network.lose("a", "b")
    for number in range(100):
        await asyncio.sleep(0.3)
        assert await a.request(b.id, number) == number
    assert events == ["+b"]


@simulated
async def test_a_peer_without_the_secret_gets_no_byte_and_is_told_why(mesh):
    sent = []
    a = await mesh.start("a")
    mesh.network.tap = lambda source, target, data: sent.append(source) if data else None
    stranger = await mesh.start("x", "a", secret="another secret of some length")
    with pytest.raises(DeadlineError, match=r"0 of 1 peers.*another secret"):
        await stranger.wait_for_peers()
    assert set(sent) == {"x"}
    assert not a.peers


@simulated
async def test_a_full_peer_refuses_a_further_one_until_a_place_is_free(mesh, monkeypatch):
    monkeypatch.setattr("capsa.net.mesh.membership.PEERS_MAX", 1)
    _, b = await mesh.connected("a", "b")
    c = await mesh.start("c", "a")
    with pytest.raises(DeadlineError, match="at most 1 others"):
        await c.wait_for_peers(timeout=5)
    await mesh.stop(b)
    assert names(await c.wait_for_peers()) == ["a"]


@simulated
async def test_a_failed_start_frees_its_addresses(mesh):
    await mesh.start("a")
    with pytest.raises(RefusedError):
        await mesh.start("a", listen=["sim://a:2", "sim://a:1"])
    assert (await mesh.start("a", listen="sim://a:2")).addresses == ("sim://a:2",)


@simulated
async def test_stopping_ends_all_loops_and_waits(mesh):
    a = await mesh.start("a")
    loops = [mesh.beside(anext(one, "ended")) for one in (a.messages(), a.events())]
    waiting = mesh.beside(a.wait_for_peers(timeout=None))
    await asyncio.sleep(1)
    await mesh.stop(a)
    assert await asyncio.gather(*loops) == ["ended", "ended"]
    with pytest.raises(UnreachableError, match="stopped"):
        await waiting


async def test_an_error_of_the_application_passes_unchanged():
    with pytest.raises(KeyError):
        async with Peer(SECRET, listen=[]):
            raise KeyError


@pytest.mark.parametrize(
    "arguments",
    [
        {"secret": "hunter2"},
        {"secret": None},
        {"key": b"hunter2"},
        {"name": "two\nlines"},
        {"listen": "7000"},
        {"listen": 7000},
        {"bootstrap": ["localhost:7000"]},
        {"bootstrap": [("localhost", 7000)]},
        {"bootstrap": "pigeon://home"},
    ],
    ids=str,
)
def test_a_wrong_argument_is_refused_at_once_without_showing_a_secret(arguments):
    with pytest.raises(UsageError) as refusal:
        Peer(**{"secret": SECRET, **arguments})
    assert "hunter2" not in str(refusal.value)


@simulated
async def test_the_iterator_of_events_survives_a_timeout(mesh):
    alice = await mesh.start("alice")
    events = alice.events()
    with pytest.raises(TimeoutError):
        await asyncio.wait_for(anext(events), 1)
    await mesh.start("bob", "alice")
    event = await anext(events)
    assert (event.peer.name, event.joined) == ("bob", True)
    await events.aclose()
    assert [event async for event in events] == []
