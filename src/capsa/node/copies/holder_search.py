"""Ask which nodes have blocks, whoever stored them, so that none gets again what it has."""

from __future__ import annotations

import asyncio
from collections import defaultdict
from collections.abc import Collection, Iterable, Mapping, Sequence
from typing import Final

from capsa.core.batches import batched
from capsa.core.claims import ClaimPart
from capsa.core.copies.redundancy import Redundancy
from capsa.core.ids import BlockId, ClaimId, NodeId
from capsa.core.messages import LIST_MAX, Find, Found
from capsa.errors import CapsaError
from capsa.node.blocks.placement import Placement
from capsa.node.peers.stack import PeerStack
from capsa.node.settings import NodeConfig
from capsa.stores.base import BlockStore

_SPARE: Final = 2
"""Nodes that are asked for a block beyond those that should hold it: they may have stood in for one that was away."""


class HolderFinder:
    """Finds blocks without fetching them. An answer is no proof: it says whom to ask for a receipt."""

    def __init__(self, config: NodeConfig, *, store: BlockStore, peers: PeerStack, placement: Placement) -> None:
        self._config = config
        self._store = store
        self._members = peers.members
        self._links = peers.links
        self._placement = placement

    async def find(self, part: ClaimPart, claims: Collection[ClaimId]) -> dict[int, set[NodeId]]:
        """Return which other nodes say that they have the blocks of these offloaded claims, by index in the part.

        Blocks that neither they nor this home have are left out.
        """
        if not claims:
            return {}
        wanted: dict[BlockId, int] = {}
        for block, _, item in part.blocks:
            if item.claim in claims:
                wanted[block] = max(wanted.get(block, 0), Redundancy(item.copies, at_home=False).elsewhere)
        found = await self._find(wanted)
        missing = set(await self._store.missing(list(wanted)))
        return {
            index: found[block]
            for index, (block, _, item) in enumerate(part.blocks)
            if item.claim in claims and (found[block] or block not in missing)
        }

    async def _find(self, wanted: Mapping[BlockId, int]) -> dict[BlockId, set[NodeId]]:
        """Ask those that should hold each block, and the owner's other nodes, any of which may have stored it.

        Only if fewer have it than `wanted`, all others are asked.
        """
        others = self._links.reachable() & set(self._members.others())
        own = {node for node in others if self._members.roster.owner_of(node) == self._config.owner}
        preferring = self._placement.preferring(self._config.node)
        found: dict[BlockId, set[NodeId]] = {block: set() for block in wanted}
        first: dict[BlockId, set[NodeId]] = {}
        for block, copies in wanted.items():
            order = [node for node in preferring(block, others) if node in others]
            first[block] = {*order[: copies + _SPARE], *own}
        await self._ask(first, found)
        short = [block for block, copies in wanted.items() if len(found[block]) < copies]
        await self._ask({block: others - first[block] for block in short}, found)
        return found

    async def _ask(self, asked: Mapping[BlockId, Iterable[NodeId]], found: dict[BlockId, set[NodeId]]) -> None:
        by_node: defaultdict[NodeId, list[BlockId]] = defaultdict(list)
        for block, nodes in asked.items():
            for node in nodes:
                by_node[node].append(block)
        async with asyncio.TaskGroup() as group:
            for node, blocks in by_node.items():
                group.create_task(self._ask_node(node, blocks, found))

    async def _ask_node(self, node: NodeId, blocks: Sequence[BlockId], found: dict[BlockId, set[NodeId]]) -> None:
        try:
            session = await self._links.session(node)
            for some in batched(blocks, LIST_MAX):
                reply = await session.call(Find(tuple(some)), timeout=self._config.timing.ask)
                if isinstance(reply.body, Found):
                    for index in reply.body.indexes:
                        if index < len(some):
                            found[some[index]].add(node)
        except CapsaError:
            return  # it is asked for receipts as if it had none of them
