"""Send blocks to other nodes: a copy to each or, if this node's line is slow, one copy that they pass on.

Nothing here is trusted: what a holder has counts once it gave a receipt (`capsa.node.copies.copy_sender`).

Nodes that pass on to each other must not wait in a circle. So no more of our own than half of what a session carries is
passed on by a node at once, and for others' blocks there is the other half, or they are not passed on.
"""

from __future__ import annotations

import asyncio
import logging
import math
from collections import defaultdict
from collections.abc import Container, Mapping, Sequence
from typing import Final

from capsa.core.batches import BlockBatch, pack
from capsa.core.copies.uplink import Uplink
from capsa.core.ids import BlockId, Buffer, ClaimId, NodeId
from capsa.core.messages import PAYLOAD_SIZE_MAX, ROUTE_MAX, PassedOn, PassOn, Put
from capsa.errors import CapsaError, DeadlineError, DiskError, NoSpaceError, ProtocolError, RefusedError
from capsa.net.rpc import HANDLERS_MAX, REQUEST_BYTES_MAX, RequestLimiter
from capsa.net.session import Session
from capsa.node.blocks.pause import Pause
from capsa.node.blocks.placement import Placement
from capsa.node.blocks.transfers import TransferTotals
from capsa.node.context import Component, NodeContext
from capsa.node.peer_stack import PeerStack

SILENCE_TRANSFERS: Final = 2
"""How long a node that let us wait in vain gets nothing new, in times of what a transfer may take."""
PASSING_TRANSFERS: Final = 2
"""How long a node may take to pass blocks on, for each that follows, in times of what a transfer may take."""
PASSING_MAX: Final = HANDLERS_MAX // 4
PASSING_SIZE: Final = (REQUEST_BYTES_MAX - PAYLOAD_SIZE_MAX) // 2
"""Loads, and their bytes, that a node is to pass on at once: so many of ours, and so many of others. What else is said
in the session still finds room."""
_FINDING_OUT_MAX: Final = 2
_FINDING_OUT_SIZE: Final = PAYLOAD_SIZE_MAX * 3 // 4
"""Loads, and their bytes, that leave at once until our line's speed is known: each leaves a slow one too often."""
_FINDING_OUT_TRANSFERS: Final = 4
"""How long others wait for that, in times of what a transfer may take."""
_REFUSED_SECONDS: Final = 600.0
_EVERYTHING: Final = b""
_log = logging.getLogger(__name__)


class Refusals:
    """The nodes that are passed over for some `seconds`: for all blocks, or for those of an owner or a claim part.

    Each job has its own, since each has its own time to try again.
    """

    def __init__(self, seconds: float = math.inf) -> None:
        self._seconds = seconds
        self._until: dict[bytes, dict[NodeId, float]] = {}

    def add(self, node: NodeId, scope: bytes = _EVERYTHING, *, times: int = 1) -> None:
        """Pass over a node for so many `times` the usual time; `scope` is an owner's id or a part's digest."""
        self._until.setdefault(scope, {})[node] = asyncio.get_running_loop().time() + times * self._seconds

    def nodes(self, scope: bytes | None = None) -> set[NodeId]:
        """Return the nodes that are passed over now for this scope; without one, for any."""
        now, scopes = asyncio.get_running_loop().time(), self._until if scope is None else (scope, _EVERYTHING)
        return {node for one in scopes for node, until in self._until.get(one, {}).items() if until > now}

    def discard(self, node: NodeId) -> None:
        """Try a node again."""
        for nodes in self._until.values():
            nodes.pop(node, None)

    def forget(self, scope: bytes) -> None:
        """Try all nodes again for this scope."""
        self._until.pop(scope, None)

    def clear(self, *, but: Container[bytes] = ()) -> None:
        """Try all nodes again, but for some scopes."""
        self._until = {scope: nodes for scope, nodes in self._until.items() if scope in but}


