"""Stalled clients make way at the limits of ZIP downloads, resumable uploads and batches. Time is virtual."""

from __future__ import annotations

import asyncio
from contextlib import aclosing
from types import SimpleNamespace

import pytest

from capsa.api.runtime import SystemEntropy
from capsa.errors import BusyError, ChangedError
from capsa.frontends.http.download_response import DownloadResponse
from capsa.frontends.http.routes.folders import Chosen, Downloads
from capsa.frontends.http.slots import Client, Inactivity, Slots
from capsa.frontends.http.upload_sessions import UPLOADS_MAX, Uploads, UploadSpec
from capsa.testing.world.loop import run


class Sender(Client):
    """A client that makes progress until `stalled_seconds` is set."""

    def __init__(self):
        self.stalled_seconds = 0.0
        self.evicted = asyncio.Event()

    def inactivity(self):
        return Inactivity(is_idle=False, seconds=self.stalled_seconds)

    def evict(self):
        self.evicted.set()


async def endless():
    while True:
        yield memoryview(b"x")


def test_a_client_waits_for_a_slot_until_its_holder_stalls():
    async def main():
        slots, holder = Slots(1), Sender()

        async def enter():
            async with slots.holding(Sender()):
                assert not slots.make_room()

        async with slots.holding(holder):
            waiting = asyncio.create_task(enter())
            await asyncio.sleep(60)
            assert not waiting.done()
            holder.stalled_seconds = 60
            await waiting
            assert holder.evicted.is_set()
        assert slots.make_room()

    run(main())


def test_a_stalled_zip_download_makes_way_for_a_new_one():
    async def main():
        downloads, clients = Downloads(SystemEntropy()), [Sender() for _ in range(8)]
        archive = SimpleNamespace(stream=endless)
        running = [downloads.send(downloads.add(Chosen((".",)), "all.zip"), archive, one) for one in clients]
        for pieces in running:
            await anext(pieces)
        with pytest.raises(BusyError):
            downloads.check_room()
        clients[3].stalled_seconds = 60
        downloads.check_room()
        assert [one for one in clients if one.evicted.is_set()] == [clients[3]]
        for pieces in running:
            await pieces.aclose()

    run(main())


def test_a_stalled_resumable_upload_makes_way_for_a_new_one():
    async def write(path, pieces, **options):
        async for _ in pieces:
            pass

    async def body(client):
        yield b"x"
        await client.evicted.wait()
        raise ChangedError("The connection broke.")

    async def main():
        uploads, clients = (
            Uploads(SimpleNamespace(write=write), SystemEntropy()),
            [Sender() for _ in range(UPLOADS_MAX)],
        )
        tasks = [asyncio.create_task(uploads.run())]
        for number, client in enumerate(clients):
            upload = uploads.begin(UploadSpec(str(number), 9), {})
            tasks.append(asyncio.create_task(uploads.append(upload, 0, body(client), client)))
        await asyncio.sleep(1)
        with pytest.raises(BusyError):
            uploads.begin(UploadSpec("new", 9), {})
        clients[3].stalled_seconds = 60
        uploads.begin(UploadSpec("new", 9), {})
        assert {one.wanted.path for one in uploads} == {"new", *map(str, range(UPLOADS_MAX))} - {"3"}
        assert [one for one in clients if one.evicted.is_set()] == [clients[3]]
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)

    run(main())


async def test_a_download_is_closed_when_its_client_leaves():
    hung = asyncio.Event()

    async def send(message):
        if message.get("body"):
            hung.set()
            await asyncio.Event().wait()

    async def receive():
        await hung.wait()
        return {"type": "http.disconnect"}

    async with aclosing(endless()) as pieces:
        await DownloadResponse(pieces, 200, {})({"type": "http"}, receive, send)
        assert await anext(pieces, None) is None
