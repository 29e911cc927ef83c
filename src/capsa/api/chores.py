"""Periodic background jobs of a running node, such as test restores, reconciliation and lifecycle rules."""

from __future__ import annotations

import asyncio
import logging
import math
from collections.abc import Awaitable, Callable
from dataclasses import replace
from pathlib import Path
from typing import Final

from capsa.api.drill.record import read_drills
from capsa.api.snapshots.notes import is_reconciliation_due
from capsa.errors import CapsaError
from capsa.runtime import Clock, loop_time

RECONCILE_POLL_S: Final = 3600.0
DRILL_POLL_S: Final = 900.0
EXPIRY_POLL_S: Final = 60.0
_EXPIRY_PAUSE_S: Final = 240.0
"""The shortest time between two passes of the lifecycle rules, each of which has to unlock the keys."""
_log = logging.getLogger(__name__)


async def repeat(seconds: float, job: Callable[[], Awaitable[None]], what: str, level: int = logging.DEBUG) -> None:
    """Run a job at a fixed interval until cancelled.

    Failures are only logged, with `what` as the message. `level` is the log level for expected errors.
    """
    while True:
        # The pause comes first, because a node that has just started is not connected to its peers yet.
        await asyncio.sleep(seconds)
        try:
            await job()
        except (CapsaError, OSError) as error:
            _log.log(level, "%s: %r", what, error)
        except Exception as error:  # noqa: BLE001 - a bug here must not stop the node, which stores others' files
            _log.error("%s", what, exc_info=error)


async def drill_if_due(root: Path, clock: Clock, size: int, share: float, backing_up: Callable[[], bool]) -> None:
    """Attempt an automatic test restore of a sample of `size` bytes, if one is due.

    `share` is the fraction of the time that may be spent fetching. The test pauses while `backing_up` returns true.
    """
    if read_drills(root).is_due(clock.now()):
        # These imports are deferred to keep the memory use of an idle node low.
        from capsa.api.drill.unattended import UnattendedDrill
        from capsa.api.home.connection import connect_running_node

        async with connect_running_node(root) as connection:
            await UnattendedDrill(connection, size, share, backing_up).try_once()


async def reconcile_unattended(root: Path, clock: Clock, backing_up: Callable[[], bool]) -> None:
    """Run the weekly reconciliation, which renews missing claims and releases unneeded claims, if it is due.

    Backups do this too, but not every computer makes backups.
    """
    if not is_reconciliation_due(root, clock.now()) or backing_up():
        return
    # These imports are deferred to keep the memory use of an idle node low.
    from capsa.api.home.connection import connect_running_node
    from capsa.api.keystore.unattended import open_unattended
    from capsa.client.catalog.current import ask_heads

    async with connect_running_node(root) as connection:
        if await ask_heads(connection.link, may_be_stale=True):
            unlocked = replace(connection, opened=await open_unattended(connection))
            from capsa.api.copies.reconciliation import reconcile_if_due

            try:
                await reconcile_if_due(unlocked)
            finally:
                unlocked.catalog.clear()


class Expiry:
    """Applies the lifecycle rules of the buckets whenever something is due, or the catalog has changed."""

    def __init__(self, root: Path, clock: Clock) -> None:
        self._root = root
        self._clock = clock
        self._paused_until = -math.inf
        self._heads: list[bytes] = []
        self._idle = 0.0, 0.0
        """The Unix times between which nothing is due, as long as the catalog has the heads of the last pass."""

    async def run_if_due(self) -> None:
        if loop_time() < self._paused_until:
            return
        # These imports are deferred to keep the memory use of an idle node low.
        from capsa.api.home.connection import connect_running_node
        from capsa.api.keystore.unattended import open_unattended
        from capsa.client.catalog.current import ask_heads
        from capsa.core.quorum.requirement import Caller

        async with connect_running_node(self._root) as connection:
            heads, now = await ask_heads(connection.link, may_be_stale=True), self._clock.now()
            if not heads or (heads == self._heads and self._idle[0] <= now < self._idle[1]):
                return
            self._paused_until = loop_time() + _EXPIRY_PAUSE_S
            unlocked = replace(connection, opened=await open_unattended(connection))
            from capsa.api.lifecycle.passes import apply_rules
            from capsa.api.publications.renewal import renewing

            # An expiry needs the same quorum as the deletion by a program that it stands for.
            connection.link.caller = Caller.PROGRAM
            try:
                async with renewing(unlocked):
                    self._idle = now, await apply_rules(unlocked)
                self._heads = heads
            finally:
                unlocked.catalog.clear()
