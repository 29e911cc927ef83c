"""Import the data that another of the owner's computers, or this one before a rollback, has written to a target.

Statements, heads, claims and releases only add to what is known, as those from a member do. So an old disk can undo
nothing that is newer. Large blocks stay on the target (`capsa.stores.targets.tier`).
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Container, Mapping, Sequence, Set
from contextlib import suppress
from functools import partial
from typing import Final, Protocol

from capsa.core.batches import batched
from capsa.core.catalog.heads import Head
from capsa.core.claims import ClaimPart, ReleaseNote, is_page_claim
from capsa.core.control.targets import DeviceMark
from capsa.core.ids import ID_SIZE, BlockId, Buffer, ClaimId, NodeId, OwnerId, block_id
from capsa.core.messages import LIST_MAX, PAYLOAD_SIZE_MAX, Sync
from capsa.core.targets.state import TargetState
from capsa.errors import IntegrityError, NotFoundError
from capsa.node.context import Component, NodeContext
from capsa.node.copies.stack import ReplicationStack
from capsa.node.peer_stack import PeerStack
from capsa.node.targets.connection import TargetConnection
from capsa.node.targets.other_servers import OtherServers
from capsa.node.targets.progress import Progress
from capsa.node.targets.registry import TargetRegistry
from capsa.stores.base import BlockStore
from capsa.stores.bucket.base import BucketError
from capsa.stores.targets.directory import AbsentError
from capsa.stores.targets.states import StateListing, States, list_states
from capsa.stores.targets.store import TargetStore

_MISSED_MAX: Final = 1024
"""How many of the blocks and claim parts that an import has missed are remembered, to notice when they reappear."""


class StoreWithReleases(BlockStore, Protocol):
    """A store that can tell which of its claims were released."""

    async def open_claims(self, owner: OwnerId, after: bytes, limit: int) -> list[ClaimId]: ...

    async def released(self, owner: OwnerId, claims: Sequence[ClaimId]) -> set[ClaimId]: ...

    async def released_in(self, part: bytes) -> list[ClaimId]: ...

    async def releases(self, owner: OwnerId, claims: Sequence[ClaimId], limit: int) -> list[bytes]: ...


async def live_blocks(store: StoreWithReleases, part: ClaimPart, now: float) -> dict[BlockId, ClaimId]:
    """Return a claim part's blocks whose claims are unreleased or retained in a store, each with such a claim."""
    released = set(await store.released_in(part.digest))
    items = (item for item in part.items if item.claim not in released or item.retain_until > now)
    return {block: item.claim for item in items for block in item.ids}


def blocks_only_of(part: ClaimPart, claims: Container[bytes], released: Container[ClaimId]) -> set[BlockId]:
    """Return the blocks of a claim part that only the given claims need."""
    blocks = {block for item in part.items if item.claim in claims for block in item.ids}
    others = (item for item in part.items if item.claim not in claims)
    return blocks.difference(*(item.ids for item in others if item.claim not in released or item.retain_until))


def marks_of(heads: Sequence[Head]) -> tuple[DeviceMark, ...]:
    """Return the device id and sequence number of each catalog head, which identify a version of the catalog."""
    return tuple(DeviceMark(head.device, head.sequence) for head in heads[:LIST_MAX])


async def heads_with_root_in(store: BlockStore, heads: Sequence[Head]) -> list[Head]:
    """Return those of the catalog heads whose root pages a store has. Only the owner's keys could find the others."""
    roots = [head.root_id for head in heads if head.root_id is not None]
    present = set(roots).difference(await store.missing(roots))
    return [head for head in heads if head.root_id in present]


async def read_blocks(store: StoreWithReleases, blocks: Sequence[BlockId]) -> dict[BlockId, Buffer]:
    """Read and verify a batch of blocks that fits in one message, and return the intact ones.

    Corrupt blocks are quarantined in the store.
    """
    found = await store.get_several(blocks, PAYLOAD_SIZE_MAX)
    for block in blocks:
        with suppress(IntegrityError, NotFoundError):
            found[block] = found[block] if block in found else await store.get(block)
    intact = {block: data for block, data in found.items() if block_id(data) == block}
    if wrong := [block for block in found if block not in intact]:
        await store.quarantine(wrong)
    return intact


