"""Upload blocks to other nodes: directly to each or, on a slow uplink, once to a chain of nodes that forward them.

An upload proves nothing: a copy counts only once its holder has signed a receipt (`capsa.node.copies.copy_sender`).

Nodes that forward to each other must not deadlock. Therefore, forwarding requests for this node's blocks use at most
half of a session's capacity. Other nodes' blocks use the other half, and are not forwarded if that half is full.
"""

from __future__ import annotations

import asyncio
import logging
import math
from collections import defaultdict
from collections.abc import Container, Mapping, Sequence, Set
from contextlib import AbstractAsyncContextManager
from typing import Final

from capsa.core.batches import BlockBatch, pack
from capsa.core.copies.uplink import Uplink
from capsa.core.ids import BlockId, Buffer, ClaimId, NodeId
from capsa.core.messages import PAYLOAD_SIZE_MAX, ROUTE_MAX, PassOn, Put
from capsa.core.peers.disk_states import find_passed_over
from capsa.errors import CapsaError, DeadlineError, DiskError, NoSpaceError, RefusedError
from capsa.net.rpc import HANDLERS_MAX, REQUEST_BYTES_MAX, RequestLimiter
from capsa.net.session import Session
from capsa.node.blocks.pause import Pause
from capsa.node.blocks.placement import Placement
from capsa.node.blocks.transfers import TransferTotals
from capsa.node.context import Component, NodeContext
from capsa.node.peer_stack import PeerStack
from capsa.runtime import TaskGroup

BACKOFF_TIMEOUTS: Final = 2
"""How long no new blocks are sent to a node that timed out, as a multiple of the transfer timeout."""
HOP_TIMEOUTS: Final = 2
"""The time allowed for each hop of a forwarding chain, as a multiple of the transfer timeout."""
FORWARDED_BATCHES_MAX: Final = HANDLERS_MAX // 4
FORWARDED_SIZE_MAX: Final = (REQUEST_BYTES_MAX - PAYLOAD_SIZE_MAX) // 2
"""The maximum total bytes of the batches that one peer is asked to forward at a time.

`FORWARDED_BATCHES_MAX` limits their number. Both limits apply separately to own and to forwarded blocks, and
leave capacity in the session for other requests.
"""
_MEASURING_BATCHES_MAX: Final = 2
_MEASURING_SIZE_MAX: Final = PAYLOAD_SIZE_MAX * 3 // 4
"""The maximum bytes in flight while the uplink's speed is still being measured.

`_MEASURING_BATCHES_MAX` limits the number of batches. Each is uploaded once per copy, which wastes a slow uplink.
"""
_MEASURING_TIMEOUTS: Final = 4
"""How long a batch waits for the uplink's speed to be measured, as a multiple of the transfer timeout."""
_REFUSED_SECONDS: Final = 600.0
_EVERYTHING: Final = b""
_log = logging.getLogger(__name__)


class BackoffList:
    """A backoff list of nodes to skip temporarily, either for all blocks or for one owner or claim part.

    Each background job has its own list, because each has its own retry interval.
    """

    def __init__(self, seconds: float = math.inf) -> None:
        self._seconds = seconds
        self._until: dict[bytes, dict[NodeId, float]] = {}

    def add(self, node: NodeId, scope: bytes = _EVERYTHING, *, times: int = 1) -> None:
        """Skip a node for the backoff period multiplied by `times`. `scope` is an owner id or a claim part's digest."""
        self._until.setdefault(scope, {})[node] = asyncio.get_running_loop().time() + times * self._seconds

    def nodes(self, scope: bytes | None = None) -> set[NodeId]:
        """Return the nodes that are currently skipped for certain blocks, or for any blocks if `scope` is None.

        `scope` identifies the blocks by their owner's id or their claim part's digest.
        """
        now, scopes = asyncio.get_running_loop().time(), self._until if scope is None else (scope, _EVERYTHING)
        return {node for one in scopes for node, until in self._until.get(one, {}).items() if until > now}

    def discard(self, node: NodeId) -> None:
        """Let a skipped node be tried again at once, for all blocks."""
        for nodes in self._until.values():
            nodes.pop(node, None)

    def forget(self, scope: bytes) -> None:
        """Let the nodes that are skipped for certain blocks be tried again.

        `scope` identifies those blocks by their owner's id or their claim part's digest.
        """
        self._until.pop(scope, None)

    def clear(self, *, but: Container[bytes] = ()) -> None:
        """Let all skipped nodes be tried again, except for the owner ids or claim part digests listed in `but`."""
        self._until = {scope: nodes for scope, nodes in self._until.items() if scope in but}


