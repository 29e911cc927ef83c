"""Compare a node's inventory with what it should hold, by listing its claim parts and comparing checksums.

A node's checksums are first compared with its previous ones, and only the changed ones with the expected values. The
node is asked about single claim parts only where these differ. This finds the losses of an honest node. Only proofs of
storage detect a node that lies.
"""

from __future__ import annotations

import asyncio
import logging
from collections import Counter, defaultdict
from collections.abc import AsyncIterator, Awaitable, Callable, Container, Mapping, Sequence
from itertools import pairwise
from typing import Final, TypeAlias

from msgspec import Struct

from capsa.core.batches import batched
from capsa.core.claims import ClaimPart
from capsa.core.copies.inventories import (
    BlockPrefixes,
    GroupSums,
    changed_groups,
    group_of,
    pack_sums,
    parts_of_unequal_groups,
    root_of,
    unpack_sums,
)
from capsa.core.ids import NetworkId, NodeId, OwnerId
from capsa.core.messages import LIST_MAX, SUMMED_MAX, GetPart, GetPartSums, GetSums, Inventory, PartSums, Sums
from capsa.errors import IntegrityError, NotFoundError, ProtocolError
from capsa.net.rpc import Answer
from capsa.net.session import Session
from capsa.node.context import Component, NodeContext
from capsa.node.peer_stack import PeerStack
from capsa.node.periodic import PeriodicWorker

_log = logging.getLogger(__name__)
_SUMMING_RATE: Final = 10_000
"""The maximum blocks per second for computing this node's inventory checksums: about 1% of a processor."""
_COMPARING_RATE: Final = 3_000
"""The maximum blocks per second for computing the checksums expected of all other nodes: about 1% of a processor."""
_PART_COST: Final = 10
"""The fixed cost of processing a claim part, expressed as a number of blocks, for rate limiting."""
_PARTS_AT_ONCE: Final = 64
"""The number of claim parts whose expected checksums are computed without a pause."""
_GROUPS_AT_ONCE: Final = 16
"""The number of groups that are compared together. The expected checksums of all could be outdated before their use."""
SEEN_MAX: Final = 4096
"""The maximum number of (node, owner) pairs with cached checksums, at 2 KiB each. Others are always fully compared."""
_DAMAGED_MAX: Final = 64
"""How many listed claim parts a node may fail to send before the download of its claim parts is aborted."""


class ExpectedBlocks(Struct, frozen=True):
    """The blocks of one claim part that a node should hold."""

    prefixes: BlockPrefixes
    """The prefixes of all block ids in the claim part."""
    held: int
    """A bitmask of the blocks that the node should hold, by their index in the claim part."""


Expected: TypeAlias = Callable[[Sequence[bytes]], Awaitable[Mapping[bytes, ExpectedBlocks]]]
"""A callback that returns what a node should hold of each claim part, by digest. Those that it omits are skipped."""
Check: TypeAlias = Callable[[Sequence[bytes]], Awaitable[bool]]
"""A callback that investigates the claim parts whose checksums differ, and returns whether all are resolved."""


async def list_parts(
    session: Session, owner: bytes = b"", *, timeout: float, after: bytes = b""
) -> AsyncIterator[bytes]:
    """Yield the digests of a node's claim parts in ascending order, starting after the digest `after`.

    `owner` asks the node to list only that owner's parts. Raises `ProtocolError` if the listing is out of order,
    since it might then never end.
    """
    while True:
        reply = await session.call(Inventory(after, owner), timeout=timeout)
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
    """Download and yield a node's claim parts, except those whose digests are in `without`.

    A few claim parts that the node cannot send are skipped, since others may have them. Raises like `list_parts`.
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
    """Periodically computes checksums of the blocks that this node holds for each owner, for other nodes to compare."""

    def __init__(self, context: NodeContext, rate: float = _SUMMING_RATE) -> None:
        """Create the component. `rate` limits the checksum computation, in blocks per second."""
        super().__init__(context)
        self._segments = context.storage.segments
        self._rate = rate
        self._sums: Mapping[OwnerId, bytes] | None = None
        self._asked = asyncio.Lock()

    async def run(self) -> None:
        """Recompute the inventory checksums periodically, until cancelled."""
        failure = "could not add up what this node holds"
        await PeriodicWorker(self.add_up, pause=self._timing.confirm, log=_log, failure=failure).run(at_once=True)

    async def add_up(self) -> None:
        """Recompute the inventory checksums of all owners."""
        sums: defaultdict[OwnerId, GroupSums] = defaultdict(GroupSums)
        position = 0
        while parts := await self._segments.sums(position):
            for part in parts:
                sums[part.owner].add(part.digest, part.sum)
            position = parts[-1].position
            await asyncio.sleep(sum(part.blocks + _PART_COST for part in parts) / self._rate)
        self._sums = {owner: groups.packed() for owner, groups in sums.items()}

    def root(self, owner: OwnerId) -> bytes:
        """Return the hash of this node's checksums for an owner, as `tell` reports it; empty until it is computed."""
        return b"" if self._sums is None else root_of(self._sums.get(owner) or GroupSums().packed())

    async def tell(self, session: Session, message: GetSums, payload: memoryview) -> Answer:
        """Answer a peer's request for the checksums of the blocks that this node holds for an owner."""
        if self._sums is None:
            return Sums(b""), ()
        sums = self._sums.get(OwnerId(message.owner)) or GroupSums().packed()
        root = root_of(sums)
        return Sums(root, b"" if root == message.root else sums), ()

    async def answer_part_sums(self, session: Session, message: GetPartSums, payload: memoryview) -> Answer:
        """Answer a peer's request for the current inventory checksums of individual claim parts."""
        # These requests are expensive, so they run one at a time, which leaves processor time for other work.
        async with self._asked:
            return PartSums(pack_sums(await self._segments.sums_of(message.parts))), ()


