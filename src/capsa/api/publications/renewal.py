"""Let other members see later versions of published folders: after each change of the catalog, whatever made it."""

from __future__ import annotations

import asyncio
import logging
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager
from dataclasses import replace
from typing import Final

from capsa.api.home.connection import HomeConnection
from capsa.core.keys import OwnerKeys
from capsa.errors import CapsaError

PAUSE_SECONDS: Final = 5.0
"""Between two renewals by a program that goes on changing the catalog."""
_END_SECONDS: Final = 60.0
"""How long a command may take for the last one: the next change makes up for what is left."""
_log = logging.getLogger(__name__)


@asynccontextmanager
async def renewing(connection: HomeConnection) -> AsyncIterator[None]:
    """Let others see what changes meanwhile in the folders that the owner publishes."""

    async def renew(keys: OwnerKeys) -> None:
        from capsa.api.publications.folders import renew_publications  # here, since most commands only read

        await renew_publications(replace(connection, opened=keys))

    renewals = Renewals(renew)
    connection.link.on_recorded = renewals.recorded
    running = asyncio.create_task(renewals.run())
    try:
        yield
        await renewals.finish()
    finally:
        running.cancel()
        await asyncio.wait([running])


class Renewals:
    """Renews what a home publishes while a program is connected to it."""

    def __init__(self, renew: Callable[[OwnerKeys], Awaitable[None]]) -> None:
        self._renew = renew
        self._keys: OwnerKeys | None = None
        """Those that signed the last change that others do not see yet."""
        self._changed = asyncio.Event()
        self._turn = asyncio.Lock()

    def recorded(self, keys: OwnerKeys) -> None:
        """The catalog has changed."""
        self._keys = keys
        self._changed.set()

    async def run(self) -> None:
        """Renew from time to time, until cancelled."""
        while True:
            await self._changed.wait()
            await asyncio.sleep(PAUSE_SECONDS)
            await self._catch_up()

    async def finish(self) -> None:
        """Renew what is left, now that the program is done."""
        try:
            async with asyncio.timeout(_END_SECONDS):
                await self._catch_up()
        except TimeoutError:
            _log.warning("published folders are not up to date yet: the next change renews them")

    async def _catch_up(self) -> None:
        async with self._turn:
            keys, self._keys = self._keys, None
            self._changed.clear()
            if keys is None:
                return
            try:
                await self._renew(keys)
            except CapsaError as error:
                _log.warning("published folders are not up to date yet: %s", error.message)
