"""Record which data each target has, and use that to grade the safety of claims (`capsa.core.copies.locations`).

Three things change the record. Reading a target's states replaces its list of claim parts. A read that fails to find a
block marks that block as a *gap* at once. An update checks the gaps again, and adds the data that it has copied.
"""

from __future__ import annotations

import asyncio
from collections import defaultdict
from collections.abc import Collection, Iterable, Mapping, Sequence
from contextlib import suppress
from functools import partial

from capsa.core.batches import batched
from capsa.core.claims import ClaimPart, is_page_claim
from capsa.core.control.targets import Condition, DeviceMark
from capsa.core.copies.grades import Grade
from capsa.core.copies.holder_status import bits_of, indexes_of
from capsa.core.copies.locations import (
    TOGETHER,
    ClaimSpan,
    TargetRule,
    combine_gaps,
    find_counting_targets,
    lacked_by_all,
)
from capsa.core.copies.redundancy import CopyStatus
from capsa.core.ids import BlockId, ClaimId
from capsa.core.messages import LIST_MAX
from capsa.core.targets.layout import parse_state_name
from capsa.errors import CapsaError, DiskError, NoSpaceError
from capsa.node.context import Component, NodeContext
from capsa.node.copies.census import Census
from capsa.node.peer_stack import PeerStack
from capsa.node.targets.connection import TargetConnection
from capsa.node.targets.observations import TargetObservations
from capsa.node.targets.recovered import RecoveredComputers
from capsa.node.targets.recovery import live_blocks
from capsa.node.targets.registry import Listing, TargetRecord, TargetRegistry
from capsa.stores.targets.states import AuthenticState, StateListing
from capsa.suppression import suppress_and_log


