"""Slow down members who ask too much of this node, and remember who they are (`capsa.core.peers.floods`)."""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Callable, Iterable

from capsa.core.catalog.heads import Head
from capsa.core.gossip.values import Record
from capsa.core.ids import OwnerId
from capsa.core.peers.floods import RATES, Floods, Work

_log = logging.getLogger(__name__)


class FloodGuard:
    """Counts for each owner what all their devices ask of this node. Its own owner's may ask for anything."""

    def __init__(self, own: OwnerId, called: Callable[[OwnerId], str]) -> None:
        """`called` returns the name of an owner."""
        self._own = own
        self._called = called
        self._floods = Floods(RATES)
        self._told: set[OwnerId] = set()

    def admits(self, value: Record | Head) -> bool:
        """Whether to take in a new record or head now; it comes again with the next lists, or a newer one does."""
        owner, work = (value.owner, Work.HEADS) if isinstance(value, Head) else (value.values.owner, Work.RECORDS)
        if owner == self._own or self._floods.admits(OwnerId(owner), work, self._now()):
            return True
        self._tell(OwnerId(owner))
        return False

    def met(self, owner: OwnerId | None) -> None:
        """Count a new session with a node of an owner."""
        if owner is not None and owner != self._own and self._floods.count(owner, Work.SESSIONS, self._now()):
            self._tell(owner)

    async def wait(self, owner: OwnerId | None, work: Work) -> None:
        """Count a request of an owner's node, and wait if there were too many, or too many sessions."""
        if owner is None or owner == self._own:
            return
        now = self._now()
        seconds = max(self._floods.count(owner, work, now), self._floods.owed(owner, Work.SESSIONS, now))
        if seconds:
            self._tell(owner)
            await asyncio.sleep(seconds)

    def crowding(self, owners: Iterable[OwnerId]) -> None:
        """Log who has no more room for what it states or signs."""
        for owner in owners:
            if owner != self._own:
                self._tell(owner)

    def slowed(self) -> dict[OwnerId, list[Work]]:
        """Return who asked too much within a day, and of what."""
        return self._floods.slowed(self._now())

    def _tell(self, owner: OwnerId) -> None:
        """Log it once for each owner."""
        if owner not in self._told:
            self._told.add(owner)
            _log.warning(
                "%s asks more of this node than members may, and is slowed down; 'capsa doctor' says what to do",
                self._called(owner),
            )

    def _now(self) -> float:
        return asyncio.get_running_loop().time()
