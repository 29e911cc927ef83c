"""Keep this computer's data from depending on the store of another computer on a shared target.

A recovery leaves the content of files on the target. Unless this computer takes over the store that has this content,
the content is only *borrowed*: the computer that uses that store cannot see the claims of this one, and deletes what it
does not need itself. A finished update copies all that this computer claims to its own store. Until then:

- A put does not deduplicate against borrowed blocks.
- A snapshot, a copy or a move has no content to store, and does claim borrowed blocks. Its command then updates the
  targets. If an update fails, these blocks are fetched to this computer. The command fails if it still depends on any.
"""

from __future__ import annotations

from collections.abc import AsyncIterator, Collection, Sequence
from contextlib import suppress

from capsa.core.batches import batched
from capsa.core.claims import ClaimPart
from capsa.core.copies.locations import find_counting_targets
from capsa.core.ids import BlockId, ClaimId, NodeId
from capsa.core.messages import LIST_MAX
from capsa.errors import IntegrityError, NotFoundError
from capsa.node.blocks.fetcher import NO_CLAIM
from capsa.node.context import Component, NodeContext
from capsa.node.peer_stack import PeerStack
from capsa.node.targets.locations import TargetLocations
from capsa.node.targets.recovery import live_blocks
from capsa.node.targets.registry import TargetRegistry
from capsa.stores.targets.tier import NOWHERE


class BorrowedBlocks(Component):
    """Finds the blocks that another computer may delete from the targets, and keeps local copies of them."""

    def __init__(
        self, context: NodeContext, peers: PeerStack, registry: TargetRegistry, locations: TargetLocations
    ) -> None:
        super().__init__(context)
        self._members = peers.members
        self._segments = self._storage.segments
        self._places = self._storage.tier.places
        self._rows = self._state.target_parts
        self._registry = registry
        self._locations = locations
        self._signers: dict[bytes, NodeId] = {}
        """The computers that signed claim parts, by the digests of these parts."""

    # --- puts

    async def find(self, blocks: Sequence[BlockId]) -> set[BlockId]:
        """Return those blocks that have no local copy, and may be only in the stores of other computers."""
        borrowed = set[BlockId]()
        for some in batched(blocks, LIST_MAX) if self._may_have_any() else ():
            borrowed |= await self._find_foreign(await self._storage.tier.only_on_targets(some))
        return borrowed

    async def keep_local_copies(self, blocks: Sequence[BlockId]) -> None:
        """Forget that newly stored blocks are on a backup target, if they are only in another computer's store there.

        Otherwise a backup without a local copy would drop these blocks at once, because a target seems to have them.
        """
        for some in batched(blocks, LIST_MAX) if self._may_have_any() else ():
            if foreign := await self._find_foreign(await self._places.find(some)):
                await self._places.remove_blocks(await self._segments.present(sorted(foreign)))

    # --- claims that no update has copied

    async def find_claims(self) -> set[ClaimId]:
        """Return this computer's claims on blocks that exist only in another computer's store on a target."""
        claims = set[ClaimId]()
        async for part, borrowed in self._borrowing_parts():
            claims.update(item.claim for item in part.items if not borrowed.isdisjoint(item.ids))
        return claims

    async def fetch_claimed(self) -> None:
        """Make temporary local copies of claimed blocks that exist only in another computer's store on a target.

        Nothing is fetched if they would take over half of the spare space. Raises `DiskError` if a target fails.
        """
        sizes = {block: part.sizes[block] async for part, borrowed in self._borrowing_parts() for block in borrowed}
        if not sizes or 2 * sum(sizes.values()) > await self._storage.store.room_to_spare():
            return
        for block in sorted(sizes):
            # A damaged or missing block is skipped, because the failed read has recorded the damage.
            with suppress(IntegrityError, NotFoundError):
                await self._storage.store.put(NO_CLAIM, [(block, await self._storage.store.get(block))])
                await self._places.remove_blocks([block])
                await self._places.add(NOWHERE, {block: sizes[block]})

    async def _borrowing_parts(self) -> AsyncIterator[tuple[ClaimPart, set[BlockId]]]:
        """Yield the blocks that this computer needs, but that are only in other computers' stores on backup targets.

        They are grouped by this computer's claim parts (lists of blocks to keep). Lists that a target has in full are
        skipped.
        """
        if not self._may_have_any():
            return
        lacking = [await self._on_disk(self._rows.lacking, target) for target in list(self._registry.records)]
        for digest in sorted(set.intersection(*lacking)) if lacking else ():
            if (part := await self._storage.readable_part(digest)) and part.home == self._config.node:
                yield part, await self.find(list(await live_blocks(self._segments, part, self._clock.now())))

    # --- whose store has a block

    def _may_have_any(self) -> bool:
        """Whether this computer could depend on blocks in another computer's store on a shared backup target.

        This quick test requires that some block has been left on a target, and that the owner has another computer. A
        revoked computer counts too, because it may never learn of its revocation.
        """
        computers = (self._members.home_of(head.device) for head, _ in self._members.own_newest())
        return self._places.exists and not self._own_computers().issuperset(computers)

    def _own_computers(self) -> set[NodeId]:
        """Return this computer and those that it replaces, whose stores on targets it takes over."""
        return {self._config.node, *self._members.roster.predecessors(self._config.node)}

    async def _find_foreign(self, blocks: Collection[BlockId]) -> set[BlockId]:
        """Return the given blocks that the backup targets keep only on behalf of another of the owner's computers."""
        if not blocks:
            return set()
        covering = await self._segments.covering(sorted(blocks), self._config.owner)
        spans = await self._on_disk(self._rows.spans, sorted({claim for _, claim in covering}))
        parts = {digest for digest in sorted({span.part for span in spans}) if await self._is_for_own_store(digest)}
        gaps = await self._on_disk(self._rows.of_parts, parts)
        own_claims = find_counting_targets((one for one in spans if one.part in parts), gaps, self._locations.rule())
        foreign = {block for block, claim in covering if claim not in own_claims}
        return foreign - {block for block, claim in covering if own_claims.get(claim)}

    async def _is_for_own_store(self, digest: bytes) -> bool:
        """Whether a claim part (signed list of blocks) belongs in this computer's own store on a shared backup target.

        It does if it was signed by this computer, or by a computer that this one replaces.
        """
        if digest not in self._signers and (part := await self._storage.readable_part(digest)):
            self._signers[digest] = part.home
        return self._signers.get(digest) in self._own_computers()
