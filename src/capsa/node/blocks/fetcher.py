"""Fetch a block from the local store, else from its holders in placement order, else from any node that has it.

The `Find` broadcast is the last resort. It reaches holders that placement does not predict, such as the node that
stored the block originally, or a node that stood in for an offline holder.
"""

from __future__ import annotations

import asyncio
import logging
from collections import defaultdict, deque
from collections.abc import AsyncIterator, Awaitable, Callable, Container, Iterable, Mapping, Sequence, Set
from contextlib import AbstractAsyncContextManager, asynccontextmanager, nullcontext, suppress
from itertools import chain
from types import MappingProxyType
from weakref import WeakSet

from capsa.core.batches import BlockBatch, batched, unpack
from capsa.core.claims import is_page_claim
from capsa.core.ids import CLAIM_ID_SIZE, BlockId, Buffer, ClaimId, NodeId, block_id
from capsa.core.members.upgrades import advise_on_outdated
from capsa.core.messages import LIST_MAX, PAYLOAD_SIZE_MAX, Find, Get, GetSeveral, GotSeveral
from capsa.core.text.quantities import join
from capsa.core.wire.frames import SHORT_SIZE_MAX
from capsa.errors import (
    CapsaError,
    DeadlineError,
    DiskError,
    IntegrityError,
    NoSpaceError,
    NotFoundError,
    UnreachableError,
)
from capsa.net.rpc import Reply
from capsa.net.session import Session
from capsa.node.blocks.download_rates import DownloadRates
from capsa.node.blocks.placement import Placement
from capsa.node.blocks.transfers import TransferTotals
from capsa.node.context import Component, NodeContext
from capsa.node.members.node_lists import name_silent
from capsa.node.peer_stack import PeerStack
from capsa.node.state.copies import PendingQuery
from capsa.runtime import TaskGroup, flat_task_group, in_parallel
from capsa.stores.base import BlockStore, take_up_to_size
from capsa.suppression import suppress_and_log

_AT_ONCE = 2
"""The initial maximum number of nodes that are asked for the same block concurrently."""
_GATHERED_AT_ONCE = 8
_NAMED_MAX = 3
_DIAL_AGAIN_SECONDS = 30.0
"""How long `gather` refrains from redialling nodes after a failed search, so that not every command waits for them."""
_NOT_FOUND_MAX = 65_536
_PACED_AT_ONCE = 6
"""The number of concurrent large fetches and runs. Fewer slow down large files; more only delay small files."""
_PACED_SECONDS = 0.05
"""The time after which a running fetch gives up its concurrency slot.

A fetch that takes longer is waiting for the network or a disk. This value allows at least a gigabit a second.
"""
NO_CLAIM = ClaimId(bytes(CLAIM_ID_SIZE))
"""The dummy claim id under which downloaded blocks are stored.

Such a block expires, unless a real claim (a request to keep blocks) on this node covers it.
"""
_NO_CLAIMS: Mapping[BlockId, ClaimId] = MappingProxyType({})
_log = logging.getLogger(__name__)


async def _read_nothing(block: BlockId) -> None:
    return None


