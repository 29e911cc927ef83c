"""Slow down members who ask too much of this node, and remember who they are (`capsa.core.peers.rate_limits`)."""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Callable, Iterable

from capsa.core.catalog.heads import Head
from capsa.core.gossip.values import Record
from capsa.core.ids import OwnerId
from capsa.core.peers.rate_limits import RATES, MemberRateLimiter, Work
from capsa.runtime import loop_time

_log = logging.getLogger(__name__)


class FloodGuard:
    """Rate-limits requests per member, across all of a member's devices. This node's own owner is exempt."""

    def __init__(self, own: OwnerId, name_of: Callable[[OwnerId], str]) -> None:
        """Create the guard. `own` is this node's owner, and `name_of` looks up a member's name for log messages."""
        self._own = own
        self._name_of = name_of
        self._floods = MemberRateLimiter(RATES)
        self._logged: set[OwnerId] = set()

    def admits(self, value: Record | Head) -> bool:
        """Whether the rate limit allows accepting a node record or catalog head. Gossip redelivers a rejected one."""
        owner, work = (value.owner, Work.HEADS) if isinstance(value, Head) else (value.values.owner, Work.RECORDS)
        if owner == self._own or self._floods.admits(OwnerId(owner), work, loop_time()):
            return True
        self._log_once(OwnerId(owner))
        return False

    def on_connected(self, owner: OwnerId | None) -> None:
        """Count a new session with a node of an owner."""
        if owner is not None and owner != self._own and self._floods.count(owner, Work.SESSIONS, loop_time()):
            self._log_once(owner)

    async def wait(self, owner: OwnerId | None, work: Work) -> None:
        """Count a member's request, and delay it if that member exceeds the rate limit for requests or new sessions."""
        if owner is None or owner == self._own:
            return
        now = loop_time()
        seconds = max(self._floods.count(owner, work, now), self._floods.owed(owner, Work.SESSIONS, now))
        if seconds:
            self._log_once(owner)
            await asyncio.sleep(seconds)

    def crowding(self, owners: Iterable[OwnerId]) -> None:
        """Log a warning, once each, about members who have used up their quota of statements or catalog heads."""
        for owner in owners:
            if owner != self._own:
                self._log_once(owner)

    def slowed(self) -> dict[OwnerId, list[Work]]:
        """Return the members who exceeded a rate limit in the last day, with the kinds of requests concerned."""
        return self._floods.slowed(loop_time())

    def _log_once(self, owner: OwnerId) -> None:
        if owner not in self._logged:
            self._logged.add(owner)
            _log.warning(
                "%s sends more requests than members may, and is slowed down; 'capsa doctor' says what to do",
                self._name_of(owner),
            )
