"""A small response leaves in one write, also if it ends its connection."""

from __future__ import annotations

import asyncio

import pytest
import uvicorn
from uvicorn.server import ServerState

from capsa.frontends.http.joined_writes import joining_writes
from capsa.frontends.http.protocol import BoundedProtocol
from capsa.testing.world.loop import run
from tests.frontends.http.test_protocol import Line


class CountingLine(Line):
    writes = 0

    def write(self, data):
        assert not self.closed
        self.writes += 1
        super().write(data)


@pytest.mark.parametrize(("size", "writes"), [(0, 1), (16 * 1024, 1), (256 * 1024, 2)])
@pytest.mark.parametrize("connection", [b"keep-alive", b"close"])
def test_only_a_small_body_is_joined_with_its_headers(size, writes, connection):
    body, line = b"x" * size, CountingLine()

    async def answer(scope, receive, send):
        with joining_writes(scope, body):
            await send({"type": "http.response.start", "status": 200, "headers": [(b"content-length", b"%d" % size)]})
            await send({"type": "http.response.body", "body": body})

    async def ask():
        state = ServerState()
        protocol = BoundedProtocol(uvicorn.Config(answer, ws="none", lifespan="off", log_config=None), state, {})
        protocol.connection_made(line)
        protocol.data_received(b"GET / HTTP/1.1\r\nconnection: %b\r\n\r\n" % connection)
        await asyncio.gather(*state.tasks)
        assert line.closed == (connection == b"close")
        protocol.connection_lost(None)

    run(ask())
    assert line.written.startswith(b"HTTP/1.1 200")
    assert line.written.endswith(b"\r\n\r\n" + body)
    assert line.writes == writes
