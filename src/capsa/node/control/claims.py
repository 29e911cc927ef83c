"""Handle the requests behind snapshots, copies and moves: list the blocks of claims, and claim stored blocks again.

Snapshot claims are not tracked in `capsa.node.state.claims`, so they never expire: only their creator releases them.
"""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Sequence

from msgspec import Struct

from capsa.core.claims import ClaimItem
from capsa.core.control.claims import (
    BATCH_SIZE,
    Adopt,
    BatchClaims,
    ClaimBlocks,
    ClaimList,
    ClaimsOfBatch,
    ListClaimBlocks,
    ListClaims,
    RepeatReleases,
    SnapshotClaims,
)
from capsa.core.control.commands import Committed
from capsa.core.copies.offload import freed_sizes
from capsa.core.ids import BlockId, ClaimId
from capsa.core.messages import LIST_MAX, Done
from capsa.errors import ProtocolError, RefusedError
from capsa.net.rpc import Answer
from capsa.net.session import Handlers, Session
from capsa.node.context import Component, NodeContext
from capsa.node.copies.stack import ReplicationStack
from capsa.node.peer_stack import PeerStack
from capsa.node.state.copies import PartRange
from capsa.node.storage import Storage


class Run(Struct, frozen=True):
    """Consecutive blocks of one claim (pin), as read for a paginated listing or verification of the claim's blocks.

    They come from one claim part (signed block list). Each has its id, its size in bytes, and its claim's terms.
    """

    range: PartRange
    first: int
    """The index of the first block within the claim part."""
    blocks: Sequence[tuple[BlockId, int, ClaimItem]]
    """Each block's id, size in bytes, and the terms of its claim (pin); empty if the block list is unreadable."""


async def read_runs(
    storage: Storage, ranges: Sequence[PartRange], number: int, index: int
) -> tuple[list[Run], tuple[int, int]]:
    """Read the next `LIST_MAX` blocks, at most, of a paginated listing of the blocks that some claims pin.

    Returns groups of consecutive blocks, and the cursor for the next call. The cursor is the `number` of a claim part
    (signed block list) and a block's `index` in that part. It is `(0, 0)` at the end.
    """
    runs, left, known, part = list[Run](), LIST_MAX, b"", None
    for one in ranges:
        first, end = max(one.blocks.first, index if one.part == number else 0), one.blocks.first + one.blocks.blocks
        if len(runs) == LIST_MAX or not left:
            return runs, (one.part, first)
        if one.digest != known:
            known, part = one.digest, await storage.readable_part(one.digest)
        runs.append(Run(one, first, part.blocks[first : min(end, first + left)] if part else ()))
        if part and first + left < end:
            return runs, (one.part, first + left)
        left -= len(runs[-1].blocks)
    return runs, (0, 0)


