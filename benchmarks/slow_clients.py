"""What slow, aborted and hung transfers cost other clients: `python -m benchmarks.slow_clients [SECTION…]`.

The exit status is 1 if a goal is missed.
"""

from __future__ import annotations

import argparse
import asyncio
import os
import statistics
import sys
import tempfile
import time
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator
from contextlib import asynccontextmanager, contextmanager
from pathlib import Path
from urllib.parse import urlsplit

from benchmarks.processes import FailedError, Home, Node, Place, cpu_seconds_of, node, telling_failures
from benchmarks.s3_servers.client import BUCKET, S3, Api, Dav, Endpoint, connect, spread

DELAY_RATIO_MAX = 3
MEMORY_RATIO_MAX = 1.3
FRONTENDS = ("s3", "dav", "http")
_SLOW_UPLOADS = 200
_ABORTED_UPLOADS = 2000
_HUNG_CONNECTIONS = 300
_ANNOUNCED_SIZE = 9_000_000
_STARTS = (70_000, 300_000, 700_000, 1_500_000)
"""The bytes that slow and aborted uploads send at full speed, in turn. They reach each stage of receiving a file."""
_TRICKLE_SIZE = 5000
_TRICKLE_SECONDS = 0.5
_PUTS = {100_000: 100, 8_000_000: 10}
"""The number of timed puts of each size. The goal applies to the first size."""
_SETTLE_SECONDS = 3.0


@contextmanager
def serving(folder: Path, frontend: str, program: tuple[str, ...]) -> Iterator[tuple[Node, Endpoint]]:
    """Run a new node that keeps no remote copies, and provide it with the endpoint of one frontend."""
    home = Home("store", folder / "store", Place(program=program))
    home.run("--quiet", "init", "--name", home.name, "--copies", "0", "--no-passphrase")
    with node(home, *(word for name in FRONTENDS for word in (f"--{name}", "127.0.0.1:0"))) as host:
        key = home.ask("access", "add", "bench", "--folder", BUCKET, "--can", "read,add,delete")
        place = urlsplit((home.root / f"{frontend}.address").read_text()).netloc
        endpoints: dict[str, Endpoint] = {
            "s3": S3(place, key["id"], key["secret"]),
            "dav": Dav(place, key["id"], key["secret"]),
            "http": Api(place, key["secret"]),
        }
        yield host, endpoints[frontend]


async def _send(endpoint: Endpoint, data: bytes) -> asyncio.StreamWriter:
    """Open a connection and send bytes, without ever reading the answer."""
    host, _, port = endpoint.place.rpartition(":")
    _, writer = await asyncio.open_connection(host, int(port))
    writer.write(data)
    await writer.drain()
    return writer


async def _begin_upload(endpoint: Endpoint, number: int) -> asyncio.StreamWriter:
    head = f"{endpoint.head('PUT', f'unfinished{number}', {})}content-length:{_ANNOUNCED_SIZE}\r\n\r\n"
    return await _send(endpoint, head.encode() + os.urandom(_STARTS[number % len(_STARTS)]))


@asynccontextmanager
async def _slow_uploads(endpoint: Endpoint) -> AsyncIterator[None]:
    """Keep uploads trickling within the context; `FailedError` if the node has ended any of them."""
    writers = [await _begin_upload(endpoint, number) for number in range(_SLOW_UPLOADS)]

    async def trickle(writer: asyncio.StreamWriter, delay: float) -> None:
        await asyncio.sleep(delay)
        while not writer.is_closing():
            writer.write(os.urandom(_TRICKLE_SIZE))
            await asyncio.sleep(_TRICKLE_SECONDS)
        raise FailedError("The node has ended a slow upload.")

    async with asyncio.TaskGroup() as group:
        step = _TRICKLE_SECONDS / len(writers)
        tasks = [group.create_task(trickle(writer, number * step)) for number, writer in enumerate(writers)]
        yield
        for task, writer in zip(tasks, writers, strict=True):
            task.cancel()
            writer.close()


async def _time_puts(endpoint: Endpoint, size: int, count: int) -> float:
    """Store new files one after the other, each on a new connection; return the median of the seconds."""
    durations = []
    for _ in range(count):
        content = os.urandom(size)
        began = time.perf_counter()
        async with connect(endpoint) as line:
            await line.ask("PUT", os.urandom(8).hex(), content)
        durations.append(time.perf_counter() - began)
    return statistics.median(durations)


async def slow(host: Node, endpoint: Endpoint) -> bool:
    alone = {size: await _time_puts(endpoint, size, count) for size, count in _PUTS.items()}
    before = host.resident_bytes
    async with _slow_uploads(endpoint):
        beside = {size: await _time_puts(endpoint, size, count) for size, count in _PUTS.items()}
        during = host.resident_bytes
    ratios = [beside[size] / alone[size] for size in _PUTS]
    for size, ratio in zip(_PUTS, ratios, strict=True):
        print(f"  {size:,} bytes: {1000 * alone[size]:.1f} ms alone, {1000 * beside[size]:.1f} ms beside, {ratio:.2f}x")
    print(f"  memory: {before / 1e6:.0f} MB before, {during / 1e6:.0f} MB with {_SLOW_UPLOADS} slow uploads")
    return ratios[0] <= DELAY_RATIO_MAX