class BlockSender(Component):
    """Sends blocks, and knows which nodes not to wait for."""

    def __init__(
        self, context: NodeContext, peers: PeerStack, placement: Placement, transfers: TransferTotals, pause: Pause
    ) -> None:
        super().__init__(context)
        self.uplink = Uplink(period_size=self._config.uplink_period)
        self._links = peers.links
        self._pause = pause
        self._reputations = peers.reputations
        self._placement = placement
        self._transfers = transfers
        self._now = asyncio.get_running_loop().time
        self._finding_out = RequestLimiter(_FINDING_OUT_MAX, _FINDING_OUT_SIZE)
        self._silent = Refusals(SILENCE_TRANSFERS * self._timing.transfer)
        self._held_up = Refusals(SILENCE_TRANSFERS * self._timing.transfer)
        """Nodes to which others' blocks are not passed on. They need not be at fault: our own line may be slow."""
        self._refused = Refusals(_REFUSED_SECONDS)
        self._without_room = Refusals(_REFUSED_SECONDS)
        """Nodes that get no new blocks of ours: they keep enough for our owner, or are full and have not said so yet.
        They still give receipts for what they have."""
        self._without_page_room = Refusals(_REFUSED_SECONDS)
        """The same for pages of our catalog, which a node takes beyond its limits, unless it runs an older capsa."""
        self._ours: defaultdict[NodeId, RequestLimiter] = defaultdict(_passing)
        self._of_others: defaultdict[NodeId, RequestLimiter] = defaultdict(_passing)

    @property
    def is_paused(self) -> bool:
        """Whether the owner wants no copies to be sent now. No node is `willing` then."""
        return self._pause.seconds_left() > 0

    @property
    def is_background_paused(self) -> bool:
        """Whether copies that no command waits for are not to be sent now."""
        return self._pause.is_on

    def willing(self) -> set[NodeId]:
        """Return the nodes that can be reached, and were neither silent nor refused our blocks lately."""
        if self.is_paused:
            return set()
        return self._links.reachable() - self._reputations.distrusted - self._silent.nodes() - self._refused.nodes()

    def refusing(self, *, pages: bool = False) -> set[NodeId]:
        """Return the nodes that have no room for new blocks of ours, though they do not say so; or for `pages`."""
        if pages:
            return self._without_page_room.nodes()
        for node in self._placement.full():
            self._without_room.discard(node)
        return self._without_room.nodes()

    def takers(self, *, pages: bool = False) -> set[NodeId]:
        """Return the nodes that take new blocks of ours now; or `pages` of our catalog, as full ones do, too."""
        able = self._placement.takers() | (self._placement.full() if pages else set())
        return (able & self.willing()) - self.refusing(pages=pages)

    def met(self, node: NodeId) -> None:
        """Forget that a node refused blocks: a session with it opened, and its settings may have changed."""
        for refusals in (self._refused, self._without_room, self._without_page_room):
            refusals.discard(node)

    def notice_failure(self, node: NodeId, error: CapsaError, *, pages: bool = False) -> None:
        """Pass over a node for a while that did not answer, or that refuses our blocks: others would fare no better."""
        _log.debug("blocks did not reach node %s: %s", node.hex()[:8], error.message)
        if pages and isinstance(error, NoSpaceError | DiskError) and node not in self.refusing(pages=True):
            self._without_page_room.add(node)
        if isinstance(error, DeadlineError):
            self._silent.add(node)
        elif isinstance(error, RefusedError):
            self._refused.add(node)
        elif isinstance(error, NoSpaceError) and node not in self.refusing():
            self._without_room.add(node)

    async def send(self, session: Session, claim: ClaimId, batch: BlockBatch) -> None:
        """Have a node store blocks, pending under `claim`."""
        ids, sizes, payload = pack(batch)
        with self._transfers.copying(session.peer.node, batch):
            await session.call(Put(claim, ids, sizes), payload, timeout=self._timing.transfer, while_moving=True)

    async def spread(self, claim: ClaimId, copies: int, blocks: BlockBatch) -> None:
        """Send blocks of this home to their picks, pending under `claim`. Failures are left to `Replicator.replicate`.

        So are blocks that waited too long for their turn while the speed of our line was being measured.
        """
        if copies > 1 and not self.uplink.is_known(self._now()):
            size = min(_size(blocks), _FINDING_OUT_SIZE)
            try:
                async with asyncio.timeout(_FINDING_OUT_TRANSFERS * self._timing.transfer):
                    await self._finding_out.enter(size)
            except TimeoutError:
                return
            try:
                if not self.uplink.is_known(self._now()):
                    await self._spread(claim, copies, blocks)
                    return
            finally:
                self._finding_out.leave(size)
        await self._spread(claim, copies, blocks)

    async def _spread(self, claim: ClaimId, copies: int, blocks: BlockBatch) -> None:
        willing, preferences = self.willing() - self.refusing(), self._placement.preferring(self._config.node)
        routes: defaultdict[tuple[NodeId, ...], list[tuple[BlockId, Buffer]]] = defaultdict(list)
        for block, data in blocks:
            routes[tuple([node for node in preferences(block) if node in willing][:copies])].append((block, data))
        if copies < 2:
            await self._send_to_each(claim, routes)
            return
        period, came = self.uplink.begin(self._now()), 0
        try:
            came = await (self._send_along if period.passes_on else self._send_to_each)(claim, routes)
        finally:
            self.uplink.end(period, self._now(), came // copies)

    async def pass_on(self, claim: ClaimId, batch: BlockBatch, route: Sequence[NodeId]) -> list[NodeId]:
        """Send blocks of another home to the first willing node of a route, which passes them on; return the holders.

        That home waits for the result, and sends the rest itself.
        """
        willing = self.willing() - self._held_up.nodes()
        route = [node for node in route if node in willing]
        if not route or not (room := self._of_others[route[0]]).enter_at_once(size := _size(batch)):
            return []
        node, *rest = route
        try:
            return await self._pass(node, claim, batch, rest, timeout=self._passing_seconds(route))
        except CapsaError as error:
            if isinstance(error, DeadlineError):
                self._held_up.add(node)
            _log.debug("blocks were not passed on to node %s: %s", node.hex()[:8], error.message)
            return []
        finally:
            room.leave(size)

    async def _pass(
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
        session = await self._links.session(node)
        ids, sizes, payload = pack(batch)
        reply = await session.call(
            PassOn(claim, ids, sizes, tuple(rest)), payload, timeout=timeout, while_moving=while_moving
        )
        if not isinstance(reply.body, PassedOn):
            raise ProtocolError("A node sent an unexpected answer when asked to pass on blocks.")
        return [node, *(other for other in rest if other in reply.body.nodes)]

    async def _send_to_each(self, claim: ClaimId, routes: Mapping[tuple[NodeId, ...], BlockBatch]) -> int:
        """Send each node its copy; return the bytes that arrived, all copies counted."""
        batches: defaultdict[NodeId, list[tuple[BlockId, Buffer]]] = defaultdict(list)
        for route, batch in routes.items():
            for node in route:
                batches[node] += batch
        async with asyncio.TaskGroup() as group:
            sent = [group.create_task(self._send_quietly(node, claim, batch)) for node, batch in batches.items()]
        return sum(task.result() for task in sent)

    async def _send_along(self, claim: ClaimId, routes: Mapping[tuple[NodeId, ...], BlockBatch]) -> int:
        """Send one copy of each block, and more only to nodes that it does not reach; return the bytes that arrived."""
        async with asyncio.TaskGroup() as group:
            sent = [group.create_task(self._lead(claim, batch, route)) for route, batch in routes.items()]
        return sum(task.result() for task in sent)

    async def _lead(self, claim: ClaimId, batch: BlockBatch, route: Sequence[NodeId]) -> int:
        """Have the first node pass blocks on, then the next that has not got them; return the bytes that arrived."""
        came, size, left = 0, _size(batch), list(route)
        while left:
            node, *left = left
            room = self._ours[node]
            await room.enter(size)
            try:
                reached = await self._hand_over(node, claim, batch, left)
            finally:
                room.leave(size)
            came += size * len(reached)
            left = [other for other in left if other not in reached]
        return came

    async def _hand_over(self, node: NodeId, claim: ClaimId, batch: BlockBatch, rest: Sequence[NodeId]) -> list[NodeId]:
        """Have a node keep blocks of ours and pass them on; return the nodes that have them then."""
        willing = self.willing() - self.refusing()  # which may be fewer than when we began to wait for room
        if node not in willing:
            return []
        rest = [other for other in rest if other in willing][:ROUTE_MAX]
        patience = self._timing.transfer + self._passing_seconds(rest)
        try:
            with self._transfers.copying(node, batch):
                reached = await self._pass(node, claim, batch, rest, timeout=patience, while_moving=True)
        except CapsaError as error:
            self.notice_failure(node, error)
            return []
        for other in reached[1:]:
            self._transfers.copied(other, batch)
        return reached

    async def _send_quietly(self, node: NodeId, claim: ClaimId, batch: BlockBatch) -> int:
        try:
            await self.send(await self._links.session(node), claim, batch)
        except CapsaError as error:
            self.notice_failure(node, error)
            return 0
        return _size(batch)

    def _passing_seconds(self, route: Sequence[NodeId]) -> float:
        """Return how long it may take until all of these nodes have what is passed on."""
        return PASSING_TRANSFERS * self._timing.transfer * len(route)


def _passing() -> RequestLimiter:
    return RequestLimiter(PASSING_MAX, PASSING_SIZE)


def _size(batch: BlockBatch) -> int:
    return sum(len(data) for _, data in batch)
