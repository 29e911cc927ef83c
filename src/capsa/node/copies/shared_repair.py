"""Repair a revoked computer's blocks in a cluster, where one server makes the missing copies of each block.

Every computer of the owner tracks these blocks (`capsa.node.copies.inheritance`), and finds the same copies missing. It
sends the blocks for which it is the first holder in placement order, and counts the others again until they have their
copies. If nothing happens for some minutes, it sends those too. That makes no surplus copies, because all computers
choose the same receivers.
"""

from __future__ import annotations

import math
from collections.abc import Container, Iterable, Mapping, Set
from typing import Final

from msgspec import Struct

from capsa.core.claims import ClaimPart
from capsa.core.copies.holder_status import HolderStatus, counting_holders, indexes_of
from capsa.core.copies.plan import Need, choose_repairer, holders_first, plan
from capsa.core.copies.redundancy import Redundancy
from capsa.core.ids import ClaimId, NodeId
from capsa.errors import NoSpaceError, NotFoundError, UnreachableError
from capsa.node.blocks.fetcher import Fetcher
from capsa.node.blocks.placement import Placement
from capsa.node.blocks.sender import BlockSender
from capsa.node.context import Component, NodeContext
from capsa.node.copies.copy_sender import CopyProgress, CopySender, Delivery
from capsa.node.copies.inheritance import Inheritance
from capsa.node.copies.survey import Survey, iterate_cooperatively
from capsa.node.peer_stack import PeerStack
from capsa.runtime import loop_time

_PATIENCE_SECONDS: Final = 300.0
"""How long no new copy may appear before this node also repairs the blocks that are other servers' to repair."""
_FETCHED_AT_ONCE: Final = 8


class _Wait(Struct, frozen=True):
    """The wait for other servers to repair blocks of one claim part. Times are those of the event loop."""

    began_at: float
    due_at: float
    """When the copies are counted again."""