class InventoryComparer(Component):
    """Finds the claim parts for which another node's inventory checksums differ from the expected ones.

    Checksums that were examined are cached in memory, so each job needs its own instance.
    """

    def __init__(
        self, context: NodeContext, peers: PeerStack, rate: float = _COMPARING_RATE, seen_max: int = SEEN_MAX
    ) -> None:
        """Create the comparer. `rate` limits its work in blocks per second, and `seen_max` the size of its cache."""
        super().__init__(context)
        self._rate = rate
        self._seen_max = seen_max
        self._links = peers.links
        self._seen: dict[tuple[NodeId, OwnerId], bytes] = {}
        """The last inventory checksums of each node and owner for which all differences were resolved."""
        self._returns = Counter[NodeId]()
        """How often each node's cached checksums were invalidated because it came back online.

        A comparison during which this counter changes is not cached.
        """
        self._comparing: set[tuple[NodeId, OwnerId]] = set()
        self._pausing = asyncio.Lock()

    async def compare(
        self, node: NodeId, owner: OwnerId, parts: Sequence[bytes], expected: Expected, check: Check
    ) -> bool:
        """Call `check` with the claim parts for which a node holds different blocks than `expected` returns.

        A checksum that was examined before is skipped until it changes. Returns False if the node has not computed its
        checksums yet. Raises if a request fails.
        """
        if (node, owner) in self._comparing:
            return True
        self._comparing.add((node, owner))
        try:
            # Connect first, because a new session counts as a return of the node.
            await self._links.session(node)
            before, returns = self._seen.get((node, owner), b""), self._returns[node]
            reply = await self._links.ask(node, GetSums(owner, root_of(before)))
            if reply.root in (b"", root_of(before)):
                return bool(reply.root)
            whole = True
            for groups in batched(sorted(changed_groups(before, reply.sums)), _GROUPS_AT_ONCE):
                wanted = await self._expected_sums([part for part in parts if group_of(part) in groups], expected)
                for some in batched(parts_of_unequal_groups(wanted, reply.sums), SUMMED_MAX):
                    if different := await self._different(node, some, wanted):
                        whole &= await check(different)
            has_room = (node, owner) in self._seen or len(self._seen) < self._seen_max
            if whole and has_room and returns == self._returns[node]:
                self._seen[node, owner] = reply.sums
            return True
        finally:
            self._comparing.discard((node, owner))

    def forget(self, node: NodeId, owner: OwnerId) -> None:
        """Discard a node's cached checksums for an owner, to force a full comparison.

        A node that has lost its store may report the same checksums as it did before it received the blocks.
        """
        self._seen.pop((node, owner), None)
        self._returns[node] += 1

    async def _different(self, node: NodeId, parts: Sequence[bytes], wanted: Mapping[bytes, int]) -> list[bytes]:
        """Return the claim parts, of at most `SUMMED_MAX`, whose checksum on a node differs from the wanted one."""
        reply = await self._links.ask(node, GetPartSums(tuple(parts)))
        held = unpack_sums(reply.sums, len(parts))
        return [digest for digest, found in zip(parts, held, strict=True) if found != wanted[digest]]

    async def _expected_sums(self, parts: Sequence[bytes], expected: Expected) -> dict[bytes, int]:
        """Return the inventory checksums that a holder should report for those claim parts that can be compared."""
        sums = {}
        for some in batched(parts, _PARTS_AT_ONCE):
            holdings = await expected(some)
            async with self._pausing:
                blocks = sum(holding.prefixes.count for holding in holdings.values())
                await asyncio.sleep((blocks + _PART_COST * len(some)) / self._rate)
            # A claim part that the store has lost is left out, until it has been fetched again from other nodes.
            for digest, released in (await self._storage.segments.released_by_part(list(holdings))).items():
                sums[digest] = holdings[digest].prefixes.checksum(holdings[digest].held, released)
        return sums
