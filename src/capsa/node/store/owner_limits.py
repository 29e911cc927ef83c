"""Enforce the storage quota of each other owner, as computed by `capsa.core.store.owner_limits`.

A claim says who owns a block. But blocks arrive before their claim, and other members may forward them. Until the claim
arrives, they are charged to the sender's owner, or to the owner of a claim that the sender has shown.
"""

from __future__ import annotations

import asyncio
import math
from collections import Counter
from collections.abc import AsyncIterator, Collection, Mapping, Sequence
from contextlib import asynccontextmanager, suppress
from typing import Final

from capsa.core.batches import BlockBatch
from capsa.core.claims import ClaimPart
from capsa.core.copies.held_sizes import HeldSizes
from capsa.core.copies.holder_status import HolderStatus
from capsa.core.ids import BlockId, NodeId, OwnerId
from capsa.core.messages import PAYLOAD_SIZE_MAX, GetKeptSize, KeptSize
from capsa.core.store.free_space import Margin
from capsa.core.store.owner_limits import fair_share, is_scarce, limit_in_bytes
from capsa.errors import CapsaError, IntegrityError, NoSpaceError, NotFoundError
from capsa.net.rpc import Answer
from capsa.net.session import Session
from capsa.node.context import Component, NodeContext
from capsa.node.peer_stack import PeerStack
from capsa.runtime import TaskGroup, loop_time
from capsa.suppression import suppress_and_log

_BALANCE_SECONDS: Final = 60.0
"""How long the inputs of the fair-share quotas are cached: who stores data here, and how much they store in return."""
_REMEMBERED_MAX: Final = 32 * 1024
"""The maximum number of unclaimed blocks tracked for quotas. Older ones are charged to nobody until claimed."""


class Balances(Component):
    """Measures how many bytes this node stores for each other owner, and how many they store for this node."""

    def __init__(self, context: NodeContext, peers: PeerStack) -> None:
        super().__init__(context)
        self._peers = peers
        self._adding = asyncio.Lock()
        self._sizes: dict[NodeId, int] = {}
        self._added_for: tuple[dict[NodeId, int], int] | None = None

    def others(self) -> list[OwnerId]:
        """Return the other owners that have nodes."""
        members = self._peers.members
        owners = {owner for node in members.others() if (owner := members.roster.owner_of(node))}
        return sorted(owners - {self._config.owner})

    async def kept_for(self, owner: OwnerId) -> int:
        """Return the bytes that this node keeps for an owner."""
        return await self._storage.segments.size_of(owner)

    async def tell(self, session: Session, message: GetKeptSize, payload: memoryview) -> Answer:
        """Answer a peer's question of how many bytes this node stores for that peer's owner."""
        owner = self._peers.members.roster.owner_of(session.peer.node)
        room = await self.room_for_owner() if owner == self._config.owner else None
        return KeptSize(await self.kept_for(owner) if owner else 0, room), ()

    async def room_for_owner(self) -> int | None:
        """Return how many more bytes of its own owner this node takes; None if it stores its blocks in a bucket."""
        if self._storage.bucket is not None:
            return None
        return 0 if await self._storage.is_full() else await self._storage.store.room_to_spare(Margin.FULL)

    async def ask(self) -> dict[NodeId, KeptSize]:
        """Return what each connected node says that it stores for this owner.

        This is unverified, for display only.
        """
        told: dict[NodeId, KeptSize] = {}

        async def ask(node: NodeId) -> None:
            with suppress_and_log(CapsaError, TimeoutError, reason="The node's figure is only for display."):
                async with asyncio.timeout(self._timing.hedge):
                    told[node] = await self._peers.links.ask(node, GetKeptSize())

        async with TaskGroup() as group:
            for node in self._peers.links.connected():
                group.create_task(ask(node))
        return told

    async def kept_by(self, told: Mapping[NodeId, int] | None = None) -> Counter[OwnerId | None]:
        """Return the bytes that each owner's nodes store for this node's owner.

        `told` has the sizes that nodes have reported. The other nodes' sizes are estimated from their receipts.
        """
        roster, statuses, told = self._peers.members.roster, self._peers.liveness.holders(), told or {}
        sizes = {} if told.keys() >= statuses.keys() else await self._held_sizes()
        counting = {node: size for node, size in sizes.items() if statuses.get(node) is not HolderStatus.LOST}
        kept_by = Counter[OwnerId | None]()
        for node, size in {**counting, **told}.items():
            kept_by[roster.owner_of(node)] += size
        return kept_by

    async def _held_sizes(self) -> Mapping[NodeId, int]:
        """Return the estimated bytes that each node holds for this node, cached until receipts or claims change."""
        store, copies = self._storage.store, self._state.copies
        async with self._adding:
            receipts = await self._on_disk(copies.holders)
            claims = (await store.stats()).claims - (await store.stats(self._config.owner)).claims
            if (receipts, claims) != self._added_for:
                self._sizes = await self._add_up(receipts)
                self._added_for = receipts, claims
            return self._sizes

    async def _add_up(self, receipts: Mapping[NodeId, int]) -> dict[NodeId, int]:
        copies, sizes = self._state.copies, HeldSizes(receipts)
        for digest in await self._on_disk(copies.known_parts):
            if sizes.has_enough:
                break
            # An unreadable claim part is skipped, and the estimate is based on the other parts.
            with suppress(IntegrityError, NotFoundError):
                part = await self._storage.load_part(digest)
                held = await self._on_disk(copies.held, digest)
                sizes.add(part, held, set(await self._storage.segments.released_in(digest)))
        return sizes.result()


