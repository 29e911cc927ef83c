"""Find the claim parts of computers that the owner revoked: ask each member once after each revocation."""

from __future__ import annotations

import asyncio
import logging
import math
from collections import Counter
from collections.abc import AsyncIterator, Set
from typing import Final

from msgspec import Struct

from capsa.core.claims import ClaimPart
from capsa.core.control.copies import ListStranded, StopCountingCopies, Stranded
from capsa.core.copies.holder_status import HolderStatus
from capsa.core.encoding import encode
from capsa.core.ids import NodeId
from capsa.core.messages import Done
from capsa.errors import CapsaError
from capsa.net.rpc import Answer
from capsa.net.session import Handlers, Session
from capsa.node.blocks.sender import BackoffList
from capsa.node.context import Component, NodeContext
from capsa.node.copies.inheritance import Inheritance
from capsa.node.copies.inventories import fetch_parts
from capsa.node.copies.replicator import Replicator
from capsa.node.peer_stack import PeerStack
from capsa.node.periodic import PeriodicWorker
from capsa.runtime import loop_time

_log = logging.getLogger(__name__)
_PROGRESS: Final = "inherited"
_BEGINNING: Final = "inherited since"
_PROGRESS_SIZE_MAX: Final = 4 * 1024 * 1024
_POLL_SECONDS: Final = 0.25
_MEMBER_SECONDS: Final = 3600.0
"""The timeout for querying one node, because a dishonest node could list claim parts forever."""


class SearchProgress(Struct, frozen=True, array_like=True):
    """The saved state of the search for the claims of the owner's revoked computers."""

    causes: frozenset[bytes] = frozenset()
    """The ids of the revoked computers whose data is sought, and of rejoined nodes. A change restarts the search."""
    unasked: frozenset[bytes] = frozenset()
    """The ids of the nodes that have not been queried yet, possibly including this node."""


class _Beginning(Struct, frozen=True, array_like=True):
    """The Unix time at which the last search for revoked computers' data began, to limit waiting for offline nodes."""

    time: int = 0


def values_of_local_search(node: NodeId, revoked: Set[NodeId]) -> dict[str, bytes]:
    """Return the `state.db` values with which only this node is searched for the data of these revoked computers.

    After a change of networks, no member can have data of the owner's earlier computers.
    """
    causes = frozenset[bytes](revoked - {node})
    return {_PROGRESS: encode(SearchProgress(causes, frozenset([node])))} if causes else {}


