"""Find which blocks lack copies that their home does not count, by asking the other holders for proof.

The home is gone, or the claim was released and is still retained.
"""

from __future__ import annotations

import asyncio
import logging
from collections import defaultdict
from collections.abc import Container, Mapping, Sequence, Set
from typing import Final

from msgspec import Struct

from capsa.core.claims import ClaimItem, ClaimPart
from capsa.core.copies.holder_status import HolderStatus
from capsa.core.copies.plan import Need, distinct_size, plan
from capsa.core.copies.redundancy import Redundancy
from capsa.core.ids import BlockId, NodeId
from capsa.core.members.features import RETENTION
from capsa.errors import CapsaError
from capsa.node.blocks.placement import Placement
from capsa.node.context import Component, NodeContext
from capsa.node.copies.releases import PendingReleases
from capsa.node.copies.survey import Survey
from capsa.node.peers.stack import PeerStack

_log = logging.getLogger(__name__)
SPARE: Final = 2
"""Nodes that are asked for a block beyond those that should hold it: they may have stood in for one that was away."""

_AT_ONCE: Final = 128
"""Blocks that are placed before others get their turn."""


class Elsewhere(Struct, frozen=True):
    """Blocks of a part, by index: those of which other nodes hold all copies, those that are `needed` here, and by
    receiver those that lack copies.

    With `counts_home`, one of the copies is the home's, as long as that does not object.
    """

    ready: Sequence[int]
    needed: Sequence[int]
    receivers: Mapping[NodeId, Sequence[int]]
    counts_home: bool


class _Nodes(Struct, frozen=True):
    """How the other nodes count for a claim part, and how its home does."""

    home: HolderStatus
    present: Set[NodeId]
    lost: Set[NodeId]
    everyone: Set[NodeId]
    """This node included."""
    statuses: Mapping[NodeId, HolderStatus]

    def redundancy(self, item: ClaimItem) -> Redundancy:
        """Return the copies that holders keep of a claim: they make up for that of a lost home."""
        return Redundancy(item.copies, at_home=self.home is not HolderStatus.LOST)


class _Asked(Struct):
    """What nodes answered about the blocks of a part that are here; `holders` are by index."""

    holders: dict[int, set[NodeId]]
    lacking: defaultdict[NodeId, set[int]]
    silent: set[NodeId]


