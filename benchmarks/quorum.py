"""What `consistency = "quorum"` costs S3 clients: `python -m benchmarks.quorum [--turns 6] [--seconds 5]`.

The exit status is 1 if a goal is missed.
"""

from __future__ import annotations

import argparse
import asyncio
import os
import random
import statistics
import sys
import tempfile
import time
from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass
from pathlib import Path

from benchmarks.processes import FailedError, Node, telling_failures
from benchmarks.s3_servers.client import S3, Line, connect, spread
from benchmarks.storage_cluster import cluster, make_bucket, s3_of

CLIENTS = 16
RATIOS_MIN = {"writes": 0.8, "reads": 0.5}
_SIZE = 4000
_READ_KEYS = tuple(f"read/{number:04}" for number in range(500))
_SETTLE_SECONDS = 1.0
"""The time after a turn in which a cluster finishes its background work. That CPU time counts for the turn."""

Request = Callable[[Line], Awaitable[None]]


@dataclass(frozen=True)
class Contender:
    """One of the two clusters."""

    name: str
    hosts: Sequence[Node]
    endpoints: Sequence[S3]

    def cpu_seconds(self) -> float:
        """Return what its nodes have used so far."""
        return sum(host.cpu.total for host in self.hosts)


@dataclass(frozen=True)
class Turn:
    """What one cluster did in one turn."""

    requests: int
    seconds: float
    cpu_seconds: float

    @property
    def rate(self) -> float:
        """Requests a second."""
        return self.requests / self.seconds


async def write(line: Line) -> None:
    await line.ask("PUT", f"written/{os.urandom(8).hex()}", os.urandom(_SIZE))


async def read(line: Line) -> None:
    key = random.choice(_READ_KEYS)
    if await line.ask("GET", key) != _content_of(key):
        raise FailedError(f"{key} was read with the wrong content.")


def _content_of(key: str) -> bytes:
    return random.Random(key).randbytes(_SIZE)


async def prepare(name: str, hosts: Sequence[Node]) -> Contender:
    """Store the objects that are read, and wait until every host has them."""
    endpoints = [s3_of(host) for host in hosts]
    await make_bucket(endpoints[0])
    await spread(endpoints[0], CLIENTS, _READ_KEYS, lambda line, key: line.ask("PUT", key, _content_of(key)))
    hosts[0].home.run("wait", "--timeout", "5m")
    return Contender(name, hosts, endpoints)


async def take_turn(contender: Contender, request: Request, seconds: float) -> Turn:
    """Let all clients repeat a request for the given time. They are spread over the hosts, as by a load balancer."""

    async def repeat(endpoint: S3) -> int:
        done = 0
        async with connect(endpoint) as line:
            while time.perf_counter() < began + seconds:
                await request(line)
                done += 1
        return done

    endpoints = [contender.endpoints[client % len(contender.endpoints)] for client in range(CLIENTS)]
    cpu_before = contender.cpu_seconds()
    began = time.perf_counter()
    requests = sum(await asyncio.gather(*map(repeat, endpoints)))
    elapsed = time.perf_counter() - began
    await asyncio.sleep(_SETTLE_SECONDS)
    return Turn(requests, elapsed, contender.cpu_seconds() - cpu_before)


async def compare(default: Contender, quorum: Contender, what: str, turns: int, seconds: float) -> float:
    """Measure writes or reads, print the figures, and return quorum's rate as a ratio to the default's."""
    request = {"writes": write, "reads": read}[what]
    taken: dict[str, list[Turn]] = {default.name: [], quorum.name: []}
    for contender in (default, quorum):
        await take_turn(contender, request, seconds / 2)  # This warms the caches, and is not counted.
    for turn in range(turns):
        for contender in (quorum, default) if turn % 2 else (default, quorum):
            taken[contender.name].append(await take_turn(contender, request, seconds))
    for name, own in taken.items():
        rate = statistics.median(turn.rate for turn in own)
        requests = sum(turn.requests for turn in own)
        cpu_seconds = sum(turn.cpu_seconds for turn in own)
        cpu = f"{cpu_seconds:.1f} CPU seconds for {requests:,}, or {1000 * cpu_seconds / requests:.2f} CPU-ms each"
        print(f"{what}, {name}: {rate:,.1f} a second; {cpu}")
    ratios = [ours.rate / usual.rate for usual, ours in zip(taken[default.name], taken[quorum.name], strict=True)]
    ratio = statistics.median(ratios)
    print(f"{what}, ratio: {ratio:.2f} ({min(ratios):.2f} to {max(ratios):.2f}; goal: at least {RATIOS_MIN[what]})")
    return ratio


def measure(folder: Path, turns: int, seconds: float) -> dict[str, float]:
    """Return the ratios of reads and of writes."""
    with cluster(folder / "default") as usual_hosts, cluster(folder / "quorum", 'consistency = "quorum"\n') as hosts:
        default = asyncio.run(prepare("default", usual_hosts))
        quorum = asyncio.run(prepare("quorum", hosts))
        # Reads come first, while the two catalogs still have the same size.
        return {what: asyncio.run(compare(default, quorum, what, turns, seconds)) for what in ("reads", "writes")}


def main() -> int:
    parser = argparse.ArgumentParser(prog="python -m benchmarks.quorum", description="Compare quorum with the default.")
    parser.add_argument("--turns", type=int, default=6, help="of each cluster, of which the median counts (6)")
    parser.add_argument("--seconds", type=float, default=5.0, help="of each turn (5)")
    parser.add_argument("--folder", type=Path, default=Path("/var/tmp"), help="on the disk to measure (/var/tmp)")
    options = parser.parse_args()
    with telling_failures(), tempfile.TemporaryDirectory(prefix="capsa-bench-", dir=options.folder) as folder:
        ratios = measure(Path(folder), options.turns, options.seconds)
    return int(any(ratios[what] < least for what, least in RATIOS_MIN.items()))


if __name__ == "__main__":
    sys.exit(main())
