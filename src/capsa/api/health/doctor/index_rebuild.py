"""Rebuild the block store's index from its segment files, while no node is running."""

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
from capsa.platform.status import path_exists
from capsa.stores.bucket.base import FOLDER
from capsa.stores.disk import SystemDisk
from capsa.stores.recovery.rebuild import Rebuilt, rebuild, segments_size

Rebuild: TypeAlias = Callable[[Callable[[int], None]], Rebuilt]
"""A function that rebuilds the index. Its argument is a progress callback for the bytes read."""


@contextmanager
def rebuilding(root: Path) -> Iterator[tuple[int, Rebuild]]:
    """Lock the data directory, and provide the number of bytes to read and a function that rebuilds the index.

    Raises `HomeInUseError` if a node or another program is using the data directory.
    """
    home = DataDirectory.open(root)
    with home.locked():
        if settings_or_defaults(root).store or path_exists(root / FOLDER):
            yield 0, lambda progress: asyncio.run(_rebuild_from_bucket(home))
            return
        disk = SystemDisk(root)
        yield segments_size(disk), partial(rebuild, disk, SystemEntropy())


async def _rebuild_from_bucket(home: DataDirectory) -> Rebuilt:
    with closing(ThreadWorkers()) as workers:
        async with make_temporary_node(home, workers, read_only=False).open_storage(rebuilding=True) as storage:
            assert storage.bucket is not None
            return await storage.bucket.count()