class OwnerLimits(Component):
    """Enforces each other owner's storage quota, counting both stored blocks and uploads in progress."""

    def __init__(self, context: NodeContext, balances: Balances) -> None:
        super().__init__(context)
        self._store = self._storage.store
        self._guests = self._storage.guests
        self._balances = balances
        self._sizes = Counter[OwnerId]()
        """An upper estimate of the bytes stored for each owner, which counts every upload as new.

        The real size is measured before anything is refused.
        """
        self._coming = Counter[OwnerId]()
        self._begun = Counter[OwnerId]()
        self._unclaimed: dict[BlockId, tuple[OwnerId, int]] = {}
        """Blocks that came and are not claimed yet: for whom they count, and their sizes."""
        self._expected: dict[BlockId, OwnerId] = {}
        """The owners of blocks that a third party is about to upload, as learnt from the claims that it has sent."""
        self._storing = set[OwnerId]()
        self._kept_by = Counter[OwnerId | None]()
        self._balanced_at = -math.inf

    async def limit(self, owner: OwnerId) -> int:
        """Return an owner's current storage quota on this node, in bytes."""
        await self._balance()
        return self._limit(owner)

    def _fixed_limit(self) -> int | None:
        return limit_in_bytes(self._config.owner_limit, self._storage.capacity)

    def _limit(self, owner: OwnerId) -> int:
        if (limit := self._fixed_limit()) is not None:
            return limit
        return fair_share(
            capacity=self._storage.capacity,
            used=self._guests.used,
            owners=len(self._storing | {owner}),
            kept_by=self._kept_by[owner],
        )

    @asynccontextmanager
    async def taking(self, sender: OwnerId, batch: BlockBatch) -> AsyncIterator[None]:
        """Charge an uploaded batch to its owner's quota while the context stores it.

        Raises `NoSpaceError` if exceeded.
        """
        blocks = {block: len(data) for block, data in batch}
        owners = {self._expected.get(block, sender) for block in blocks}
        owner = owners.pop() if len(owners) == 1 else sender
        if owner == self._config.owner:
            yield
            return
        size = sum(blocks.values())
        if not await self._has_room(owner, size):
            size = sum(blocks[block] for block in await self._store.missing(list(blocks)))
            self._check(owner, size)
        self._sizes[owner] += size
        self._coming[owner] += size
        self._begun[owner] += size
        try:
            yield
        except BaseException:
            self._sizes[owner] -= size
            raise
        finally:
            self._coming[owner] -= size
        for block, length in blocks.items():
            self._expected.pop(block, None)
            self._unclaimed[block] = (owner, length)
        _shorten(self._unclaimed)

    @asynccontextmanager
    async def fetching(self, owner: OwnerId, size: int) -> AsyncIterator[bool]:
        """Reserve quota for blocks that this node downloads itself, and yield whether the owner's quota allows them."""
        if owner == self._config.owner or not size:
            yield True
            return
        if not await self._has_room(owner, size):
            yield False
            return
        self._sizes[owner] += size
        self._coming[owner] += size
        self._begun[owner] += size
        try:
            yield True
        finally:
            self._coming[owner] -= size
            # Some blocks may not have arrived, so the estimate is dropped, and the usage is measured next time.
            self._sizes.pop(owner, None)

    async def has_room(self, owner: OwnerId, size: int) -> bool:
        """Whether `size` more bytes fit in an owner's quota. This node's own owner has no quota."""
        return owner == self._config.owner or await self._has_room(owner, size)

    async def check_claim(self, part: ClaimPart, asked: Collection[BlockId]) -> None:
        """Raise `NoSpaceError` if accepting a claim part would exceed its owner's quota.

        Also raises if none of the blocks in `asked` is stored here and they would not fit, to avoid a useless upload.
        """
        if part.owner == self._config.owner:
            return
        sizes = part.sizes
        if await self._has_room(part.owner, sum(sizes.values())):
            return
        came = {block: self._unclaimed[block] for block in sizes if block in self._unclaimed}
        self._check(part.owner, sum(size for owner, size in came.values() if owner != part.owner))
        missing = await self._store.missing(list(asked))
        if len(missing) == len(asked):
            self._check(part.owner, min(PAYLOAD_SIZE_MAX, sum(sizes[block] for block in set(missing))))

    def claimed(self, part: ClaimPart, sender: OwnerId, missing: Sequence[BlockId]) -> None:
        """Charge uploaded blocks to their real owner's quota, now that the owner's signed list of them has been stored.

        `missing` are the listed blocks that `sender` has yet to upload. They will be charged to that owner too.
        """
        for block in part.sizes:
            if block in self._unclaimed:
                before, size = self._unclaimed.pop(block)
                self._sizes[before] -= size
                self._sizes[part.owner] += size
        if sender != part.owner:
            self._expected |= dict.fromkeys(missing, part.owner)
            _shorten(self._expected)

    def _check(self, owner: OwnerId, size: int) -> None:
        if size and self._sizes[owner] + size > self._limit(owner):
            raise NoSpaceError("This node keeps no more for this owner.", "Store it on another node.")

    async def _has_room(self, owner: OwnerId, size: int) -> bool:
        """Whether `size` more bytes fit in an owner's quota. The usage is measured exactly before the answer is no."""
        await self._balance()
        if owner in self._sizes and self._sizes[owner] + size <= self._limit(owner):
            return True
        unclaimed = {block: size for block, (whose, size) in self._unclaimed.items() if whose == owner}
        coming, begun = self._coming[owner], self._begun[owner]
        here = list(unclaimed)
        for block in (*await self._store.missing(here), *await self._store.claimed(here)):
            self._unclaimed.pop(block, None)
            unclaimed.pop(block, None)
        # The claimed size is read last, so that a block that is claimed meanwhile counts twice rather than not at all.
        kept = await self._balances.kept_for(owner)
        self._sizes[owner] = kept + sum(unclaimed.values()) + coming + self._begun[owner] - begun
        return self._sizes[owner] + size <= self._limit(owner)

    async def _balance(self) -> None:
        """If space is scarce, find out from time to time which owners store here, and what they keep in return."""
        now = loop_time()
        if self._fixed_limit() is not None or now - self._balanced_at < _BALANCE_SECONDS:
            return
        if is_scarce(capacity=self._storage.capacity, used=self._guests.used):
            storing = {owner for owner in self._balances.others() if await self._balances.kept_for(owner)}
            self._storing, self._kept_by = storing, await self._balances.kept_by()
            self._balanced_at = now


def _shorten[T](remembered: dict[BlockId, T]) -> None:
    while len(remembered) > _REMEMBERED_MAX:
        del remembered[next(iter(remembered))]
