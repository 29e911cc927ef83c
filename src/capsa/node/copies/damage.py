"""Let known damage lower the copy counts of every claim that uses the damaged block.

Receipts are recorded by claim part, but many parts claim the same block: those of a file, of its snapshots, and of the
other files in its pack. A holder's loss is therefore struck from all of their receipts. The local copy has no receipt;
its damage is read from the store whenever copies are counted, so that a repaired block counts again at once.
"""

from __future__ import annotations

from collections.abc import AsyncIterator, Container, Mapping, Sequence, Set
from contextlib import suppress

from capsa.core.batches import batched
from capsa.core.claims import ClaimPart
from capsa.core.copies.holder_status import HolderStatus, bits_of, indexes_of
from capsa.core.copies.redundancy import CopyStatus
from capsa.core.ids import BlockId, ClaimId, NodeId
from capsa.core.messages import LIST_MAX
from capsa.errors import DiskError
from capsa.node.context import Component, NodeContext
from capsa.node.copies.census import Census
from capsa.node.copies.inheritance import Inheritance
from capsa.node.copies.replicator import Replicator
from capsa.node.peer_stack import PeerStack
from capsa.node.state.copies import HeldBlocks, PendingQuery
from capsa.node.state.tables import EMPTIED, REFILLING


class KnownDamage(Component):
    """Records the blocks that holders have lost, and excludes lost and damaged copies from the copy counts."""

    def __init__(
        self, context: NodeContext, peers: PeerStack, replicator: Replicator, census: Census, inheritance: Inheritance
    ) -> None:
        super().__init__(context)
        self._segments = context.storage.segments
        self._copies = self._state.copies
        self._liveness = peers.liveness
        self._members = peers.members
        self._inheritance = inheritance
        self._replicator = replicator
        self._census = census

    async def record_missing(self, lacking: Mapping[NodeId, Set[BlockId]], asking: PendingQuery) -> None:
        """Remove blocks that nodes reported as missing from all their recorded receipts, and schedule the repair.

        `asking` identifies the query that found the loss, so that receipts that arrived after it began stay valid.
        """
        claims = await self._claims_on(sorted(set[BlockId]().union(*lacking.values())))
        await self._census.record_missing(claims, lacking)
        async for part in self._parts_of(claims):
            missing = {node: _bits_in(part, blocks) for node, blocks in lacking.items()}
            for node, bits in missing.items():
                self._replicator.retract_receipts(node, part.digest, indexes_of(bits))
            held = await self._on_disk(self._copies.held, part.digest)
            lost = {node: held.get(node, 0) & bits for node, bits in missing.items()}
            if answers := {node: HeldBlocks(bits, 0, asking) for node, bits in lost.items() if bits}:
                if self._members.is_inherited(part):
                    # Holders move a revoked computer's blocks without telling this node. The new holders are recorded
                    # first, or the blocks would count as lost in between.
                    await self._inheritance.recount(part)
                await self._on_disk(self._copies.note, part.digest, answers, self._liveness.holders(), 0.0)
                self._replicator.check([part.digest])

    async def count(
        self, claims: Sequence[bytes], statuses: Mapping[NodeId, HolderStatus]
    ) -> tuple[list[CopyStatus | None], set[NodeId]]:
        """Count the copies of each claim's data, leaving out local copies that are damaged.

        Returns one count for each claim, or None if it is not tracked, and the set of offline nodes that hold copies.
        """
        damaged: dict[bytes, int] = {}
        if blocks := set(await self._damaged_here()):
            damaged = {part.digest: _bits_in(part, blocks) async for part in self._parts_of(claims)}
        return await self._on_disk(self._copies.statuses, claims, statuses, damaged, self._storage.own_rule)

    async def summarize(self) -> list[CopyStatus]:
        """Return the copy counts of the under-replicated claims that use a locally damaged block."""
        claims = await self.claims_on_local_damage()
        found = (await self.count(claims, self._liveness.holders()))[0] if claims else []
        return [status for status in found if status is not None and status.under_replicated]

    async def has_local_copies(self) -> bool:
        """Whether the local copies are available: the block store has neither failed nor been emptied."""
        emptied = await self._on_disk(self._state.value, REFILLING) == EMPTIED
        return not emptied and self._segments.pins.failure is None

    async def claims_on_local_damage(self) -> list[ClaimId]:
        """Return the owner's claims that use a damaged block of this store."""
        return await self._claims_on(await self._damaged_here())

    async def count_own_blocks(self) -> int:
        """Return the number of damaged local blocks that are claimed only by this node's owner."""
        batches = batched(await self._damaged_here(), LIST_MAX)
        return sum([len(await self._segments.claims_on(some, self._config.owner)) for some in batches])

    async def find_held_otherwise(self, claims: Sequence[bytes], members: Container[NodeId]) -> set[ClaimId]:
        """Return the claims whose blocks are all stored locally or confirmed by a holder, even if for another claim.

        A new claim on stored blocks has no receipts of its own while their holders are offline or full.
        """
        asked = set(claims)
        items = [item async for part in self._parts_of(claims) for item in part.items if item.claim in asked]
        nowhere = {block for item in items for block in item.ids}
        with suppress(DiskError):
            for some in batched(sorted(nowhere), LIST_MAX):
                nowhere.difference_update(await self._storage.tier.present(some))
            covering = set(await self._claims_on(sorted(nowhere)))
            async for part in self._parts_of(sorted(covering)):
                # Receipts for released claims are ignored, because losses are no longer recorded in them.
                counted = covering.intersection(await self._on_disk(self._copies.counted_claims, part.digest))
                valid = bits_of(index for index, (_, _, item) in enumerate(part.blocks) if item.claim in counted)
                for node, bits in (await self._on_disk(self._copies.held, part.digest)).items():
                    nowhere.difference_update(part.ids[index] for index in indexes_of(bits & valid) if node in members)
        return {item.claim for item in items} - {item.claim for item in items if not nowhere.isdisjoint(item.ids)}

    async def _damaged_here(self) -> list[BlockId]:
        # If the whole store has failed, no local copy is counted anyway.
        with suppress(DiskError):
            return await self._storage.tier.known_damaged()
        return []

    async def _claims_on(self, blocks: Sequence[BlockId]) -> list[ClaimId]:
        claims = set[ClaimId]()
        for some in batched(blocks, LIST_MAX):
            claims.update(claim for _, claim in await self._segments.covering(some, self._config.owner))
        return sorted(claims)

    async def _parts_of(self, claims: Sequence[bytes]) -> AsyncIterator[ClaimPart]:
        for digest in await self._on_disk(self._copies.parts_with, claims) if claims else ():
            if (part := await self._storage.readable_part(digest)) is not None:
                yield part


def _bits_in(part: ClaimPart, blocks: Set[BlockId]) -> int:
    return bits_of(index for index, block in enumerate(part.ids) if block in blocks)
