"""The node's automatic test restore, which yields to other work and is retried while holders are offline."""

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
from capsa.api.keystore.unlock import ask_unlocked_seconds, must_borrow_keys
from capsa.client.catalog.current import ask_heads
from capsa.client.drill.trial import DrillOptions
from capsa.core.drill import SEED_SIZE, Drill
from capsa.runtime import Lane, flat_task_group, loop_time

_PAUSE_S: Final = 60.0
_KEYS_POLL_S: Final = 2.0
_BUSY_SIZE: Final = 4 * 1024**2
"""If this many bytes of copies are transferred between two checks, a put is active and the drill pauses.

Smaller amounts are ignored, so that a watched log file cannot delay a drill forever.
"""
_log = logging.getLogger(__name__)


class UnattendedDrill:
    """A throttled test restore that the node runs in the background.

    `size` is the size of the sample in bytes, and `share` is the fraction of the time that may be spent fetching. The
    drill pauses while `backing_up` returns true.
    """

    def __init__(self, connection: CommandContext, size: int, share: float, backing_up: Callable[[], bool]) -> None:
        self._connection = connection
        self._size = size
        self._share = share
        self._backing_up = backing_up
        self._fetch_lock = asyncio.Lock()
        self._stored = 0

    async def try_once(self) -> Drill | None:
        """Make one attempt of the drill, and return its result; None if nothing was ever stored.

        Raises `LockedError` if the keys are locked, or become locked. Raises `OSError` before fetching anything if the
        attempt cannot be recorded, because it would be repeated endlessly.
        """
        connection, root, on_disk = self._connection, self._connection.home.root, self._connection.workers.run
        if not await ask_heads(connection.link, may_be_stale=True):
            return None
        connection = replace(connection, opened=connection.opened or await open_unattended(connection))
        now, new = connection.clock.now(), connection.entropy.take(SEED_SIZE)
        seed = (await on_disk(Lane.DISK, change_drills, root, lambda old: old.trying(now, new))).seed
        proven = await on_disk(Lane.DISK, read_proven, root, seed)
        try:
            async with flat_task_group() as group:
                watching = group.create_task(self._watch_keys())
                done = await try_and_record(connection, DrillOptions(self._size, seed, proven, self._throttled))
                watching.cancel()
        finally:
            await on_disk(Lane.DISK, write_proven, root, seed, proven)
        _log.info("drill: %s; %d files came back, %d did not", done.outcome, done.files, done.missing)
        return done

    async def _watch_keys(self) -> None:
        """Raise `LockedError` once keys that were taken from the node or the keychain are no longer there."""
        connection = self._connection
        while connection.opened is None and must_borrow_keys(connection.home, None):
            await asyncio.sleep(_KEYS_POLL_S if await ask_unlocked_seconds(connection.link) else _PAUSE_S)
            await open_unattended(connection)

    @asynccontextmanager
    async def _throttled(self) -> AsyncIterator[None]:
        """Throttle one fetch: wait until no backup or put runs, and then pause in proportion to the fetch's time."""
        async with self._fetch_lock:
            while True:
                before = self._stored
                self._stored = sum(node.copies_size for node in await ask_transfers(self._connection.link))
                if self._stored - before < _BUSY_SIZE and not self._backing_up():
                    break
                await asyncio.sleep(_PAUSE_S)
            began = loop_time()
            yield
            await asyncio.sleep((loop_time() - began) * (1 / self._share - 1))
