"""Delete local blocks that targets have, for backups without a local copy in a network without other nodes.

Several disks may be used in rotation. So a block stays local until all targets have it, unless disk space is short.
"""

from __future__ import annotations

from collections.abc import AsyncIterator, Mapping, Sequence, Set
from typing import Final

from capsa.advice import at_terminal
from capsa.core.batches import batched
from capsa.core.bucket.objects import short_id
from capsa.core.claims import ClaimPart
from capsa.core.copies.holder_status import HolderStatus
from capsa.core.copies.locations import TargetRule
from capsa.core.copies.offload import freed_blocks
from capsa.core.hash_set import HashSet
from capsa.core.ids import BlockId, ClaimId
from capsa.core.messages import LIST_MAX, PAYLOAD_SIZE_MAX
from capsa.core.text.quantities import count_of
from capsa.errors import CapsaError, DiskError, IntegrityError, NoSpaceError, NotFoundError
from capsa.node.blocks.fetcher import NO_CLAIM
from capsa.node.context import Component, NodeContext
from capsa.node.copies.damage import KnownDamage
from capsa.node.copies.survey import Survey
from capsa.node.peer_stack import PeerStack
from capsa.node.targets.connection import TargetConnection
from capsa.node.targets.locations import TargetLocations
from capsa.node.targets.progress import Progress
from capsa.node.targets.recovery import live_blocks, read_blocks
from capsa.node.targets.registry import TargetRegistry
from capsa.node.targets.update import TargetUpdater
from capsa.stores.targets.store import TargetStore
from capsa.stores.targets.tier import NOWHERE
from capsa.suppression import suppress_and_log

_ROOM_MIN: Final = 4 * 1024**3
"""The spare local disk space below which a block is deleted locally as soon as one target has it, instead of all."""
_UNPROVEN: Final = "The other copies of some data on this target cannot be read now"
_UNPROVEN_HINT: Final = "Connect your other targets, and try again when the members are online."


