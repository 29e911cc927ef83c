"""Warn of what a person should look at: an invite that admitted several owners, and a home that exists twice."""

from __future__ import annotations

import logging
from collections.abc import Callable, Sequence

from capsa.core.catalog.heads import Chain
from capsa.core.ids import OwnerId
from capsa.core.members.roster import InviteConflict

_log = logging.getLogger(__name__)


class ConflictLog:
    """Logs each conflict once; `called` returns the name of an owner."""

    def __init__(self, called: Callable[[OwnerId], str]) -> None:
        self._called = called
        self._told: set[InviteConflict | Chain] = set()

    def tell(self, alarms: Sequence[InviteConflict], forks: set[Chain]) -> None:
        """Log those of these that are new."""
        for alarm in alarms:
            if alarm not in self._told:
                _log.warning("one invite admitted several owners: %s", ", ".join(map(self._called, alarm.owners)))
        for owner, device in forks - self._told:
            _log.warning(
                "two copies of a home have each added to its list of files: node %s of %s",
                device.hex()[:8],
                self._called(owner),
            )
        self._told |= {*alarms, *forks}
