"""Find the claim parts of which another node holds other blocks than it should.

Its sums are compared with those of the last time and, only where they changed, with what is expected. That finds what
an honest node lost; a node that lies is found by proofs alone.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Iterable, Sequence
from typing import Final, TypeAlias

from capsa.core.batches import batched
from capsa.core.claims import ClaimPart
from capsa.core.copies.inventories import changed_groups, group_of, root_of, sum_of, unpack_sums
from capsa.core.ids import NodeId, OwnerId
from capsa.core.members.features import SUMS
from capsa.core.messages import SUMMED_MAX, GetPartSums, GetSums, PartSums, Sums
from capsa.errors import IntegrityError, NotFoundError, ProtocolError
from capsa.node.copies.inventory_sums import PART_COST
from capsa.node.peers.stack import PeerStack
from capsa.node.settings import NodeConfig
from capsa.node.storage import Storage

RATE: Final = 3_000
"""Blocks a second whose expected sums are made, at most, for all nodes together: about 1 % of a processor."""
SEEN_MAX: Final = 4096
"""Owners on nodes whose sums are remembered, with 2 KiB each. The others are compared in full each time."""

Expected: TypeAlias = Callable[[ClaimPart], Awaitable[Iterable[int] | None]]
"""Tell which blocks of a part, by index, a node should hold; None if that does not matter here."""
Check: TypeAlias = Callable[[Sequence[bytes]], Awaitable[bool]]
"""Look into parts, given by their digests; whether nothing is left to be done."""


class InventoryComparer:
    """Remembers, until a restart, the sums of other nodes that its one user checked."""

    def __init__(
        self, config: NodeConfig, *, storage: Storage, peers: PeerStack, rate: float = RATE, seen_max: int = SEEN_MAX
    ) -> None:
        """`rate` is in blocks a second."""
        self._config = config
        self._rate = rate
        self._seen_max = seen_max
        self._store = storage.store
        self._released_in = storage.segments.released_in
        self._links = peers.links
        self._features = peers.features
        self._seen: dict[tuple[NodeId, OwnerId], bytes] = {}
        """Sums in which every difference was checked."""
        self._comparer: set[tuple[NodeId, OwnerId]] = set()
        self._pausing = asyncio.Lock()

    async def compare(
        self, node: NodeId, owner: OwnerId, parts: Sequence[bytes], expected: Expected, check: Check
    ) -> bool:
        """Have those of an owner's claim parts checked of which a node holds other blocks than expected.

        What was checked is not checked again while it stays the same. Returns False if the node has not added up its
        sums yet; raises what keeps it from answering.
        """
        if (node, owner) in self._comparer:
            return True
        self._comparer.add((node, owner))
        try:
            return await self._compare(node, owner, parts, expected, check)
        finally:
            self._comparer.discard((node, owner))

    async def _compare(
        self, node: NodeId, owner: OwnerId, parts: Sequence[bytes], expected: Expected, check: Check
    ) -> bool:
        session = await self._links.session(node)
        if not self._features.can(node, SUMS):
            return True
        before = self._seen.get((node, owner), b"")
        reply = await session.call(GetSums(owner, root_of(before)), timeout=self._config.timing.ask)
        if not isinstance(reply.body, Sums):
            raise ProtocolError("A node sent an unexpected answer when asked for sums.")
        if reply.body.root in (b"", root_of(before)):
            return bool(reply.body.root)
        groups = changed_groups(before, reply.body.sums)
        whole = True
        for some in batched([part for part in parts if group_of(part) in groups], SUMMED_MAX):
            if different := await self._different(node, some, expected):
                whole &= await check(different)
        if whole and ((node, owner) in self._seen or len(self._seen) < self._seen_max):
            self._seen[node, owner] = reply.body.sums
        return True

    async def _different(self, node: NodeId, parts: Sequence[bytes], expected: Expected) -> list[bytes]:
        """Those of at most `SUMMED_MAX` parts that have another sum on a node than they should."""
        wanted = {digest: found for digest in parts if (found := await self._sum(digest, expected)) is not None}
        if not wanted:
            return []
        session = await self._links.session(node)  # the first may have ended during the pauses
        reply = await session.call(GetPartSums(tuple(wanted)), timeout=self._config.timing.ask)
        if not isinstance(reply.body, PartSums):
            raise ProtocolError("A node sent an unexpected answer when asked for the sums of claims.")
        held = unpack_sums(reply.body.sums, len(wanted))
        return [digest for digest, found in zip(wanted, held, strict=True) if found != wanted[digest]]

    async def _sum(self, digest: bytes, expected: Expected) -> int | None:
        """The sum that a part should have on the node."""
        try:
            part = ClaimPart.parse(await self._store.part(digest), self._config.network)
        except (IntegrityError, NotFoundError):
            return None  # there is nothing to compare with until other nodes have sent it
        async with self._pausing:
            await asyncio.sleep((len(part.blocks) + PART_COST) / self._rate)
        indexes = await expected(part)
        if indexes is None:
            return None
        released = set(await self._released_in(digest))
        held = {(part.blocks[index][0], part.blocks[index][2].claim) for index in indexes}
        return sum_of([block for block, claim in held if claim not in released])
