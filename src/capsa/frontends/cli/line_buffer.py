"""Buffering of stdout for commands that print very many lines."""

from __future__ import annotations

import asyncio
import sys
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from typing import Final

from capsa.frontends.cli.output import Screen, is_terminal
from capsa.runtime import flat_task_group

_FLUSH_SECONDS: Final = 1.0


@asynccontextmanager
async def buffered_output(screen: Screen) -> AsyncIterator[None]:
    """Buffer stdout within the block, and flush it about once a second. Output to a terminal is not buffered."""
    if is_terminal(sys.stdout):
        yield
        return
    screen.is_buffered = True
    try:
        async with flat_task_group() as group:
            flushing = group.create_task(_flush_often(screen))
            try:
                yield
            finally:
                flushing.cancel()
    finally:
        screen.is_buffered = False
    screen.flush()


async def _flush_often(screen: Screen) -> None:
    while True:
        await asyncio.sleep(_FLUSH_SECONDS)
        screen.flush()
