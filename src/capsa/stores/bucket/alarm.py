"""Remember that the writer's marker object has disappeared from the bucket, until all objects have been listed.

Whatever deleted the marker may also have deleted data, so no block may be confirmed in the meantime.
"""

from __future__ import annotations

import asyncio
from typing import Final

from capsa.errors import CapsaError
from capsa.runtime import Lane
from capsa.stores.bucket.base import copy_error
from capsa.stores.bucket.context import BucketContext
from capsa.suppression import suppress_and_log

_FACT: Final = "marker was missing"


class LossAlarm:
    """A persistent flag that says that the bucket may have lost objects, and must be listed.

    `Lease` triggers the alarm when its marker is missing, and the store clears it after a listing. The object table
    preserves it across restarts.
    """

    def __init__(self, context: BucketContext) -> None:
        self._context = context
        self._checked = asyncio.Event()
        self.triggered = asyncio.Event()
        self.count = 0
        """How often the bucket was suspected of having lost objects.

        A listing of the bucket can only clear the suspicions that arose before it began.
        """
        self.failure: CapsaError | None = None
        """Why the last attempt to list the bucket, in order to check it for lost objects, has failed."""

    async def load(self) -> None:
        """Restore the saved flag that the bucket may have lost objects, if an earlier process left it set."""
        if (await self._context.run(Lane.DISK, self._context.table.facts)).get(_FACT):
            self.triggered.set()

    async def trigger(self) -> None:
        """Record durably that the bucket may have lost objects, because the writer's lock object has disappeared.

        Call this before a new lock object (marker) hides the evidence.
        """
        self.count += 1
        self.triggered.set()
        await self._save(b"yes")

    async def clear(self, count: int) -> None:
        """End the suspicion that the bucket has lost objects, after a listing has checked them all.

        Pass the value of `self.count` from before the listing. If the alarm was triggered again since, it stays.
        """
        if count == self.count:
            self.triggered.clear()
            self.report(None)
            await self._save(b"")

    def report(self, failure: CapsaError | None) -> None:
        """Wake the callers that wait for the bucket to be checked for lost objects, with the check's error or None."""
        self.failure = failure and copy_error(failure)
        self._checked.set()
        self._checked.clear()

    async def wait_until_clear(self) -> None:
        """If the bucket may have lost objects, wait until a listing has checked that; raise the error if it fails."""
        while self.triggered.is_set():
            if self.failure is not None:
                raise copy_error(self.failure)
            await self._checked.wait()

    async def _save(self, value: bytes) -> None:
        # A new store contacts its bucket before it creates the table.
        if not self._context.table.is_open:
            return
        # A full disk must not make the lease's renewal fail.
        with suppress_and_log(CapsaError, reason="The alarm's state is still kept in memory."):
            await self._context.run(Lane.DISK, self._context.table.note, {_FACT: value})
