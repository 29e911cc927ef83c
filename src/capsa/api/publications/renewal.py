"""Update published folders automatically after any change to the catalog, and note if nothing is shared."""

from __future__ import annotations

import asyncio
import logging
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import replace
from typing import Final

from capsa.api.home.connection import CommandContext
from capsa.core.keys import OwnerKeys
from capsa.errors import CapsaError
from capsa.runtime import start_task
from capsa.suppression import suppress_and_log

_PAUSE_SECONDS: Final = 5.0
"""The minimum interval between updates of published folders while the catalog keeps changing."""
_END_SECONDS: Final = 60.0
"""The time limit for updating published folders when a command ends. After a timeout, the next change does it."""
_log = logging.getLogger(__name__)


@asynccontextmanager
async def renewing(connection: CommandContext) -> AsyncIterator[None]:
    """Update the owner's published folders in the background whenever the catalog changes in this context."""
    # This holds the owner's keys from the last change to the catalog, until that change is published.
    signers: list[OwnerKeys] = []
    changed, turn = asyncio.Event(), asyncio.Lock()

    def recorded(keys: OwnerKeys) -> None:
        signers[:] = [keys]
        changed.set()

    async def catch_up() -> None:
        async with turn:
            changed.clear()
            if signers:
                await _renew(replace(connection, opened=signers.pop()))

    async def renew_often() -> None:
        while True:
            await changed.wait()
            await asyncio.sleep(_PAUSE_SECONDS)
            await catch_up()

    connection.link.on_recorded = recorded
    running = start_task(renew_often())
    try:
        yield
        try:
            async with asyncio.timeout(_END_SECONDS):
                await catch_up()
        except TimeoutError:
            _log.warning("published folders are not up to date yet: the next change renews them")
    finally:
        running.cancel()
        await asyncio.wait([running])


async def _renew(connection: CommandContext) -> None:
    # This import is deferred because most commands only read.
    from capsa.api.publications.folders import renew_publications
    from capsa.api.snapshots.share_notes import note_if_never_shared

    try:
        await renew_publications(connection)
    except CapsaError as error:
        _log.warning("published folders are not up to date yet: %s", error.message)
    with suppress_and_log(CapsaError, reason="Without the note, emptying the bin needs the keys."):
        await note_if_never_shared(connection)
