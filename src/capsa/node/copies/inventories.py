"""Compare what another node holds with what it should: list its claim parts, and compare sums over their blocks.

A node's sums are compared with those of the last time and, only where they changed, with what is expected. That finds
what an honest node lost; only proofs find a node that lies.
"""

from __future__ import annotations

import asyncio
import logging
from collections import Counter, defaultdict
from collections.abc import AsyncIterator, Awaitable, Callable, Container, Iterable, Mapping, Sequence
from itertools import pairwise
from typing import Final, TypeAlias

from capsa.core.batches import batched
from capsa.core.claims import ClaimPart
from capsa.core.copies.inventories import GroupSums, changed_groups, group_of, pack_sums, root_of, sum_of, unpack_sums
from capsa.core.ids import NetworkId, NodeId, OwnerId
from capsa.core.members.features import SUMS
from capsa.core.messages import LIST_MAX, SUMMED_MAX, GetPart, GetPartSums, GetSums, Inventory, Parts, PartSums, Sums
from capsa.errors import IntegrityError, NotFoundError, ProtocolError
from capsa.net.rpc import Answer
from capsa.net.session import Session
from capsa.node.context import Component, NodeContext
from capsa.node.peer_stack import PeerStack
from capsa.node.periodic import PeriodicWorker

_log = logging.getLogger(__name__)
_SUMMING_RATE: Final = 10_000
"""Blocks a second that are added up for other nodes, at most: about 1 % of a processor."""
_COMPARING_RATE: Final = 3_000
"""Blocks a second whose expected sums are made, at most, for all nodes together: about 1 % of a processor."""
_PART_COST: Final = 10
"""Blocks that take as long as a claim part takes besides its own."""
SEEN_MAX: Final = 4096
"""Owners on nodes whose sums are remembered, with 2 KiB each. The others are compared in full each time."""
_DAMAGED_MAX: Final = 64
"""Claims that a node may list and not have; with more of them it is not worth asking on."""

Expected: TypeAlias = Callable[[ClaimPart], Awaitable[Iterable[int] | None]]
"""Tell which blocks of a part, by index, a node should hold; None if that does not matter here."""
Check: TypeAlias = Callable[[Sequence[bytes]], Awaitable[bool]]
"""Look into parts, given by their digests; whether nothing is left to be done."""


async def list_parts(
    session: Session, owner: bytes = b"", *, timeout: float, after: bytes = b""
) -> AsyncIterator[bytes]:
    """Yield the digests of a node's claim parts in order, from `after` on; `ProtocolError` if they may never end.

    With an `owner`, a node leaves out those of others, unless it is too old for that.
    """
    while True:
        reply = await session.call(Inventory(after, owner), timeout=timeout)
        if not isinstance(reply.body, Parts):
            raise ProtocolError("A node sent an unexpected answer when asked for its claims.")
        if any(one >= other for one, other in pairwise((after, *reply.body.digests))):
            raise ProtocolError("A node lists its claims out of order: the list might never end.")
        for digest in reply.body.digests:
            yield digest
        if len(reply.body.digests) < LIST_MAX:
            return
        after = reply.body.digests[-1]


async def fetch_parts(
    session: Session, network: NetworkId, owner: bytes = b"", *, without: Container[bytes], timeout: float
) -> AsyncIterator[ClaimPart]:
    """Yield all claim parts that a node has, but those with the digests in `without`; raises as `list_parts`.

    A few that it cannot send are skipped: others may have them.
    """
    damaged = 0
    async for digest in list_parts(session, owner, timeout=timeout):
        if digest in without:
            continue
        try:
            part = ClaimPart.parse((await session.call(GetPart(digest), timeout=timeout)).payload, network)
        except (IntegrityError, NotFoundError) as error:
            damaged += 1
            if damaged > _DAMAGED_MAX:
                raise
            _log.debug("a node could not send a claim: %s", error.message)
            continue
        if part.digest != digest:
            raise ProtocolError("A node sent another claim part than it was asked for.")
        yield part


