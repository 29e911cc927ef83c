"""Rebuild the index of a home's store from its segments, while no node runs."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import partial
from pathlib import Path
from typing import TypeAlias

from capsa.api.home.folder import Home
from capsa.api.runtime import SystemEntropy
from capsa.stores.disk import SystemDisk
from capsa.stores.recovery.rebuild import Rebuilt, rebuild, segments_size

Rebuild: TypeAlias = Callable[[Callable[[int], None]], Rebuilt]
"""Makes the index anew; it is given a function that hears of bytes which are read."""


@contextmanager
def rebuilding(root: Path) -> Iterator[tuple[int, Rebuild]]:
    """Hold the home; give the bytes that are to be read, and what does it.

    `HomeInUseError` while a node or another program has the home.
    """
    with Home.open(root).locked():
        disk = SystemDisk(root)
        yield segments_size(disk), partial(rebuild, disk, SystemEntropy())
