"""S3 clients that repeat a request, check each answer, and measure what the requests cost."""

from __future__ import annotations

import asyncio
import hashlib
import os
import random
import re
import statistics
import time
from collections.abc import Awaitable, Callable, Iterator, Sequence
from contextlib import suppress
from pathlib import Path
from typing import TypeAlias

from benchmarks.peers.peer import COPIES
from benchmarks.processes import FailedError
from benchmarks.s3_servers.client import Line, connect, spread
from benchmarks.s3_servers.systems import System

SMALL_SIZE = 16 * 1024
_LISTED = 1000
_SETTLE_SECONDS = 0.5
"""The time after writes in which a system finishes its background work. That CPU time counts for the writes."""
_LARGE_SETTLE_SECONDS = 2.0
_PREALLOCATED_MAX = 64 * 1024 * 1024
_NOT_STORED = re.compile(r".*-(wal|shm)|(node|gateway|volume|master|filer)?\d?\.log")
"""The names of SQLite's write-ahead logs, which are reused, and of the servers' own logs."""

Figures: TypeAlias = dict[str, float]
"""Measured values by their unit."""
Request: TypeAlias = Callable[[Line], Awaitable[object]]


def figures_of(latencies: Sequence[float], seconds: float, cpu_seconds: float) -> Figures:
    """Summarise requests, given the seconds that each took, and the wall and CPU time of all."""
    return {
        "a second": len(latencies) / seconds,
        "CPU-ms": 1000 * cpu_seconds / len(latencies),
        "ms, median": 1000 * statistics.median(latencies),
        "ms, p99": 1000 * sorted(latencies)[round(0.99 * (len(latencies) - 1))],
    }


class Clients:
    """The clients of one system, whose data is stored below `folder`."""

    def __init__(self, system: System, folder: Path) -> None:
        self.system = system
        self._folder = folder
        self._chance = random.Random(1)
        self.keys: list[str] = []
        """The keys of the small objects that were written, whose content follows from the key."""

    def write(self, *, clients: int, count: int, seconds: float, size: int | None = None) -> Figures:
        """Write new objects with keys in random order. Without a `size`, they are small, and can be read later."""

        async def put(line: Line) -> None:
            if size is None:
                await self._put_small(line)
            else:
                await line.ask("PUT", self._new_key("sized"), os.urandom(size))

        stored_before = _stored_bytes(self._folder)
        figures, written = self._repeat(put, clients, _turns(count, seconds), settle_seconds=_SETTLE_SECONDS)
        return figures | {"kB stored": (_stored_bytes(self._folder) - stored_before) / written / COPIES / 1000}

    def read(self, *, clients: int, count: int, seconds: float, node: int = 0) -> Figures:
        """Read random small objects through the node with the given number."""

        async def get(line: Line) -> None:
            await _get_small(line, self._chance.choice(self.keys))

        return self._repeat(get, clients, _turns(count, seconds), node=node)[0]

    def list_keys(self, *, count: int, seconds: float) -> Figures:
        """List the first 1,000 small objects."""

        async def ask(line: Line) -> None:
            answer = await line.ask("GET", "", query={"list-type": "2", "prefix": "small/", "max-keys": str(_LISTED)})
            if answer.count(b"<Key>") != min(_LISTED, len(self.keys)):
                raise FailedError("A listing is incomplete.")

        return self._repeat(ask, 1, _turns(count, seconds))[0]

    def read_new_elsewhere(self, count: int) -> Figures:
        """Read each new object through another node as soon as its PUT has returned. Only the reads count."""

        async def write_and_read() -> Figures:
            latencies = []
            cpu_seconds = 0.0
            async with connect(self.system.endpoints[0]) as here, connect(self.system.endpoints[1]) as there:
                for _ in range(count):
                    await self._put_small(here)
                    cpu_before = self.system.cpu_seconds()
                    began = time.perf_counter()
                    await _get_small(there, self.keys[-1])
                    latencies.append(time.perf_counter() - began)
                    cpu_seconds += self.system.cpu_seconds() - cpu_before
            return figures_of(latencies, sum(latencies), cpu_seconds)

        return asyncio.run(write_and_read())

    def write_and_read_large(self, size: int) -> tuple[Figures, Figures]:
        """Write one large object in a single request, and read it in a single request."""
        content = os.urandom(size)
        pieces: list[bytes] = []

        async def get(line: Line) -> None:
            pieces.extend(await line.ask_in_pieces("GET", "large"))

        def once(request: Request, settle_seconds: float) -> Figures:
            figures, _ = self._repeat(request, 1, iter(range(1)), settle_seconds=settle_seconds)
            return {"MB/s": figures["a second"] * size / 1e6, "CPU-ms": figures["CPU-ms"]}

        written = once(lambda line: line.ask("PUT", "large", content), _LARGE_SETTLE_SECONDS)
        read = once(get, 0.0)
        if b"".join(pieces) != content:
            raise FailedError("The large object was read with the wrong content.")
        return written, read

    def _repeat(
        self, request: Request, clients: int, turns: Iterator[int], *, node: int = 0, settle_seconds: float = 0.0
    ) -> tuple[Figures, int]:
        """Send a request for each turn; return the figures, and the number of requests."""
        latencies: list[float] = []

        async def timed(line: Line, turn: int) -> None:
            began = time.perf_counter()
            await request(line)
            latencies.append(time.perf_counter() - began)

        cpu_before = self.system.cpu_seconds()
        began = time.perf_counter()
        asyncio.run(spread(self.system.endpoints[node], clients, turns, timed))
        seconds = time.perf_counter() - began
        time.sleep(settle_seconds)
        return figures_of(latencies, seconds, self.system.cpu_seconds() - cpu_before), len(latencies)

    async def _put_small(self, line: Line) -> None:
        key = self._new_key("small")
        await line.ask("PUT", key, _content_of(key))
        self.keys.append(key)

    def _new_key(self, folder: str) -> str:
        return f"{folder}/{self._chance.getrandbits(64):016x}"


def _turns(count: int, seconds: float) -> Iterator[int]:
    """Yield `count` numbers, or fewer if `seconds` have passed since the first."""
    end = time.monotonic() + seconds
    for turn in range(count):
        yield turn
        if time.monotonic() >= end:
            return


def _content_of(key: str) -> bytes:
    return hashlib.shake_128(key.encode()).digest(SMALL_SIZE)


async def _get_small(line: Line, key: str) -> None:
    if await line.ask("GET", key) != _content_of(key):
        raise FailedError(f"{key} was read with the wrong content.")


def _stored_bytes(folder: Path) -> int:
    """Return the disk space below a folder, without logs and without the preallocated ends of capsa's segments."""
    total = 0
    for path in folder.rglob("*"):
        with suppress(FileNotFoundError):
            if path.suffix == ".segment":
                with path.open("rb") as file:
                    total += file.seek(max(0, path.stat().st_size - _PREALLOCATED_MAX))
                    total += len(file.read().rstrip(b"\0"))
            elif path.is_file() and not _NOT_STORED.fullmatch(path.name):
                total += path.stat().st_blocks * 512
    return total
