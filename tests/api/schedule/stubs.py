"""Stand-ins for the clock, the workers and the folders of a scheduler."""

from __future__ import annotations

import asyncio
from collections.abc import Callable

from capsa.core.backup.history import FolderHistory, Run
from capsa.core.backup.settings import BackupSettings
from capsa.runtime import Lane

HOUR = 3600.0


class Wall:
    """A wall clock that goes with the loop's, and can be set."""

    def __init__(self) -> None:
        self.ahead = 1_800_000_000.0

    def now(self) -> float:
        return self.ahead + asyncio.get_running_loop().time()


class AtOnce:
    """Workers without threads."""

    async def run[**P, R](self, lane: Lane, fn: Callable[P, R], /, *args: P.args, **kwargs: P.kwargs) -> R:
        return fn(*args, **kwargs)


class Folders:
    """Tells when runs began, by the wall clock, and how they end."""

    def __init__(self, wall: Wall, end: Callable[[], Run] = lambda: Run(1)) -> None:
        self.wall = wall
        self.end = end
        self.runs: list[float] = []

    async def keep(self, rule: BackupSettings, history: FolderHistory, quiet_s: float) -> Run:
        self.runs.append(self.wall.now())
        await asyncio.sleep(1)
        return self.end()