class BlockSender(Component):
    """Uploads blocks to other nodes, and backs off from nodes that time out or refuse them."""

    def __init__(
        self, context: NodeContext, peers: PeerStack, placement: Placement, transfers: TransferTotals, pause: Pause
    ) -> None:
        super().__init__(context)
        self.uplink = Uplink(period_size=self._config.uplink_period)
        self._links = peers.links
        self._disks = peers.disks
        self._pause = pause
        self._reputations = peers.reputations
        self._placement = placement
        self._transfers = transfers
        self._now = asyncio.get_running_loop().time
        self._measuring = RequestLimiter(_MEASURING_BATCHES_MAX, _MEASURING_SIZE_MAX)
        self._silent = BackoffList(BACKOFF_TIMEOUTS * self._timing.transfer)
        self._forwarding_timed_out = BackoffList(BACKOFF_TIMEOUTS * self._timing.transfer)
        """Nodes to which forwarding timed out, and is suspended. The cause may also be a slow local uplink."""
        self._refused = BackoffList(_REFUSED_SECONDS)
        self._without_room = BackoffList(_REFUSED_SECONDS)
        """Nodes that recently refused this owner's blocks for lack of quota or space, but do not advertise being full.

        They still sign receipts for blocks that they already have.
        """
        self._without_page_room = BackoffList(_REFUSED_SECONDS)
        """Nodes that recently refused even catalog pages, because even their allowance for those is used up."""
        self._own_forwarding: defaultdict[NodeId, RequestLimiter] = defaultdict(_forwarding_limiter)
        self._others_forwarding: defaultdict[NodeId, RequestLimiter] = defaultdict(_forwarding_limiter)

    @property
    def is_paused(self) -> bool:
        """Whether the owner has paused uploads manually."""
        return self._pause.seconds_left() > 0

    @property
    def is_background_paused(self) -> bool:
        """Whether background uploads are paused, either manually or automatically."""
        return self._pause.is_on

    def willing(self, *, is_for_write: bool = False) -> set[NodeId]:
        """Return the reachable, trusted nodes that have not recently timed out or refused blocks; none while paused.

        Silent servers, and nodes with a hung disk, are left out while others take blocks. `is_for_write` says that a
        write is waiting, for which slow disks are left out too.
        """
        if self.is_paused:
            return set()
        nodes = self._links.reachable() - self._reputations.distrusted - self._silent.nodes() - self._refused.nodes()
        if not self._disks.states:
            return nodes
        takers = (nodes & self._placement.takers()) - self.refusing()
        return nodes - find_passed_over(self._disks.states, takers, is_for_write=is_for_write)

    def waiting_for(self, node: NodeId, *, is_for_write: bool) -> AbstractAsyncContextManager[None]:
        """Return a context for requests to a node, which raises `PassedOverError` once the node is passed over."""
        return self._disks.waiting_for(node, unless=lambda: node not in self.willing(is_for_write=is_for_write))

    def refusing(self, *, pages: bool = False) -> set[NodeId]:
        """Return the nodes that recently refused blocks for lack of space, although they do not advertise being full.

        If `pages` is true, return the nodes that refused catalog pages instead.
        """
        if pages:
            return self._without_page_room.nodes()
        for node in self._placement.full():
            self._without_room.discard(node)
        return self._without_room.nodes()

    def takers(self, *, pages: bool = False) -> set[NodeId]:
        """Return the nodes that currently accept new blocks from this node.

        If `pages` is true, return the nodes that accept catalog pages, which include full nodes.
        """
        able = self._placement.takers() | (self._placement.full() if pages else set())
        return (able & self.willing()) - self.refusing(pages=pages)

    def clear_refusals(self, node: NodeId) -> None:
        """Forget that a node refused blocks, because it has reconnected or may have freed space."""
        for refusals in (self._refused, self._without_room, self._without_page_room):
            refusals.discard(node)

    def clear_timeouts(self, node: NodeId) -> None:
        """Forget that a node timed out, because its disk responds again."""
        self._silent.discard(node)
        self._forwarding_timed_out.discard(node)

    def record_failure(self, node: NodeId, error: CapsaError, *, pages: bool = False) -> None:
        """Record a failed upload, and back off from the node if it timed out, refused the blocks or lacks space.

        `pages` says that the blocks were catalog pages, whose refusals are also tracked separately.
        """
        _log.debug("blocks did not reach node %s: %s", node.hex()[:8], error.message)
        if pages and isinstance(error, NoSpaceError | DiskError) and node not in self.refusing(pages=True):
            self._without_page_room.add(node)
        if isinstance(error, DeadlineError):
            self._silent.add(node)
            self._disks.suspect(node)
        elif isinstance(error, RefusedError):
            self._refused.add(node)
        elif isinstance(error, NoSpaceError) and node not in self.refusing():
            self._without_room.add(node)

    async def send(self, session: Session, claim: ClaimId, batch: BlockBatch) -> None:
        """Upload a batch of blocks to a peer, which keeps them temporarily until their signed claim (pin) arrives."""
        ids, sizes, payload = pack(batch)
        with self._transfers.copying(session.peer.node, batch):
            await session.call(Put(claim, ids, sizes), payload, timeout=self._timing.transfer, while_moving=True)

    async def spread(self, claim: ClaimId, copies: int, blocks: BlockBatch, among: Set[NodeId] | None = None) -> None:
        """Try to upload each block to its `copies` preferred holders, ahead of the signed claim that will keep it.

        `among` restricts the nodes that are used.

        `Replicator.replicate` later sends blocks that failed, or that waited too long while the uplink was measured.
        """
        if copies > 1 and not self.uplink.is_known(self._now()):
            size = min(_size(blocks), _MEASURING_SIZE_MAX)
            try:
                async with asyncio.timeout(_MEASURING_TIMEOUTS * self._timing.transfer):
                    await self._measuring.enter(size)
            except TimeoutError:
                return
            try:
                if not self.uplink.is_known(self._now()):
                    await self._spread(claim, copies, blocks, among)
                    return
            finally:
                self._measuring.leave(size)
        await self._spread(claim, copies, blocks, among)

    async def _spread(self, claim: ClaimId, copies: int, blocks: BlockBatch, among: Set[NodeId] | None) -> None:
        willing = self.willing(is_for_write=True) - self.refusing()
        if among is not None:
            willing &= among
        preferences = self._placement.preferring(self._config.node)
        routes: defaultdict[tuple[NodeId, ...], list[tuple[BlockId, Buffer]]] = defaultdict(list)
        for block, data in blocks:
            routes[tuple([node for node in preferences(block) if node in willing][:copies])].append((block, data))
        if copies < 2:
            await self._send_to_each(claim, routes)
            return
        period, came = self.uplink.begin(self._now()), 0
        try:
            came = await (self._send_to_chains if period.passes_on else self._send_to_each)(claim, routes)
        finally:
            self.uplink.end(period, self._now(), came // copies)

    async def pass_on(self, claim: ClaimId, batch: BlockBatch, route: Sequence[NodeId]) -> list[NodeId]:
        """Forward another node's blocks along a chain of nodes, and return the nodes that stored them.

        The originating node waits for the result, and sends the missing copies itself.
        """
        willing = self.willing(is_for_write=True) - self._forwarding_timed_out.nodes()
        route = [node for node in route if node in willing]
        if not route or not (room := self._others_forwarding[route[0]]).enter_at_once(size := _size(batch)):
            return []
        node, *rest = route
        try:
            return await self._request_forwarding(node, claim, batch, rest, timeout=self._forwarding_timeout(route))
        except CapsaError as error:
            if isinstance(error, DeadlineError):
                self._forwarding_timed_out.add(node)
            _log.debug("blocks were not passed on to node %s: %s", node.hex()[:8], error.message)
            return []
        finally:
            room.leave(size)

    async def _request_forwarding(
        self,
        node: NodeId,
        claim: ClaimId,
        batch: BlockBatch,
        rest: Sequence[NodeId],
        *,
        timeout: float,
        while_moving: bool = False,
    ) -> list[NodeId]:
        """Send blocks to a node that keeps them and passes them on; return the nodes that it says have them."""
        ids, sizes, payload = pack(batch)
        async with self.waiting_for(node, is_for_write=True):
            session = await self._links.session(node)
            reply = await session.call(
                PassOn(claim, ids, sizes, tuple(rest)), payload, timeout=timeout, while_moving=while_moving
            )
        return [node, *(other for other in rest if other in reply.body.nodes)]

    async def _send_to_each(self, claim: ClaimId, routes: Mapping[tuple[NodeId, ...], BlockBatch]) -> int:
        """Upload each batch of blocks directly to every node in its key; return the bytes delivered over all copies."""
        batches: defaultdict[NodeId, list[tuple[BlockId, Buffer]]] = defaultdict(list)
        for route, batch in routes.items():
            for node in route:
                batches[node] += batch
        async with TaskGroup() as group:
            sent = [group.create_task(self._send_quietly(node, claim, batch)) for node, batch in batches.items()]
        return sum(task.result() for task in sent)

    async def _send_to_chains(self, claim: ClaimId, routes: Mapping[tuple[NodeId, ...], BlockBatch]) -> int:
        """Upload each batch of blocks only once, to a chain of nodes that each store it and forward it to the next.

        The keys of `routes` are the chains. Returns the bytes delivered, counting all copies.
        """
        async with TaskGroup() as group:
            sent = [group.create_task(self._send_down_chain(claim, batch, route)) for route, batch in routes.items()]
        return sum(task.result() for task in sent)

    async def _send_down_chain(self, claim: ClaimId, batch: BlockBatch, route: Sequence[NodeId]) -> int:
        """Send a batch down a forwarding chain, restarting at each node that was missed; return the bytes delivered."""
        came, size, left = 0, _size(batch), list(route)
        while left:
            node, *left = left
            room = self._own_forwarding[node]
            await room.enter(size)
            try:
                reached = await self._hand_over(node, claim, batch, left)
            finally:
                room.leave(size)
            came += size * len(reached)
            left = [other for other in left if other not in reached]
        return came

    async def _hand_over(self, node: NodeId, claim: ClaimId, batch: BlockBatch, rest: Sequence[NodeId]) -> list[NodeId]:
        """Ask `node` to store this node's blocks and forward them to `rest`; return the nodes that stored them."""
        # Check again, because nodes may have failed while this batch waited for a slot.
        willing = self.willing(is_for_write=True) - self.refusing()
        if node not in willing:
            return []
        rest = [other for other in rest if other in willing][:ROUTE_MAX]
        patience = self._timing.transfer + self._forwarding_timeout(rest)
        try:
            with self._transfers.copying(node, batch):
                reached = await self._request_forwarding(node, claim, batch, rest, timeout=patience, while_moving=True)
        except CapsaError as error:
            self.record_failure(node, error)
            return []
        for other in reached[1:]:
            self._transfers.copied(other, batch)
        return reached

    async def _send_quietly(self, node: NodeId, claim: ClaimId, batch: BlockBatch) -> int:
        try:
            async with self.waiting_for(node, is_for_write=True):
                await self.send(await self._links.session(node), claim, batch)
        except CapsaError as error:
            self.record_failure(node, error)
            return 0
        return _size(batch)

    def _forwarding_timeout(self, route: Sequence[NodeId]) -> float:
        """Return the timeout for forwarding a batch through all nodes of a route."""
        return HOP_TIMEOUTS * self._timing.transfer * len(route)


def _forwarding_limiter() -> RequestLimiter:
    return RequestLimiter(FORWARDED_BATCHES_MAX, FORWARDED_SIZE_MAX)


def _size(batch: BlockBatch) -> int:
    return sum(len(data) for _, data in batch)
