"""Free the home's disk of blocks that targets have, for a backup without a local copy in a network without members.

Several disks may take turns. So a block waits here until all targets have it, unless this disk is running out of space.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence, Set
from contextlib import suppress
from typing import Final

from capsa.core.claims import ClaimPart
from capsa.core.copies.offload import freed_blocks
from capsa.core.ids import BlockId, ClaimId
from capsa.core.messages import LIST_MAX
from capsa.errors import CapsaError, NoSpaceError
from capsa.node.blocks.fetcher import NO_CLAIM
from capsa.node.context import Component, NodeContext
from capsa.node.targets.progress import Progress
from capsa.node.targets.recovery import live_blocks
from capsa.node.targets.registry import TargetRegistry
from capsa.node.targets.site import Site
from capsa.node.targets.update import TargetUpdater
from capsa.stores.targets.tier import NOWHERE

_ROOM_MIN: Final = 4 * 1024**3
"""With less spare space on this disk, a block leaves as soon as one target has it."""


class LocalCopyEviction(Component):
    """Moves blocks from the home's store to its targets, and back."""

    def __init__(self, context: NodeContext, registry: TargetRegistry, updater: TargetUpdater) -> None:
        super().__init__(context)
        self._segments = self._storage.segments
        self._places = self._storage.tier.places
        self._registry = registry
        self._updater = updater

    async def evict(self, sites: Sequence[Site], part: ClaimPart, claims: Set[ClaimId]) -> set[ClaimId]:
        """Drop the local copy of some claims of a part as soon as that is safe; return those that still have it."""
        sizes = freed_blocks(part, claims, self._config.page_size)
        if not (here := {block: sizes[block] for block in await self._segments.present(list(sizes))}):
            return set()
        await self._places.add(NOWHERE, here)
        for site in sites:
            with suppress(CapsaError):  # the update at the end of the backup reports why
                await self._copy(site, part, here)
        await self._drop(list(here))
        left = set(await self._segments.present(list(here)))
        return {item.claim for item in part.items if not left.isdisjoint(item.ids)} & set(claims)

    async def _copy(self, site: Site, part: ClaimPart, sizes: Mapping[BlockId, int]) -> None:
        async with site.turn:
            await site.locate()
            async with self._updater.writing(site, compare=False) as (store, _, _):
                blocks = await live_blocks(self._segments, part, self._clock.now())
                await self._updater.copy_part(site, store, part, blocks, progress := Progress())
                await store.flush()
                site.evicted += progress.copied
                await self._places.add(site.id, {block: sizes[block] for block in await store.claimed(list(sizes))})

    async def catch_up(self, site: Site) -> None:
        """Drop the blocks that waited for a target, right after its update."""
        after = b""
        while sizes := await self._places.absent_from(site.id, after, LIST_MAX):
            after = max(sizes)
            async with self._updater.writing(site, compare=False) as (store, _, _):
                await store.flush()
                there = await store.claimed(list(sizes))
            await self._places.add(site.id, {block: sizes[block] for block in there})
            await self._drop(there)
            needed = {block for block, _ in await self._segments.covering(list(sizes), self._config.owner)}
            await self._places.remove(NOWHERE, sizes.keys() - needed)

    async def _drop(self, blocks: Sequence[BlockId]) -> None:
        targets = self._registry.records.keys()
        is_tight = await self._storage.store.room_to_spare() < _ROOM_MIN
        places = await self._places.find(blocks)
        if ready := [block for block, having in places.items() if is_tight or having >= targets]:
            await self._segments.settle_pending()  # blocks that were fetched back came under no claim
            claims = set[ClaimId]().union(*(await self._segments.claims_on(ready, self._config.owner)).values())
            if claims:  # else the blocks have left this disk already
                async with self._storage.offloading:
                    await self._segments.give_up(ready, self._config.owner, sorted(claims))
            await self._places.remove(NOWHERE, ready)

    async def find_only_on(self, target: str) -> dict[BlockId, int]:
        """Return the needed blocks that are on a target, and neither here nor on another one, with their sizes."""
        found, after = dict[BlockId, int](), b""
        while sizes := await self._places.only_on(target, after, LIST_MAX):
            after, missing = max(sizes), await self._segments.missing(list(sizes))
            found |= {block: sizes[block] for block, _ in await self._segments.covering(missing, self._config.owner)}
        return found

    async def fetch_back(self, site: Site, progress: Progress) -> None:
        """Copy the blocks that only a target has to this disk; raises if that cannot be done for all."""
        blocks = await self.find_only_on(site.id)
        if sum(blocks.values()) > await self._storage.store.room_to_spare():
            raise NoSpaceError(
                "Some of your files are only on this target, and do not fit on this computer.",
                "Add another target first, and update it while both are plugged in.",
            )
        for block, size in blocks.items():
            await self._storage.store.put(NO_CLAIM, [(block, await self._storage.store.get(block))])
            progress.copied += size

    async def give_up(self, target: str) -> None:
        """Rely on a target no longer. The blocks that only it had count as damaged."""
        lost = await self.find_only_on(target)
        await self._places.remove_target(target)
        await self._segments.quarantine(sorted(lost))