class InventorySums(Component):
    """Adds up what this node holds of each owner's claims, each `Timing.confirm`, for the nodes that compare it."""

    def __init__(self, context: NodeContext, rate: float = _SUMMING_RATE) -> None:
        """`rate` is in blocks a second."""
        super().__init__(context)
        self._segments = context.storage.segments
        self._rate = rate
        self._sums: Mapping[OwnerId, bytes] | None = None
        self._asked = asyncio.Lock()

    async def run(self) -> None:
        """Renew the sums until cancelled."""
        failure = "could not add up what this node holds"
        await PeriodicWorker(self.add_up, pause=self._timing.confirm, log=_log, failure=failure).run(at_once=True)

    async def add_up(self) -> None:
        """Renew the sums now."""
        sums: defaultdict[OwnerId, GroupSums] = defaultdict(GroupSums)
        position = 0
        while parts := await self._segments.sums(position):
            for part in parts:
                sums[part.owner].add(part.digest, part.sum)
            position = parts[-1].position
            await asyncio.sleep(sum(part.blocks + _PART_COST for part in parts) / self._rate)
        self._sums = {owner: groups.packed() for owner, groups in sums.items()}

    async def tell(self, session: Session, message: GetSums, payload: memoryview) -> Answer:
        """Answer with an owner's sums."""
        if self._sums is None:
            return Sums(b""), ()
        sums = self._sums.get(OwnerId(message.owner)) or GroupSums().packed()
        root = root_of(sums)
        return Sums(root, b"" if root == message.root else sums), ()

    async def tell_parts(self, session: Session, message: GetPartSums, payload: memoryview) -> Answer:
        """Answer with the sums of some claim parts, as they are now."""
        async with self._asked:  # a small request costs much: others keep their share of the processor
            return PartSums(pack_sums(await self._segments.sums_of(message.parts))), ()


class InventoryComparer(Component):
    """Remembers, until a restart, the sums of other nodes that its one user checked."""

    def __init__(
        self, context: NodeContext, peers: PeerStack, rate: float = _COMPARING_RATE, seen_max: int = SEEN_MAX
    ) -> None:
        """`rate` is in blocks a second."""
        super().__init__(context)
        self._rate = rate
        self._seen_max = seen_max
        self._links = peers.links
        self._features = peers.features
        self._seen: dict[tuple[NodeId, OwnerId], bytes] = {}
        """Sums in which every difference was checked."""
        self._returns = Counter[NodeId]()
        """How often each node has returned. A comparison that began before the last return is not remembered."""
        self._comparing: set[tuple[NodeId, OwnerId]] = set()
        self._pausing = asyncio.Lock()

    async def compare(
        self, node: NodeId, owner: OwnerId, parts: Sequence[bytes], expected: Expected, check: Check
    ) -> bool:
        """Have those of an owner's claim parts checked of which a node holds other blocks than expected.

        What was checked is not checked again while it stays the same. Returns False if the node has not added up its
        sums yet; raises what keeps it from answering.
        """
        if (node, owner) in self._comparing:
            return True
        self._comparing.add((node, owner))
        try:
            await self._links.session(node)  # which tells its features
            if not self._features.can(node, SUMS):
                return True
            before, returns = self._seen.get((node, owner), b""), self._returns[node]
            if not isinstance(reply := await self._links.ask(node, GetSums(owner, root_of(before))), Sums):
                raise ProtocolError("A node sent an unexpected answer when asked for sums.")
            if reply.root in (b"", root_of(before)):
                return bool(reply.root)
            groups, whole = changed_groups(before, reply.sums), True
            for some in batched([part for part in parts if group_of(part) in groups], SUMMED_MAX):
                if different := await self._different(node, some, expected):
                    whole &= await check(different)
            has_room = (node, owner) in self._seen or len(self._seen) < self._seen_max
            if whole and has_room and returns == self._returns[node]:
                self._seen[node, owner] = reply.sums
            return True
        finally:
            self._comparing.discard((node, owner))

    def forget(self, node: NodeId, owner: OwnerId) -> None:
        """Compare all parts next time. A node that has lost its store may report the same sums as before it filled."""
        self._seen.pop((node, owner), None)
        self._returns[node] += 1

    async def _different(self, node: NodeId, parts: Sequence[bytes], expected: Expected) -> list[bytes]:
        """Return those of at most `SUMMED_MAX` parts that have another sum on a node than they should."""
        wanted = {digest: found for digest in parts if (found := await self._sum(digest, expected)) is not None}
        if not wanted:
            return []
        if not isinstance(reply := await self._links.ask(node, GetPartSums(tuple(wanted))), PartSums):
            raise ProtocolError("A node sent an unexpected answer when asked for the sums of claims.")
        held = unpack_sums(reply.sums, len(wanted))
        return [digest for digest, found in zip(wanted, held, strict=True) if found != wanted[digest]]

    async def _sum(self, digest: bytes, expected: Expected) -> int | None:
        """Return the sum that a part should have on the node."""
        if (part := await self._storage.readable_part(digest)) is None:
            return None  # there is nothing to compare with until other nodes have sent it
        async with self._pausing:
            await asyncio.sleep((len(part.blocks) + _PART_COST) / self._rate)
        indexes = await expected(part)
        if indexes is None:
            return None
        released = set(await self._storage.segments.released_in(digest))
        held = {(part.blocks[index][0], part.blocks[index][2].claim) for index in indexes}
        return sum_of([block for block, claim in held if claim not in released])