class Fetcher(Component):
    """Reads blocks from the local store, other nodes or targets, and verifies downloads against the block's hash."""

    def __init__(self, context: NodeContext, peers: PeerStack, placement: Placement, transfers: TransferTotals) -> None:
        super().__init__(context)
        self._store: BlockStore = context.storage.store
        self._members = peers.members
        self._links = peers.links
        self._disks = peers.disks
        self._outdated = peers.outdated
        self._placement = placement
        self._transfers = transfers
        self._rates = DownloadRates()
        self.on_lacking: Callable[[Mapping[NodeId, Set[BlockId]], PendingQuery], Awaitable[None]] | None = None
        """Called when no node could supply a block, with the nodes that answered that they do not have it."""
        self.read_targets: Callable[[BlockId], Awaitable[Buffer | None]] = _read_nothing
        """A callback that reads a block from any connected backup target, and returns None if none has it."""
        self._verifying = WeakSet[Session]()
        """The sessions over which a wrong block has come unverified. From then on, their nodes must verify all blocks.

        Otherwise, a node that lies only in unverified replies would never be blamed.
        """
        self._dial_again_at = float("-inf")
        self._not_found = set[BlockId]()
        """Blocks that `gather` did not find even after dialling offline nodes.

        Later searches for them ask only reachable nodes, because a node that comes back connects by itself.
        """

    async def fetch(
        self,
        block: BlockId,
        *,
        keep: bool = False,
        claim: ClaimId = NO_CLAIM,
        size: int = 0,
        among: Container[NodeId] | None = None,
    ) -> Buffer:
        """Return a block's content from the local store, or else from another node or a target.

        `among` restricts the nodes that are asked. If `keep` is true, a downloaded block is cached locally until it
        expires as an unclaimed block, under the id of its `claim` if that is known. `size` is the block's
        approximate size, if known. A damaged local copy is replaced.

        Raises `NotFoundError` if all nodes answered and none has the block, `UnreachableError` if a node that may have
        it could not be asked, and `DiskError` if the local copy cannot be read now and no other node supplies it.
        """
        try:
            return await self._store.get(block)
        except NotFoundError:
            found = await self.fetch_remote(block, size, among=among)
            if keep:
                await self._keep([(block, found)], {block: claim})
            return found
        except IntegrityError:
            found = await self.fetch_remote(block, size, among=among)
            # This replaces the damaged copy for good, because the local claim on the block still exists.
            await self._keep([(block, found)])
            return found
        except DiskError:
            # The local disk fails or is overloaded, but another node may still supply the block.
            with suppress(NotFoundError, UnreachableError):
                return await self.fetch_remote(block, size, among=among)
            raise

    async def _keep(self, blocks: BlockBatch, claims: Mapping[BlockId, ClaimId] = _NO_CLAIMS) -> None:
        """Cache blocks. A catalog page is stored under its claim, so that it can be deleted once it is replaced."""
        by_claim = defaultdict[ClaimId, list[tuple[BlockId, Buffer]]](list)
        for block, data in blocks:
            claim = claims.get(block, NO_CLAIM)
            by_claim[claim if is_page_claim(claim) else NO_CLAIM].append((block, data))
        try:
            await in_parallel(lambda claim: self._store.put(claim, by_claim[claim]), by_claim.keys(), LIST_MAX)
        except (NoSpaceError, DiskError) as error:
            _log.warning("a block from another node could not be stored: %s", error.message)

    async def fetch_into(
        self,
        store: BlockStore,
        blocks: Iterable[tuple[BlockId, ClaimId]],
        *,
        at_once: int,
        share: float = 1.0,
        skipping: tuple[type[CapsaError], ...] = (),
    ) -> list[CapsaError]:
        """Download blocks from other nodes, and write them to `store` under their claims.

        `at_once` is the number of concurrent downloads, and `share` the fraction of the time that they may use the
        network. Errors of the types in `skipping` are collected and returned. Any other error prevents further
        downloads, and is raised. Once a block was unreachable, later downloads do not wait for offline nodes.
        """
        slots, now = asyncio.Semaphore(at_once), asyncio.get_running_loop().time
        skipped, failures = list[CapsaError](), list[CapsaError]()
        are_some_offline = False

        async def fetch(block: BlockId, claim: ClaimId) -> None:
            nonlocal are_some_offline
            async with slots:
                try:
                    if not failures:
                        began, among = now(), set(self._links.within_reach()) if are_some_offline else None
                        await store.put(claim, [(block, await self.fetch_remote(block, among=among))])
                        await asyncio.sleep((now() - began) * (1 / share - 1))
                except CapsaError as error:
                    # The error is only collected, because raising it here could hide a cancellation of the task group.
                    (skipped if isinstance(error, skipping) else failures).append(error)
                    are_some_offline |= isinstance(error, UnreachableError)

        async with TaskGroup() as group:
            begun = set[BlockId]()
            for block, claim in blocks:
                if block not in begun:
                    begun.add(block)
                    group.create_task(fetch(block, claim))
        if failures:
            raise failures[0]
        return skipped

    async def fetch_several(self, blocks: Sequence[BlockId]) -> dict[BlockId, Buffer]:
        """Return as many of the given small blocks as fit in one message, on a best-effort basis.

        Only the local store and each block's first holder are tried. Use `fetch` for the remaining blocks.
        """
        here = await self._store.get_several(blocks, PAYLOAD_SIZE_MAX)
        asked: defaultdict[NodeId, list[BlockId]] = defaultdict(list)
        if left := [block for block in blocks if block not in here]:
            # If the local store cannot say which blocks it lacks, all of them are requested.
            with suppress(DiskError):
                left = await self._store.missing(left)
            for block in left:
                for node in self._placement.readers(block)[:1]:
                    asked[node].append(block)
        async with TaskGroup() as group:
            gave = [group.create_task(self._get_several(node, some)) for node, some in asked.items()]
        return take_up_to_size(chain(here.items(), *(task.result() for task in gave)), PAYLOAD_SIZE_MAX)

    async def fetch_run(self, sizes: Mapping[BlockId, int]) -> dict[BlockId, Buffer]:
        """Return consecutive blocks of a large file, given with their approximate sizes, on a best-effort basis.

        Only the local disk and one holder for each block are tried. Use `fetch` for the remaining blocks.
        """
        try:
            lacking = await self._store.missing(list(sizes))
        except DiskError:
            return {}
        async with TaskGroup() as group:
            gave = [
                group.create_task(self._get_several(node, blocks, run_size=sum(sizes[block] for block in blocks)))
                for node, blocks in self._placement.group_readers(lacking, self._storage.own_rule.usual).items()
            ]
            here = await self._storage.read_run([block for block in sizes if block not in lacking], verify=True)
        return take_up_to_size(chain(here.items(), *(task.result() for task in gave)), PAYLOAD_SIZE_MAX)

    async def gather(
        self, blocks: Sequence[BlockId], claims: Mapping[BlockId, ClaimId] = _NO_CLAIMS
    ) -> tuple[list[BlockId], bool]:
        """Download and cache the given small blocks, unless they are already stored locally.

        `claims` has the claims of pages. Returns the blocks that could not be found, and whether every node
        answered.
        """
        left = await self._store.missing(blocks)
        while left and (found := await self.fetch_several(left)):
            await self._keep(list(found.items()), claims)
            left = [block for block in left if block not in found]
        if not (left := [block for block in left if not await self._keep_from_targets(block)]):
            return [], True
        now, answered = asyncio.get_running_loop().time, set[NodeId]()
        left = await self._gather_from(self._links.within_reach(), left, answered)
        silent = [node for node in self._members.others() if node not in answered]
        if left and silent and now() >= self._dial_again_at and not self._not_found.issuperset(left):
            left = await self._gather_from(silent, left, answered)
            if left:
                self._dial_again_at = now() + _DIAL_AGAIN_SECONDS
                self._not_found = {*left, *(self._not_found if len(self._not_found) < _NOT_FOUND_MAX else ())}
        return left, answered.issuperset(self._members.others())

    async def _keep_from_targets(self, block: BlockId) -> bool:
        if (data := await self.read_targets(block)) is not None:
            await self._keep([(block, data)])
        return data is not None

    async def _gather_from(
        self, nodes: Iterable[NodeId], blocks: Sequence[BlockId], answered: set[NodeId]
    ) -> list[BlockId]:
        """Download and cache blocks from the given nodes, and return the blocks that are still missing.

        Nodes that reply are added to `answered`.
        """
        finders = await self.find(dict.fromkeys(nodes, blocks))
        answered.update(finders)
        left: list[BlockId] = []

        async def get(block: BlockId) -> None:
            having, without = [node for node, has in finders.items() if block in has], set[NodeId]()
            if (found := await self._get_first(having, block, 0, without)) is not None:
                await self._keep([(block, found)])
                return
            left.append(block)
            # These nodes failed to deliver, so the following blocks do not wait for them again.
            for node in set(having) - without:
                answered.discard(node)
                finders.pop(node, None)

        for some in batched(blocks, _GATHERED_AT_ONCE):
            async with TaskGroup() as group:
                for block in some:
                    group.create_task(get(block))
        return left

    async def fetch_remote(
        self, block: BlockId, size: int = 0, *, among: Container[NodeId] | None = None, or_targets: bool = True
    ) -> Buffer:
        """Download a block from another node or, if `or_targets` is true, from a target.

        `among` restricts the nodes that are asked. Raises the same errors as `fetch`.
        """
        without = set[NodeId]()
        with self._state.copies.asking() as asking:
            if (found := await self._search(block, size, among, without)) is not None:
                return found
            # A restricted search records no loss, because a test restore reports by the copy counts that it began with.
            if self.on_lacking is not None and among is None:
                # If the loss cannot be recorded now, the next audit finds it again.
                with suppress(DiskError, NoSpaceError):
                    await self.on_lacking({node: {block} for node in sorted(without)}, asking)
        if or_targets and (found := await self.read_targets(block)) is not None:
            return found
        silent = len(set(self._members.others()) - without)
        if silent:
            names = [one.name for one in name_silent(self._members, without)]
            named = join(names[:_NAMED_MAX] + ["others"] * (len(names) > _NAMED_MAX))
            raise UnreachableError(
                f"No node that answers has a block that is needed; {silent} of the network's nodes could not be asked: "
                f"{named}.",
                advise_on_outdated(self._outdated.named()) or "Try again when more nodes are running.",
            )
        raise NotFoundError(
            "No node of the network has a block that is needed.",
            "It was removed or is lost. Ask the person who stored the file.",
        )

    async def _search(
        self, block: BlockId, size: int, among: Container[NodeId] | None, without: set[NodeId]
    ) -> Buffer | None:
        """Ask the likely holders for a block, then all other nodes; add those that lack it to `without`."""
        nodes = [node for node in self._placement.readers(block) if among is None or node in among]
        if (found := await self._get_first(nodes, block, size, without)) is not None:
            return found
        others = (node for node in self._members.others() if among is None or node in among)
        finders = await self.find({node: [block] for node in others if node not in nodes})
        without.update(node for node, has in finders.items() if not has)
        return await self._get_first([node for node, has in finders.items() if has], block, size, without)

    async def _get_first(
        self, nodes: Sequence[NodeId], block: BlockId, size: int, without: set[NodeId]
    ) -> Buffer | None:
        """Download a block with hedged requests to the given nodes; return None if none supplies it.

        Nodes that lack the block are added to `without`. The nodes are asked in order: the next request starts when one
        fails, or is overdue after the hedge delay. At most `_AT_ONCE` requests run concurrently, because all nodes
        seem unresponsive if the local connection is congested. That limit grows by one after each transfer timeout.
        """
        left, at_once = deque(nodes), _AT_ONCE
        asked: dict[asyncio.Task[Buffer | None], NodeId] = {}
        async with TaskGroup() as group:
            try:
                while True:
                    if left and len(asked) < at_once:
                        node = left.popleft()
                        asked[group.create_task(self._get(node, block, size, without))] = node
                    if not asked:
                        return None
                    full = len(asked) == at_once
                    patience = self._timing.transfer if full else self._timing.hedge
                    done = await self._wait_for_first(asked, patience, left[0] if left else None)
                    if full and not done:
                        at_once += 1
                    for task in done:
                        node = asked.pop(task)
                        if (found := task.result()) is not None:
                            for outrun in asked.values():
                                if nodes.index(outrun) < nodes.index(node):
                                    # A node that was asked later has answered first, so this slow node is asked last
                                    # from now on.
                                    self._links.distrust(outrun)
                            return found
            finally:
                for task in asked:
                    task.cancel()

    async def _wait_for_first[T](
        self, asked: Mapping[asyncio.Task[T], NodeId], patience: float, other: NodeId | None
    ) -> set[asyncio.Task[T]]:
        """Wait for the first of some downloads, and return those that have ended; none if they are all overdue.

        They are overdue if none of their nodes is sending after `patience` seconds, or if the node `other`, which would
        be asked next, is likely to be much faster.
        """
        while True:
            received = self._rates.received
            done, _ = await asyncio.wait(asked, timeout=patience, return_when=asyncio.FIRST_COMPLETED)
            if done:
                return done
            total_rate = (self._rates.received - received) / patience
            if not any(map(self._rates.is_sending, asked.values())) or self._rates.try_also(other, total_rate):
                return set()

    async def _get(
        self, node: NodeId, block: BlockId, size: int, without: set[NodeId], *, verify: bool = False
    ) -> Buffer | None:
        """Download a block from one node; return None if the request fails or the content does not match its hash.

        A file's content, whose `size` is known, is hashed only here. If it is wrong, the holder's copy may have rotted,
        so the holder is asked to verify it. It then quarantines that copy, and is blamed only for a second wrong reply.
        """
        try:
            session = await self._links.session(node)
            request = Get(block, unverified=size > 0 and not verify and session not in self._verifying)
            with self._transfers.under_way(node), self._rates.measuring(node, session.channel):
                reply = await session.call(request, timeout=self._timing.transfer, answer_size=size)
        except IntegrityError, NotFoundError:
            # A damaged copy counts as a missing copy.
            without.add(node)
            return None
        except DeadlineError:
            _log.debug("node %s did not answer when asked for a block", node.hex()[:8])
            self._links.distrust(node)
            return None
        except CapsaError as error:
            _log.debug("node %s did not send a block: %s", node.hex()[:8], error.message)
            return None
        if block_id(reply.payload) == block:
            self._transfers.fetched(node, len(reply.payload))
            return reply.payload
        if request.unverified:
            self._verifying.add(session)
            return await self._get(node, block, size, without, verify=True)
        self._disconnect_faulty(node, session)
        without.add(node)
        return None

    async def _get_several(
        self, node: NodeId, blocks: Sequence[BlockId], *, run_size: int = 0, verify: bool = False
    ) -> BlockBatch:
        """Download several blocks from one node in one request; return an empty batch on failure.

        No other node is asked for these blocks in the meantime, so the request is given up once it is overdue.
        `run_size` is the total size of the blocks if they are a run, which the holder need not hash (see `_get`).
        """
        try:
            async with asyncio.timeout(self._timing.hedge):
                session = await self._links.session(node)
            unverified = run_size > 0 and not verify and session not in self._verifying
            request = GetSeveral(tuple(blocks), unverified)
            with self._transfers.under_way(node), self._rates.measuring(node, session.channel):
                reply = await self._request_several(session, request, run_size)
            given = unpack(reply.body.ids, reply.body.sizes, reply.payload) if reply.body.ids else []
        except DeadlineError, TimeoutError:
            _log.debug("node %s did not send blocks in time", node.hex()[:8])
            # The slow node is asked last from now on, so that the following blocks do not wait for it.
            self._links.distrust(node)
            return []
        except CapsaError as error:
            _log.debug("node %s did not send blocks: %s", node.hex()[:8], error.message)
            return []
        wanted = frozenset(blocks)
        wrong = {block: len(data) for block, data in given if block_id(data) != block}
        if not wanted.issuperset(block for block, _ in given) or (wrong and not unverified):
            self._disconnect_faulty(node, session)
            return []
        right: list[tuple[BlockId, Buffer]] = [(block, data) for block, data in given if block not in wrong]
        self._transfers.fetched(node, sum(len(data) for _, data in right))
        if wrong:
            self._verifying.add(session)
            right += await self._get_several(node, list(wrong), run_size=sum(wrong.values()), verify=True)
        return right

    async def _request_several(self, session: Session, request: GetSeveral, run_size: int) -> Reply[GotSeveral]:
        """Ask a node for blocks, and return its reply. Raises `TimeoutError` if it is overdue, and as `Session.call`.

        A reply that has not begun is overdue after the hedge delay. A reply that is arriving gets a transfer timeout,
        because its bytes would be discarded. An arriving run gets only the hedge delay, as its connection was fast.
        """
        node = session.peer.node
        patience = self._timing.hedge if run_size else self._timing.transfer
        async with flat_task_group() as group:
            # Flow control counts half of a run, so that the holder can read the next run while it sends this one.
            call = group.create_task(session.call(request, timeout=self._timing.transfer, answer_size=run_size // 2))
            await asyncio.wait((call,), timeout=self._timing.hedge)
            if not call.done() and self._rates.is_sending(node):
                other = next((one for one in self._placement.readers(BlockId(request.ids[0])) if one != node), None)
                await self._wait_for_first({call: node}, patience, other)
            call.cancel()
        if call.cancelled():
            raise TimeoutError
        return call.result()

    def _disconnect_faulty(self, node: NodeId, session: Session) -> None:
        """End the session with a node that gave wrong bytes."""
        _log.warning("node %s sent wrong bytes for a block: session ended", node.hex()[:8])
        self._links.distrust(node)
        session.close()

    async def find(self, asked: Mapping[NodeId, Sequence[BlockId]]) -> dict[NodeId, set[BlockId]]:
        """Ask nodes which of the given blocks they have, and return their unverified answers in order of arrival.

        A silent server is waited for only as long as no other node has one of the blocks that it was asked for.
        """
        finders: dict[NodeId, set[BlockId]] = {}

        async def ask(node: NodeId, blocks: Sequence[BlockId]) -> None:
            def is_dispensable() -> bool:
                return all(any(block in found for found in finders.values()) for block in blocks)

            with suppress_and_log(CapsaError, reason="The node counts as silent, not as lacking the blocks."):
                async with self._disks.waiting_for(node, unless=is_dispensable, needs_disk=False):
                    reply = await self._links.ask(node, Find(tuple(blocks)))
                finders[node] = {blocks[index] for index in reply.indexes if index < len(blocks)}
                self._disks.review_waits()

        async with TaskGroup() as group:
            for node, blocks in asked.items():
                group.create_task(ask(node, blocks))
        return finders


class FetchPacer:
    """Limits the number of concurrent large downloads, so that they do not delay small downloads.

    The event loop decrypts, verifies and forwards all received data before it starts anything new, and a fetch takes a
    dozen loop iterations. With eight commands downloading without a limit, that adds up to a fifth of a second.
    """

    def __init__(self) -> None:
        self._places = asyncio.Semaphore(_PACED_AT_ONCE)

    def fetching(self, size: int) -> AbstractAsyncContextManager[None]:
        """Hold a download slot for a block of about `size` bytes. Small blocks need no slot, and never wait."""
        return nullcontext() if size <= SHORT_SIZE_MAX else self._holding_slot()

    @asynccontextmanager
    async def _holding_slot(self) -> AsyncIterator[None]:
        await self._places.acquire()
        counted = True

        def leave() -> None:
            nonlocal counted
            if counted:
                counted = False
                self._places.release()

        overdue = asyncio.get_running_loop().call_later(_PACED_SECONDS, leave)
        try:
            yield
        finally:
            overdue.cancel()
            leave()