class LocalCopyEviction(Component):
    """Moves blocks from the local store to the targets, and back."""

    def __init__(
        self,
        context: NodeContext,
        peers: PeerStack,
        damage: KnownDamage,
        survey: Survey,
        registry: TargetRegistry,
        locations: TargetLocations,
        updater: TargetUpdater,
    ) -> None:
        super().__init__(context)
        self._members = peers.members
        self._liveness = peers.liveness
        self._damage = damage
        self._survey = survey
        self._locations = locations
        self._segments = self._storage.segments
        self._places = self._storage.tier.places
        self._registry = registry
        self._updater = updater
        self._prefix = short_id(self._config.node)

    async def evict(
        self, connections: Sequence[TargetConnection], part: ClaimPart, claims: Set[ClaimId]
    ) -> set[ClaimId]:
        """Copy the blocks of the given claims (pins) to the targets, and delete them locally as soon as that is safe.

        `part` is the signed list of the blocks. Returns the claims that still have local blocks.
        """
        sizes = freed_blocks(part, claims, self._config.page_size)
        if not (here := {block: sizes[block] for block in await self._segments.present(list(sizes))}):
            return set()
        await self._places.add(NOWHERE, here)
        confirmed = set[BlockId]()
        for connection in connections:
            with suppress_and_log(CapsaError, reason="The update after the backup tries again, and reports errors."):
                confirmed.update(await self._copy(connection, part, here))
        await self._drop([block for block in here if block in confirmed])
        left = set(await self._segments.present(list(here)))
        return {item.claim for item in part.items if not left.isdisjoint(item.ids)} & set(claims)

    async def _copy(self, connection: TargetConnection, part: ClaimPart, sizes: Mapping[BlockId, int]) -> list[BlockId]:
        """Copy a claim part to a target, and return the blocks in `sizes` that were just read or written there."""
        async with connection.write_lock:
            # The target may have been removed while this task waited for the lock.
            if connection.id not in self._registry.records:
                return []
            await connection.locate()
            async with self._updater.writing(connection, compare=False) as (store, _, _):
                # This quarantines the target's damaged blocks, so that they are written again below.
                await find_intact(store, sizes)
                blocks = await live_blocks(self._segments, part, self._clock.now())
                await self._updater.copy_part(connection, store, part, blocks, progress := Progress())
                await store.flush()
                connection.copied_early += progress.copied
                there = await store.claimed(list(sizes))
                await self._places.add(connection.id, {block: sizes[block] for block in there})
                return there

    async def catch_up(self, connection: TargetConnection) -> None:
        """Delete the local copies that were kept only until this target had them. Call this right after its update."""
        after = b""
        while sizes := await self._places.absent_from(connection.id, after, LIST_MAX):
            after = max(sizes)
            async with self._updater.writing(connection, compare=False) as (store, _, _):
                await store.flush()
                there = await store.claimed(list(sizes))
                last_copies = {block: sizes[block] for block in await self._segments.present(there)}
                damaged = last_copies.keys() - await find_intact(store, last_copies)
                there = [block for block in there if block not in damaged]
            await self._places.add(connection.id, {block: sizes[block] for block in there})
            await self._drop(there)
            needed = await self._segments.covered(list(sizes), self._config.owner)
            await self._places.remove(NOWHERE, sizes.keys() - needed)

    async def _drop(self, blocks: Sequence[BlockId]) -> None:
        targets = self._registry.records.keys()
        is_tight = await self._storage.store.room_to_spare() < _ROOM_MIN
        places = await self._places.find(blocks)
        if ready := [block for block, having in places.items() if having & targets and (is_tight or having >= targets)]:
            # Blocks that were fetched back are still pending without a real claim, which would keep them on this disk.
            await self._segments.settle_pending()
            claims = set[ClaimId]().union(*(await self._segments.claims_on(ready, self._config.owner)).values())
            # If no claims are found, the blocks have already left this disk.
            if claims:
                async with self._storage.offloading:
                    await self._segments.give_up(ready, self._config.owner, sorted(claims))
            await self._places.remove(NOWHERE, ready)

    async def rely_on_targets(self, *, for_local_damage: bool = False) -> None:
        """Let targets take the place of the local copy for the claims that have lost their last copy at a member.

        Then these claims are counted, read and sent to new members like any other data that is only on a target.
        Claims with damaged local blocks are left to repair, unless `for_local_damage`.
        """
        async for claims in self._doubted_claims(with_local_damage=for_local_damage):
            await self._rely_for(claims)

    async def has_claims_on_no_node(self) -> bool:
        """Whether some pinned data has no complete copy on this computer or on the members' nodes."""
        async for claims in self._doubted_claims(with_local_damage=True):
            if claims and len(await self._find_on_nodes(claims)) < len(claims):
                return True
        return False

    async def _doubted_claims(self, *, with_local_damage: bool) -> AsyncIterator[Sequence[bytes]]:
        """Yield, in batches, the claims (pins) whose data may be lost, as a block has no recorded copy on any node.

        With `with_local_damage`, the claims with damaged local blocks follow.
        """
        after = b""
        while True:
            after, claims = await self._on_disk(self._state.copies.without_copies, after)
            if not after:
                break
            yield claims
        for damaged in batched(await self._damage.claims_on_local_damage() if with_local_damage else (), LIST_MAX):
            yield damaged

    async def _rely_for(self, claims: Sequence[bytes]) -> None:
        # This computer has the catalog, so a target's blocks are of use even if its own catalog is damaged.
        having = await self._locations.find_targets(claims, TargetRule(tuple(self._registry.records)))
        on_targets = [claim for claim in claims if not self._registry.records.keys().isdisjoint(having.get(claim, ()))]
        lost = set(on_targets) - await self._find_on_nodes(on_targets)
        for digest in await self._on_disk(self._state.copies.parts_with, sorted(lost)):
            if (part := await self._storage.readable_part(digest)) is None:
                continue
            items = [item for item in part.items if item.claim in lost]
            missing = set(await self._segments.missing(part.ids))
            for target in self._registry.records:
                blocks = {block for item in items if target in having[item.claim] for block in item.ids}
                await self._places.add(target, {block: part.sizes[block] for block in blocks & missing})
            async with self._storage.offloading:
                holders = self._liveness.holders()
                await self._on_disk(self._state.offloaded.remove, digest, [item.claim for item in items], holders)

    async def _find_on_nodes(self, claims: Sequence[bytes]) -> set[bytes]:
        """Return the given claims (pins) whose data has a complete copy on the nodes, counting offline nodes too."""
        counted, _ = await self._damage.count(claims, dict.fromkeys(self._members.others(), HolderStatus.OFFLINE))
        return {claim for claim, status in zip(claims, counted, strict=True) if status is None or status.durable}

    async def find_sole_claims(self, target: str) -> list[ClaimId]:
        """Return the claims with a block that only a target has, and that have no full copy at a member, in order."""
        claims = set[ClaimId]()
        async for sizes in self._only_on(target):
            claims.update(claim for _, claim in await self._segments.covering(list(sizes), self._config.owner))
        return await self.without_copy_at_members(claims)

    async def without_copy_at_members(self, claims: Set[ClaimId]) -> list[ClaimId]:
        """Return, sorted, the given claims (pins) whose data has no complete copy on other nodes."""
        sole, everyone = list[ClaimId](), dict.fromkeys(self._members.others(), HolderStatus.OFFLINE)
        for some in batched(sorted(claims), LIST_MAX):
            counted, _ = await self._on_disk(self._state.copies.statuses, some, everyone)
            pairs = zip(some, counted, strict=True)
            sole += [claim for claim, status in pairs if status is None or status.durable <= status.at_home]
        return sole

    async def _only_on(self, target: str) -> AsyncIterator[dict[BlockId, int]]:
        """Yield the needed blocks that are on a target, and neither here nor on another one, with their sizes.

        Another target that was emptied, or has gone back to an earlier state, is not relied on for any block.
        """
        doubted = [one.id for one in self._registry.records.values() if one.listing and one.listing.fault]
        after = b""
        while sizes := await self._places.only_on(target, after, LIST_MAX, doubted):
            after, missing = max(sizes), await self._segments.missing(list(sizes))
            needed = await self._segments.covered(missing, self._config.owner)
            yield {block: sizes[block] for block in missing if block in needed}

    async def size_only_on(self, target: str) -> int:
        """Return the needed bytes that are on a target, and neither here nor on another one."""
        return sum([sum(sizes.values()) async for sizes in self._only_on(target)])

    async def fetch_back(self, connection: TargetConnection, progress: Progress) -> None:
        """Copy the blocks that only a target has to this disk; raises at the end if any of them is lost."""
        if await self.size_only_on(connection.id) > await self._storage.store.room_to_spare():
            raise NoSpaceError(
                "Some of your files are only on this target, and do not fit on this computer.",
                "Add another target first, and update it while both are connected.",
            )
        lost = 0
        async for sizes in self._only_on(connection.id):
            for block, size in sizes.items():
                try:
                    data = await self._storage.store.get(block)
                except IntegrityError, NotFoundError:
                    lost += 1
                else:
                    await self._storage.store.put(NO_CLAIM, [(block, data)])
                    progress.copied += size
        if lost:
            raise IntegrityError(
                f"The target has lost {count_of(lost, 'block')} that no other place has.",
                at_terminal("`capsa verify` names the files."),
            )

    async def fetch_unproven(
        self, going: TargetConnection, staying: Sequence[TargetConnection], progress: Progress
    ) -> None:
        """Copy to this disk the blocks of a target of which no other copy can be read or proven now.

        Raises if the target cannot be read, and before anything is copied if these blocks do not fit.
        """
        seen, wanted, room = HashSet(), list[BlockId](), await self._storage.store.room_to_spare()
        for digest in await self._storage.store.parts(self._config.owner):
            if (part := await self._storage.readable_part(digest)) is None or not self._members.is_own(part):
                continue
            live = await live_blocks(self._segments, part, self._clock.now())
            unproven = await self._find_unproven([block for block in live if block not in seen], staying)
            recorded = await self._find_recorded(going.id, {block: live[block] for block in unproven})
            if (room := room - sum(part.sizes[block] for block in recorded)) < 0:
                raise NoSpaceError(f"{_UNPROVEN}, and that data does not fit on this computer.", _UNPROVEN_HINT)
            wanted += unproven if going.is_present else recorded
            for block in live:
                seen.add(block)
        for block in wanted:
            try:
                data = await going.read(block, self._prefix)
            except CapsaError as error:
                raise DiskError(f"{_UNPROVEN}. {error.message}", _UNPROVEN_HINT) from None
            if data is not None:
                await self._storage.store.put(NO_CLAIM, [(block, data)])
                progress.copied += len(data)

    async def _find_unproven(self, blocks: Sequence[BlockId], targets: Sequence[TargetConnection]) -> list[BlockId]:
        """Return the blocks that neither this disk, nor a member, nor one of these targets shows to be intact."""
        here = set(await self._segments.present(blocks))
        absent = [block for block in blocks if block not in here or not await self._is_intact(block)]
        asked = dict.fromkeys(range(len(absent)), self._liveness.present())
        holders = (await self._survey.prove(absent, asked, deep=True)).holders
        unproven = [block for index, block in enumerate(absent) if not holders[index]]
        for target in targets:
            with suppress_and_log(CapsaError, reason="A target that cannot be read does not count."):
                unproven = [block for block in unproven if await target.read(block, self._prefix) is None]
        return unproven

    async def _is_intact(self, block: BlockId) -> bool:
        try:
            await self._storage.store.get(block)
        except IntegrityError, NotFoundError:
            return False
        return True

    async def _find_recorded(self, target: str, claims: Mapping[BlockId, ClaimId]) -> list[BlockId]:
        """Return the blocks that a target has according to the records, given a claim on each block."""
        if not claims:
            return []
        having = await self._locations.find_targets(sorted(set(claims.values())), TargetRule((target,)))
        places = await self._places.find(list(claims))
        return [block for block, claim in claims.items() if target in (*having.get(claim, ()), *places.get(block, ()))]

    async def give_up(self, target: str) -> None:
        """Stop relying on a target, and mark the blocks that only this target had as damaged."""
        async for sizes in self._only_on(target):
            await self._segments.quarantine(list(sizes))
        await self._places.remove_target(target)


async def find_intact(store: TargetStore, sizes: Mapping[BlockId, int]) -> set[BlockId]:
    """Verify blocks on a target before their local copies are deleted: return the intact ones, quarantine the rest."""
    missing, intact = set(await store.missing(list(sizes))), set[BlockId]()
    there = [block for block in sizes if block not in missing]
    for batch in batched(there, LIST_MAX, size_max=PAYLOAD_SIZE_MAX, size=sizes.__getitem__):
        intact.update(await read_blocks(store, batch))
    if damaged := [block for block in there if block not in intact]:
        await store.quarantine(damaged)
    return intact
