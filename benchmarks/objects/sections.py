"""What is measured. Each section yields rows, which have a name and figures."""

from __future__ import annotations

import math
import statistics
import time
from collections.abc import Iterator, Sequence
from typing import TypeAlias

from benchmarks.objects.clients import SMALL_SIZE, Clients, Figures, figures_of
from benchmarks.objects.lab import Lab

Rows: TypeAlias = Iterator[tuple[str, Figures]]

SWEPT_SIZES = tuple(1000 * 2**power for power in range(15))
"""1 kB to 16 MB. Each size is twice the one before, so every threshold lies between two neighbours."""
SWEPT_WRITERS = (1, 16)
_MEDIUM_SIZE = 100_000
_LARGE_SIZE = 256_000_000
_MANY_KEYS = 100_000
_SWEPT_BYTES = 64_000_000
"""The data that one row of the sweep writes, unless that would be very few or very many objects."""
_LOOK_SECONDS = 5.0
_AUDIT_BEGUN_SECONDS = 35.0
"""The time after a start by which the nodes have begun to compare their inventories."""
_AUDIT_LOOKS_MAX = 240
_IDLE_FACTOR = 1.5
"""The nodes count as idle while they use less than this multiple of their usual CPU time."""


def scaled(count: int, scale: float) -> int:
    """Return the share of a number of objects that a trial run uses."""
    return math.ceil(count * scale)


def requests(clients: Clients, scale: float) -> Rows:
    """Measure the S3 requests that all systems are compared by."""
    clients.write(clients=16, count=scaled(1000, scale), seconds=30)  # No catalog should be nearly empty.
    yield "PUT, 16 clients", clients.write(clients=16, count=scaled(2000, scale), seconds=20)
    yield "PUT, 1 client", clients.write(clients=1, count=scaled(500, scale), seconds=20)
    reads = scaled(20_000, scale)
    yield "GET, 1 client", clients.read(clients=1, count=reads, seconds=4)
    yield "GET, 16 clients", clients.read(clients=16, count=reads, seconds=4)
    yield "GET from another node", clients.read(clients=1, count=reads, seconds=4, node=1)
    yield "GET of a new object from another node", clients.read_new_elsewhere(scaled(100, scale))
    yield "LIST of 1,000", clients.list_keys(count=scaled(200, scale), seconds=3)
    yield "PUT of 100 kB, 16 clients", clients.write(clients=16, count=scaled(960, scale), seconds=8, size=_MEDIUM_SIZE)
    written, read = clients.write_and_read_large(scaled(_LARGE_SIZE, scale))
    yield "PUT of 256 MB", written
    yield "GET of 256 MB", read


def capsa_requests(clients: Clients, lab: Lab, scale: float) -> Rows:
    """Measure what follows `requests` for capsa alone: the Python client, and a large catalog."""
    for name, size, threads, count in (
        (", 1 thread", SMALL_SIZE, 1, 300),
        (", 16 threads", SMALL_SIZE, 16, 960),
        (" of 100 kB, 16 threads", _MEDIUM_SIZE, 16, 320),
    ):
        written, read = _through_python(lab, size, threads, scaled(count, scale))
        yield f"Client.write{name}", written
        yield f"Client.read{name}", read
    lab.run_python_client("fill", scaled(_MANY_KEYS, scale))
    clients.read_new_elsewhere(5)  # The other node first has to fetch the whole catalog.
    yield "GET of a new object among 100,000", clients.read_new_elsewhere(scaled(100, scale))


def swept_row(way: str, writers: int, size: int) -> str:
    """Return the name of a row of the sweep."""
    return f"{way} of {size // 1000:,} kB, {writers} at once"


def sizes(clients: Clients, lab: Lab, scale: float) -> Rows:
    """Measure writes of each size through S3 and from Python, to find a size at which the cost jumps."""
    clients.write(clients=16, count=scaled(1000, scale), seconds=30)
    for size in SWEPT_SIZES:
        for writers in SWEPT_WRITERS:
            count = scaled(min(max(_SWEPT_BYTES // size, writers, 8), 20 * writers + 40), scale)
            yield swept_row("PUT", writers, size), clients.write(clients=writers, count=count, seconds=20, size=size)
            yield swept_row("Client.write", writers, size), _through_python(lab, size, writers, count)[0]


def growth(clients: Clients, lab: Lab, scale: float) -> Rows:
    """Measure after 600 single writes, and again after ten times as many."""
    for stage, writes in (("early", scaled(600, scale)), ("late", scaled(6000, scale))):
        measured = scaled(300, scale)
        if (missing := writes - len(clients.keys) - measured) > 0:
            clients.write(clients=1, count=missing, seconds=math.inf)
        yield f"{stage}: PUT", clients.write(clients=1, count=measured, seconds=math.inf)
        yield f"{stage}: GET", clients.read(clients=1, count=scaled(20_000, scale), seconds=4)
        idle = statistics.median(_cpu_of_next_look(clients) for _ in range(7))  # This leaves out a periodic job.
        yield f"{stage}: idle", {"CPU-ms": 1000 * idle / _LOOK_SECONDS, "MB": _largest_mb(lab)}
        yield f"{stage}: restart", _restart(clients, lab)
        yield f"{stage}: audit", _audit(clients, idle)


def _through_python(lab: Lab, size: int, threads: int, count: int) -> Sequence[Figures]:
    """Return the figures of writes, and those of reads."""
    return [figures_of(**line) for line in lab.run_python_client("write", size, threads, count, *lab.pids())]


def _restart(clients: Clients, lab: Lab) -> Figures:
    """Measure from the start of all nodes to the first object that is read."""
    lab.stop()
    began = time.perf_counter()
    lab.start()
    clients.read(clients=1, count=1, seconds=math.inf)
    return {"CPU-ms": 1000 * clients.system.cpu_seconds(), "seconds": time.perf_counter() - began}


def _audit(clients: Clients, idle_cpu_seconds: float) -> Figures:
    """Measure the nodes' work after a start, until they are idle again."""
    cpu_before = clients.system.cpu_seconds()
    began = time.perf_counter()
    time.sleep(_AUDIT_BEGUN_SECONDS)
    for _ in range(_AUDIT_LOOKS_MAX):
        if _cpu_of_next_look(clients) < _IDLE_FACTOR * idle_cpu_seconds:
            break
    return {"CPU-ms": 1000 * (clients.system.cpu_seconds() - cpu_before), "seconds": time.perf_counter() - began}


def _cpu_of_next_look(clients: Clients) -> float:
    before = clients.system.cpu_seconds()
    time.sleep(_LOOK_SECONDS)
    return clients.system.cpu_seconds() - before


def _largest_mb(lab: Lab) -> float:
    return max(node.resident_bytes for node in lab.nodes) / 1e6
