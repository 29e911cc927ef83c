"""Tell whether the finished writes of the owner's computers have their copies, while further writes are running.

No poll of the holders (`capsa.node.copies.census`) is ever up to date in a busy cluster. But the computer that stored
the data has the receipts, and knows which of its writes are still running. So a server asks the writers themselves.
"""

from __future__ import annotations

import asyncio
from collections.abc import Mapping, Set
from contextlib import suppress

from capsa.core.ids import NodeId
from capsa.core.messages import LIST_MAX, CheckOwnCopies, OwnCopiesChecked
from capsa.errors import CapsaError, RefusedError
from capsa.net.rpc import Answer
from capsa.net.session import Session
from capsa.node.context import Component, NodeContext
from capsa.node.copies.audit import Auditor
from capsa.node.copies.damage import KnownDamage
from capsa.node.copies.inheritance_search import InheritanceSearch
from capsa.node.copies.replicator import Replicator
from capsa.node.copies.zones import ZoneWatch
from capsa.node.peer_stack import PeerStack
from capsa.runtime import concurrently
from capsa.suppression import suppress_and_log


class Writers(Component):
    """Asks the owner's other computers about the copies of the data that they have stored, and answers them."""

    def __init__(
        self,
        context: NodeContext,
        peers: PeerStack,
        replicator: Replicator,
        *,
        auditor: Auditor,
        damage: KnownDamage,
        zones: ZoneWatch,
        search: InheritanceSearch,
    ) -> None:
        super().__init__(context)
        self._copies = self._state.copies
        self._peers = peers
        self._replicator = replicator
        self._auditor = auditor
        self._damage = damage
        self._zones = zones
        self._search = search

    # --- this computer

    async def find_lacking_parts(self) -> list[tuple[int, ...]]:
        """Return `under_replicated_lines` for this computer's claims, without those of running writes."""
        rule = self._storage.own_rule
        # The running writes are looked up in the disk thread, so that none begins unseen while the query is queued.
        return await self._on_disk(lambda: self._copies.under_replicated_lines(rule, self._replicator.writing.copy()))

    async def count_lacking_claims(self) -> int:
        """Return how many of this computer's claims lack copies. A server leaves out its running writes."""
        rule = self._storage.own_rule
        writing = self._replicator.writing if self._config.is_server else set()
        return await self._on_disk(lambda: self._copies.under_replicated_count(rule, writing.copy()))

    async def answer(self, session: Session, message: CheckOwnCopies, payload: memoryview) -> Answer:
        """Tell another computer of the owner whether all finished writes of this computer have their copies."""
        if self._peers.members.roster.owner_of(session.peer.node) != self._config.owner:
            raise RefusedError("Only the computers of this node's owner may ask about its copies.")
        return OwnCopiesChecked(await self._is_complete(), tuple(sorted(self._replicator.writing)[:LIST_MAX])), ()

    async def _is_complete(self) -> bool:
        is_counted = await self._auditor.catch_up() and await self._on_disk(self._copies.are_counted)
        if not is_counted or self._search.under_way or not await self._zones.catch_up() or self._zones.parts:
            return False
        if not await self._damage.has_local_copies() or await self._damage.summarize():
            return False
        if await self._on_disk(self._copies.has_blocks_only_offline, self._peers.liveness.holders()):
            return False
        return not await self.find_lacking_parts()

    # --- the other computers

    async def collect_confirmations(self) -> Mapping[NodeId, Set[bytes]]:
        """Return the other computers whose finished writes have all copies, with the claim parts of running writes."""
        peers = self._peers
        confirmations: dict[NodeId, Set[bytes]] = {}

        async def ask(node: NodeId) -> None:
            with suppress_and_log(CapsaError, reason="The holders are asked about that computer's data instead."):
                if (reply := await peers.links.ask(node, CheckOwnCopies())).is_complete:
                    confirmations[node] = frozenset(reply.writing)

        online = peers.members.other_computers().intersection(peers.liveness.present()) - peers.disks.states.keys()
        with suppress(TimeoutError):
            async with asyncio.timeout(self._timing.hedge):
                await concurrently(map(ask, sorted(online)))
        return confirmations
