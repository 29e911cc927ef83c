"""The node's own drill: it gives way to other work, and takes as many tries as sleeping holders need."""

from __future__ import annotations

import asyncio
import logging
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager
from dataclasses import replace
from typing import Final

from capsa.api.drill.record import change_drills, read_proven, write_proven
from capsa.api.drill.run import try_and_record
from capsa.api.home.connection import CommandContext
from capsa.api.home.node_status import ask_transfers
from capsa.api.keystore.unattended import open_unattended
from capsa.api.keystore.unlock import are_lent, ask_how_long
from capsa.client.catalog.current import ask_heads
from capsa.client.drill.trial import DrillOptions
from capsa.core.drill import SEED_SIZE, Drill
from capsa.runtime import Lane, flat_task_group, loop_time

_PAUSE_S: Final = 60.0
_KEYS_LOOK_S: Final = 2.0
_BUSY_SIZE: Final = 4 * 1024**2
"""Bytes stored between two looks that show a put at work. A log that is watched must not hold up a drill for ever."""
_log = logging.getLogger(__name__)


class UnattendedDrill:
    """Takes a sample of `size` bytes, and uses the line for a `share` of the time, but never while `backing_up`."""

    def __init__(self, connection: CommandContext, size: int, share: float, backing_up: Callable[[], bool]) -> None:
        self._connection = connection
        self._size = size
        self._share = share
        self._backing_up = backing_up
        self._line = asyncio.Lock()
        self._stored = 0

    async def try_once(self) -> Drill | None:
        """Make a try, unless nothing was ever stored. Raises `LockedError`, also if the keys are locked meanwhile.

        Raises `OSError`, before anything is fetched, if the try cannot be noted: it would be repeated without end.
        """
        connection, root, on_disk = self._connection, self._connection.home.root, self._connection.workers.run
        if not await ask_heads(connection.link):
            return None
        connection = replace(connection, opened=connection.opened or await open_unattended(connection))
        now, new = connection.clock.now(), connection.entropy.take(SEED_SIZE)
        seed = (await on_disk(Lane.DISK, change_drills, root, lambda old: old.trying(now, new))).seed
        proven = await on_disk(Lane.DISK, read_proven, root, seed)
        try:
            async with flat_task_group() as group:
                watching = group.create_task(self._watch_keys())
                done = await try_and_record(connection, DrillOptions(self._size, seed, proven, self._turn))
                watching.cancel()
        finally:
            await on_disk(Lane.DISK, write_proven, root, seed, proven)
        _log.info("drill: %s; %d files came back, %d did not", done.outcome, done.files, done.missing)
        return done

    async def _watch_keys(self) -> None:
        """Raise `LockedError` once keys that were taken from the node or the keychain are no longer there."""
        connection = self._connection
        while connection.opened is None and are_lent(connection.home, None):
            await asyncio.sleep(_KEYS_LOOK_S if await ask_how_long(connection.link) else _PAUSE_S)
            await open_unattended(connection)

    @asynccontextmanager
    async def _turn(self) -> AsyncIterator[None]:
        """Wait until the line is free for one fetch, and leave it to others afterwards."""
        async with self._line:
            while True:
                before = self._stored
                self._stored = sum(node.copies_size for node in await ask_transfers(self._connection.link))
                if self._stored - before < _BUSY_SIZE and not self._backing_up():
                    break
                await asyncio.sleep(_PAUSE_S)
            began = loop_time()
            yield
            await asyncio.sleep((loop_time() - began) * (1 / self._share - 1))
