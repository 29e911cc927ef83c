"""Make an extra copy of blocks that would become unavailable when this node goes offline.

Copies on offline nodes count until `repair_after`, because personal computers are often switched off. But if all other
holders of a block are offline, and this node usually shuts down before they return, the block is copied at once to a
node that stays online. That copy is kept, so nothing is sent the next time.
"""

from __future__ import annotations

import logging
from collections.abc import Set

from capsa.core.claims import ClaimPart
from capsa.core.copies.holder_status import LONG_ABSENT, HolderStatus, indexes_of
from capsa.core.copies.plan import Need, Plan, plan
from capsa.core.ids import NodeId
from capsa.node.blocks.placement import Placement
from capsa.node.blocks.sender import BackoffList
from capsa.node.context import Component, NodeContext
from capsa.node.copies.copy_sender import CopySender, Delivery
from capsa.node.copies.survey import Survey, iterate_cooperatively
from capsa.node.peer_stack import PeerStack
from capsa.node.periodic import PeriodicWorker
from capsa.node.uptime import UptimeHistory

_log = logging.getLogger(__name__)


class LastCopies(Component):
    """Uses the nodes' usual uptimes to keep at least one copy of each block on an online node."""

    def __init__(
        self, context: NodeContext, peers: PeerStack, placement: Placement, survey: Survey, sender: CopySender
    ) -> None:
        super().__init__(context)
        self._peers = peers
        self._placement = placement
        self._survey = survey
        self._sender = sender
        self._uptime = UptimeHistory(context, peers)
        self._handled_nodes = set[NodeId]()
        """The offline nodes, expected back only after this node shuts down, whose blocks have already been handled."""
        self._refusals = BackoffList()
        """The nodes that failed to accept extra copies during the current absence of other holders."""

    async def run(self) -> None:
        """Record when nodes are online, and copy the blocks that would become unavailable, until cancelled."""
        await self._uptime.open()
        failure = "copies of what other nodes have that are away postponed"
        await PeriodicWorker(self._observe, pause=self._uptime.every_s, log=_log, failure=failure).run()

    async def _observe(self) -> None:
        try:
            await self._uptime.observe()
        finally:
            # This runs even if the uptimes could not be saved, because a full disk may still hold last copies.
            await self._add_extra_copies()

    async def _add_extra_copies(self) -> None:
        late = self._uptime.returning_too_late()
        self._handled_nodes &= late
        if not late:
            self._refusals.clear()
        able = self._placement.spacious() & self._sender.takers(self._refusals)
        receivers = {node for node in able if self._uptime.stays(node)}
        if late > self._handled_nodes and receivers:
            own = set(await self._on_disk(self._state.copies.known_parts))
            whole = True
            for digest in await self._storage.store.parts():
                if (part := await self._storage.readable_part(digest)) is not None:
                    found = self._find_own(part, late) if digest in own else self._find_held(part, late, receivers)
                    whole &= await self._send(part, plan(await found, receivers))
            if whole:
                self._handled_nodes = late

    async def _find_own(self, part: ClaimPart, late: Set[NodeId]) -> dict[int, Need]:
        """Return the blocks of this node's claim part whose remote holders are all in `late`, judging by receipts.

        `late` contains the offline nodes that are not expected back before this node shuts down.
        """
        statuses = self._peers.liveness.holders()
        released = set(await self._storage.segments.released_in(part.digest))
        away = there = 0
        for node, bits in (await self._on_disk(self._state.copies.held, part.digest)).items():
            if node in late:
                away |= bits
            elif statuses.get(node, HolderStatus.LOST) not in LONG_ABSENT:
                there |= bits
        preferring, alone = self._placement.preferring(part.home), indexes_of(away & ~there)
        offloaded = set(await self._storage.store.missing([part.ids[index] for index in alone]))
        return {
            index: Need(1, (), preferring(part.ids[index]))
            for index in alone
            if part.blocks[index][2].claim not in released and part.ids[index] not in offloaded
        }

    async def _find_held(self, part: ClaimPart, late: Set[NodeId], receivers: Set[NodeId]) -> dict[int, Need]:
        """Return the blocks of another node's claim part that only this node and the offline nodes in `late` hold.

        Other nodes are asked for a block only if none of them should have it.
        """
        layout = self._survey.layout(part)
        is_absent = layout.home is HolderStatus.LOST or part.home in late
        if not is_absent or not self._peers.members.roster.is_member(part.owner):
            return {}
        alone = {
            index: Need(1, (), layout.order(index))
            async for index in iterate_cooperatively(await self._survey.claimed_here(part))
            if set(layout.picks(index)) <= {self._config.node, *late}
        }
        # The planned receiver is asked too, because it may have kept the block from an earlier absence.
        asked = {
            index: {receiver, *layout.likely_holders(index, layout.wanted(index))} & layout.present
            for receiver, indexes in plan(alone, receivers).items()
            for index in indexes
        }
        found = await self._survey.prove(part.ids, asked)
        return {index: need for index, need in alone.items() if found.holders[index] <= late}

    async def _send(self, part: ClaimPart, planned: Plan) -> bool:
        """Have the planned copies sent; return whether all were taken."""
        delivery = Delivery(part)
        await self._sender.send(delivery, planned, self._refusals)
        for node in delivery.failed:
            self._refusals.add(node)
        if delivery.size:
            _log.debug("%d bytes were copied: other nodes that have them are away", delivery.size)
        if delivery.holders and self._peers.members.is_own(part):
            await self._survey.record(part.digest, delivery.answers())
        return not delivery.failed
