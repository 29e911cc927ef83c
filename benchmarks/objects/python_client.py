"""A program that stores objects with `capsa.Client`, and prints what that cost as JSON lines.

It imports nothing of the benchmarks, because it also runs with an earlier capsa.

    python_client.py HOME write SIZE THREADS COUNT PID…   writes objects, reads them, and prints a line for each step
    python_client.py HOME fill COUNT                      adds tiny objects as fast as possible
"""

from __future__ import annotations

import json
import os
import sys
import time
from collections.abc import Callable, Iterable
from concurrent.futures import ThreadPoolExecutor

from capsa.api import Client, NewFile

_FILLED_AT_ONCE = 2000


def _new_path(folder: str) -> str:
    return f"{folder}/{os.urandom(8).hex()}"


def _measure(do: Callable[[str], None], paths: Iterable[str], pool: ThreadPoolExecutor, pids: list[int]) -> None:
    def cpu_seconds() -> float:
        return time.process_time() + sum(time.clock_gettime(~pid << 3 | 2) for pid in pids)

    def timed(path: str) -> float:
        began = time.perf_counter()
        do(path)
        return time.perf_counter() - began

    cpu_before = cpu_seconds()
    began = time.perf_counter()
    latencies = list(pool.map(timed, paths))
    seconds = time.perf_counter() - began
    print(json.dumps({"latencies": latencies, "seconds": seconds, "cpu_seconds": cpu_seconds() - cpu_before}))


def write_and_read(client: Client, size: int, threads: int, count: int, pids: list[int]) -> None:
    """Measure writes and then reads. The CPU time is that of this process and of the nodes with the given ids."""
    contents = {_new_path("python"): os.urandom(size) for _ in range(count)}

    def write(path: str) -> None:
        client.write(path, contents[path])

    def read(path: str) -> None:
        if client.read(path) != contents[path]:
            sys.exit(f"{path} was read with the wrong content.")

    client.write(_new_path("python"), os.urandom(size))  # The first write also pays for imports and caches.
    with ThreadPoolExecutor(threads) as pool:
        _measure(write, contents, pool, pids)
        _measure(read, contents, pool, pids)


def fill(client: Client, count: int) -> None:
    """Add objects of 16 bytes, in the order of their paths."""
    paths = sorted(_new_path("filler") for _ in range(count))
    for start in range(0, count, _FILLED_AT_ONCE):
        client.write_several([NewFile(path, os.urandom(16)) for path in paths[start : start + _FILLED_AT_ONCE]])


def main() -> None:
    home, action, *words = sys.argv[1:]
    numbers = [int(word) for word in words]
    with Client(home) as client:
        if action == "fill":
            fill(client, *numbers)
        else:
            size, threads, count, *pids = numbers
            write_and_read(client, size, threads, count, pids)


if __name__ == "__main__":
    main()
