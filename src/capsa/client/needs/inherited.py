"""Find the needed data of revoked computers that this computer has no claim for, and so cannot copy to a target."""

from __future__ import annotations

from collections.abc import Sequence

from capsa.client.copies.counts import is_own
from capsa.client.needs.walk import Need, NeededData
from capsa.core.copies.grades import Replication
from capsa.core.ids import NodeId
from capsa.core.snapshots.listing import UNCLAIMED


class InheritedNeeds:
    """Finds the needed data of revoked computers for which this computer has no claim."""

    def __init__(self, needed: NeededData) -> None:
        self._link = needed.link
        self._home = needed.contents.owner.device
        self._revoked = {self._home: False}

    async def find_unclaimed(self, graded: Sequence[tuple[Need, Replication]]) -> list[Need]:
        """Return revoked computers' needed data whose claims are lost, or were renewed only by another computer."""
        return [
            need
            for need, replication in graded
            if (replication.watched or not replication.claimed)
            and not (replication.released or need.claim == UNCLAIMED)
            and await self._is_revoked(need.device)
        ]

    async def _is_revoked(self, device: NodeId) -> bool:
        if device not in self._revoked:
            self._revoked[device] = await is_own(self._link, device, home=self._home)
        return self._revoked[device]
