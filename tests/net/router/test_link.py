"""Real sockets, to stand-ins on loopback."""

from __future__ import annotations

import asyncio
import socket

import pytest

from capsa.net.router.base import Hop, MappingError
from capsa.net.router.link import ANSWER_SIZE_MAX, SystemRouterLink
from tests.net.router.fake import HOP

LINK = SystemRouterLink(None)


def bound(kind):
    line = socket.socket(type=kind)
    line.bind((HOP.router, 0))
    line.setblocking(False)
    return line


@pytest.mark.parametrize(("group", "taken"), [("", b"good"), (HOP.router, b"good, from another port")])
async def test_only_a_search_is_answered_from_another_port(group, taken):
    with bound(socket.SOCK_DGRAM) as router, bound(socket.SOCK_DGRAM) as other:
        asking = asyncio.create_task(LINK.ask(HOP, router.getsockname()[1], b"?", lambda it: b"good" in it, group))
        _, asker = await asyncio.get_running_loop().sock_recvfrom(router, 9)
        router.sendto(b"bad", asker)
        other.sendto(b"good, from another port", asker)
        router.sendto(b"good", asker)
        assert await asking == taken


@pytest.mark.full
async def test_another_device_cannot_answer_a_search():
    with bound(socket.SOCK_DGRAM) as device:
        host, port = device.getsockname()
        asking = asyncio.create_task(LINK.ask(Hop(host, "127.0.0.2"), port, b"?", bool, group=host))
        device.sendto(*await asyncio.get_running_loop().sock_recvfrom(device, 9))
        with pytest.raises(MappingError):
            await asking


async def answered(answer):
    async def serve(reader, writer):
        await reader.readuntil(b"\r\n\r\n")
        writer.write(answer)
        writer.close()

    async with await asyncio.start_server(serve, HOP.router, 0) as server:
        return await LINK.http(HOP, server.sockets[0].getsockname()[1], "/", {}, b"")


@pytest.mark.parametrize(
    ("answer", "result"),
    [
        (b"HTTP/1.0 200 OK\n\nab\xff", (200, "ab\ufffd")),
        (b"HTTP/1.1 500 No\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nab\r\n0\r\n\r\n", (500, "ab")),
        (b"HTTP/1.1 302 Go\r\nLocation: /there\r\n\r\n", (302, "")),
    ],
)
async def test_answers_of_http(answer, result):
    assert await answered(answer) == result


@pytest.mark.parametrize("answer", [b"", b"\0\r\n\r\n", b"HTTP/1.0 200 OK\r\n\r\n" + bytes(ANSWER_SIZE_MAX)], ids=len)
async def test_nothing_garbage_and_too_much_are_no_answers(answer):
    with pytest.raises(MappingError):
        await answered(answer)
