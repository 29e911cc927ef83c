"""Web servers: one in front of a node that keeps requests back until they are complete, and one that is no node."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Coroutine
from contextlib import asynccontextmanager, suppress
from typing import Self

from capsa.net.base import Listener, ReceiverFactory
from capsa.net.transports.http import HttpTransport
from capsa.net.transports.urls import parse_web_address

_HEAD_END = b"\r\n\r\n"


async def closed(writer: asyncio.StreamWriter) -> None:
    """Close a stream, whatever happened to it."""
    writer.close()
    with suppress(ConnectionError):
        await writer.wait_closed()


@asynccontextmanager
async def answering(answer: bytes) -> AsyncIterator[int]:
    """Something that gives everybody this answer, and keeps the connection; yields its port."""
    served = asyncio.Event()

    async def serve(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        await reader.readuntil(_HEAD_END)
        writer.write(answer)
        with suppress(ConnectionError):
            await reader.read()
        await closed(writer)
        served.set()

    server = await asyncio.start_server(serve, "127.0.0.1", 0)
    async with server:
        yield server.sockets[0].getsockname()[1]
        await served.wait()


async def _read_one(reader: asyncio.StreamReader) -> bytes:
    with suppress(ConnectionError):
        return await reader.read(1)
    return b""


class BufferingServer:
    """Passes on one request at a time, each on a connection of its own, by HTTP/1.0, as nginx does by default.

    With `answers`, it keeps these back, too. After `requests` of them it ends a stream.
    """

    def __init__(self, port: int, *, answers: bool, requests: int) -> None:
        self.port = 0
        self._node = port
        self._answers = answers
        self._requests = requests
        self._server: asyncio.Server
        self._visits = set[asyncio.Task[None]]()

    async def start(self) -> None:
        self._server = await asyncio.start_server(self._serve, "127.0.0.1", 0)
        self.port = self._server.sockets[0].getsockname()[1]

    async def close(self) -> None:
        """Serve nobody new, and wait until all clients have left."""
        self._server.close()
        if self._visits:
            await asyncio.wait(self._visits)

    async def _serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        visit = asyncio.current_task()
        assert visit is not None
        self._visits.add(visit)
        early = b""
        with suppress(OSError, EOFError):
            for number in range(self._requests):
                head = early + await reader.readuntil(_HEAD_END)
                size = int(head.partition(b"Content-Length: ")[2].partition(b"\r\n")[0])
                request = head.replace(b" HTTP/1.1", b" HTTP/1.0", 1) + await reader.readexactly(size)
                early = await self._while_there(reader, self._pass_on(request, writer, number + 1 == self._requests))
        await closed(writer)

    async def _while_there(self, reader: asyncio.StreamReader, passing: Coroutine[None, None, None]) -> bytes:
        """Pass on, unless the client leaves meanwhile; return what it has sent of the next request."""
        async with asyncio.TaskGroup() as tasks:
            work, look = tasks.create_task(passing), tasks.create_task(_read_one(reader))
            await asyncio.wait((work, look), return_when=asyncio.FIRST_COMPLETED)
            if look.done() and not look.result():
                work.cancel()
            await asyncio.wait((work,))
            look.cancel()
        if work.cancelled():
            raise ConnectionResetError
        return b"" if look.cancelled() else look.result()

    async def _pass_on(self, request: bytes, writer: asyncio.StreamWriter, last: bool) -> None:
        try:
            from_node, to_node = await asyncio.open_connection("127.0.0.1", self._node)
        except ConnectionError:
            writer.write(b"HTTP/1.1 502 Bad Gateway\r\nContent-Length: 0\r\n\r\n")
            return
        try:
            to_node.write(request)
            head = await from_node.readuntil(_HEAD_END)
            first, _, fields = head.replace(b"Connection: close\r\n", b"").partition(b"\r\n")
            first += b"\r\nConnection: close\r\n" if last else b"\r\n"
            if b" 204 " in first or b"Content-Length" in fields:
                writer.write(first + fields + await from_node.read())
            elif self._answers:
                body = await from_node.read()
                writer.write(first + b"Content-Length: %d\r\n" % len(body) + fields + body)
            else:
                writer.write(first + b"Transfer-Encoding: chunked\r\n" + fields)
                while data := await from_node.read(10_000):
                    writer.write(b"%X ;odd\r\n" % len(data) + data + b"\r\n")
                    await writer.drain()
                writer.write(b"0\r\n\r\n")
            await writer.drain()
        except ConnectionError, asyncio.IncompleteReadError:
            writer.close()  # as the node did
        finally:
            await closed(to_node)


class _Front:
    """The listener of a node that is reached through such a server."""

    def __init__(self, behind: Listener, server: BufferingServer) -> None:
        self.address = f"http://127.0.0.1:{server.port}/capsa"
        self.close = behind.close


class BehindServer(HttpTransport):
    """HTTP, with such a server in front of each listener."""

    def __init__(self, *, answers: bool, requests: int = 1000) -> None:
        super().__init__(first_answer_seconds=0.05 if answers else 10)
        self._answers = answers
        self._requests = requests
        self._servers = list[BufferingServer]()

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        for server in self._servers:
            await server.close()

    async def listen(self, address: str, accept: ReceiverFactory) -> Listener:
        behind = await super().listen(address, accept)
        port = parse_web_address(behind.address, "http").port
        server = BufferingServer(port, answers=self._answers, requests=self._requests)
        await server.start()
        self._servers.append(server)
        return _Front(behind, server)
