"""Take over the claims of the owner's revoked computers: track their copies, and fetch under-replicated blocks.

Nothing is signed, so this needs no keys, and each of the owner's remaining computers does it independently. A claim
whose blocks are not all stored locally is *adopted* (`capsa.node.state.offloaded`). It needs one extra remote copy,
just as holders make one when the owner's node is lost (`capsa.node.copies.orphans`). The holders continue to copy and
move such blocks, without notifying the remaining computers.

In a cluster, no computer fetches whole claims. Each holds a share of the blocks, which it counts like local copies, and
`capsa.node.copies.shared_repair` makes the missing copies.
"""

from __future__ import annotations

import asyncio
from collections import defaultdict
from collections.abc import AsyncIterator, Sequence, Set
from contextlib import asynccontextmanager
from typing import Final

from capsa.core.claims import ClaimItem, ClaimPart
from capsa.core.copies.holder_status import bits_of, indexes_of
from capsa.core.ids import BlockId, ClaimId, NodeId
from capsa.errors import CapsaError, IntegrityError, NoSpaceError, NotFoundError, UnreachableError
from capsa.node.blocks.fetcher import Fetcher
from capsa.node.context import Component, NodeContext
from capsa.node.copies.copy_sender import CopySender
from capsa.node.copies.releases import PendingReleases
from capsa.node.copies.survey import Survey
from capsa.node.peer_stack import PeerStack
from capsa.node.state.copies import HeldBlocks
from capsa.suppression import log_suppressed

_FETCHED_AT_ONCE: Final = 8


