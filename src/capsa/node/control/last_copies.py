"""Find the blocks whose last copies are on nodes that are about to be removed.

Such blocks are counted for other owners, and downloaded for this node's owner. They are found through the nodes' claim
parts, so this needs no keys, and covers snapshots and catalogs too.
"""

from __future__ import annotations

import asyncio
from collections import defaultdict
from collections.abc import AsyncIterator, Container, Mapping, Sequence
from contextlib import suppress
from typing import Final

from capsa.core.claims import ClaimPart
from capsa.core.control.copies import FindLastCopies, LastCopiesFound, OwnerSize, Rescue, Rescued
from capsa.core.ids import BlockId, NodeId, OwnerId
from capsa.core.messages import LIST_MAX, GetPart
from capsa.errors import CapsaError, IntegrityError, NotFoundError, UnreachableError
from capsa.net.rpc import Answer
from capsa.net.session import Handlers, Session
from capsa.node.context import Component, NodeContext
from capsa.node.copies.inventories import list_parts
from capsa.node.copies.stack import ReplicationStack
from capsa.node.peer_stack import PeerStack
from capsa.suppression import suppress_and_log

_STEP_SECONDS: Final = 120.0
"""The timeout for each step of rescuing blocks from a node, so that the node cannot delay its own revocation."""
_FETCHED_AT_ONCE: Final = 4


class LastCopyHandlers(Component):
    """Handles the checks for data loss that run before a node is revoked, leaves, or evicts an owner's data."""

    def __init__(self, context: NodeContext, peers: PeerStack, replication: ReplicationStack) -> None:
        super().__init__(context)
        self._store = self._storage.store
        self._members = peers.members
        self._links = peers.links
        self._survey = replication.survey
        self._fetcher = replication.fetcher
        self._offloader = replication.offloader
        self.handlers: Handlers = {FindLastCopies: self._count, Rescue: self._rescue}

    async def _count(self, session: Session, message: FindLastCopies, payload: memoryview) -> Answer:
        roster, found, counted = self._members.roster, defaultdict[OwnerId, dict[BlockId, int]](dict), 0
        owners = set(message.owners or roster.members) - {self._config.owner}
        with suppress(TimeoutError):
            async with asyncio.timeout(self._timing.ask):
                for node in map(NodeId, message.nodes):
                    with suppress_and_log(
                        CapsaError, reason="A computer that is gone cannot list the copies that it holds."
                    ):
                        async for part in self._parts_at(node):
                            if part.owner in owners and (last := await self._find_last(part, node, message.nodes)):
                                found[part.owner] |= last
                        counted += 1
        lines = [OwnerSize(owner, sum(last.values()), roster.name_of(owner)) for owner, last in found.items()]
        return LastCopiesFound(tuple(lines[:LIST_MAX]), whole=counted == len(message.nodes)), ()

    async def _rescue(self, session: Session, message: Rescue, payload: memoryview) -> Answer:
        source, after, last = NodeId(message.source), message.after, dict[BlockId, int]()
        with suppress(TimeoutError):
            async with asyncio.timeout(_STEP_SECONDS):
                async for part in self._parts_at(source, self._config.owner, after):
                    if part.owner == self._config.owner:
                        last = await self._find_last(part, source, message.nodes)
                        # A departing computer may have the only copy of a claim whose blocks other claims keep.
                        if part.home != self._config.node and (last or part.home in message.nodes):
                            await self._store.claim(part)
                        if last:
                            await self._fetch(part, last)
                        after = part.digest
                        if last:
                            break
                else:
                    return Rescued(0, more=False), ()
        size = sum(last.values()) - sum(last[block] for block in await self._store.missing(list(last)))
        return Rescued(size, more=bool(size) or after != message.after, after=after), ()

    async def _parts_at(self, node: NodeId, owner: bytes = b"", after: bytes = b"") -> AsyncIterator[ClaimPart]:
        """Yield the readable signed block lists (claim parts) on a node, which tell what data it may hold.

        A remote node lists them in the order of their digests, from the cursor `after`. It lists only those of `owner`.
        For the local node, both filters are ignored.
        """
        if node == self._config.node:
            for digest in await self._store.parts():
                if part := await self._storage.readable_part(digest):
                    yield part
            return
        if node not in self._links.within_reach():
            raise UnreachableError("A computer that is to go does not answer.")
        session, known = await self._links.session(node), set(await self._store.parts())
        async for digest in list_parts(session, owner, timeout=self._timing.ask, after=after):
            if digest in known and (part := await self._storage.readable_part(digest)):
                yield part
                continue
            with suppress(IntegrityError, NotFoundError):
                reply = await session.call(GetPart(digest), timeout=self._timing.ask)
                if (part := self._storage.parse_part(reply.payload)).digest == digest:
                    yield part

    async def _find_last(self, part: ClaimPart, node: NodeId, going: Container[bytes]) -> dict[BlockId, int]:
        """Return the ids and sizes of a claim part's blocks that `node` has, but no reachable node outside `going`."""
        me, here = self._config.node, set(await self._store.claimed(part.ids))

        async def proven(indexes: Sequence[int], nodes: Sequence[NodeId]) -> set[int]:
            found = await self._survey.prove(part.ids, dict.fromkeys(indexes, nodes), here=here)
            return {index for index in indexes if found.holders[index]}

        doubtful = [index for index, block in enumerate(part.ids) if me in going or block not in here]
        held = await self._survey.claimed_here(part) if node == me else sorted(await proven(doubtful, [node]))
        safe = await proven(held, [other for other in self._links.within_reach() if other not in going])
        return dict(part.blocks[index][:2] for index in held if index not in safe)

    async def _fetch(self, part: ClaimPart, last: Mapping[BlockId, int]) -> None:
        """Download the last copies of blocks, and store them under their claims.

        An affected file that this node had offloaded gets its whole local copy back.
        """
        blocks = [(block, item.claim) for block, _, item in part.blocks if block in last]
        silent = (NotFoundError, UnreachableError)
        await self._fetcher.fetch_into(self._store, blocks, at_once=_FETCHED_AT_ONCE, skipping=silent)
        with suppress(*silent):
            await self._offloader.take_back(part, {claim for _, claim in blocks})
