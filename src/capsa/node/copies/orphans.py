"""Repair orphans: blocks whose owner's node is gone, or no longer tracks their copies.

A node normally repairs its own files (`capsa.node.copies.replicator`). If it is gone, or runs a release that cannot,
the holders take over: they have the signed claims, for which any node accepts copies. All holders, including the
owner's node, also repair claims that were released but are still retained.

The first holder of a block in placement order sends it. If two holders both believe that they are first, they make no
surplus copies, because they choose the same receivers. An interrupted repair is rediscovered by asking the holders.
Only the lost nodes whose copies were all replaced are saved, so that a restart does not check everything.
"""

from __future__ import annotations

import asyncio
import logging
import math
from collections import Counter, defaultdict
from collections.abc import Mapping, Sequence, Set
from functools import partial
from itertools import takewhile
from typing import Final

from msgspec import Struct

from capsa.core.claims import ClaimPart
from capsa.core.copies.holder_status import LONG_ABSENT, HolderStatus, bits_of, counting_holders
from capsa.core.copies.inventories import BlockPrefixes
from capsa.core.copies.plan import Need, Plan, sum_once
from capsa.core.ids import ID_SIZE, BlockId, NodeId, OwnerId
from capsa.errors import CapsaError, NoSpaceError, RefusedError
from capsa.node.blocks.sender import BackoffList
from capsa.node.context import Component, NodeContext
from capsa.node.copies.copy_sender import CopyProgress, CopySender, Delivery
from capsa.node.copies.inventories import ExpectedBlocks, InventoryComparer
from capsa.node.copies.releases import PendingReleases
from capsa.node.copies.survey import Findings, Survey, iterate_cooperatively
from capsa.node.peer_stack import PeerStack
from capsa.node.periodic import PeriodicWorker

_log = logging.getLogger(__name__)
_REPLACED_NODES_KEY: Final = "made up for"
"""The `state.db` key for the ids of the lost nodes whose copies have all been replaced."""
_SAMPLED: Final = 8
"""The number of signed block lists whose copies each repair round spot-checks while none is known to be missing."""


class Shortage(Struct, frozen=True):
    """The missing copies that this node must make of the blocks in one signed block list, and where to send them."""

    part: ClaimPart
    planned: Plan
    least: int
    """The number of copies of the least replicated block."""
    lacking: Mapping[NodeId, Set[int]]
    """For each node that was asked, the indexes of the blocks that it does not have."""
    unsure: bool
    """Whether more copies may be missing, for example because a node did not answer."""
    waiting: bool
    """Whether some copies cannot be made, because no node accepts them."""

    def size(self, seen: defaultdict[NodeId, set[BlockId]]) -> int:
        """Return the bytes to upload.

        `seen` tracks the packs already counted for each node, so that each counts once.
        """
        part, planned = self.part, self.planned.items()
        return sum(sum_once(part, dict(part.blocks[i][:2] for i in indexes), seen[node]) for node, indexes in planned)


