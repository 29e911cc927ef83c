"""Find the data of the owner's revoked computers that is still needed, but that this computer has not pinned.

Without a claim (pin) of its own, this computer cannot copy that data to a backup target.
"""

from __future__ import annotations

from collections.abc import Sequence

from capsa.client.copies.counts import is_own
from capsa.client.needs.walk import Need, NeededData
from capsa.core.copies.grades import Replication
from capsa.core.ids import NodeId
from capsa.core.snapshots.listing import UNCLAIMED


class InheritedNeeds:
    """Finds revoked computers' files and metadata that are still needed, but that this computer has not pinned."""

    def __init__(self, needed: NeededData) -> None:
        self._link = needed.link
        self._home = needed.contents.owner.device
        self._revoked = {self._home: False}

    async def find_unclaimed(self, graded: Sequence[tuple[Need, Replication]]) -> list[Need]:
        """Return the files and metadata of revoked computers that no claim (pin) of this computer protects.

        Their claims are lost, or were renewed only by another computer. `graded` pairs each candidate with the state of
        its copies.
        """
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
