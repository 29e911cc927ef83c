"""The listening and the dialling process of `benchmarks.transports`.

The one that dials asks for small answers, one after the other, then sends blocks. Both print JSON lines.
"""

from __future__ import annotations

import asyncio
import json
import socket
import sys
import time
from pathlib import Path
from typing import Final
from urllib.parse import urlsplit

from capsa.core.messages import Message, Ping, Pong, Put, PutDone
from capsa.net.rpc import Answer
from capsa.net.session import Session
from capsa.net.tls import TlsFiles
from capsa.net.transports.table import make_transports
from tests.net.cast import make_pool, running

PLAIN: Final = "plain"
"""In place of a scheme: a bare socket, without capsa."""
CERTIFICATE: Final = "certificate.pem"
_BLOCK: Final = bytes(1024 * 1024)
_AT_ONCE: Final = 8
_ANSWER_SECONDS: Final = 120.0


def _tell(**facts: object) -> None:
    print(json.dumps(facts), flush=True)


class _Taker:
    """Answers, and counts the CPU time from the first block to the last."""

    def __init__(self) -> None:
        self._began = self._ended = 0.0

    async def take(self, session: Session, message: Message, payload: memoryview) -> Answer:
        if isinstance(message, Ping):
            return Pong(), ()
        self._began = self._began or time.process_time()
        self._ended = time.process_time()
        return PutDone(), ()

    @property
    def cpu(self) -> float:
        return self._ended - self._began


async def _listen(scheme: str, host: str, tls: TlsFiles) -> None:
    taker = _Taker()
    pool = make_pool("far", make_transports(tls)[scheme], taker.take)
    async with running(pool):
        _tell(address=(await pool.listen(f"{scheme}://{host}:0")).address)
        await asyncio.to_thread(sys.stdin.read)
        _tell(cpu=taker.cpu)


async def _dial(address: str, tls: TlsFiles, pings: int, blocks: int) -> None:
    pool = make_pool("near", make_transports(tls)[urlsplit(address).scheme])
    places = asyncio.Semaphore(_AT_ONCE)

    async def put(session: Session) -> None:
        async with places:
            await session.call(Put(bytes(16), (bytes(32),), (len(_BLOCK),)), (_BLOCK,), timeout=_ANSWER_SECONDS)

    async with running(pool):
        session = await pool.dial(address)
        asked = time.perf_counter()
        for _ in range(pings):
            await session.call(Ping(), timeout=_ANSWER_SECONDS)
        began, cpu = time.perf_counter(), time.process_time()
        async with asyncio.TaskGroup() as tasks:
            for _ in range(blocks):
                tasks.create_task(put(session))
        _tell(asking=began - asked, sending=time.perf_counter() - began, cpu=time.process_time() - cpu)


def _listen_plainly(host: str) -> None:
    with socket.create_server((host, 0)) as server:
        _tell(address=f"{PLAIN}://{host}:{server.getsockname()[1]}")
        there = server.accept()[0]
        there.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        with there, there.makefile("rwb", buffering=0) as stream:
            while len(asked := stream.read(len(_BLOCK))) == 1:
                stream.write(asked)
            cpu, buffer = time.process_time(), bytearray(len(_BLOCK))
            while stream.readinto(buffer):
                pass
            _tell(cpu=time.process_time() - cpu)


def _dial_plainly(host: str, port: int, pings: int, blocks: int) -> None:
    with socket.create_connection((host, port)) as there:
        there.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        asked = time.perf_counter()
        for _ in range(pings):
            there.sendall(b"?")
            there.recv(1)
        began, cpu = time.perf_counter(), time.process_time()
        for _ in range(blocks):
            there.sendall(_BLOCK)
        there.shutdown(socket.SHUT_WR)
        there.recv(1)  # the end, once all was read
        _tell(asking=began - asked, sending=time.perf_counter() - began, cpu=time.process_time() - cpu)


def main() -> None:
    """Be one end: `listen FOLDER SCHEME HOST` until stdin ends, or `dial FOLDER ADDRESS PINGS BLOCKS`."""
    role, folder, where, *rest = sys.argv[1:]
    certificate = str(Path(folder, CERTIFICATE))
    tls = TlsFiles(certificate=certificate, authorities=certificate)
    if role == "listen" and where == PLAIN:
        _listen_plainly(rest[0])
    elif role == "listen":
        asyncio.run(_listen(where, rest[0], tls))
    elif where.startswith(PLAIN):
        url = urlsplit(where)
        _dial_plainly(str(url.hostname), url.port or 0, *map(int, rest))
    else:
        asyncio.run(_dial(where, tls, *map(int, rest)))


if __name__ == "__main__":
    main()
