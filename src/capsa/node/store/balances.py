"""How much this node keeps for other owners, and they for this home."""

from __future__ import annotations

import asyncio
from collections import Counter
from collections.abc import Mapping
from contextlib import suppress

from capsa.core.claims import ClaimPart
from capsa.core.copies.held_sizes import HeldSizes
from capsa.core.copies.holder_status import HolderStatus
from capsa.core.ids import NodeId, OwnerId
from capsa.errors import IntegrityError, NotFoundError
from capsa.node.peers.stack import PeerStack
from capsa.node.settings import NodeConfig
from capsa.node.storage import Storage
from capsa.runtime import Lane, Workers


class Balances:
    """Counts blocks by owner."""

    def __init__(self, config: NodeConfig, *, storage: Storage, peers: PeerStack, workers: Workers) -> None:
        self._home = config.owner
        self._storage = storage
        self._peers = peers
        self._workers = workers
        self._network = config.network
        self._adding = asyncio.Lock()
        self._sizes: dict[NodeId, int] = {}
        self._added_for: tuple[dict[NodeId, int], int] | None = None

    def others(self) -> list[OwnerId]:
        """Return the other owners that have nodes."""
        members = self._peers.members
        owners = {owner for node in members.others() if (owner := members.roster.owner_of(node))}
        return sorted(owners - {self._home})

    async def kept_for(self, owner: OwnerId) -> int:
        """Return the bytes that this node keeps for an owner."""
        return await self._storage.segments.size_of(owner)

    async def kept_by(self) -> Counter[OwnerId | None]:
        """Return about how many bytes the nodes of each owner keep for this home's claims that are not released."""
        roster, statuses = self._peers.members.roster, self._peers.liveness.holders()
        kept_by = Counter[OwnerId | None]()
        for node, size in (await self._held_sizes()).items():
            if statuses.get(node) is not HolderStatus.LOST:
                kept_by[roster.owner_of(node)] += size
        return kept_by

    async def _held_sizes(self) -> Mapping[NodeId, int]:
        """Return the bytes that each node holds. They are added up anew only when receipts or claims have changed."""
        store, copies = self._storage.store, self._storage.state.copies
        async with self._adding:
            receipts = await self._workers.run(Lane.DISK, copies.holders)
            claims = (await store.stats()).claims - (await store.stats(self._home)).claims
            if (receipts, claims) != self._added_for:
                self._sizes = await self._add_up(receipts)
                self._added_for = receipts, claims
            return self._sizes

    async def _add_up(self, receipts: Mapping[NodeId, int]) -> dict[NodeId, int]:
        copies, sizes = self._storage.state.copies, HeldSizes(receipts)
        for digest in await self._workers.run(Lane.DISK, copies.known_parts):
            if sizes.has_enough:
                break
            with suppress(IntegrityError, NotFoundError):  # lost here: the other parts stand for it
                part = ClaimPart.parse(await self._storage.store.part(digest), self._network)
                held = await self._workers.run(Lane.DISK, copies.held, digest)
                sizes.add(part, held, set(await self._storage.segments.released_in(digest)))
        return sizes.result()