class ClaimHandlers(Component):
    """Handles the control requests that list claims, or add new claims to blocks that are already stored."""

    def __init__(self, context: NodeContext, peers: PeerStack, replication: ReplicationStack) -> None:
        super().__init__(context)
        self._store = self._storage.store
        self._segments = self._storage.segments
        self._copies = self._state.copies
        self._offloaded = self._state.offloaded
        self._members = peers.members
        self._liveness = peers.liveness
        self._gossiper = peers.gossiper
        self._replicator = replication.replicator
        self._offloader = replication.offloader
        self._releases = replication.releases
        self._listed: Sequence[bytes] = []
        """The digests of the owner's claim parts (signed block lists), cached between requests of a paginated listing.

        The listing command holds the catalog's write lock.
        """
        self.handlers: Handlers = {
            ListClaimBlocks: self._tell_blocks,
            Adopt: self._adopt,
            BatchClaims: self._batch_claims,
            SnapshotClaims: self._snapshot_claims,
            ListClaims: self._list_claims,
            RepeatReleases: self._repeat_releases,
        }

    async def _tell_blocks(self, session: Session, message: ListClaimBlocks, payload: memoryview) -> Answer:
        ranges = await self._on_disk(self._copies.ranges, message.claims, message.part, message.first, LIST_MAX + 1)
        runs, rest = await read_runs(self._storage, ranges, message.part, message.first)
        places = {claim: place for place, claim in enumerate(message.claims)}
        readable = [run for run in runs if run.blocks]
        return ClaimBlocks(
            tuple(places[run.range.blocks.claim] for run in readable),
            tuple(len(run.blocks) for run in readable),
            tuple(block for run in readable for block, _, _ in run.blocks),
            tuple(size for run in readable for _, size, _ in run.blocks),
            *rest,
            offloaded=tuple(sorted({places[run.range.blocks.claim] for run in runs if run.range.blocks.offloaded})),
            damaged=tuple(sorted({places[run.range.blocks.claim] for run in runs if not run.blocks})),
        ), ()

    async def _adopt(self, session: Session, message: Adopt, payload: memoryview) -> Answer:
        part = self._storage.parse_part(message.part)
        if part.owner != self._config.owner or part.home != self._config.node:
            raise RefusedError("This node stores only claims of its own owner.")
        if any(index >= len(part.items) for index in message.elsewhere):
            raise ProtocolError("A command names items that its claim part does not have.")
        if not message.listed:
            batches = {item.claim[:BATCH_SIZE] for item in part.items}
            await self._on_disk(self._offloaded.add_batches, batches)
        # The claim is stored first, so that garbage collection cannot delete its blocks during the following checks.
        await self._store.claim(part)
        missing = set(await self._store.missing(list(part.sizes)))
        lacking = {item.claim for item in part.items if not missing.isdisjoint(item.ids)}
        elsewhere = {part.items[index].claim for index in message.elsewhere}
        if not message.listed:
            elsewhere &= lacking
        elsewhere |= (followed := await self._offloader.follow(part, lacking | elsewhere))
        if damaged := lacking - elsewhere:
            lost = {block for block, _, item in part.blocks if item.claim in damaged}
            # Quarantining the missing blocks makes the repair job download them, like damaged blocks.
            await self._store.quarantine(sorted(lost & missing))
        if message.wait:
            # A node that has just started must first learn which holders are online.
            await self._gossiper.catch_up()
        replicate = self._replicator.replicate if message.wait else self._replicator.replicate_later
        durable = await replicate(part, elsewhere)
        # The blocks may be downloaded again during the replication. `durable` then counts the local copy itself.
        without_local_copy = elsewhere & await self._replicator.claims_without_local_copy(part.digest)
        if message.listed and (elsewhere := elsewhere - followed - without_local_copy):
            # Unlike a snapshot's claims, these get a local copy again if they have too few remote copies.
            sizes = freed_sizes(part, elsewhere, self._config.page_size)
            await self._on_disk(self._offloaded.add, part.digest, sizes, self._liveness.holders())
        found = [count - (item.claim in damaged) for item, count in zip(part.items, durable, strict=True)]
        # Commands expect the count to include a local copy. For a file without one, the original file stands in.
        found = [
            count + (count > 0 and item.claim in without_local_copy)
            for item, count in zip(part.items, found, strict=True)
        ]
        return Committed(tuple(found)), ()

    async def _batch_claims(self, session: Session, message: BatchClaims, payload: memoryview) -> Answer:
        """List the owner's unreleased claims whose ids start with a prefix.

        This reads the block store, because the newest claims may be missing from `state.db` after a crash.
        """
        behind = max(message.after, message.prefix)
        found = await self._segments.open_claims(self._config.owner, behind, LIST_MAX)
        return ClaimsOfBatch(tuple(claim for claim in found if claim.startswith(message.prefix))), ()

    async def _snapshot_claims(self, session: Session, message: SnapshotClaims, payload: memoryview) -> Answer:
        places = {root: place for place, root in enumerate(message.roots)}
        batches = await self._on_disk(self._offloaded.batches) | set(message.batches or ())
        may_have_some = batches or self._members.revoked_devices()
        ranges = await self._on_disk(self._copies.ranges, message.claims, 0, 0, 1) if may_have_some else ()
        found: dict[ClaimId, int] = {}
        for one in ranges:
            for digest in await self._segments.parts_sharing(one.digest, [BlockId(root) for root in message.roots]):
                if (part := await self._storage.readable_part(digest)) is None or not self._members.is_own(part):
                    continue
                for item in part.items:
                    if item.claim[:BATCH_SIZE] in batches or (
                        message.batches is None and self._members.is_inherited(part)
                    ):
                        found.update((item.claim, places[block]) for block in item.ids if block in places)
        page = sorted(one for one in found.items() if one[0] > message.after)[:LIST_MAX]
        return ClaimsOfBatch(tuple(claim for claim, _ in page), tuple(place for _, place in page)), ()

    async def _list_claims(self, session: Session, message: ListClaims, payload: memoryview) -> Answer:
        """List one page of this node's unreleased claims from the block store, which also has untracked claims."""
        claims: list[ClaimId] = []
        after = b""
        if not message.after or not self._listed:
            self._listed = await self._store.parts(self._config.owner)
        for digest in self._listed[bisect_right(self._listed, message.after) :]:
            part = await self._storage.readable_part(digest)
            if part and (part.home == self._config.node or (message.inherited and self._members.is_inherited(part))):
                released = set(await self._segments.released_in(digest))
                live = [item.claim for item in part.items if item.claim not in released]
                if len(claims) + len(live) > LIST_MAX:
                    break
                claims += live
            after = digest
        else:
            after, self._listed = b"", []
        in_progress = await self._on_disk(self._state.claims.in_progress, claims)
        places = tuple(place for place, claim in enumerate(claims) if claim in in_progress)
        return ClaimList(tuple(claims), places, after, bool(await self._on_disk(self._state.claims.withheld))), ()

    async def _repeat_releases(self, session: Session, message: RepeatReleases, payload: memoryview) -> Answer:
        await self._releases.request_reviews()
        return Done(), ()