class OrphanRepair(Component):
    """Finds under-replicated local blocks whose owner's node cannot repair them, and copies them to other nodes."""

    def __init__(
        self, context: NodeContext, peers: PeerStack, survey: Survey, sender: CopySender, releases: PendingReleases
    ) -> None:
        super().__init__(context)
        self._store = context.storage.store
        self._peers = peers
        self._survey = survey
        self._sender = sender
        self._releases = releases
        self._comparer = InventoryComparer(context, peers)
        self._refusals = BackoffList(self._timing.confirm)
        self._lost: set[NodeId] = set()
        """The nodes that counted as lost in the previous round."""
        self._takers: set[NodeId] = set()
        """The nodes that accepted blocks at the time of the last full scan."""
        self._replaced_nodes: set[NodeId] = set()
        """The lost nodes whose copies have all been replaced, as saved in `state.db`."""
        self._looked_at = -math.inf
        self._unfinished = False
        self._waiting = False
        """Whether repair is stalled because no node accepts the copies. It is retried when another node does."""
        self._sent: dict[bytes, dict[NodeId, int]] = {}
        """Bitmasks of the blocks sent, by claim part and node, until a later check shows that the node kept them."""
        self.progress = CopyProgress()
        self.sent_for: Counter[OwnerId] = Counter()
        """Bytes of copies made since the node started, by owner."""
        self._repairing = asyncio.Lock()
        self._worker = PeriodicWorker(
            self._run_round, pause=self._timing.replicate, log=_log, failure="copies for offline owners postponed"
        )
        self._urgent: dict[OwnerId, asyncio.Event] = {}
        """The owners with a pending request for immediate repair, each with the event that signals its completion."""
        self._is_urgent = False

    async def open(self) -> None:
        """Load the saved list of lost nodes whose copies have all been replaced."""
        packed = await self._on_disk(self._state.value, _REPLACED_NODES_KEY) or b""
        self._lost = self._replaced_nodes = {NodeId(packed[at : at + ID_SIZE]) for at in range(0, len(packed), ID_SIZE)}

    async def repair_urgently(self, owner: OwnerId) -> None:
        """Repair the owner's blocks for which this node is responsible immediately, and wait until that is done."""
        # A temporary node runs no repair job, so the wait would never end.
        if self._config.serving:
            done = self._urgent.setdefault(owner, asyncio.Event())
            self._worker.wake()
            await done.wait()

    async def run(self) -> None:
        """Make missing copies until cancelled."""
        await self._worker.run()

    async def audit(self) -> None:
        """Compare what other nodes hold for absent owners with what they should, until cancelled."""
        failure = "could not compare copies for offline owners"
        await PeriodicWorker(self._compare_inventories, pause=self._timing.confirm, log=_log, failure=failure).run()

    # --- which parts are due

    async def _run_round(self) -> None:
        hurried, self._urgent = self._urgent, {}
        self._is_urgent = bool(hurried)
        try:
            for owner in hurried:
                await self._repair(await self._store.parts(owner), as_first=True)
            if not hurried:
                await self._scan()
        finally:
            for done in hurried.values():
                done.set()

    async def _scan(self) -> None:
        """Run one round of finding and repairing under-replicated blocks, among all blocks or a random sample.

        All are checked when a node has been lost, and when an unfinished repair may be able to continue.
        """
        lost = {node for node, status in self._peers.liveness.holders().items() if status in LONG_ABSENT}
        takers, now = self._sender.takers(self._refusals), asyncio.get_running_loop().time()
        is_time = now - self._looked_at >= self._timing.confirm
        if lost - self._lost or (self._unfinished and is_time) or (self._waiting and takers - self._takers):
            self._looked_at, self._unfinished, self._waiting = now, True, False
            self._unfinished = not await self._repair(await self._store.parts(), as_first=True)
            self._takers = takers
        elif is_time:
            self._looked_at = now
            self._unfinished = not await self._repair(self._sample(await self._store.parts()))
        self._lost = lost
        if lost != self._replaced_nodes and not (self._unfinished or self._waiting):
            await self._on_disk(self._state.set_value, _REPLACED_NODES_KEY, b"".join(sorted(lost)))
            self._replaced_nodes = lost

    def _sample(self, parts: Sequence[bytes]) -> list[bytes]:
        drawn = {int.from_bytes(self._entropy.take(8), "big") % len(parts) for _ in range(_SAMPLED if parts else 0)}
        return [parts[place] for place in sorted(drawn)]

    async def _compare_inventories(self) -> None:
        """Check that online nodes hold the blocks that they should for long-absent owners, and repair any gaps.

        The nodes compare checksums of their inventories.
        """
        statuses = self._peers.liveness.holders()
        there = {node for node, status in statuses.items() if status not in LONG_ABSENT}
        present = [node for node, status in statuses.items() if status is HolderStatus.PRESENT]
        for owner in sorted(self._peers.members.roster.owners_without({self._config.node, *there})):
            parts = await self._store.parts(owner)
            for node in present if parts else ():
                check = partial(self._complete, node)
                try:
                    await self._comparer.compare(node, owner, parts, partial(self._expected_on, node), check)
                except CapsaError as error:
                    _log.debug("node %s did not say what it holds: %s", node.hex()[:8], error.message)

    async def _complete(self, node: NodeId, parts: Sequence[bytes]) -> bool:
        await self._give_parts(node, parts)
        return await self._repair(parts)

    async def _expected_on(self, node: NodeId, digests: Sequence[bytes]) -> dict[bytes, ExpectedBlocks]:
        """Return the blocks of each claim part (signed block list) that placement assigns to a node.

        A claim part is left out unless the owner's node is gone, since that node otherwise checks the copies itself.
        """
        expected = {}
        for digest in digests:
            if (part := await self._storage.readable_part(digest)) is None:
                continue
            layout = self._survey.layout(part)
            if not self._peers.members.is_own(part) and layout.home in LONG_ABSENT:
                indexes = iterate_cooperatively(range(len(part.ids)))
                assigned = [index async for index in indexes if node in layout.picks(index)]
                expected[digest] = ExpectedBlocks(BlockPrefixes.of(part), bits_of(assigned))
        return expected

    # --- which of their blocks lack copies

    async def _find(self, digest: bytes, *, as_first: bool) -> Shortage | None:
        """Ask other nodes which blocks of a signed block list they have, and plan the copies that this node must make.

        `digest` identifies the list (a claim part). Returns None if this node is not responsible for its repair.

        With `as_first`, blocks are left to holders that come earlier in placement order.
        """
        me, part = self._config.node, await self._storage.readable_part(digest)
        if part is None or not self._peers.members.roster.is_member(part.owner):
            return None
        here = retained = await self._survey.retained_here(part)
        layout = self._survey.layout(part, retained=bool(retained))
        if layout.home in LONG_ABSENT and not self._peers.members.is_own(part):
            here = [*await self._survey.claimed_here(part), *retained]
        elif not retained:
            # The owner's node repairs its own claims until they are released.
            return None
        found = Findings()
        if as_first:
            await self._survey.prove(part.ids, {index: self._before_me(layout.order(index)) for index in here}, found)
            here = [index for index in here if not found.holders[index]]
        await self._survey.prove(part.ids, {i: layout.likely_holders(i, layout.wanted(i)) for i in here}, found)
        lacking = {node: indexes.difference(retained) for node, indexes in found.lacking.items()}
        ended = await self._releases.learn(part, lacking)
        released = {index for index, (_, _, item) in enumerate(part.blocks) if item.claim in ended}
        needs: dict[int, Need] = {}
        for index in (index for index in here if index not in released):
            holders = [me, *found.holders[index], *layout.assumed_holders(index)]
            counting = counting_holders(holders, layout.statuses, at_home=layout.home not in LONG_ABSENT)
            needs[index] = layout.need(index, layout.wanted(index), counting)
        planned, now = self._sender.choose(part, needs, self._refusals), self._clock.now()
        return Shortage(
            part,
            planned,
            least=min((len(need.holders) for need in needs.values()), default=0),
            lacking={node: indexes - released for node, indexes in found.lacking.items()},
            unsure=bool(found.silent) or any(item.retain_until > now for item in part.items if item.claim in ended),
            waiting=sum(map(len, planned.values())) < sum(need.missing for need in needs.values()),
        )

    def _before_me(self, order: Sequence[NodeId]) -> list[NodeId]:
        """Return the nodes that precede this node in a block's placement order, and so should repair it first."""
        before = takewhile(lambda node: node != self._config.node, order)
        return [node for node in before if self._peers.links.is_in_contact(node)]

    # --- making the missing copies

    async def _repair(self, parts: Sequence[bytes], *, as_first: bool = False) -> bool:
        """Replicate under-replicated blocks, the rarest first; return False if a later round must check again.

        `parts` has the digests of the signed block lists to check. With `as_first`, blocks are left to holders that
        come earlier in placement order.
        """
        async with self._repairing:
            due: list[tuple[int, int, bytes]] = []
            whole, seen = True, defaultdict[NodeId, set[BlockId]](set)
            for digest in parts:
                if (shortage := await self._examine(digest, as_first=as_first)) is not None:
                    whole &= not shortage.unsure
                    self._waiting |= shortage.waiting
                    if shortage.planned:
                        due.append((shortage.least, shortage.size(seen), digest))
            # The repair is not finished until a later round has checked that the new copies were kept.
            whole &= not due
            # If many nodes have vanished together, this node may be the one that is cut off, and their copies still
            # exist. Only blocks with a single copy are repaired then.
            if self._peers.liveness.vanished() and not self._is_urgent:
                due = [line for line in due if line[0] == 1]
            left = sum(size for _, size, _ in due)
            self.progress.begin(left)
            try:
                for _, size, digest in sorted(due):
                    # The part is examined before each attempt, because other holders may have sent copies meanwhile,
                    # and a receiver that failed must be replaced.
                    while (shortage := await self._examine(digest, as_first=as_first)) is not None:
                        if await self._send(shortage):
                            break
                    left -= size
                    self.progress.left = left
            finally:
                self.progress.begin(0)
            return whole

    async def _examine(self, digest: bytes, *, as_first: bool) -> Shortage | None:
        """Return the missing copies that this node must make for a signed block list; None if it is not responsible.

        Nodes that did not keep the blocks sent to them earlier are avoided for a while. With `as_first`, blocks are
        left to holders that come earlier in placement order.
        """
        if (shortage := await self._find(digest, as_first=as_first)) is not None:
            for node, sent in self._sent.pop(digest, {}).items():
                if sent & bits_of(shortage.lacking.get(node, ())):
                    self._refusals.add(node)
        return shortage

    async def _send(self, shortage: Shortage) -> bool:
        """Have the planned copies sent; return whether no receiver failed."""
        part, at_once = shortage.part, self._is_urgent or shortage.least == 1
        delivery = Delivery(part, share=1.0 if at_once else self._config.repair_share, progress=self.progress)
        await self._sender.send(delivery, shortage.planned, self._refusals)
        for node in shortage.planned.keys() - delivery.failed:
            self._sent.setdefault(part.digest, {})[node] = bits_of(shortage.planned[node])
            blocks = [part.ids[index] for index in shortage.planned[node]]
            await self._give_parts(node, await self._storage.segments.parts_sharing(part.digest, blocks))
        if delivery.size:
            self.sent_for[part.owner] += delivery.size
        if delivery.unread is not None:
            _log.warning("a block that lacks copies cannot be read: %s", delivery.unread.message)
        for node, error in delivery.errors.items():
            if not isinstance(error, NoSpaceError | RefusedError):
                # Refusals and lack of space need no entry here, because the sender has recorded them.
                self._refusals.add(node)
        return not delivery.errors

    async def _give_parts(self, node: NodeId, digests: Sequence[bytes]) -> None:
        """Send a node the given claim parts (signed lists of blocks to keep) for blocks that it proves to hold.

        Otherwise it may keep those blocks only for another claim, and delete them when that claim is released, although
        no copy had seemed to be missing.
        """
        for digest in digests:
            if (part := await self._storage.readable_part(digest)) is not None:
                here = await self._survey.claimed_here(part)
                found = await self._survey.prove(part.ids, dict.fromkeys(here, (node,)))
                if held := [index for index in here if found.holders[index]]:
                    await self._sender.send(Delivery(part), {node: held}, self._refusals)
