"""Messages, requests and broadcasts between peers."""

from __future__ import annotations

import asyncio

import pytest

from capsa.errors import DeadlineError, ProtocolError, RefusedError, UnreachableError, UsageError
from capsa.net import Peer
from capsa.runtime import loop_time
from tests.net.mesh.cast import SECRET, echo, names, simulated

pytestmark = pytest.mark.gate


async def test_a_request_over_tcp_is_answered():
    listen = "tcp://127.0.0.1:0"
    async with (
        asyncio.TaskGroup() as tasks,
        Peer(SECRET, listen=listen) as a,
        Peer(SECRET.encode(), listen=listen, bootstrap=a.addresses) as b,
    ):
        tasks.create_task(echo(a))
        [other] = await b.wait_for_peers()
        assert (other.id, other.addresses) == (a.id, a.addresses)
        for value in (None, "Grüße", b"\0" * 1_000_000, {"list": [1, 2.5, True]}):
            assert await b.request(other, value) == value


@simulated
async def test_a_broadcast_reaches_each_other_peer_once_and_in_order(mesh):
    a, *others = await mesh.connected(*"abc")
    values = [bytes(100_000), 1, 2]
    for value in values:
        assert names(await a.broadcast(value)) == ["b", "c"]
    await mesh.stop(a)
    for peer in others:
        received = [await anext(peer.messages()) for _ in values]
        assert [(one.sender.id, one.data, one.is_request) for one in received] == [(a.id, one, False) for one in values]


@simulated
async def test_a_message_may_be_sent_in_the_moment_of_joining(mesh):
    a, b = await mesh.start("a"), await mesh.start("b", "a")
    await a.send((await anext(a.events())).peer, "welcome")
    assert (await anext(b.messages())).sender.name == "a"


@simulated
async def test_a_refusal_reaches_the_sender(mesh):
    a, b = await mesh.connected(*"ab")
    asking = mesh.beside(a.request(b.id, "?"))
    (message := await anext(b.messages())).refuse("Not today, caf\udce9.")
    with pytest.raises(RefusedError, match="Not today"):
        await asking
    with pytest.raises(UsageError):
        message.reply()


@simulated
async def test_a_stopping_peer_delivers_its_last_reply_and_fails_the_other_requests(mesh):
    a, b = await mesh.connected(*"ab")
    answered, unanswered = (mesh.beside(a.request(b.id, number, timeout=None)) for number in range(2))
    (await anext(b.messages())).reply(bytes(2_000_000))
    await mesh.stop(b)
    assert len(await answered) == 2_000_000
    with pytest.raises(UnreachableError):
        await unanswered
    with pytest.raises(UnreachableError):
        await a.send(b.id, "hello?")


@simulated
async def test_a_request_without_a_timeout_fails_when_its_receiver_falls_silent(mesh):
    a, b = await mesh.connected(*"ab")
    mesh.network.partition("a", "b")
    with pytest.raises(UnreachableError, match="connection to b"):
        await a.request(b.id, "?", timeout=None)


@simulated
async def test_abandoned_requests_are_not_delivered_and_use_up_nothing(mesh):
    a, b = await mesh.connected(*"ab")
    for _ in range(3):
        failures = await asyncio.gather(*(a.request(b.id, 0, timeout=20) for _ in range(100)), return_exceptions=True)
        assert {type(one) for one in failures} == {DeadlineError}
    await a.send(b.id, "later")
    assert (await anext(b.messages())).data == "later"


@pytest.mark.parametrize(("limit", "value"), [("MESSAGES_MAX", 3), ("SIZE_MAX", 3)])
@simulated
async def test_a_full_inbox_makes_the_sender_wait_and_loses_nothing(mesh, limit, value, monkeypatch):
    monkeypatch.setattr(f"capsa.net.mesh.inbox.{limit}", value)
    a, b = await mesh.connected(*"ab")
    sending = [mesh.beside(a.send(b.id, number, timeout=None)) for number in range(100)]
    await asyncio.sleep(40)
    assert sum(task.done() for task in sending) == 3
    assert [(await anext(b.messages())).data for _ in sending] == list(range(100))


@simulated
async def test_a_peer_that_never_reads_delays_broadcasts_only_once(mesh, monkeypatch):
    monkeypatch.setattr("capsa.net.mesh.inbox.MESSAGES_MAX", 2)
    a, b, _ = await mesh.connected("a", "b", "deaf")
    mesh.beside(echo(b))
    began = loop_time()
    reached = [names(await a.broadcast(number)) for number in range(20)]
    assert reached == [["b", "deaf"]] * 2 + [["b"]] * 18
    assert loop_time() - began < 10  # virtual seconds


@simulated
async def test_a_slow_connection_is_not_taken_for_a_dead_one(mesh):
    a, b = await mesh.connected(*"ab")
    mesh.network.narrow("a", ["b"], 20_000)
    await a.send(b.id, bytes(2_000_000), timeout=None)
    assert len((await anext(b.messages())).data) == 2_000_000


@simulated
async def test_a_value_that_cannot_be_sent_or_read_fails_only_its_sender(mesh, monkeypatch):
    a, b = await mesh.connected(*"ab")
    mesh.beside(echo(b))
    for value in (object(), 2**70, "\udc80", bytes(5_000_000)):
        with pytest.raises(UsageError):
            await a.broadcast(value)
    with monkeypatch.context() as lying, pytest.raises(ProtocolError):
        lying.setattr("capsa.net.mesh.peer.encode_value", lambda value: b"\xc1")
        await a.request(b.id, None)
    assert await a.request(b.id, 1) == 1


@simulated
async def test_a_late_bootstrap_dial_does_not_end_a_long_request(mesh):
    a = await mesh.start("a", "a", "b", key=bytes(32))
    await asyncio.sleep(14)
    b = await mesh.start("b", "a", "b", key=bytes([1]) * 32)
    await b.wait_for_peers()
    asking = mesh.beside(b.request(a.id, "?", timeout=None))
    await asyncio.sleep(60)
    (await anext(a.messages())).reply("!")
    assert await asking == "!"
