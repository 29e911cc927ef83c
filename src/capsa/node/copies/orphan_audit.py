"""Watch the copies of absent homes' blocks on other nodes, as `capsa.node.copies.audit` does for those of this home."""

from __future__ import annotations

import logging
from collections.abc import Sequence

from capsa.core.claims import ClaimPart
from capsa.core.copies.holder_status import GONE, HolderStatus
from capsa.core.ids import NodeId, OwnerId
from capsa.errors import CapsaError
from capsa.node.context import Component, NodeContext
from capsa.node.copies.inventories import InventoryComparer
from capsa.node.copies.orphans import OrphanRepair
from capsa.node.copies.shortages import Shortages
from capsa.node.peers.stack import PeerStack
from capsa.node.periodic import PeriodicWorker

_log = logging.getLogger(__name__)


class OrphanAuditor(Component):
    """Has the copies checked that other nodes should hold by placement, and by their own word do not."""

    def __init__(
        self,
        context: NodeContext,
        peers: PeerStack,
        shortages: Shortages,
        comparer: InventoryComparer,
        repair: OrphanRepair,
    ) -> None:
        super().__init__(context)
        self._store = context.storage.store
        self._members = peers.members
        self._liveness = peers.liveness
        self._shortages = shortages
        self._comparer = comparer
        self._repair = repair

    async def run(self) -> None:
        """Watch until cancelled."""
        failure = "could not compare copies for absent homes"
        await PeriodicWorker(self._look, pause=self._timing.confirm, log=_log, failure=failure).run()

    async def _look(self) -> None:
        statuses = self._liveness.holders()
        there = {node for node, status in statuses.items() if status not in GONE}
        for owner in sorted(self._members.roster.owners_without({self._config.node, *there})):
            if parts := await self._store.parts(owner):
                for node in (node for node, status in statuses.items() if status is HolderStatus.PRESENT):
                    await self._compare(node, owner, parts)

    async def _compare(self, node: NodeId, owner: OwnerId, parts: Sequence[bytes]) -> None:
        async def expected(part: ClaimPart) -> list[int] | None:
            return await self._shortages.expected_on(node, part)

        try:
            await self._comparer.compare(node, owner, parts, expected, self._repair.check)
        except CapsaError as error:
            _log.debug("node %s did not say what it holds: %s", node.hex()[:8], error.message)
