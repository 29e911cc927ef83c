"""Remember that the marker was missing until the objects were listed: whatever deleted it may have deleted them too."""

from __future__ import annotations

import asyncio
from contextlib import suppress
from typing import Final

from capsa.errors import CapsaError
from capsa.runtime import Lane
from capsa.stores.bucket.base import fresh
from capsa.stores.bucket.context import BucketContext

_FACT: Final = "marker was missing"


class LossAlarm:
    """The lease triggers the alarm, and the store clears it. The table keeps it over a restart."""

    def __init__(self, context: BucketContext) -> None:
        self._context = context
        self._checked = asyncio.Event()
        self.triggered = asyncio.Event()
        self.count = 0
        """How often it was triggered. A listing answers only for the times before it began."""
        self.failure: CapsaError | None = None
        """Why the last attempt to clear it failed."""

    async def load(self) -> None:
        """Trigger the alarm if an earlier process did not clear it."""
        if (await self._context.run(Lane.DISK, self._context.table.facts)).get(_FACT):
            self.triggered.set()

    async def trigger(self) -> None:
        """Trigger the alarm durably. Call this before a new marker hides the evidence."""
        self.count += 1
        self.triggered.set()
        await self._save(b"yes")

    async def clear(self, count: int) -> None:
        """Clear the alarm after a listing, unless it was triggered again since it had this `count`."""
        if count == self.count:
            self.triggered.clear()
            self.report(None)
            await self._save(b"")

    def report(self, failure: CapsaError | None) -> None:
        """Wake the waiting callers with the outcome of a listing."""
        self.failure = failure and fresh(failure)
        self._checked.set()
        self._checked.clear()

    async def wait_until_clear(self) -> None:
        """Return once the alarm is clear; raises the `failure`."""
        while self.triggered.is_set():
            if self.failure is not None:
                raise fresh(self.failure)
            await self._checked.wait()

    async def _save(self, value: bytes) -> None:
        with suppress(CapsaError):  # the table may not be open yet, and a full disk must not cost the lease
            await self._context.run(Lane.DISK, self._context.table.note, {_FACT: value})
