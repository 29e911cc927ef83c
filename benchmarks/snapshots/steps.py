"""The steps that are measured, each in a process of its own."""

from __future__ import annotations

import asyncio
import resource
import time
from collections.abc import Awaitable, Callable
from pathlib import Path
from typing import Any, Final

from benchmarks.snapshots.filling import change, fill
from benchmarks.telling import mb
from capsa.api.home.connection import CommandContext, connect_home
from capsa.api.keystore.unlock import unlock_with
from capsa.api.snapshots.create import make_snapshot
from capsa.api.snapshots.forget import SnapshotChoice, forget_snapshots
from capsa.api.snapshots.listing import list_snapshots
from capsa.api.snapshots.point_in_time import catalog_at

_PLACES: Final = 10


async def _scan(connection: CommandContext, files: int) -> int:
    return len([0 async for _ in (await connection.contents()).scan()])


async def _make(connection: CommandContext, files: int) -> int:
    return (await make_snapshot(connection)).files


async def _look_back(connection: CommandContext, files: int) -> int:
    contents = await (await catalog_at(connection, "latest", "")).shown()
    async for _ in contents.scan():
        return 1
    return 0


async def _forget(connection: CommandContext, files: int) -> int:
    *_, newest = await list_snapshots(connection)
    await forget_snapshots(connection, SnapshotChoice(ids=[newest.id]))
    return len(await list_snapshots(connection))


async def _change(connection: CommandContext, files: int) -> int:
    await change(connection, files, _PLACES, 0)
    return _PLACES


async def _fill(connection: CommandContext, files: int) -> int:
    await fill(connection, files)
    return files


STEPS: Final[dict[str, Callable[[CommandContext, int], Awaitable[int]]]] = {
    "fill": _fill,
    "scan": _scan,
    "first snapshot": _make,
    "change 100 files": _change,
    "one more snapshot": _make,
    "first line of ls --at": _look_back,
    "forget it": _forget,
}


def run_step(root: Path, step: str, files: int) -> dict[str, Any]:
    """Do it in a home whose node runs; return what it took, and what came of it as `told`."""

    async def run() -> dict[str, Any]:
        async with connect_home(root, unlock=unlock_with(None)) as connection:
            cpu, began = time.process_time(), time.perf_counter()
            told = await STEPS[step](connection, files)
            figures = {"seconds": round(time.perf_counter() - began, 3), "cpu_seconds": time.process_time() - cpu}
            peak = resource.getrusage(resource.RUSAGE_SELF).ru_maxrss * 1024
            return {"told": told, **figures, "command_mb": mb(peak)}

    return asyncio.run(run())
