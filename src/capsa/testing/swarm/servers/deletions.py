"""An oracle that checks every deletion of a copy at the moment when it happens, before a repair could hide a loss."""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import AsyncIterator, Callable, Sequence
from contextlib import AbstractAsyncContextManager, asynccontextmanager
from dataclasses import replace
from functools import partial
from typing import Any

from capsa.core.ids import BlockId, Buffer, ClaimId, OwnerId
from capsa.node.app import Node
from capsa.node.settings import NodeConfig
from capsa.node.storage import Storage
from capsa.testing.swarm.violations import Invariant, violated
from capsa.testing.world.members import Grid


class DeletionWatch:
    """Follows which blocks each node's store has, and fails the run if a deletion leaves too few copies.

    All files must want the same number of copies. Garbage collection is not followed.
    """

    def __init__(self, grid: Grid, *, copies: int) -> None:
        """`copies` is the total number of copies that each block must keep."""
        self._grid = grid
        self._copies = copies
        self.stored = defaultdict[str, set[BlockId]](set)
        """The blocks on each node's disk, whether or not the node runs."""
        self.deleted = Counter[str]()
        """How many blocks each node has deleted."""

    def watch(self, home: str) -> None:
        """Follow a node's store from the node's next start on."""
        member = self._grid.members[home]

        def make_node(config: NodeConfig, **world: Any) -> Node:
            node = member.make_node(config, **world)
            node.open_storage = partial(self._open, home, node.open_storage)
            return node

        self._grid.members[home] = replace(member, make_node=make_node)

    def holders(self, block: BlockId) -> set[str]:
        """Return the nodes whose disks have a block."""
        return {home for home, blocks in self.stored.items() if block in blocks}

    @asynccontextmanager
    async def _open(
        self, home: str, open_storage: Callable[[], AbstractAsyncContextManager[Storage]]
    ) -> AsyncIterator[Storage]:
        async with open_storage() as storage:
            segments, put, give_up = storage.segments, storage.segments.put, storage.segments.give_up
            # A power failure may have undone a deletion, or have hidden the end of a put.
            known = set[BlockId]().union(*self.stored.values())
            for digest in await segments.parts():
                known.update((await storage.load_part(digest)).ids)
            self.stored[home] = known - set(await segments.missing(sorted(known)))

            async def put_and_note(claim: ClaimId, blocks: Sequence[tuple[BlockId, Buffer]]) -> None:
                await put(claim, blocks)
                self.stored[home].update(block for block, _ in blocks)

            async def give_up_and_check(blocks: Sequence[BlockId], owner: OwnerId, claims: Sequence[ClaimId]) -> None:
                await give_up(blocks, owner, claims)
                self._check(home, await segments.missing(blocks))

            segments.put = put_and_note  # type: ignore[method-assign]
            segments.give_up = give_up_and_check  # type: ignore[method-assign]
            yield storage

    def _check(self, home: str, deleted: Sequence[BlockId]) -> None:
        for block in sorted(self.stored[home].intersection(deleted)):
            self.stored[home].remove(block)
            self.deleted[home] += 1
            if len(holders := self.holders(block)) < self._copies:
                violated(Invariant.NOTHING_DROPPED, f"{home} has left block {block.hex()[:8]} on {sorted(holders)}")