class InheritanceSearch(Component):
    """Asks every node which data of the owner's revoked computers it holds, so that this node can maintain that data.

    Offline nodes are queried when they return.
    """

    def __init__(
        self, context: NodeContext, peers: PeerStack, inheritance: Inheritance, replicator: Replicator
    ) -> None:
        super().__init__(context)
        self._copies = self._state.copies
        self._peers = peers
        self._members = peers.members
        self._inheritance = inheritance
        self._replicator = replicator
        failure = "counting the files of revoked computers postponed"
        self._worker = PeriodicWorker(self._look, pause=None, log=_log, failure=failure)
        self._progress = SearchProgress()
        self._beginning = _Beginning()
        self._asking = False
        self._failures = Counter[NodeId]()
        self._failed = BackoffList(self._timing.replicate)
        self._revisited_at = -math.inf
        self.handlers: Handlers = {ListStranded: self._list_stranded, StopCountingCopies: self._disregard}

    @property
    def under_way(self) -> bool:
        """Whether the search for the data of the owner's revoked computers still has online nodes to query."""
        return self._asking or self._is_outdated()

    @property
    def unasked(self) -> list[NodeId]:
        """Return the nodes that were not asked yet, and so may hold revoked computers' data that is unknown here."""
        return [node for node in self._members.others() if node in self._progress.unasked]

    def awaited(self) -> list[NodeId]:
        """Return the nodes that the search for revoked computers' data waits for: not yet queried, and not deemed lost.

        No node counts as lost while no other one answers, so the wait also ends by the clock.
        """
        if abs(self._clock.now() - self._beginning.time) > self._timing.repair_after:
            return []
        statuses = self._peers.liveness.holders()
        return [node for node in self.unasked if statuses.get(node) is not HolderStatus.LOST]

    def awaits_offline_nodes(self) -> bool:
        """Whether a node that has yet to be asked for revoked computers' data is only briefly offline.

        It may have copies, or a newer catalog.
        """
        statuses = self._peers.liveness.holders()
        return any(statuses.get(node) is HolderStatus.OFFLINE for node in self.unasked)

    async def wait(self, seconds: float) -> None:
        """Wait until the online nodes have been asked for revoked computers' data, or until the timeout has passed."""
        give_up = loop_time() + seconds
        while self.under_way and loop_time() < give_up:  # noqa: ASYNC110 - no event signals the end
            await asyncio.sleep(_POLL_SECONDS)

    def wake(self) -> None:
        """Wake the search for revoked computers' data, so that it checks for new revocations and for nodes to query."""
        self._worker.wake()

    async def open(self) -> None:
        """Load the saved progress of the search for the data of the owner's revoked computers."""
        self._progress = (
            await self._load_value(_PROGRESS, SearchProgress, size_max=_PROGRESS_SIZE_MAX) or SearchProgress()
        )
        self._beginning = await self._load_value(_BEGINNING, _Beginning, size_max=_PROGRESS_SIZE_MAX) or _Beginning()
        # The search counts as running until it is known which of the remaining nodes are online.
        self._asking = bool(self._progress.unasked)

    async def run(self) -> None:
        """Search other nodes for the data of the owner's revoked computers, in the background, until cancelled."""
        await self._worker.run(at_once=True)

    def _causes(self) -> frozenset[NodeId]:
        """Return the nodes that trigger a search for revoked computers' data: those computers, and nodes that rejoined.

        An earlier search may have missed the nodes that rejoined.
        """
        if not (revoked := self._members.revoked_devices()):
            return revoked
        return revoked.union(filter(self._members.roster.has_rejoined, self._members.others()))

    def _is_outdated(self) -> bool:
        """Whether the search for revoked computers' data must start over, because the membership has changed.

        That is so if a node was revoked or rejoined, or left before it was queried. A node that leaves hands its data
        to other nodes, which may have been queried already.
        """
        causes, nodes = self._causes(), {self._config.node, *self._members.others()}
        return bool(causes) and (causes != self._progress.causes or not self._progress.unasked <= nodes)

    async def _look(self) -> None:
        try:
            if self._members.revoked_devices():
                await self._search()
        finally:
            self._asking = False

    async def _search(self) -> None:
        # The short pause is set first, so that a search that fails is soon retried.
        self._worker.pause = self._timing.replicate
        await self._peers.gossiper.catch_up()
        if self._is_outdated():
            # A newly recovered computer may not know all members yet.
            await self._peers.gossiper.ask_all()
            nodes = frozenset((self._config.node, *self._members.others()))
            self._progress = SearchProgress(self._causes(), nodes)
            self._beginning = _Beginning(int(self._clock.now()))
        there = (self._config.node, *self._peers.links.within_reach())
        due = [node for node in there if node in self._progress.unasked and node not in self._failed.nodes()]
        self._asking = bool(due)
        if due:
            await self._ask_each(due)
        if due or loop_time() - self._revisited_at >= self._timing.confirm:
            await self._revisit()
        if self._progress.unasked.isdisjoint(there):
            self._worker.pause = self._timing.confirm

    async def _ask_each(self, nodes: list[NodeId]) -> None:
        """Collect the revoked computers' claim parts from each node. Failing nodes are retried with growing delays."""
        earlier = await self._on_disk(self._copies.known_parts)
        seen = set(earlier)
        self._inheritance.silent.clear()
        for node in nodes:
            try:
                async with asyncio.timeout(_MEMBER_SECONDS):
                    await self._ask(node, seen)
            except (CapsaError, TimeoutError) as error:
                _log.debug("node %s could not be asked for its claims: %r", node.hex()[:8], error)
                self._postpone(node)
                continue
            # The claim parts that were already known are counted again. That node may have copies of them too, or a
            # catalog that needs claims which were disregarded.
            while earlier:
                if part := await self._inherited(earlier.pop()):
                    await self._inheritance.count(part)
            if node in self._inheritance.silent:
                # The node has listed its claims, but has not said which blocks it has.
                self._postpone(node)
                continue
            self._progress = SearchProgress(self._progress.causes, self._progress.unasked - {node})
            await self._save_value(_BEGINNING, self._beginning)
            await self._save_value(_PROGRESS, self._progress)

    def _postpone(self, node: NodeId) -> None:
        self._failures[node] += 1
        self._failed.add(node, times=self._failures[node] ** 2)

    async def _ask(self, node: NodeId, seen: set[bytes]) -> None:
        parts: AsyncIterator[ClaimPart]
        if node == self._config.node:
            here = [digest for digest in await self._storage.store.parts(self._config.owner) if digest not in seen]
            parts = (part for digest in here if (part := await self._storage.readable_part(digest)) is not None)
        else:
            session = await self._peers.links.session(node)
            parts = fetch_parts(
                session, self._config.network, self._config.owner, without=seen, timeout=self._timing.ask
            )
        async for part in parts:
            if self._members.is_inherited(part):
                await self._inheritance.take(part)
            seen.add(part.digest)

    async def _revisit(self) -> None:
        """Retry making the missing copies of revoked computers' data, since new copies or free space may have appeared.

        This node's snapshots of files without a local copy are retried too, because one of the owner's computers may
        have downloaded those files in the meantime.
        """
        self._revisited_at, due = loop_time(), []
        for digest in await self._on_disk(self._copies.under_replicated_parts):
            adopted = await self._on_disk(self._state.offloaded.adopted, digest)
            if adopted or await self._inherited(digest):
                due.append(digest)
        self._replicator.revisit(due)

    async def _inherited(self, digest: bytes) -> ClaimPart | None:
        part = await self._storage.readable_part(digest)
        return part if part is not None and self._members.is_inherited(part) else None

    # --- for commands

    async def _list_stranded(self, session: Session, message: ListStranded, payload: memoryview) -> Answer:
        digest = message.after
        while not self.under_way and not self.awaits_offline_nodes():
            digest, claims = await self._on_disk(self._copies.without_copies, digest)
            if not digest or await self._inherited(digest):
                return Stranded(digest, tuple(claims)), ()
        return Stranded(), ()

    async def _disregard(self, session: Session, message: StopCountingCopies, payload: memoryview) -> Answer:
        await self._on_disk(self._copies.end, message.claims)
        return Done(), ()