async def aborted(host: Node, endpoint: Endpoint) -> bool:
    await _time_puts(endpoint, _ANNOUNCED_SIZE, 1)
    await asyncio.sleep(_SETTLE_SECONDS)
    before = host.resident_bytes
    for first in range(0, _ABORTED_UPLOADS, _SLOW_UPLOADS):
        writers = [await _begin_upload(endpoint, first + number) for number in range(_SLOW_UPLOADS)]
        # In every other round, the uploads break while the node is still working on their bytes.
        if first // _SLOW_UPLOADS % 2:
            await _wait_until_quiet(host)
        for writer in writers[::2]:
            writer.close()
        for writer in writers[1::2]:
            writer.transport.abort()
        await _wait_until_quiet(host)
    await asyncio.sleep(_SETTLE_SECONDS)
    after = host.resident_bytes
    print(f"  {before / 1e6:.0f} MB before, {after / 1e6:.0f} MB after, {after / before:.2f}x", end="")
    print(f"; peak {host.peak_bytes / 1e6:.0f} MB")
    return after / before <= MEMORY_RATIO_MAX


async def _wait_until_quiet(host: Node) -> None:
    """Wait until a node has used less than a twentieth of a core for half a second."""
    used = float("inf")
    while used > 0.025:
        before = cpu_seconds_of([host.pid])
        await asyncio.sleep(0.5)
        used = cpu_seconds_of([host.pid]) - before


async def hung(host: Node, endpoint: Endpoint) -> bool:
    async with connect(endpoint) as line:
        await line.ask("PUT", "film", os.urandom(_ANNOUNCED_SIZE))
    requests = {
        "idle connections": "",
        "silent uploads": f"{endpoint.head('PUT', 'silent', {})}content-length:{_ANNOUNCED_SIZE}\r\n\r\n",
        "unread downloads": f"{endpoint.head('GET', 'film', {})}\r\n",
    }
    for name, request in requests.items():
        writers = [await _send(endpoint, request.encode()) for _ in range(_HUNG_CONNECTIONS)]
        first = await _time_puts(endpoint, 100_000, 1)
        await asyncio.sleep(_SETTLE_SECONDS)
        writers += [await _send(endpoint, request.encode()) for _ in range(10)]
        later = await _time_puts(endpoint, 100_000, 1)
        print(f"  {name}: a put takes {1000 * first:.0f} ms at once, and {1000 * later:.0f} ms later", end="")
        print(f"; {host.resident_bytes / 1e6:.0f} MB")
        for writer in writers:
            writer.transport.abort()
        await _wait_until_quiet(host)
    return True


async def fast(host: Node, endpoint: Endpoint) -> bool:
    await _time_puts(endpoint, _ANNOUNCED_SIZE, 1)
    for clients, size in ((1, 256_000_000), (128, 8_000_000)):
        content = os.urandom(size)
        host.forget_peak()
        before = cpu_seconds_of([host.pid])
        # The prefix shifts the content, so that no chunk is deduplicated.
        await spread(
            endpoint,
            clients,
            range(max(clients, 4)),
            lambda line, number, content=content: line.ask("PUT", f"fast{number}", bytes(number) + content),  # type: ignore[misc]
        )
        cost = (cpu_seconds_of([host.pid]) - before) * 1e9 / (max(clients, 4) * size)
        print(f"  {clients} at once, {size:,} bytes each: {cost:.2f} CPU-s/GB, peak {host.peak_bytes / 1e6:.0f} MB")
    return True


def main() -> int:
    sections: dict[str, Callable[[Node, Endpoint], Awaitable[bool]]] = {
        one.__name__: one for one in (slow, aborted, hung, fast)
    }
    parser = argparse.ArgumentParser(prog="python -m benchmarks.slow_clients", description="Measure slow clients.")
    parser.add_argument("sections", nargs="*", choices=sections, help="what to measure (all)")
    parser.add_argument("--only", choices=FRONTENDS, help="the one frontend to measure")
    parser.add_argument("--program", help="another capsa to measure, such as an earlier release")
    parser.add_argument("--folder", type=Path, default=Path("/var/tmp"), help="on the disk to measure (/var/tmp)")
    options = parser.parse_args()
    missed = []
    for section in options.sections or sections:
        for frontend in [options.only] if options.only else FRONTENDS:
            print(name := f"{section}, {frontend}", flush=True)
            with (
                telling_failures(),
                tempfile.TemporaryDirectory(prefix="capsa-bench-", dir=options.folder) as folder,
                serving(Path(folder), frontend, (options.program,) if options.program else ()) as (host, endpoint),
            ):
                if not asyncio.run(sections[section](host, endpoint)):
                    missed.append(name)
    print(f"goals: at most {DELAY_RATIO_MAX}x the time, and {MEMORY_RATIO_MAX}x the memory")
    print(f"missed: {'; '.join(missed) or 'none'}")
    return int(bool(missed))


if __name__ == "__main__":
    sys.exit(main())