class TargetRecovery(Component):
    """Imports catalogs, claims and blocks from a target or another block store into this node."""

    def __init__(
        self,
        context: NodeContext,
        peers: PeerStack,
        replication: ReplicationStack,
        registry: TargetRegistry,
        other_servers: OtherServers,
    ) -> None:
        super().__init__(context)
        self._segments = self._storage.segments
        self._members = peers.members
        self._gossiper = peers.gossiper
        self._secrets = peers.secrets
        self._releases = replication.releases
        self._inheritance = replication.inheritance
        self._last_count = replication.last_count
        self._registry = registry
        self._other_servers = other_servers

    async def recover(
        self, connection: TargetConnection, progress: Progress, *, unreadable_in_original: Set[BlockId] | None = None
    ) -> None:
        """Import the backups of all computers on a target, without writing to it.

        A store that fails is skipped, unless all of them do.

        If `unreadable_in_original` is given, the connection leads to a mere copy of a target, on which nothing may
        stay. These blocks, and those that are neither local nor on a target, are then copied to this computer.
        """
        heads, failures = list[Head](), list[BucketError]()
        listing = await list_states(connection.requests, self._registry.key, salvaging=True)
        # Reopen the stores, so that objects which an earlier recovery could not read are tried again.
        connection.reopen()
        progress.skipped.update(map(str, listing.rejected_newer))
        progress.may_lack_newer = bool(listing.rejected_newer)
        for prefix, states in listing.authentic.items():
            # Acknowledged losses are imported only by a recovery, and not by `take_in`. Otherwise a stolen computer
            # could silence the warnings of the computer that now updates its store.
            if states.newest:
                await self._last_count.acknowledge(states.newest.state.acknowledged)
            try:
                async with connection.using(prefix, compare=True) as store:
                    await store.salvage_again()
                    heads += await self._take_in(connection, store, states, progress, unreadable_in_original)
                    progress.skipped.update(f"{prefix}/{name}" for name in store.skipped_objects)
            except AbsentError:
                raise
            except BucketError as error:
                failures.append(error)
                progress.skipped.add(prefix)
                progress.may_lack_newer = True
        if failures and len(failures) == len(listing.authentic):
            raise failures[0]
        # Blocks that one computer's store lacked may have been found in another store.
        progress.lacking = set(await self._storage.store.missing(sorted(progress.lacking)))
        is_whole_original = unreadable_in_original is None and not (failures or progress.lacking)
        if is_whole_original and not self._registry.get(connection.id).updated:
            unasked, discoveries = tuple(sorted(progress.unasked)), (await self._last_count.recall()).discoveries
            await self._registry.change(
                connection.id, updated=progress.as_of, heads=marks_of(heads), unasked=unasked, discoveries=discoveries
            )

    async def take_in(
        self, connection: TargetConnection, store: TargetStore, states: States, progress: Progress
    ) -> list[Head]:
        """Import one computer's newest backup from a target during an update, and return its catalog heads.

        Unlike a recovery, this raises if a request for an object has failed. Otherwise the update would consider the
        backup imported for good, and its prefix could be deleted later. The blocks of the other servers are left out,
        because those servers look after them.
        """
        store.check_fully_listed()
        await store.salvage_again()
        heads = await self._take_in(connection, store, states, progress, in_use=self._other_servers.nodes())
        missed = sorted(progress.lacking)[:_MISSED_MAX]
        if missed != await self.missed(connection, states.prefix):
            key = _missed_key(connection, states.prefix)
            await self._on_disk(self._state.database.set_value, key, b"".join(missed))
        return heads

    async def take_former_blocks(self, connection: TargetConnection, found: StateListing, *, again: bool) -> None:
        """Look for the blocks that this computer lacks in a target's backups from the owner's former networks.

        The claims and heads of those backups cannot be imported. But a disk that was not updated since the owner
        changed networks may have the only copy of a block that this computer claims. Once nothing is lacking, the same
        backups are not searched again, unless `again` is set.
        """
        former = {one.network for one in self._members.roster.former_networks(self._config.owner)}
        if not (names := [name for name, state in found.newest if state.network in former]):
            return
        key, searched = f"searched on target {connection.id}", " ".join(sorted(map(str, names))).encode()
        if not again and await self._on_disk(self._state.database.value, key) == searched:
            return
        is_complete = True
        for digest in await self._segments.parts(self._config.owner):
            if (part := await self._storage.readable_part(digest)) is None:
                continue
            live = await live_blocks(self._segments, part, self._clock.now())
            for name in names:
                if not (lacking := await self._storage.tier.missing(list(live))):
                    break
                async with connection.using(name.prefix) as store:
                    blocks = {block: live[block] for block in lacking}
                    await self._take_blocks(store, part, blocks, Progress(), connection.id)
            is_complete &= not await self._storage.tier.missing(list(live))
        # A listing may have been incomplete, so the search is repeated for as long as blocks are lacking.
        if is_complete:
            await self._on_disk(self._state.database.set_value, key, searched)

    async def missed(self, connection: TargetConnection, prefix: str) -> list[BlockId]:
        """Return some of the blocks and claim parts that the last `take_in` from a computer's folder did not find."""
        saved = await self._on_disk(self._state.database.value, _missed_key(connection, prefix)) or b""
        return [BlockId(saved[start : start + ID_SIZE]) for start in range(0, len(saved), ID_SIZE)]

    async def has_missed_data(self, connection: TargetConnection, store: TargetStore, prefix: str) -> bool:
        """Whether a store now has data that the last `take_in` did not find, as after an incomplete listing."""
        if not (missed := await self.missed(connection, prefix)):
            return False
        has_part = not set(missed).isdisjoint(await store.parts(self._config.owner))
        return has_part or len(await store.missing(missed)) < len(missed)

    async def _take_in(
        self,
        connection: TargetConnection,
        store: TargetStore,
        states: States,
        progress: Progress,
        unreadable_in_original: Set[BlockId] | None = None,
        *,
        in_use: Container[NodeId] = (),
    ) -> list[Head]:
        """Import one computer's newest backup from a target, and return its catalog heads.

        The heads are imported only after all the data that they refer to. A backup from a former network is skipped,
        because the owner has brought its claims and its catalog into this network (`take_former_blocks`).
        """
        if states.newest is None or states.newest.state.network != self._config.network:
            return []
        name, state = states.newest
        await self._take_releases(state.releases)
        omitted = {claim for one in state.omitted for claim in one.claims}
        if unreadable_in_original is None:
            await self.take_claims(store, state.parts, progress, target=connection.id, omitted=omitted, in_use=in_use)
        else:
            choose = partial(self._find_lost_or_unreadable, unreadable_in_original)
            await self.take_claims(store, state.parts, progress, target=None, omitted=omitted, choose=choose)
        await self._take_old_heads(store, states)
        progress.skipped.update(map(str, states.rejected))
        await self.learn(state)
        await self.follow_releases(store, states)
        progress.as_of = max(progress.as_of, name.time)
        progress.unasked.update(state.unasked)
        if state.incomplete and (complete := await states.last_complete()):
            progress.complete_as_of = min(progress.complete_as_of or complete.name.time, complete.name.time)
        return state.parse_heads()

    async def _find_lost_or_unreadable(self, unreadable: Set[BlockId], blocks: Sequence[BlockId]) -> list[BlockId]:
        lost = set(await self._storage.tier.missing(blocks))
        return [block for block in blocks if block in lost or block in unreadable]

    async def follow_releases(self, store: TargetStore, states: States) -> None:
        """Import a backup target's releases (unpins), so that blocks deleted there on purpose are not taken for lost.

        This computer may know those blocks from an earlier manifest (`states`), while the newest no longer lists them.
        Nothing is imported if this computer may lack the catalog that records the deletions.
        """
        if states.newest is None or states.rejected_newer:
            return
        heads = states.newest.state.parse_heads()
        if all(head.sequence <= self._members.floor(head.device) for head in heads):
            await self._take_releases(await self.find_releases(store, self._segments))

    async def find_releases(self, source: StoreWithReleases, lacking: StoreWithReleases) -> list[bytes]:
        """Return the signed releases in the store `source` whose claims are still unreleased in the store `lacking`."""
        owner, found, after = self._config.owner, dict[bytes, None](), b""
        while claims := await lacking.open_claims(owner, after, LIST_MAX):
            after, left = claims[-1], await source.released(owner, claims)
            while left and (notes := await source.releases(owner, sorted(left), LIST_MAX)):
                found |= dict.fromkeys(notes)
                ended = {claim for signed in notes for claim in ReleaseNote.parse(signed, self._config.network).claims}
                left = left - ended if left & ended else set()
        return list(found)

    async def _take_releases(self, releases: Sequence[bytes]) -> None:
        for signed in releases:
            await self._storage.store.release(note := ReleaseNote.parse(signed, self._config.network))
            # The catalog that explains a release of inherited claims comes with it, and goes to the targets, too.
            await self._releases.ended(note, is_explained=not await self._ends_own_claims(note))

    async def _ends_own_claims(self, note: ReleaseNote) -> bool:
        """Whether a release (unpin) affects data that this computer has stored, rather than only other computers'."""
        for digest in await self._on_disk(self._state.copies.parts_with, note.claims):
            if (part := await self._storage.readable_part(digest)) is None or part.home == self._config.node:
                return True
        return False

    async def learn(self, state: TargetState) -> None:
        """Import the membership, the network secrets and the catalog heads from a target's state file."""
        known = set(self._members.others())
        await self._members.absorb(Sync(statements=state.statements, records=state.records, heads=state.heads))
        if not known.issuperset(self._members.others()):
            self._gossiper.await_new_members()
        await self._secrets.keep(state.secrets)

    async def _take_old_heads(self, store: TargetStore, states: States) -> None:
        """Import past catalog versions and their times from a target's manifests (`states`), for `bin restore --at`.

        Each device's last heads whose root pages are in `store` are also remembered for readers to fall back on.
        """
        network, readable = self._config.network, dict[NodeId, list[Head]]()

        def add(times: Mapping[Head, int], superseded: Mapping[bytes, int]) -> None:
            for head, time in times.items():
                self._state.old_heads.add_past(head, time, network, superseded)

        async for name, state in states.oldest_first():
            heads = state.parse_heads() if state.network == network else []
            # A computer whose clock is behind must not move a head that is known already into the past.
            known = [head for head in heads if head.sequence <= self._members.floor(head.device)]
            times = {head: max(name.time, head.created) if head in known else name.time for head in heads}
            await self._on_disk(self._state.database.write, partial(add, times, dict(state.superseded)))
            present = await heads_with_root_in(store, heads)
            readable |= {head.device: [one for one in present if one.device == head.device] for head in present}
        await self._members.backed_up.add(head for heads in readable.values() for head in heads)

    async def take_claims(
        self,
        store: StoreWithReleases,
        digests: Sequence[bytes],
        progress: Progress,
        *,
        target: str | None,
        omitted: Container[bytes] = (),
        in_use: Container[NodeId] = (),
        choose: Callable[[Sequence[BlockId]], Awaitable[list[BlockId]]] | None = None,
    ) -> None:
        """Import claim parts and their releases from another store, with their blocks.

        If `target` is given, large data blocks stay on that target instead of being copied. A missing block is not
        reported if only claims in `omitted` use it. `choose` selects the blocks to import; by default, all. No
        blocks are imported for the claim parts of the computers in `in_use`.
        """
        owner = self._config.owner
        for digest in digests:
            try:
                part = self._storage.parse_part(await store.part(digest))
            except IntegrityError, NotFoundError:
                # The digest of an unreadable claim part is reported in place of its unknown blocks.
                progress.lacking.add(BlockId(digest))
                continue
            if released := await store.released_in(digest):
                await self._take_releases(await store.releases(owner, released, LIST_MAX))
            ended = await self._segments.released(owner, [item.claim for item in part.items if not item.retain_until])
            live = await live_blocks(store, part, self._clock.now())
            blocks = {block: item.claim for block, _, item in part.blocks if block in live and item.claim not in ended}
            # A newer state from another target may need the blocks of an ended claim under a claim of its own.
            for some in batched([block for block in live if block not in blocks], LIST_MAX):
                blocks.update(await self._segments.covering(some, owner))
            if blocks and part.home in in_use:
                await self._storage.store.claim(part)
            elif blocks:
                chosen = {block: blocks[block] for block in await choose(list(blocks))} if choose else blocks
                await self._take_blocks(store, part, chosen, progress, target)
                await self._storage.store.claim(part)
                # The search for inherited parts may have ended before, and an old disk image lacks its own later parts.
                if self._members.is_own(part):
                    await self._inheritance.take(part)
                spared = blocks_only_of(part, omitted, ended)
                progress.lacking.update(await self._storage.store.missing([one for one in blocks if one not in spared]))

    async def take_released(self, store: StoreWithReleases, digests: Sequence[bytes], progress: Progress) -> None:
        """Import the blocks of removed files that are still in the bin of the store which is being recovered from.

        `digests` are the signed block lists (claim parts) to examine. Call this after `take_claims`.
        """
        for digest in digests:
            with suppress(IntegrityError, NotFoundError):
                if released := set(await store.released_in(digest)):
                    part, copied = self._storage.parse_part(await store.part(digest)), progress.copied
                    blocks = {block: item.claim for block, _, item in part.blocks if item.claim in released}
                    await self._take_blocks(store, part, blocks, progress, None)
                    if progress.copied > copied:
                        await self._storage.store.claim(part)

    async def _take_blocks(
        self,
        store: StoreWithReleases,
        part: ClaimPart,
        blocks: Mapping[BlockId, ClaimId],
        progress: Progress,
        target: str | None,
    ) -> None:
        """Import the given blocks from `store`, which is being recovered from, unless they are local already.

        If `target` has a backup target's id, only small blocks and catalog pages are copied, which suffice to list and
        back up files while the target is absent. The rest are recorded as being on the target.
        """
        wanted = await self._segments.missing(list(blocks))
        absent = set(await store.missing(wanted))
        wanted = [block for block in wanted if block not in absent]
        large = {
            block: part.sizes[block]
            for block in wanted
            if target and part.sizes[block] > self._config.page_size and not is_page_claim(blocks[block])
        }
        await self._storage.tier.places.add(target or "", large)
        small = (block for block in wanted if block not in large)
        for batch in batched(small, LIST_MAX, size_max=PAYLOAD_SIZE_MAX, size=part.sizes.__getitem__):
            if found := await read_blocks(store, batch):
                await self._storage.store.put(blocks[batch[0]], list(found.items()))
                progress.copied += sum(map(len, found.values()))


def _missed_key(connection: TargetConnection, prefix: str) -> str:
    return f"missed on target {connection.id} {prefix}"
