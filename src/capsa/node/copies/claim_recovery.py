"""Rebuild the copy records of this node's claims after its data directory was restored from an older backup.

This concerns claim parts that another instance of the data directory signed. Holders leave repairs to the owner's node
while it is online, and that node repairs only the claims for which it has copy records. `capsa.node.store.refill`
downloads the claim parts and their blocks.
"""

from __future__ import annotations

from collections.abc import AsyncIterator, Sequence, Set
from contextlib import asynccontextmanager, suppress

from capsa.core.claims import ClaimPart
from capsa.core.copies.holder_status import bits_of, indexes_of
from capsa.core.copies.redundancy import Redundancy
from capsa.core.ids import ClaimId, NodeId
from capsa.errors import IntegrityError, NotFoundError
from capsa.node.context import Component, NodeContext
from capsa.node.copies.releases import PendingReleases
from capsa.node.copies.survey import Survey
from capsa.node.peer_stack import PeerStack
from capsa.node.state.copies import HeldBlocks


class ClaimRecovery(Component):
    """Reconstructs the lost `state.db` records of this node's claims: their copies, releases and offloading."""

    def __init__(self, context: NodeContext, peers: PeerStack, survey: Survey, releases: PendingReleases) -> None:
        super().__init__(context)
        self._peers = peers
        self._survey = survey
        self._releases = releases

    @asynccontextmanager
    async def taking(self, part: ClaimPart) -> AsyncIterator[None]:
        """Resume tracking the copies of a claim part (signed block list) lost in a rollback of the data directory.

        The caller stores the claim part within the context. The copy records are created first, because an interrupted
        download of lost data does not revisit a claim part that is already stored.
        """
        if part.home != self._config.node or not self._peers.members.chain.foreign:
            yield
            return
        released = await self._releases.learn_all(part)
        claims = {item.claim for item in part.items} - released
        unknown = await self._on_disk(self._state.copies.unknown, [part.digest])
        if claims and unknown:
            offloaded, statuses = await self._find_offloaded(part, claims), self._peers.liveness.holders()
            await self._on_disk(self._state.copies.expect, part, statuses, released)
            await self._on_disk(self._state.offloaded.add, part.digest, offloaded, statuses)
        yield
        # A command may have released claims that the other nodes did not know of yet.
        await self._on_disk(self._state.claims.end, await self._storage.segments.released_in(part.digest))

    async def uncounted(self) -> set[bytes]:
        """Find this node's still claimed data whose copies are untracked after a rollback of its data directory.

        Returns the digests of the stored claim parts (signed block lists). Reconciliation with other nodes may fetch
        them before this node learns of the rollback.
        """
        if not self._peers.members.chain.foreign:
            return set()
        found, stored = set[bytes](), await self._storage.store.parts(self._config.owner)
        for digest in await self._on_disk(self._state.copies.unknown, stored):
            part = await self._storage.readable_part(digest)
            if part is not None and part.home == self._config.node:
                released = set(await self._storage.segments.released_in(digest))
                if any(item.claim not in released for item in part.items):
                    found.add(digest)
        return found

    async def under_replicated(self) -> set[bytes]:
        """Return the digests of the claim parts whose copies need a recount after a rollback of the data directory.

        They may only seem under-replicated, since the rollback lost their holders' storage receipts.
        """
        if not self._peers.members.chain.foreign:
            return set()
        return set(await self._on_disk(self._state.copies.under_replicated_parts))

    async def count_copies_at(self, node: NodeId, part: ClaimPart) -> None:
        """Ask a holder to prove its unrecorded copies of a recovered claim part, and record them.

        Raises if the request fails. Repair would not find all these copies, because it does not ask full nodes.
        """
        if part.home != self._config.node or not self._peers.members.chain.foreign:
            return
        claims = set(await self._on_disk(self._state.copies.under_replicated_claims, part.digest))
        lacking = bits_of(index for index, (_, _, item) in enumerate(part.blocks) if item.claim in claims)
        counted = (await self._on_disk(self._state.copies.held, part.digest)).get(node, 0)
        if not (indexes := list(indexes_of(lacking & ~counted))):
            return
        blocks = [part.ids[index] for index in indexes]
        here = set(blocks) - set(await self._storage.store.missing(blocks))
        with self._state.copies.asking() as asking:
            held = bits_of(indexes[place] for place in await self._survey.held_by(node, blocks, here))
            await self._survey.record(part.digest, {node: HeldBlocks(held, held, asking)})

    async def review(self) -> None:
        """Ask other nodes for releases of all tracked claims, which a rolled-back data directory may have forgotten."""
        for digest in await self._on_disk(self._state.copies.known_parts):
            # The refill fetches a damaged or missing claim part from other nodes, and asks for its releases then.
            with suppress(IntegrityError, NotFoundError):
                await self._releases.learn_all(await self._storage.load_part(digest))

    async def _find_offloaded(self, part: ClaimPart, claims: Set[ClaimId]) -> dict[ClaimId, Sequence[int]]:
        """Infer which claims had been offloaded, and return the sizes of their locally missing blocks.

        Such blocks have an extra remote copy in place of the local one, and may not fit on this disk. Only nodes that
        answer count, because an offline node may never have had a copy.
        """
        missing = set(await self._storage.store.missing(part.ids))
        having = await self._survey.find(part, claims)
        sizes: dict[ClaimId, list[int]] = {}
        at_home = set[ClaimId]()
        for index, (block, size, item) in enumerate(part.blocks):
            if item.claim in claims and block in missing and size > self._config.page_size:
                sizes.setdefault(item.claim, []).append(size)
                if not Redundancy(item.copies, at_home=False).may_drop(len(having.get(index, ()))):
                    at_home.add(item.claim)
        return {claim: some for claim, some in sizes.items() if claim not in at_home}
