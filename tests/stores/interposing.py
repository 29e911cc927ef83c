"""Act between two disk jobs of a store, and list its open files."""

from __future__ import annotations

import os
import sys
from collections.abc import Awaitable, Callable
from pathlib import Path

from capsa.runtime import Lane
from tests.stores.rigs import InlineWorkers


class InterposingWorkers(InlineWorkers):
    """Workers that do something else before their job number `turn`."""

    def __init__(self) -> None:
        self.turn = -1
        self.interposed: Callable[[], Awaitable[None]] | None = None

    async def run[**P, R](self, lane: Lane, fn: Callable[P, R], /, *args: P.args, **kwargs: P.kwargs) -> R:
        self.turn -= 1
        if self.turn == 0 and self.interposed is not None:
            await self.interposed()
        return await super().run(lane, fn, *args, **kwargs)


def open_files() -> list[str]:
    """What this process has open, where the system says so."""
    if sys.platform != "linux":
        return []
    return [os.readlink(link) for link in Path("/proc/self/fd").glob("*") if link.is_symlink()]  # noqa: PTH115 (gone?)
