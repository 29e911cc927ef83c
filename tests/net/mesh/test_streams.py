"""Streams between peers: complete or failed, and never faster than their reader."""

from __future__ import annotations

import asyncio
import random

import pytest

from capsa.errors import BusyError, LostConnectionError
from capsa.net.mesh.streams import WINDOW
from capsa.testing.transports import pattern
from tests.net.mesh.cast import echo, simulated

pytestmark = pytest.mark.gate

PIECE = 1000
DATA = pattern(50 * PIECE + 1)


@pytest.fixture(autouse=True)
def small_pieces(monkeypatch):
    monkeypatch.setattr("capsa.net.mesh.streams.PIECE_SIZE_MAX", PIECE)


async def accept(peer):
    return (await anext(peer.messages())).stream


async def read_all(stream):
    return b"".join([chunk async for chunk in stream])


async def upload(peer, to, data=DATA):
    async with peer.open_stream(to.id) as stream:
        await stream.write(data)


@pytest.mark.parametrize("size", [0, 1, WINDOW * PIECE, len(DATA)])
@simulated
async def test_finished_streams_free_their_place_even_if_the_reader_does_not_close_them(mesh, size, monkeypatch):
    monkeypatch.setattr("capsa.net.mesh.streams.STREAMS_MAX", 1)
    a, b = await mesh.connected(*"ab")
    for _ in range(2):
        sending = mesh.beside(upload(a, b, DATA[:size]))
        assert await read_all(await accept(b)) == DATA[:size]
        await sending
    async with a.open_stream(b.id):
        with pytest.raises(BusyError):
            await upload(a, b)


@pytest.mark.parametrize("seed", range(8))
@simulated
async def test_both_directions_survive_lost_connections_and_a_reused_buffer(mesh, seed):
    async def reverse():
        async with await accept(b) as stream:
            await stream.write((await read_all(stream))[::-1])

    async def disturb():
        for _ in range(5):
            await asyncio.sleep(rng.uniform(0, 0.02))
            mesh.network.lose("a", "b")
            await asyncio.sleep(0.1)
            await b.send(a.id, "waits for the next connection")

    rng, buffer = random.Random(seed), bytearray(PIECE if seed % 2 else 77)
    a, b = await mesh.connected(*"ab")
    serving = mesh.beside(reverse())
    async with a.open_stream(b.id) as stream:
        mesh.beside(disturb())
        for start in range(0, len(DATA), len(buffer)):
            part = DATA[start : start + len(buffer)]
            buffer[: len(part)] = part
            await stream.write(memoryview(buffer)[: len(part)])
        stream.write_eof()
        assert await read_all(stream) == DATA[::-1]
    await serving


@simulated
async def test_an_unread_stream_stops_its_writer_and_nothing_else(mesh):
    async def flood():
        async with a.open_stream(b.id) as stream:
            for number in range(100):
                await stream.write(bytes(PIECE))
                written.append(number)

    a, b = await mesh.connected(*"ab")
    written = []
    mesh.beside(flood())
    stream = await accept(b)
    mesh.beside(echo(b))
    await asyncio.sleep(60)
    assert len(written) == WINDOW + 1
    assert await a.request(b.id, 1) == 1
    assert len(await read_all(stream)) == 100 * PIECE


@pytest.mark.parametrize("end", ["cancel", "stop", "kill"])
@simulated
async def test_a_truncated_stream_never_looks_complete(mesh, end):
    a, b = await mesh.connected(*"ab")
    sending = mesh.beside(upload(a, b))
    stream = await accept(b)
    await stream.read()
    if end == "cancel":
        sending.cancel()
    else:
        await getattr(mesh, end)(a)
        with pytest.raises(LostConnectionError):
            await sending
    with pytest.raises(LostConnectionError):
        await read_all(stream)


@pytest.mark.parametrize("size", [1, len(DATA)])
@pytest.mark.parametrize("end", ["close", "refuse", "stop"])
@simulated
async def test_a_writer_learns_that_its_bytes_were_not_read(mesh, end, size):
    a, b = await mesh.connected(*"ab")
    sending = mesh.beside(upload(a, b, DATA[:size]))
    message = await anext(b.messages())
    await asyncio.sleep(1)
    if end == "refuse":
        message.refuse("No.")
    else:
        await (message.stream.close() if end == "close" else mesh.stop(b))
    with pytest.raises(LostConnectionError):
        await sending


@pytest.mark.parametrize("size", [0, WINDOW * PIECE, len(DATA)])
@simulated
async def test_both_peers_may_stop_as_soon_as_they_are_done(mesh, size):
    async def send_and_stop():
        await upload(a, b, DATA[:size])
        await mesh.stop(a)

    a, b = await mesh.connected(*"ab")
    sending = mesh.beside(send_and_stop())
    assert await read_all(await accept(b)) == DATA[:size]
    await mesh.stop(b)
    await sending


@simulated
async def test_a_reader_fails_if_the_writer_had_taken_it_for_gone(mesh):
    a, b = await mesh.connected(*"ab")
    with pytest.raises(LostConnectionError):
        async with a.open_stream(b.id) as stream:
            reading = mesh.beside(read_all(await accept(b)))
            mesh.network.silence(["b"], to=["a"])
            await stream.read()
    mesh.network.heal()
    with pytest.raises(LostConnectionError):
        await reading


@simulated
async def test_a_writer_that_ignores_the_window_fails_its_stream(mesh):
    a, b = await mesh.connected(*"ab")
    with pytest.raises(LostConnectionError):
        async with a.open_stream(b.id) as stream:
            stream._state._read_there = 2 * WINDOW
            await stream.write(DATA)
    with pytest.raises(LostConnectionError, match="more than a stream allows"):
        await read_all(await accept(b))


@simulated
async def test_closing_reports_a_refusal_and_a_cancelled_write(mesh):
    a, b = await mesh.connected(*"ab")
    with pytest.raises(LostConnectionError):
        async with a.open_stream(b.id):
            (await anext(b.messages())).refuse("No.")
            await asyncio.sleep(1)
    with pytest.raises(LostConnectionError):
        async with a.open_stream(b.id) as stream:
            with pytest.raises(TimeoutError):
                await asyncio.wait_for(stream.write(DATA), 1)


@simulated
async def test_a_stream_survives_three_seconds_of_refused_dials_and_waits_for_no_other_dial(mesh, monkeypatch):
    def refuse(*ends):
        raise ConnectionRefusedError

    a, b = await mesh.connected(*"ab")
    monkeypatch.setattr("capsa.net.mesh.membership._DIALS_MAX", 0)
    sending = mesh.beside(upload(a, b))
    stream = await accept(b)
    await asyncio.sleep(1)
    with monkeypatch.context() as outage:
        outage.setattr(mesh.network, "connect", refuse)
        mesh.network.lose("a", "b")
        await asyncio.sleep(3)
    assert await read_all(stream) == DATA
    await sending