class TargetLocations(Component):
    """Tracks which claim parts each target has, and which of their blocks are missing there.

    The data is stored in `capsa.node.state.target_parts`, and in the related fields of each `TargetRecord`.
    """

    def __init__(
        self,
        context: NodeContext,
        peers: PeerStack,
        census: Census,
        registry: TargetRegistry,
        recovered: RecoveredComputers,
        observations: TargetObservations,
    ) -> None:
        super().__init__(context)
        self._segments = self._storage.segments
        self._rows = self._state.target_parts
        self._members = peers.members
        self._census = census
        self._registry = registry
        self._recovered = recovered
        self._observations = observations
        self._changing = asyncio.Lock()
        self._unchecked_gaps = defaultdict[str, dict[bytes, int]](dict)
        """The blocks newly found missing on each backup target, which a running update may not have repaired.

        These are bit masks by claim part, collected since the last `recheck` began.
        """

    # --- reading the record

    def rule(self) -> TargetRule:
        """Return which targets count as copies, which are on separate disks, and whether they replace members."""
        sole_target, records = self._storage.tier.sole_target, self._registry.records.values()
        usable = [one for one in records if not one.is_catalog_damaged and sole_target in ("", one.id)]
        return TargetRule(
            tuple(one.id for one in usable),
            frozenset(one.id for one in usable if not one.shares_disk),
            replace_members=bool(records) and not self._members.others(),
        )

    def version(self) -> object:
        """Return a value that changes with the targets' recorded contents or usability; falsy without targets."""
        rule = self.rule()
        return [
            (one.id, one.listing, one.revision, one.id in rule.usable, one.shares_disk)
            for one in self._registry.records.values()
        ]

    async def find_safe(self, claims: Sequence[bytes], copies: Sequence[CopyStatus]) -> tuple[int, ...]:
        """Return the indexes of the claims whose data has too few copies on nodes, but enough on backup targets.

        The result is empty unless targets take the place of other nodes, because the network has none.
        """
        if not (rule := self.rule()).replace_members:
            return ()
        having = await self.find_targets(claims)
        return tuple(
            place
            for place, (claim, status) in enumerate(zip(claims, copies, strict=True))
            if status.durable and status.under_replicated and rule.is_enough(having.get(claim, ()), status.wanted - 1)
        )

    async def find_targets(
        self, claims: Sequence[bytes], rule: TargetRule | None = None
    ) -> dict[bytes, tuple[str, ...]]:
        """Return the ids of the targets that have a full copy of each claim.

        Claims unknown to this node are omitted.
        """
        if not (rule := rule or self.rule()).usable:
            return {}
        spans = await self._on_disk(self._rows.spans, claims)
        counted = {span.claim for span in spans}
        spans += await self._census.spans([claim for claim in claims if claim not in counted])
        return find_counting_targets(spans, await self._find_gaps_of({one.part for one in spans}, rule), rule)

    async def find_lacking(self) -> dict[str, set[bytes]]:
        """Return the data that each usable backup target does not store in full, as digests of claim parts.

        Other computers' claim parts with lost blocks are left out, since no target can get them.
        """
        if not (rule := self.rule()).usable:
            return {}
        lost = {fault.part for fault in self._census.faults() if fault.grade >= Grade.UNKNOWN}
        watched = {part: bits for part, bits in self._census.claimed_blocks().items() if part not in lost}
        gaps, lacking = await self._on_disk(self._rows.of_parts, watched), dict[str, set[bytes]]()
        for target in rule.usable:
            lacking[target] = await self._on_disk(self._rows.lacking, target)
            lacking[target].update(part for part, bits in watched.items() if gaps.get(part, {}).get(target, -1) & bits)
        if rule.may_combine and (parts := lacked_by_all(lacking, rule.independent)):
            gaps = await self._find_gaps_of(parts, rule)
            lacking[TOGETHER] = {part for part in parts if gaps.get(part, {}).get(TOGETHER) != 0}
        return lacking

    async def _find_gaps_of(self, digests: Collection[bytes], rule: TargetRule) -> dict[bytes, dict[str, int]]:
        """Return a bitmask of the missing blocks for each given claim part and target.

        If the rule allows combining targets, the key `TOGETHER` has the blocks that all of them lack.
        """
        rows = await self._on_disk(self._rows.of_parts, digests)
        records = self._registry.records.values()
        intact = rule.independent.intersection(one.id for one in records if one.listing and not one.listing.fault)
        for digest, gaps in rows.items() if rule.may_combine else ():
            if (combined := combine_gaps(gaps, rule)) and (part := await self._storage.readable_part(digest)):
                # A target may have a block under an earlier claim, in place of the local copy.
                places = await self._storage.tier.places.find(part.ids)
                held = (at for at, block in enumerate(part.ids) if not intact.isdisjoint(places.get(block, ())))
                combined &= ~bits_of(held)
            if combined is not None:
                gaps[TOGETHER] = combined
        return rows

    async def parts_with_gaps(self, target: str) -> set[bytes]:
        """Return the digests of a target's claim parts that have missing or unusable blocks there."""
        return {part for part, gaps in (await self._on_disk(self._rows.of_target, target)).items() if gaps}

    async def has_unexplained_loss(self, target: str) -> bool:
        """Whether a backup target has lost state files (manifests), or blocks that no other computer released."""
        if (listing := self._registry.get(target).listing) and listing.fault:
            return True
        for digest, gaps in (await self._on_disk(self._rows.of_target, target)).items():
            if gaps and (part := await self._storage.readable_part(digest)):
                needed = await live_blocks(self._segments, part, self._clock.now())
                if part.home == self._config.node or any(part.ids[index] in needed for index in indexes_of(gaps)):
                    return True
        return False

    # --- following the states

    def known_states(self, target: str) -> set[str]:
        """Return the names of the newest state files (manifests) that a backup target was last seen to have."""
        if (record := self._registry.records.get(target)) is None:
            return set()
        return {record.state, *(record.listing.states if record.listing else ())} - {""}

    async def follow_states(self, connection: TargetConnection, found: StateListing) -> None:
        """Update the record of a target's contents if its newest state files have changed."""
        record = self._registry.get(connection.id)
        listing = self._summarize(found.newest, _find_fault(record, found))
        if record.listing is None and record.updated:
            await self._note_earlier_recovery(connection, found)
        if listing != record.listing:
            # If the newest state is there and cannot be read, this is the same disk, and it is damaged.
            if listing.fault is Condition.DAMAGED and not found.rejected_newer:
                await self._observations.note_older_copy(connection.id)
            await self._follow(connection, found, record.listing, listing)
        connection.are_states_followed = True

    async def _note_earlier_recovery(self, connection: TargetConnection, found: StateListing) -> None:
        """Infer which computers capsa 0.4.0 recovered from a target, from the store indexes that it left behind."""
        used = await connection.used_prefixes()
        states = (state for name, state in found.newest if name.prefix in used)
        await self._recovered.note(head for state in states for head in state.parse_heads())

    async def _follow(
        self, connection: TargetConnection, found: StateListing, earlier: Listing | None, listing: Listing
    ) -> None:
        async with self._changing:
            whole, with_gaps = _listed_parts(found.newest)
            before = await self._on_disk(self._rows.of_target, connection.id)
            # Only an update finds out which blocks an incomplete claim part lacks. So such a part is kept only if an
            # earlier update has recorded its gaps.
            after = {part: before.get(part, 0) for part in whole}
            after |= {part: before[part] for part in with_gaps - whole if before.get(part)}
            for digest in await self._find_hidden(found.newest, after):
                after.pop(digest, None)
            is_damaged = self._registry.get(connection.id).is_damaged
            if earlier is not None and not listing.fault and _find_gone_prefixes(earlier.states, found):
                # The store of another computer is gone or has gone back. That is a loss only if this one relied on it.
                is_damaged |= await self._are_any_needed(before.keys() - after.keys())
            await self._replace(connection.id, before, after, listing=listing, is_damaged=is_damaged)

    async def _are_any_needed(self, digests: Iterable[bytes]) -> bool:
        for digest in sorted(digests):
            part = await self._storage.readable_part(digest)
            if part is not None and await live_blocks(self._segments, part, self._clock.now()):
                return True
        return False

    async def note_recovery(
        self, connection: TargetConnection, found: StateListing, unreadable: Collection[bytes]
    ) -> None:
        """Record a target's contents after a recovery from it.

        `unreadable` lists the claim parts that failed to read.

        Each listed block is looked up, since the recovery does not miss the blocks that this computer has already.
        """
        await self.follow_states(connection, found)
        unusable, missing = dict[bytes, int](), set[BlockId]()
        for digest in sorted(_listed_parts(found.newest)[0]):
            if (part := await self._storage.readable_part(digest)) is None:
                continue
            gaps = None
            if digest not in unreadable:
                with suppress_and_log(CapsaError, reason="The part's copies on the target are not counted."):
                    gaps = await self._find_gaps(connection, part)
            if gaps is None:
                unusable[digest] = bits_of(range(len(part.ids)))
            else:
                missing.update(part.ids[index] for index in indexes_of(gaps))
        await self.record_missing(connection.id, sorted(missing))
        if unusable:
            async with self._changing:
                before = await self._on_disk(self._rows.of_target, connection.id)
                await self._replace(connection.id, before, before | unusable, is_damaged=True)

    async def note_emptied(self, target: str) -> None:
        """Record that a target has been wiped: its location is reachable, but no longer contains it."""
        emptied = Listing(fault=Condition.EMPTIED)
        if target in self._registry.records and self._registry.get(target).listing != emptied:
            with suppress(DiskError, NoSpaceError):
                async with self._changing:
                    before = await self._on_disk(self._rows.of_target, target)
                    await self._replace(target, before, {}, listing=emptied)

    async def forget(self, target: str) -> None:
        """Delete the rows of a target that this computer does not use from now on."""
        async with self._changing:
            await self._on_disk(self._rows.change, target, {}, await self._on_disk(self._rows.of_target, target))

    def _summarize(self, states: Sequence[AuthenticState], fault: Condition | None = None) -> Listing:
        newest = dict[bytes, int]()
        for head in (head for one in states for head in one.state.parse_heads()):
            newest[head.device] = max(head.sequence, newest.get(head.device, 0))
        return Listing(
            tuple(sorted(str(one.name) for one in states)),
            tuple(DeviceMark(device, sequence) for device, sequence in sorted(newest.items())),
            max((one.name.time for one in states), default=0),
            fault,
        )

    async def _replace(
        self, target: str, before: Mapping[bytes, int], after: Mapping[bytes, int], **fields: object
    ) -> None:
        """Save a change to the local record of which data a backup target has.

        `before` and `after` map the digests of claim parts to bit masks of their missing blocks. `fields` are set in
        the target's `TargetRecord` in the same transaction.
        """
        changed = {part: gaps for part, gaps in after.items() if before.get(part) != gaps}
        if (unlisted := before.keys() - after.keys()) or changed:
            rows = partial(self._rows.change, target, changed, unlisted)
            await self._registry.change_with(rows, target, revision=self._registry.get(target).revision + 1, **fields)
        else:
            await self._registry.change(target, **fields)

    # --- damage

    async def record_missing(self, target: str, blocks: Sequence[BlockId]) -> None:
        """Record that the given blocks are missing or damaged on a target."""
        if target not in self._registry.records:
            return
        # If the loss cannot be saved, the reader's own error is more useful, and the next read records the loss again.
        with suppress(DiskError, NoSpaceError):
            for some in batched(blocks, LIST_MAX):
                async with self._changing:
                    await self._record_missing(target, some)

    async def note_unreadable(self, target: str, paths: Collection[str]) -> None:
        """Record that requests for objects of a target have failed. Their blocks still count as being there."""
        if target in self._registry.records:
            await self._observations.note_unreadable(target, paths)

    async def stop_relying(self, target: str, blocks: Sequence[BlockId]) -> bool:
        """Record that a target lacks blocks, and return whether it had replaced the local copy of any of them."""
        if blocks:
            await self._observations.note_lost_blocks(target, len(await self._storage.tier.only_on(target, blocks)))
        return await self._storage.tier.stop_relying(target, blocks)

    async def _record_missing(self, target: str, blocks: Sequence[BlockId]) -> None:
        if not (claims := {claim for _, claim in await self._segments.covering(blocks, self._config.owner)}):
            return
        struck, hit, lost = dict[bytes, int](), set[ClaimId](), set(blocks)
        digests = await self._segments.parts_keeping(self._config.owner, blocks)
        for digest, gaps in (await self._on_disk(self._rows.of_parts, digests)).items():
            if target in gaps and (part := await self._storage.readable_part(digest)):
                needed = (
                    at for at, (block, _, item) in enumerate(part.blocks) if block in lost and item.claim in claims
                )
                if new := bits_of(needed) & ~gaps[target]:
                    struck[digest] = gaps[target] | new
                    hit.update(part.blocks[index][2].claim for index in indexes_of(new))
        was_relied_on = await self.stop_relying(target, blocks)
        if struck or was_relied_on:
            record = self._registry.get(target)
            await self._registry.change_with(
                partial(self._rows.change, target, struck),
                target,
                revision=record.revision + 1,
                is_damaged=True,
                is_catalog_damaged=record.is_catalog_damaged or any(map(is_page_claim, hit)),
            )
            self._unchecked_gaps[target] |= struck
            await self._census.record_missing(sorted(claims), {})

    # --- updates

    async def recheck(self, connection: TargetConnection) -> None:
        """Reread the blocks that were reported missing or damaged on a backup target, so that its update repairs them.

        The target's index may still list such a block. The read corrects that index, so that the update replaces the
        block, and only then counts it. A block that turns out to be intact takes the place of its lost local copy
        again.
        """
        self._unchecked_gaps.pop(connection.id, None)
        lost_here = set(await self._storage.tier.known_damaged())
        for digest, gaps in (await self._on_disk(self._rows.of_target, connection.id)).items():
            if gaps and (part := await self._storage.readable_part(digest)):
                doubted = list(dict.fromkeys(part.ids[index] for index in indexes_of(gaps)))
                intact = await connection.find_intact(doubted)
                await self._storage.tier.places.add(connection.id, {one: part.sizes[one] for one in intact & lost_here})

    async def note_update(
        self, connection: TargetConnection, states: Sequence[AuthenticState], unrecorded: Iterable[ClaimSpan]
    ) -> None:
        """Record which data a backup target has after an update, from its newest state files (manifests).

        `unrecorded` has the claims of unfinished uploads, which do not count because the target's catalog lacks them.
        Damage that a reader found during the update stays on record, since the update may not have repaired it.
        """
        async with self._changing:
            whole, with_gaps = _listed_parts(states)
            before, after = await self._on_disk(self._rows.of_target, connection.id), defaultdict[bytes, int](int)
            for digest in sorted(whole | with_gaps):
                if digest in whole and not before.get(digest):
                    after[digest] = 0
                elif part := await self._storage.readable_part(digest):
                    after[digest] = await self._find_gaps(connection, part)
            for digest in await self._find_hidden(states, after):
                after.pop(digest, None)
            for span in unrecorded:
                if span.part in after:
                    after[span.part] |= span.bits
            unchecked = {part: gaps for part, gaps in self._unchecked_gaps[connection.id].items() if part in after}
            for digest, gaps in unchecked.items():
                after[digest] |= gaps
            await self._replace(
                connection.id,
                before,
                after,
                listing=self._summarize(states),
                is_damaged=bool(unchecked),
                is_catalog_damaged=bool(unchecked) and self._registry.get(connection.id).is_catalog_damaged,
            )
            connection.forget_reported()

    async def _find_hidden(self, states: Sequence[AuthenticState], gaps: Mapping[bytes, int]) -> set[bytes]:
        """Find intact data on a backup target that does not count as a copy, because its catalog is damaged.

        That is the catalog of another computer on a shared target, which only that computer's update repairs. Returns
        digests of claim parts (signed block lists). `gaps` has a bit mask of each claim part's missing blocks.
        """
        damaged = set[bytes]()
        for digest in sorted(digest for digest, bits in gaps.items() if bits):
            part = await self._storage.readable_part(digest)
            if part is not None and not self._members.is_own(part):
                claims = (part.blocks[index][2].claim for index in indexes_of(gaps[digest]))
                if any(map(is_page_claim, claims)):
                    damaged.add(digest)
        hidden, shown = set[bytes](), set[bytes]()
        for _, state in states if damaged else ():
            (shown if damaged.isdisjoint(set(state.parts) - state.with_gaps) else hidden).update(state.parts)
        return {digest for digest in hidden - shown if not gaps.get(digest)}

    async def _find_gaps(self, connection: TargetConnection, part: ClaimPart) -> int:
        """Return a bit mask of the needed blocks of a claim part (signed block list) that a backup target lacks."""
        missing = set(await connection.find_missing(list(await live_blocks(self._segments, part, self._clock.now()))))
        return bits_of(index for index, block in enumerate(part.ids) if block in missing)


