"""Rebuild the index of a home's store from its segments, while no node runs."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager
from functools import partial
from pathlib import Path
from typing import TypeAlias

from capsa.api.home.folder import DataDirectory
from capsa.api.home.node_factory import make_temporary_node
from capsa.api.home.settings import settings_or_defaults
from capsa.api.runtime import SystemEntropy, ThreadWorkers
from capsa.stores.bucket.base import FOLDER
from capsa.stores.disk import SystemDisk
from capsa.stores.recovery.rebuild import Rebuilt, rebuild, segments_size

Rebuild: TypeAlias = Callable[[Callable[[int], None]], Rebuilt]
"""Makes the index anew; it is given a function that hears of bytes which are read."""


@contextmanager
def rebuilding(root: Path) -> Iterator[tuple[int, Rebuild]]:
    """Hold the home; give the bytes that are to be read, and what does it.

    `HomeInUseError` while a node or another program has the home.
    """
    home = DataDirectory.open(root)
    with home.locked():
        if settings_or_defaults(root).store or (root / FOLDER).exists():
            yield 0, lambda progress: asyncio.run(_rebuild_from_bucket(home))
            return
        disk = SystemDisk(root)
        yield segments_size(disk), partial(rebuild, disk, SystemEntropy())


async def _rebuild_from_bucket(home: DataDirectory) -> Rebuilt:
    with closing(ThreadWorkers()) as workers:
        async with make_temporary_node(home, workers, read_only=False).open_storage(rebuilding=True) as storage:
            assert storage.bucket is not None
            return await storage.bucket.count()