class SharedRepair(Component):
    """Makes this node's part of the missing copies of a revoked computer's blocks, and waits for the other parts."""

    def __init__(
        self,
        context: NodeContext,
        peers: PeerStack,
        placement: Placement,
        blocks: BlockSender,
        survey: Survey,
        sender: CopySender,
        fetcher: Fetcher,
        inheritance: Inheritance,
    ) -> None:
        super().__init__(context)
        self._copies = self._state.copies
        self._peers = peers
        self._placement = placement
        self._blocks = blocks
        self._survey = survey
        self._sender = sender
        self._fetcher = fetcher
        self._inheritance = inheritance
        self._waits: dict[bytes, _Wait] = {}
        self._progressed_at = -math.inf
        """When copies that another node had made were last found."""

    def is_waiting(self, digest: bytes) -> bool:
        """Whether other servers are expected to repair blocks of a claim part."""
        return digest in self._waits

    def is_due(self, digest: bytes) -> bool:
        """Whether it is time to look whether the other servers have repaired their blocks of a claim part."""
        return digest in self._waits and loop_time() >= self._waits[digest].due_at

    def stop_waiting(self, digest: bytes) -> None:
        """Stop waiting for other servers to repair blocks of a claim part."""
        self._waits.pop(digest, None)

    def forget(self, *, but: Container[bytes]) -> None:
        """Forget all claim parts except the given ones, which still lack copies."""
        self._waits = {digest: wait for digest, wait in self._waits.items() if digest in but}

    async def repair(self, part: ClaimPart, progress: CopyProgress, *, is_urgent: bool) -> None:
        """Count the copies of a claim part, and make those that are this node's to make; if urgent, all of them."""
        wait = self._waits.pop(part.digest, None)
        if self._blocks.is_paused:
            return
        known = await self._on_disk(self._copies.held, part.digest)
        claims = await self._inheritance.recount(part)
        held = await self._on_disk(self._copies.held, part.digest)
        if any(bits & ~known.get(node, 0) for node, bits in held.items()):
            self._progressed_at = loop_time()
        began_at = wait.began_at if wait else loop_time()
        takes_over = is_urgent or loop_time() - max(began_at, self._progressed_at) >= _PATIENCE_SECONDS
        await self._make_copies(part, claims, progress, takes_over=takes_over, is_urgent=is_urgent)
        if not takes_over:
            pause = min(max(self._timing.hedge, loop_time() - began_at), _PATIENCE_SECONDS)
            self._waits[part.digest] = _Wait(began_at, loop_time() + pause)

    async def _make_copies(
        self, part: ClaimPart, claims: Set[ClaimId], progress: CopyProgress, *, takes_over: bool, is_urgent: bool
    ) -> None:
        """Send or fetch the missing copies of these claims' blocks, until no receiver fails any more."""
        me, failed = self._config.node, set[NodeId]()
        while True:
            takers = self._find_takers() - failed
            needs = await self._find_needs(part, claims, takers)
            if not takes_over:
                needs = self._select_own(needs)
            if not needs:
                return
            has_last_copy = any(len(need.holders) <= 1 for need in needs.values())
            share = 1.0 if is_urgent or has_last_copy else self._config.repair_share
            # This disk comes last if it takes no copies for others.
            wanted_here = plan(needs, takers | {me} if takes_over else takers).get(me, [])
            await self._fetch(part, wanted_here, share)
            # The copies for this node are not sent elsewhere, even if their download has failed.
            for index in wanted_here:
                needs[index] = Need(needs[index].wanted, {*needs[index].holders, me}, needs[index].preferred)
            delivery = Delivery(part, share=share, progress=progress, is_requested=is_urgent)
            await self._sender.send_own(delivery, needs, takers - {me}, {index: [index] for index in needs})
            await self._survey.record(part.digest, delivery.answers())
            if not delivery.failed:
                return
            failed |= delivery.failed

    def _find_takers(self) -> set[NodeId]:
        """Return the nodes that take new blocks, possibly including this one."""
        own = self._peers.members.record(self._config.node)
        takes_blocks = own is not None and own.capacity > 0 and not own.full
        return self._blocks.takers() | ({self._config.node} if takes_blocks else set())

    async def _find_needs(self, part: ClaimPart, claims: Set[ClaimId], takers: Set[NodeId]) -> dict[int, Need]:
        """Return the blocks of these claims that lack a copy or a zone, by index. This node counts like any holder."""
        me, needs = self._config.node, dict[int, Need]()
        ranges = await self._on_disk(self._copies.claims_of, part.digest)
        held = await self._on_disk(self._copies.held, part.digest)
        held[me] = sum(one.local if one.offloaded else one.bits for one in ranges)
        statuses = {**self._peers.liveness.holders(), me: HolderStatus.PRESENT}
        preferring, rule = self._placement.preferring(part.home), self._placement.zone_rule(me, statuses).including(me)
        async for index in iterate_cooperatively(indexes_of(sum(one.bits for one in ranges if one.claim in claims))):
            block, _, item = part.blocks[index]
            redundancy = Redundancy(item.copies, at_home=False)
            having = (node for node, bits in held.items() if bits >> index & 1)
            holders = counting_holders(having, statuses, at_home=False)
            ranked = holders_first(preferring(block, holders), holders)
            need = Need(redundancy.elsewhere, holders, ranked if me in takers else [*_without(ranked, me), me])
            need = rule.widen(need, redundancy, rule.goal(redundancy), [node for node in ranked if node in takers])
            if need.missing:
                needs[index] = need
        return needs

    def _select_own(self, needs: Mapping[int, Need]) -> dict[int, Need]:
        """Return the needs of those blocks that are this node's to repair."""
        me = self._config.node
        servers = self._peers.servers.clustered().intersection([me, *self._peers.liveness.present()])
        return {
            index: need for index, need in needs.items() if choose_repairer(need.preferred, need.holders, servers) == me
        }

    async def _fetch(self, part: ClaimPart, indexes: Iterable[int], share: float) -> None:
        """Download the blocks at these indexes, as far as they fit on this disk, and count them as local copies."""
        store, chosen = self._storage.store, []
        spare = await store.room_to_spare()
        for block, size, item in (part.blocks[index] for index in indexes):
            if (spare := spare - size) >= 0:
                chosen.append((block, item.claim))
        if chosen:
            skipping = (NoSpaceError, NotFoundError, UnreachableError)
            at_once = _FETCHED_AT_ONCE if share == 1 else 1
            await self._fetcher.fetch_into(store, chosen, at_once=at_once, share=share, skipping=skipping)
            await self._inheritance.record_local_share(part)


def _without(nodes: Iterable[NodeId], left_out: NodeId) -> list[NodeId]:
    return [node for node in nodes if node != left_out]
