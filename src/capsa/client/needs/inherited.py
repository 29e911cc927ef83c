"""Find the needed data of revoked computers that this computer has no claim for, and so cannot copy to a target."""

from __future__ import annotations

from collections.abc import Sequence

from capsa.client.catalog.contents import Contents
from capsa.client.copies.counts import is_own
from capsa.client.needs.walk import Need, NeededData
from capsa.core.copies.grades import Replication
from capsa.core.ids import NodeId
from capsa.core.snapshots.listing import UNCLAIMED


class InheritedNeeds:
    """Examines the graded needs of one walk."""

    def __init__(self, needed: NeededData) -> None:
        self._link = needed.link
        self._contents = needed.contents
        self._home = needed.contents.owner.device
        self._revoked = {self._home: False}

    async def find_unclaimed(self, graded: Sequence[tuple[Need, Replication]]) -> list[Need]:
        """Return the inherited needs whose claims are lost, or were signed again only by another computer."""
        found = [
            need
            for need, replication in graded
            if (replication.watched or not replication.claimed)
            and not (replication.released or need.claim == UNCLAIMED)
            and await self._is_revoked(need.device)
        ]
        if not (keys := [need.view.key for need in found if need.view]):
            return found
        # A version that another computer has compacted keeps its device, but belongs to that computer's catalog.
        views = await (await self._read_own_catalog()).look_up_all(keys)
        listed = {version.claim for view in views.values() for version in view.readable}
        return [need for need in found if need.view is None or need.claim in listed]

    async def _read_own_catalog(self) -> Contents:
        """Return the catalog without the trees of the owner's other computers that are not revoked."""
        contents = self._contents
        others = {one for one in contents.newest if one != self._home and not await self._is_revoked(one)}
        return Contents(self._link, {device: root for device, root in contents.roots.items() if device not in others})

    async def _is_revoked(self, device: NodeId) -> bool:
        if device not in self._revoked:
            self._revoked[device] = await is_own(self._link, device, home=self._home)
        return self._revoked[device]