class Inheritance(Component):
    """Tracks the copies of claim parts that this node took over from the owner's revoked computers.

    `capsa.node.copies.inheritance_search` finds those claim parts.
    """

    def __init__(
        self,
        context: NodeContext,
        peers: PeerStack,
        survey: Survey,
        fetcher: Fetcher,
        sender: CopySender,
        releases: PendingReleases,
    ) -> None:
        super().__init__(context)
        self._store = context.storage.store
        self._copies = self._state.copies
        self._offloaded = self._state.offloaded
        self._liveness = peers.liveness
        self._links = peers.links
        self._members = peers.members
        self._servers = peers.servers
        self._survey = survey
        self._fetcher = fetcher
        self._sender = sender
        self._releases = releases
        self._counting_local = asyncio.Lock()
        """Is held while local copies are looked up and recorded, and while they are deleted."""
        self.silent = set[NodeId]()
        """The nodes that did not answer when they were asked for their copies of revoked computers' blocks.

        `InheritanceSearch` clears this set before each round.
        """

    async def take(self, part: ClaimPart) -> bool:
        """Store a revoked computer's claim part and track its copies; return False if it is tracked already."""
        if is_new := bool(await self._on_disk(self._copies.unknown, [part.digest])):
            # The claim is stored first, so that garbage collection cannot delete its blocks while they are counted.
            await self._store.claim(part)
            await self.count(part)
        return is_new

    async def count(self, part: ClaimPart) -> None:
        """Start tracking the replication of the still needed blocks in a revoked computer's block list (claim part).

        The part must be stored locally. Other nodes are asked for copies that are not recorded yet.
        """
        async with self._storage.offloading, self._counting_local:
            released = await self._storage.segments.released_in(part.digest)
            known = {*released, *await self._on_disk(self._copies.counted_claims, part.digest)}
            if new := [item for item in part.items if item.claim not in known]:
                missing = set(await self._store.missing(part.ids))
                elsewhere = {item.claim for item in new if not missing.isdisjoint(item.ids)}
                await self._on_disk(self._offloaded.expect, part, elsewhere, self._liveness.holders(), known)
        short = await self._on_disk(self._copies.under_replicated_claims, part.digest)
        if new or short:
            await self.recount(part)

    async def recount(self, part: ClaimPart) -> set[ClaimId]:
        """Ask other nodes for releases and copies of a claim part; return the claims that may be fully recoverable.

        Some blocks may be on offline nodes: repair then does what it can now, and the rest when they return. A block in
        a holder's bin counts as gone, because deleted files must not reappear.
        """
        released = await self._releases.learn_all(part) | {*await self._storage.segments.released_in(part.digest)}
        await self._on_disk(self._state.claims.end, sorted(released))
        claims = {item.claim for item in part.items} - released
        here = set(part.ids) - set(await self._store.missing(part.ids))
        with self._copies.asking() as asking:
            asked = defaultdict(set, await self._survey.find(part, claims, self.silent))
            present = self._liveness.present()
            offered = {index for index, nodes in asked.items() if nodes}
            counted = await self._on_disk(self._copies.held, part.digest)
            for node, bits in counted.items():
                for index in indexes_of(bits) if node in present else ():
                    asked[index].add(node)
            found = await self._survey.prove(part.ids, asked, here=here)
            self.silent |= found.silent
            answers: dict[NodeId, HeldBlocks] = {}
            for node in sorted(set[NodeId]().union(*asked.values())):
                proven = [index for index in sorted(asked) if node in found.holders[index]]
                if proven and node not in counted:
                    try:
                        await self._sender.share_part(part, node, proven)
                    except CapsaError as error:
                        log_suppressed(error, reason="Copies on a node without the claim part are not counted.")
                        proven = []
                answers[node] = HeldBlocks(bits_of(found.lacking[node]), bits_of(proven), asking)
            await self._survey.record(part.digest, answers)
        await self.record_local_share(part)
        gone = {index for index, block in enumerate(part.ids) if not found.holders[index] and block not in here}
        if not set(self._links.within_reach()).issuperset(self._members.others()):
            gone &= offered
        return claims - {part.blocks[index][2].claim for index in gone}

    async def confirm_part_at(self, node: NodeId, digest: bytes) -> None:
        """Make sure that a node which counts as holding a revoked computer's blocks also has the claim (pin) on them.

        The claim part `digest` is sent to the node, whose copies stop counting if it refuses. This is needed because
        capsa 0.3.0 also counted nodes that kept the blocks under another claim alone.
        """
        part, held = await self._storage.readable_part(digest), await self._on_disk(self._copies.held, digest)
        if part is not None and self._members.is_inherited(part) and node in held:
            try:
                await self._sender.share_part(part, node, indexes_of(held[node]))
            except IntegrityError, NotFoundError:
                await self._survey.record(digest, {node: HeldBlocks(held[node], 0)})

    async def can_add_copy(self, part: ClaimPart, takers: Set[NodeId]) -> bool:
        """Whether a revoked computer's under-replicated blocks in `part` could get another copy anywhere.

        The candidates are this disk and `takers`, the nodes that accept blocks. Only then is it worth the cost to ask
        all nodes for their copies (`recount`).
        """
        short = set(await self._on_disk(self._copies.under_replicated_claims, part.digest))
        lacking = bits_of(index for index, (_, _, item) in enumerate(part.blocks) if item.claim in short)
        held = await self._on_disk(self._copies.held, part.digest)
        return any(lacking & ~held.get(node, 0) for node in takers) or bool(await self._fitting(part, short))

    async def fetch_local_copies(self, part: ClaimPart, claims: Set[ClaimId]) -> int:
        """Add a copy of a revoked computer's under-replicated data by downloading it, as far as disk space allows.

        Returns the total size of the blocks that were requested.
        """
        chosen = await self._fitting(part, claims)
        ids = [block for item in chosen for block in item.ids]
        missing = set(await self._store.missing(ids))
        sizes = {block: size for block, size in part.sizes.items() if block in missing}
        small = dict.fromkeys(block for block, size in sizes.items() if size <= self._config.page_size)
        # Small blocks are gathered in batches, which need only one message and one disk sync each.
        await self._fetcher.gather(list(small))
        blocks = [(block, item.claim) for item in chosen for block in item.ids if block in sizes and block not in small]
        skipping = (NoSpaceError, NotFoundError, UnreachableError)
        await self._fetcher.fetch_into(self._store, blocks, at_once=_FETCHED_AT_ONCE, skipping=skipping)
        # Snapshots claim the same blocks, including snapshots that this node has made in the meantime.
        for digest in (part.digest, *await self._storage.segments.parts_sharing(part.digest, ids)) if ids else ():
            await self.record_local_copies(digest)
        return sum(sizes.values())

    async def _fitting(self, part: ClaimPart, claims: Set[ClaimId]) -> list[ClaimItem]:
        """Select as many of the given claims that need a local copy as fit in the spare disk space."""
        if not (due := claims & await self._wanted_here(part.digest)):
            return []
        missing, spare, chosen = set(await self._store.missing(part.ids)), await self._store.room_to_spare(), []
        for item in (item for item in part.items if item.claim in due):
            size = sum(part.sizes[block] for block in missing.intersection(item.ids))
            if size <= spare:
                chosen.append(item)
                spare -= size
                missing.difference_update(item.ids)
        return chosen

    async def _wanted_here(self, digest: bytes) -> set[ClaimId]:
        adopted = await self._on_disk(self._offloaded.adopted, digest)
        return adopted.intersection(await self._on_disk(self._copies.under_replicated_claims, digest))

    async def record_local_copies(self, digest: bytes) -> None:
        """Start counting this disk as a copy of a revoked computer's under-replicated data, once it is downloaded.

        This applies to each claim in the claim part `digest` whose blocks are now all stored locally.
        """
        if (wanted := await self._wanted_here(digest)) and (part := await self._storage.readable_part(digest)):
            async with self._storage.offloading, self._counting_local:
                missing = set(await self._store.missing(part.ids))
                whole = [item.claim for item in part.items if item.claim in wanted and missing.isdisjoint(item.ids)]
                await self._on_disk(self._offloaded.remove, digest, whole, self._liveness.holders())

    # --- this node's share in a cluster

    def is_shared(self, part: ClaimPart) -> bool:
        """Whether a claim part is inherited, and a cluster shares its blocks. Every computer needs the catalog."""
        return self._members.is_inherited(part) and not part.is_of_pages and bool(self._servers.clustered())

    async def record_local_share(self, part: ClaimPart) -> None:
        """Count those blocks of a revoked computer's claim part as local copies that this node stores now."""
        async with self._counting_local:
            await self._record_share(part)

    async def _record_share(self, part: ClaimPart, without: Set[BlockId] = frozenset()) -> None:
        share = 0
        if self.is_shared(part):
            absent = {*without, *await self._store.missing(list(part.sizes))}
            share = bits_of(index for index, block in enumerate(part.ids) if block not in absent)
        if share != await self._on_disk(self._copies.local_share, part.digest):
            await self._on_disk(self._copies.set_local_share, part.digest, share, self._liveness.holders())

    async def find_in_share(self, blocks: Sequence[BlockId]) -> set[BlockId]:
        """Return the given blocks that count as this node's share of a revoked computer's data."""
        found = set[BlockId]()
        for digest in await self._find_parts(blocks):
            share = await self._on_disk(self._copies.local_share, digest)
            if share and (part := await self._storage.readable_part(digest)):
                found.update(part.ids[index] for index in indexes_of(share))
        return found.intersection(blocks)

    @asynccontextmanager
    async def deleting(self, blocks: Set[BlockId]) -> AsyncIterator[None]:
        """Stop counting the local copies of any inherited blocks among `blocks`, which the caller then deletes.

        The records change first, so that a crash cannot leave a deleted copy counted.
        """
        async with self._counting_local:
            loaded = [await self._storage.readable_part(digest) for digest in await self._find_parts(sorted(blocks))]
            parts = [part for part in loaded if part is not None and self._members.is_inherited(part)]
            for part in parts:
                await self._record_share(part, without=blocks)
                await self._adopt_again(part, blocks)
            yield
            # The store spares the blocks that a put or a retention protects.
            for part in parts:
                await self._record_share(part)

    async def _adopt_again(self, part: ClaimPart, blocks: Set[BlockId]) -> None:
        """Mark the claims that are stored here as a whole, but are about to lose some of `blocks`, as adopted."""
        claims = {item.claim for item in part.items if not blocks.isdisjoint(item.ids)}
        claims -= await self._on_disk(self._offloaded.of_part, part.digest)
        claims -= await self._on_disk(self._offloaded.waiting, part.digest)
        if claims:
            await self._on_disk(self._offloaded.adopt, part.digest, claims, self._liveness.holders())

    async def _find_parts(self, blocks: Sequence[BlockId]) -> list[bytes]:
        """Return the digests of the owner's claim parts that list any of the blocks; none if nothing is inherited."""
        if not (blocks and self._members.revoked_devices()):
            return []
        return await self._storage.segments.parts_keeping(self._config.owner, blocks)
