"""What one process does through the client that would take many commands; prints the seconds as JSON.

`python -m benchmarks.through_client range HOME START STOP TIMES TARGET` reads a range of a file so many times, with a
cap on stdin; `each HOME` reads small files one after the other, over and over, with a line `CAP` for each and an empty
one, until stdin ends.
"""

from __future__ import annotations

import asyncio
import io
import itertools
import json
import sys
import time
from pathlib import Path

from capsa.api.home.connection import connect_home
from capsa.core.files.caps import parse_cap


async def _range(home: Path, start: int, stop: int, times: int, target: Path) -> list[float]:
    cap = parse_cap(sys.stdin.read().strip())
    reads = []
    async with connect_home(home) as context:
        reader = context.reader()
        for _ in range(times):
            with target.open("wb") as file:
                began = time.perf_counter()
                await reader.read(await reader.open(cap), file, start=start, stop=stop)
                reads.append(time.perf_counter() - began)
    return reads


async def _each(home: Path) -> list[float]:
    caps = [parse_cap(line.strip()) for line in iter(sys.stdin.readline, "\n")]
    reads = []
    async with connect_home(home) as context, asyncio.TaskGroup() as group:
        reader = context.reader()
        ended = group.create_task(asyncio.to_thread(sys.stdin.read))
        for cap in itertools.cycle(caps):
            if ended.done():
                break
            began = time.perf_counter()
            await reader.read(await reader.open(cap), io.BytesIO())
            reads.append(time.perf_counter() - began)
    return reads


def main() -> None:
    """Be that process."""
    match sys.argv[1:]:
        case ["range", home, start, stop, times, target]:
            reads = asyncio.run(_range(Path(home), int(start), int(stop), int(times), Path(target)))
            print(json.dumps({"seconds": sum(reads), "reads": reads}))
        case ["each", home]:
            print(json.dumps({"reads": asyncio.run(_each(Path(home)))}))
        case _:
            sys.exit("usage: python -m benchmarks.through_client range|each …")


if __name__ == "__main__":
    main()
