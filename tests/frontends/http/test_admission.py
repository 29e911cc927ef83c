"""At the limit of connections, idle and stalled clients make way for new ones. Time is virtual."""

from __future__ import annotations

import asyncio
import weakref
from contextlib import asynccontextmanager

import pytest
import uvicorn
from starlette.responses import PlainTextResponse
from uvicorn.server import ServerState

from capsa.frontends.http.admission import QUEUED_MAX, QUEUED_SECONDS, Admission
from capsa.frontends.http.heap_trimmer import HeapTrimmer
from capsa.frontends.http.protocol import PROGRESS_SIZE, BoundedProtocol
from capsa.frontends.http.readiness import Draining
from capsa.frontends.http.slots import IDLE_SECONDS, STALLED_SECONDS
from capsa.testing.world.loop import run
from tests.frontends.http.lines import Line
from tests.memory import without_cycle_collector

READY = b"GET /readyz HTTP/1.1\r\nhost: h\r\n\r\n"
UPLOAD = b"PUT /upload HTTP/1.1\r\nhost: h\r\ncontent-length: 9000000\r\n\r\n"
DOWNLOAD = b"GET /download HTTP/1.1\r\nhost: h\r\n\r\n"
LONG = QUEUED_SECONDS + 1


async def application(scope, receive, send):
    if scope["path"] == "/work":
        await asyncio.sleep(10 * LONG)
    if scope["path"] in ("/download", "/events"):
        kind = b"text/event-stream" if scope["path"] == "/events" else b"video/mp4"
        await send({"type": "http.response.start", "status": 200, "headers": [(b"content-type", kind)]})
        await send({"type": "http.response.body", "body": b"x", "more_body": True})
        while (await receive())["type"] != "http.disconnect":
            pass
    elif scope["path"] == "/upload":
        while (await receive()).get("more_body"):
            pass
    else:
        await PlainTextResponse("done")(scope, receive, send)


class Connection(Line):
    """A client that sends a request, and reads no download."""

    def __init__(self, protocol, request):
        super().__init__()
        self.protocol = protocol
        protocol.connection_made(self)
        if request:
            protocol.data_received(request)

    @property
    def status(self):
        return int(self.written[9:12] or 0)

    def write(self, data):
        super().write(data)
        if b"video/mp4" in data:
            self.protocol.pause_writing()

    def close(self):
        if not self.closed:
            self.closed = True
            asyncio.get_running_loop().call_soon(self.protocol.connection_lost, None)


@asynccontextmanager
async def server(connections_max):
    """Provide a function that connects to a new server, and sends the given bytes."""
    config = uvicorn.Config(HeapTrimmer(Draining(application)), ws="none", lifespan="off", log_config=None)
    state, admission = ServerState(), Admission(connections_max)
    yield lambda request=b"": Connection(BoundedProtocol(config, state, {}, admission=admission), request)
    for protocol in list(state.connections):
        protocol.transport.close()
    await asyncio.gather(*state.tasks)


HUNG = {
    "idle": b"",
    "kept alive": READY,
    "unfinished headers": READY[:-2],
    "silent upload": UPLOAD,
    "silent after 100 Continue": UPLOAD[:-2] + b"expect: 100-continue\r\n\r\n",
    "unread download": DOWNLOAD,
    "event stream": DOWNLOAD.replace(b"download", b"events"),
}


@pytest.mark.parametrize("kind", HUNG)
@pytest.mark.parametrize("count", [3, 3 + 2 * QUEUED_MAX])
def test_a_new_client_is_served_however_many_connections_have_just_begun_to_hang(kind, count):
    async def main():
        async with server(QUEUED_MAX + 1 if count > 3 else 3) as connect:
            hung = [connect(HUNG[kind]) for _ in range(count)]
            new = connect(READY)
            await asyncio.sleep(STALLED_SECONDS + 0.5)
            assert new.status == 200
            assert any(one.closed for one in hung)

    run(main())


def test_an_idle_connection_makes_way_first_and_then_the_transfer_that_has_stalled_for_longest():
    async def main():
        async with server(3) as connect:
            older = connect(DOWNLOAD)
            await asyncio.sleep(1)
            newer = connect(UPLOAD)
            await asyncio.sleep(3600)
            idle = connect()
            await asyncio.sleep(2 * IDLE_SECONDS)
            for count in range(4):
                assert [one.closed for one in (idle, older, newer)] == [index < count for index in range(3)]
                connect(READY.replace(b"readyz", b"work"))

    run(main())


@pytest.mark.parametrize(("size", "status"), [(PROGRESS_SIZE, 503), (1, 200)])
def test_a_slow_upload_keeps_its_connection_unless_it_only_drips(size, status):
    async def main():
        async with server(1) as connect:
            slow, new = connect(UPLOAD), connect(READY)
            for _ in range(int(LONG)):
                if not slow.closed:
                    slow.protocol.data_received(bytes(size))
                await asyncio.sleep(1)
            assert (new.status, slow.closed) == (status, status == 200)
            assert (b"\r\nretry-after: " in new.written) == (status == 503)

    run(main())


@pytest.mark.parametrize(
    "rest",
    [
        b"\r\n",
        b"content-length: 9000000\r\nexpect: 100-continue\r\n\r\n",
        b"content-length: 9000000\r\n\r\n" + bytes(99_999),
    ],
    ids=["no body", "awaiting 100 Continue", "unread body"],
)
def test_a_client_that_waits_for_the_server_is_not_evicted(rest):
    async def main():
        async with server(1) as connect:
            waiting, new = connect(b"PUT /work HTTP/1.1\r\nhost: h\r\n" + rest), connect(READY)
            await asyncio.sleep(LONG)
            assert (waiting.closed, new.status) == (False, 503)

    run(main())


def test_a_download_is_not_evicted_while_the_system_still_sends_its_bytes(monkeypatch):
    monkeypatch.setattr("capsa.frontends.http.protocol.seconds_since_sending", lambda line: 0.5)

    async def main():
        async with server(1) as connect:
            slow = connect(DOWNLOAD)
            slow.protocol._socket = object()
            new = connect(READY)
            await asyncio.sleep(LONG)
            assert (slow.closed, new.status) == (False, 503)

    run(main())


def test_a_waiting_connection_gets_the_slot_of_one_that_closes():
    async def main():
        async with server(1) as connect:
            first, gone, second = connect(UPLOAD), connect(READY), connect(READY)
            gone.close()
            first.close()
            await asyncio.sleep(0.01)
            assert (gone.status, second.status) == (0, 200)

    run(main())


def test_an_aborted_request_is_freed_at_once_and_the_heap_is_trimmed(monkeypatch):
    trims = []
    monkeypatch.setattr("capsa.frontends.http.heap_trimmer.trim_heap", lambda: trims.append(None))

    async def main():
        async with server(9) as connect:
            connect(READY)
            await asyncio.sleep(LONG)
            assert not trims
            aborted = [connect(UPLOAD) for _ in range(3)]
            requests = [weakref.ref(one.protocol.cycle) for one in aborted]
            for one in aborted:
                one.close()
            await asyncio.sleep(LONG)
            assert [request() for request in requests] == [None] * 3
            assert len(trims) == 1

    with without_cycle_collector():
        run(main())