def _listed_parts(states: Sequence[AuthenticState]) -> tuple[set[bytes], set[bytes]]:
    """Return the data that a target's state files (manifests) list: (fully stored, stored with missing blocks).

    Both are sets of digests of claim parts (signed block lists).
    """
    whole, with_gaps = set[bytes](), set[bytes]()
    for _, state in states:
        whole.update(set(state.parts) - state.with_gaps)
        with_gaps.update(state.with_gaps)
    return whole, with_gaps


def _find_gone_prefixes(expected: Iterable[str], found: StateListing) -> set[str]:
    """Find the computers whose backups on a target were lost or rolled back, and return their file name prefixes.

    For these, the state file (manifest) named in `expected` is gone, and there is no newer one.
    """
    newest = {one.name.prefix: one.name.number for one in found.newest}
    names = (name for name in map(parse_state_name, expected) if name)
    return {name.prefix for name in names if newest.get(name.prefix, 0) < name.number}


def _find_fault(record: TargetRecord, found: StateListing) -> Condition | None:
    """Detect whether a backup target was damaged or emptied, and return which; None if neither.

    The sign is that it lacks the last state file (manifest) that this computer wrote or recovered from.
    """
    if not record.state and record.listing and record.listing.fault:
        # The recorded fault stays, because the listing that named the expected states has been replaced.
        return record.listing.fault
    expected = [record.state] if record.state else record.listing.states if record.listing else ()
    if not _find_gone_prefixes(expected, found):
        return None
    prefixes = {name.prefix for name in map(parse_state_name, expected) if name}
    has_states = not prefixes.isdisjoint({*found.authentic, *found.doubtful})
    return Condition.DAMAGED if has_states else Condition.EMPTIED