class Shortages(Component):
    """Compares what is here with what other holders prove."""

    def __init__(
        self, context: NodeContext, peers: PeerStack, placement: Placement, survey: Survey, releases: PendingReleases
    ) -> None:
        super().__init__(context)
        self._store = context.storage.store
        self._released = context.storage.segments.released_in
        self._retained = context.storage.segments.retained
        self._members = peers.members
        self._liveness = peers.liveness
        self._links = peers.links
        self._features = peers.features
        self._placement = placement
        self._survey = survey
        self._releases = releases

    async def find_elsewhere(
        self, part: ClaimPart, takers: Container[NodeId], *, surplus: bool, among: Container[BlockId]
    ) -> Elsewhere:
        """Return which of a part's blocks here, `among` some, other nodes hold in all copies, and who lacks the others.

        Only proofs given now count. With `surplus`, blocks that belong on this node are needed here.
        """
        me = self._config.node
        here = [index for index in await self._blocks_here(part) if part.blocks[index][0] in among]
        nodes, all_here = self._nodes(part.home), here
        # The home's word is not enough: another node has to prove that it holds the block. A home that is offline
        # cannot say whether it offloaded it.
        counts_home = nodes.home is HolderStatus.PRESENT
        wanted = {index: Redundancy(part.blocks[index][2].copies, counts_home).before_drop for index in here}
        if surplus:
            holders_of = self._placement.preferring(part.home, avoid=nodes.lost)
            right = {index: holders_of(part.blocks[index][0], nodes.everyone)[: wanted[index]] for index in here}
            here = [index for index in here if me not in right[index]]
        avoid = {me, *nodes.lost}
        ready, to_send = await self._compare(part, {index: wanted[index] for index in here}, nodes, avoid, takers)
        return Elsewhere(ready, sorted({*all_here} - {*ready}), to_send, counts_home)

    async def find_left_behind(self, part: ClaimPart, takers: Container[NodeId]) -> Elsewhere:
        """Return the same of the blocks that stay on this node until it has left the network.

        They are retained after a release, or other claims keep them, too, or they are of another device of this owner.
        Those that this home claims are not looked at: it counts their copies.
        """
        me, nodes = self._config.node, self._nodes(part.home)
        retained = await self._retained_here(part)
        here = sorted({*retained, *(await self._blocks_here(part) if part.home != me else ())})
        counts_home = nodes.home is HolderStatus.PRESENT
        at_home = counts_home or part.home == me
        member = self._members.roster.is_member(part.owner)  # else no node takes more copies
        wanted = {
            index: Redundancy(part.blocks[index][2].copies if member else 0, at_home).before_drop for index in here
        }
        forgetful = {node for node in nodes.present if retained and self._features.lacks(node, RETENTION)}
        ready, to_send = await self._compare(part, wanted, nodes, {me, *nodes.lost, *forgetful}, takers)
        return Elsewhere(ready, sorted({*here} - {*ready}), to_send, counts_home)

    async def _compare(
        self,
        part: ClaimPart,
        wanted: Mapping[int, int],
        nodes: _Nodes,
        avoid: Container[NodeId],
        takers: Container[NodeId],
    ) -> tuple[list[int], dict[NodeId, list[int]]]:
        """Return which blocks have as many proven copies elsewhere as `wanted`, and by receiver those that do not."""
        preferring = self._placement.preferring(part.home, avoid=avoid)
        reach = {index: preferring(part.blocks[index][0], nodes.everyone)[: wanted[index] + SPARE] for index in wanted}
        asked = _Asked({index: set() for index in wanted}, defaultdict(set), set())
        await self._ask(part, _among(reach, nodes.present), asked)
        needs = {
            index: Need(wanted[index], holders, preferring(part.blocks[index][0], holders))
            for index, holders in asked.holders.items()
            if len(holders) < wanted[index]
        }
        return [index for index in wanted if index not in needs], plan(needs, takers)

    def _nodes(self, home: NodeId) -> _Nodes:
        statuses = self._liveness.holders()
        by_status = {
            wanted: {node for node, status in statuses.items() if status is wanted}
            for wanted in (HolderStatus.PRESENT, HolderStatus.LOST)
        }
        return _Nodes(
            statuses.get(home, HolderStatus.LOST),
            by_status[HolderStatus.PRESENT],
            by_status[HolderStatus.LOST],
            {self._config.node, *statuses},
            {**statuses, self._config.node: HolderStatus.PRESENT},
        )

    async def size_here(self, part: ClaimPart) -> int:
        """Return the bytes of the blocks that are here and that the part still claims."""
        return distinct_size(part, await self._blocks_here(part))

    async def _blocks_here(self, part: ClaimPart) -> list[int]:
        """The indexes of the blocks that are here and that the part still claims."""
        ended = set(await self._released(part.digest))
        claimed = set(await self._store.claimed([block for block, _, item in part.blocks if item.claim not in ended]))
        return [
            index for index, (block, _, item) in enumerate(part.blocks) if block in claimed and item.claim not in ended
        ]

    async def _retained_here(self, part: ClaimPart) -> list[int]:
        """The indexes of the blocks that are here only because the part retains them: their claims were released."""
        if not any(map(self._is_retained, part.items)):
            return []
        released = set(await self._released(part.digest))
        indexes = [
            index
            for index, (_, _, item) in enumerate(part.blocks)
            if item.claim in released and self._is_retained(item)
        ]
        blocks = [part.blocks[index][0] for index in indexes]
        here = set(await self._retained(blocks)) - set(await self._store.claimed(blocks))
        return [index for index in indexes if part.blocks[index][0] in here]

    def _is_retained(self, item: ClaimItem) -> bool:
        return item.retain_until > self._clock.now()

    async def _ask(self, part: ClaimPart, nodes: Mapping[int, Sequence[NodeId]], asked: _Asked) -> None:
        """Have nodes prove that they hold blocks, given by index; each is asked once for a block."""
        by_node: defaultdict[NodeId, list[int]] = defaultdict(list)
        for index, some in nodes.items():
            for node in some:
                if node not in asked.holders[index] and index not in asked.lacking.get(node, ()):
                    by_node[node].append(index)
        async with asyncio.TaskGroup() as group:
            for node, indexes in by_node.items():
                group.create_task(self._ask_one(part, node, indexes, asked))

    async def _ask_one(self, part: ClaimPart, node: NodeId, indexes: Sequence[int], asked: _Asked) -> None:
        blocks = [BlockId(part.blocks[index][0]) for index in indexes]
        try:
            proven = set(await self._survey.held_by(node, blocks, set(blocks)))
        except CapsaError as error:
            _log.debug("node %s did not say which blocks it holds: %s", node.hex()[:8], error.message)
            asked.silent.add(node)
            return
        for place, index in enumerate(indexes):
            if place in proven:
                asked.holders[index].add(node)
            else:
                asked.lacking[node].add(index)


def _among(nodes: Mapping[int, Sequence[NodeId]], some: Container[NodeId]) -> dict[int, list[NodeId]]:
    return {index: [node for node in of_block if node in some] for index, of_block in nodes.items()}
