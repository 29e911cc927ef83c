"""Search a made-up catalog by the index of names, and without it."""

from __future__ import annotations

import asyncio
import time
from collections.abc import Callable, Coroutine
from contextlib import closing
from pathlib import Path
from typing import Any, Final, TypeAlias

from benchmarks.finding.filling import DEVICE, KEYS, RARE, Shelf, version
from benchmarks.telling import mb
from capsa.api.runtime import ThreadWorkers
from capsa.client.search.index import NameIndex
from capsa.core.files.restore_paths import Selection
from capsa.core.search.patterns import parse_pattern
from capsa.core.search.selection import Query, Selector
from capsa.core.search.usage import Usage
from capsa.runtime import Lane

_CHANGES: Final = 100
_Step: TypeAlias = Callable[[Shelf, Path, ThreadWorkers], Coroutine[Any, Any, int]]


async def _scan(shelf: Shelf, folder: Path, workers: ThreadWorkers) -> int:
    return sum([RARE in view.path async for view in shelf.contents().scan_all()])


def _finds(query: Query) -> _Step:
    async def find(shelf: Shelf, folder: Path, workers: ThreadWorkers) -> int:
        selector, found = Selector(query), 0
        async for part, types in NameIndex(folder, KEYS, workers, shelf.contents()).parts():
            found += len(await workers.run(Lane.SEAL, selector.select, part, types))
        return found

    return find


async def _find_changed(shelf: Shelf, folder: Path, workers: ThreadWorkers) -> int:
    return await _finds(Query(parse_pattern("new-*")))(shelf, folder, workers)


async def _add_up(shelf: Shelf, folder: Path, workers: ThreadWorkers) -> int:
    usage = Usage(Selection(""), 1, DEVICE)
    async for part, _ in NameIndex(folder, KEYS, workers, shelf.contents()).parts():
        await workers.run(Lane.SEAL, usage.add, part)
    return usage.folders[""].files


STEPS: Final[dict[str, _Step]] = {
    "scan without an index": _scan,
    "first find": _finds(Query(parse_pattern(RARE))),
    "find a word": _finds(Query(parse_pattern(RARE))),
    "find *.pdf": _finds(Query(parse_pattern("*.pdf"))),
    "find by size": _finds(Query(larger=2**24 - 2**10)),
    "find after 100 changes": _find_changed,
    "add up": _add_up,
}


def run_step(folder: Path, step: str) -> dict[str, Any]:
    """Do one step, and return what that took."""
    shelf = Shelf(folder)
    if step == "find after 100 changes":
        shelf.add([version(f"{place % 7}/new-{place}.txt", 2, place) for place in range(_CHANGES)])
    with closing(ThreadWorkers()) as workers:
        before, began, cpu = _memory(), time.monotonic(), time.process_time()
        found = asyncio.run(STEPS[step](shelf, folder, workers))
        return {
            "cpu_seconds": round(time.process_time() - cpu, 3),
            "seconds": round(time.monotonic() - began, 2),
            "additional_mb": mb(_memory() - before),
            "pages": shelf.fetched,
            "found": found,
        }


def _memory() -> int:
    """Return the most memory that this process had so far, in bytes."""
    status = Path("/proc/self/status").read_text().splitlines()
    return next(int(line.split()[1]) * 1024 for line in status if line.startswith("VmHWM:"))
