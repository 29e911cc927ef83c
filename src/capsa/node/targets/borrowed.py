"""Keep new files from depending on the store of another computer on a shared target.

A recovery leaves the content of files on the target. Unless the computer that wrote this content is revoked, the
content is only *borrowed*: that computer cannot see the claims of this one, and deletes what it does not need itself.
So a put never deduplicates against borrowed blocks. It stores them again, and an update copies them to this computer's
own store on the target.
"""

from __future__ import annotations

from collections.abc import Collection, Sequence

from capsa.core.batches import batched
from capsa.core.copies.locations import find_counting_targets
from capsa.core.ids import BlockId, NodeId
from capsa.core.messages import LIST_MAX
from capsa.node.context import Component, NodeContext
from capsa.node.targets.locations import TargetLocations
from capsa.node.targets.recovered import RecoveredComputers


class BorrowedBlocks(Component):
    """Tells which data on the targets another computer may delete."""

    def __init__(self, context: NodeContext, recovered: RecoveredComputers, locations: TargetLocations) -> None:
        super().__init__(context)
        self._tier = self._storage.tier
        self._rows = self._state.target_parts
        self._recovered = recovered
        self._locations = locations

    def is_lender(self, device: NodeId) -> bool:
        """Whether the files of a device may be borrowed, and no member can keep them for this computer."""
        return self._locations.rule().replace_members and device in self._recovered.carried()

    async def find(self, blocks: Sequence[BlockId]) -> set[BlockId]:
        """Return those blocks that have no local copy, and may be only in the stores of other computers."""
        return await self._find_foreign(await self._tier.only_on_targets(blocks))

    async def keep_local_copies(self, blocks: Sequence[BlockId]) -> None:
        """Stop relying on other computers' stores for those blocks that a put has stored here again.

        Otherwise a backup without a local copy would drop these blocks at once, because a target seems to have them.
        """
        for some in batched(blocks, LIST_MAX):
            if foreign := await self._find_foreign(await self._tier.places.find(some)):
                await self._tier.places.remove_blocks(await self._storage.segments.present(sorted(foreign)))

    async def _find_foreign(self, blocks: Collection[BlockId]) -> set[BlockId]:
        """Return the blocks that another computer claims, unless a target has them under a claim of this computer."""
        if not blocks or not self._recovered.carried():
            return set()
        covering = await self._storage.segments.covering(sorted(blocks), self._config.owner)
        spans = await self._on_disk(self._rows.spans, sorted({claim for _, claim in covering}))
        gaps = await self._on_disk(self._rows.of_parts, {span.part for span in spans})
        targets_of_own_claims = find_counting_targets(spans, gaps, self._locations.rule())
        foreign = {block for block, claim in covering if claim not in targets_of_own_claims}
        return foreign - {block for block, claim in covering if targets_of_own_claims.get(claim)}
