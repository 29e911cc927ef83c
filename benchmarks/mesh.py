"""Compare `capsa.net.Peer` with asyncio streams over TLS on loopback, and count the rounds of peer discovery.

python -m benchmarks.mesh [--turns 5] [--size 1GiB] [--trips 20000] [--peers 100]
"""

from __future__ import annotations

import argparse
import asyncio
import multiprocessing
import os
import ssl
import statistics
import tempfile
import time
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import AsyncExitStack, asynccontextmanager
from multiprocessing.connection import Connection
from pathlib import Path
from typing import Final, NamedTuple

from capsa.core.text.quantities import parse_size
from capsa.net import Peer
from capsa.net.mesh.membership import GOSSIP_SECONDS
from capsa.net.tls import TlsFiles, server_context
from capsa.runtime import loop_time
from capsa.testing.world import loop
from capsa.testing.world.network import SimNetwork
from capsa.testing.world.sources import SeededEntropy
from capsa.testing.world.trace import Trace
from tests.net.certificates import make_certificate

_HOST: Final = "127.0.0.1"
_CHUNK: Final = os.urandom(1024 * 1024)
_SMALL: Final = bytes(64)
_SECRET: Final = "only for this benchmark"


class Contender(NamedTuple):
    """The near end of a connection."""

    upload: Callable[[int], Awaitable[None]]
    """Sends a number of chunks, and returns once the far end has read them."""
    trip: Callable[[], Awaitable[object]]
    far_cpu: Callable[[], Awaitable[float]]


# --- the far end, which is a process of its own


async def _answer_tls(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    """Echo each header, after reading as many further bytes as it says."""
    while header := await reader.read(len(_SMALL)):
        left = int.from_bytes(header)
        while left:
            left -= len(await reader.read(left))
        writer.write(header)
        await writer.drain()


async def _serve(pipe: Connection, tls: TlsFiles) -> None:
    server = await asyncio.start_server(_answer_tls, _HOST, ssl=server_context(tls, _HOST), limit=len(_CHUNK))
    async with server, Peer(_SECRET, listen=f"tcp://{_HOST}:0") as peer:
        pipe.send((server.sockets[0].getsockname()[1], peer.addresses))
        async for message in peer.messages():
            if message.stream is None:
                message.reply(message.data or time.process_time())
            else:
                async for _ in message.stream:
                    pass


def _run_far_end(pipe: Connection, tls: TlsFiles) -> None:
    asyncio.run(_serve(pipe, tls))


# --- the near end


@asynccontextmanager
async def _connect(port: int, addresses: list[str], tls: TlsFiles) -> AsyncIterator[dict[str, Contender]]:
    async def upload_by_tls(chunks: int) -> None:
        writer.write((chunks * len(_CHUNK)).to_bytes(len(_SMALL)))
        for _ in range(chunks):
            writer.write(_CHUNK)
            await writer.drain()
        await reader.readexactly(len(_SMALL))

    async def trip_by_tls() -> None:
        writer.write(_SMALL)
        await writer.drain()
        await reader.readexactly(len(_SMALL))

    async def upload_by_peer(chunks: int) -> None:
        async with peer.open_stream(far) as stream:
            for _ in range(chunks):
                await stream.write(_CHUNK)

    async def far_cpu() -> float:
        return float(await peer.request(far, None))

    reader, writer = await asyncio.open_connection(_HOST, port, ssl=ssl.create_default_context(cafile=tls.authorities))
    async with Peer(_SECRET, listen=[], bootstrap=addresses) as peer:
        [far] = await peer.wait_for_peers()
        yield {
            "Peer": Contender(upload_by_peer, lambda: peer.request(far, _SMALL), far_cpu),
            "TLS": Contender(upload_by_tls, trip_by_tls, far_cpu),
        }
    writer.close()


async def _compare(
    contenders: dict[str, Contender], turns: int, amount: float, unit: str, work: Callable[[Contender], Awaitable[None]]
) -> None:
    """Let the contenders do some work in turns, and print the medians."""
    walls: dict[str, list[float]] = {name: [] for name in contenders}
    cpus: dict[str, list[float]] = {name: [] for name in contenders}
    for _ in range(turns):
        for name, contender in contenders.items():
            cpu, began = await contender.far_cpu() + time.process_time(), time.perf_counter()
            await work(contender)
            walls[name].append(time.perf_counter() - began)
            cpus[name].append(await contender.far_cpu() + time.process_time() - cpu)
    rates = {name: amount / statistics.median(seconds) for name, seconds in walls.items()}
    for name, rate in rates.items():
        cpu = statistics.median(cpus[name])
        print(f"{name:5}{rate:8,.0f} {unit}/s, {rate / rates['TLS']:.2f} of TLS, {cpu:.2f} CPU-s")


async def _measure(options: argparse.Namespace, port: int, addresses: list[str], tls: TlsFiles) -> None:
    async def make_trips(contender: Contender) -> None:
        for _ in range(options.trips):
            await contender.trip()

    chunks = max(1, options.size // len(_CHUNK))
    async with _connect(port, addresses, tls) as contenders:
        await _compare(contenders, options.turns, chunks * len(_CHUNK) / 1e6, "MB", lambda one: one.upload(chunks))
        await _compare(contenders, options.turns, options.trips, "round trips", make_trips)


async def _count_rounds(count: int) -> float:
    """Start simulated peers at the same moment from one address; return the rounds until all are connected."""
    network, entropy = SimNetwork(0, Trace()), SeededEntropy(0, "peers")
    async with AsyncExitStack() as running:
        peers = []
        for host in (f"peer{number}" for number in range(count)):
            transports = [network.transport(host)]
            peer = Peer(
                _SECRET, listen=f"sim://{host}:1", bootstrap="sim://peer0:1", transports=transports, entropy=entropy
            )
            peers.append(await running.enter_async_context(peer))
        for peer in peers:
            await peer.wait_for_peers(count - 1)
        return loop_time() / GOSSIP_SECONDS


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--turns", type=int, default=5)
    parser.add_argument("--size", type=parse_size, default="1GiB")
    parser.add_argument("--trips", type=int, default=20_000)
    parser.add_argument("--peers", type=int, default=100)
    options = parser.parse_args()
    with tempfile.TemporaryDirectory() as folder:
        tls, (near, far) = make_certificate(Path(folder), _HOST), multiprocessing.Pipe()
        process = multiprocessing.Process(target=_run_far_end, args=(far, tls))
        process.start()
        far.close()
        try:
            port, addresses = near.recv()
            asyncio.run(_measure(options, port, addresses, tls))
        finally:
            process.kill()
            process.join()
    print(f"{options.peers} peers are all connected after {loop.run(_count_rounds(options.peers)):.1f} gossip rounds")


if __name__ == "__main__":
    main()
