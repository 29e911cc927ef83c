"""How much this node keeps for other owners, and they for this home."""

from __future__ import annotations

import asyncio
from collections import Counter
from collections.abc import Mapping
from contextlib import suppress

from capsa.core.copies.held_sizes import HeldSizes
from capsa.core.copies.holder_status import HolderStatus
from capsa.core.ids import NodeId, OwnerId
from capsa.errors import IntegrityError, NotFoundError
from capsa.node.context import Component, NodeContext
from capsa.node.peers.stack import PeerStack


class Balances(Component):
    """Counts blocks by owner."""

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
            with suppress(IntegrityError, NotFoundError):  # lost here: the other parts stand for it
                part = await self._storage.load_part(digest)
                held = await self._on_disk(copies.held, digest)
                sizes.add(part, held, set(await self._storage.segments.released_in(digest)))
        return sizes.result()
