"""Audit the holders of this node's blocks, to find those that have been offline too long or have lost blocks.

A copy with a receipt counts until such a finding. `capsa.node.state.copies` stores the records,
`capsa.core.copies.holder_status` interprets them, and `capsa.node.copies.replicator` makes the missing copies.
"""

from __future__ import annotations

import asyncio
import logging
import math
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from functools import partial
from typing import Final
from weakref import WeakValueDictionary

from capsa.core.batches import batched
from capsa.core.claims import ClaimPart
from capsa.core.copies.holder_status import LONG_ABSENT, HolderStatus, bits_of, indexes_of
from capsa.core.copies.inventories import BlockPrefixes
from capsa.core.ids import BlockId, ClaimId, NodeId
from capsa.core.members.choices import CopyRule
from capsa.core.members.features import METERED
from capsa.errors import CapsaError
from capsa.node.blocks.placement import Placement
from capsa.node.context import Component, NodeContext
from capsa.node.copies.damage import KnownDamage
from capsa.node.copies.inheritance import Inheritance
from capsa.node.copies.inventories import ExpectedBlocks, InventoryComparer, list_parts
from capsa.node.copies.releases import PendingReleases
from capsa.node.copies.replicator import Replicator
from capsa.node.copies.survey import SPARE, Survey
from capsa.node.peer_stack import PeerStack
from capsa.node.peers.links import supports
from capsa.node.periodic import PeriodicWorker
from capsa.node.state.copies import HeldBlocks, PartHolding, PendingQuery
from capsa.runtime import Signal, TaskGroup, wait_at_most
from capsa.suppression import suppress_and_log

_log = logging.getLogger(__name__)
_KEEP_SECONDS: Final = 60.0
"""How often the list of offline nodes is saved to disk."""
_SEEN_SECONDS: Final = 600.0
"""How often the last-seen times of online nodes are saved, and so how stale they can be after a crash."""
_SAMPLED: Final = 16
"""The number of claim parts sampled in an audit, and of blocks sampled in each.

A loss of 2% of a holder's blocks goes unnoticed with a probability below 1%.
"""
_SAMPLED_IF_METERED: Final = 2
"""The smaller audit sample for a holder whose store is a bucket, so that it stays within daily free quotas.

Such a holder finds lost objects itself, by listing the bucket.
"""
_TRIES_MAX: Final = 100
"""How many times to ask for inventory checksums while a node that has just started is still computing them."""
_COMPARING_RATE: Final = 30_000
"""The maximum blocks per second for computing the checksums expected of the holders, from cached block prefixes."""
_RENEWED_AT_ONCE: Final = 16
_AT_ONCE: Final = 64
"""The number of claim parts recounted in one transaction. Puts can proceed between the transactions."""


class Auditor(Component):
    """Periodically asks the holders of this node's blocks for proofs of storage, and corrects the copy records."""

    def __init__(
        self,
        context: NodeContext,
        peers: PeerStack,
        placement: Placement,
        survey: Survey,
        replicator: Replicator,
        inheritance: Inheritance,
        damage: KnownDamage,
        releases: PendingReleases,
    ) -> None:
        super().__init__(context)
        self._copies = self._state.copies
        self._peers = peers
        self._liveness = peers.liveness
        self._placement = placement
        self._survey = survey
        self._replicator = replicator
        self._inheritance = inheritance
        self._damage = damage
        self._releases = releases
        self._comparer = InventoryComparer(context, peers, rate=_COMPARING_RATE)
        self._begun = False
        self._rule: CopyRule | None = None
        """The replication setting for which all copy counts are up to date; None until a recount has finished."""
        self._renewing = asyncio.Lock()
        self._comparing_rules = asyncio.Lock()
        self._has_new_rule = False
        """Whether the replication setting differed from the stored one at the last check, which runs at every start."""
        self._gone = set[tuple[NodeId, HolderStatus]]()
        self._recounted = asyncio.Event()
        self._met: set[NodeId] = set()
        """The nodes that have reconnected since their last audit."""
        self._first_heard: set[NodeId] = set()
        """The newly seen nodes whose first last-seen time this node has tried to save, so that it tries only once."""
        self._asked_at: dict[NodeId, float] = {}
        self._audited: set[NodeId] = set()
        """The nodes that are being audited now. Two concurrent audits of one node would count a loss twice."""
        self._audits = 0
        """How many audits are under way, including the comparisons that follow them."""
        self._audit_ended = Signal()
        self._giving_up = WeakValueDictionary[bytes, asyncio.Lock]()
        """A lock for each claim part of which a holder is deleting blocks."""
        self._group = TaskGroup()
        self._ticks = peers.members.ticks

    def on_connected(self, node: NodeId) -> None:
        """Schedule an early audit of a node that has reconnected, because it may have lost its copies meanwhile."""
        self._comparer.forget(node, self._config.owner)
        self._met.add(node)

    async def run(self) -> None:
        """Run the audits and record which nodes are online, until cancelled."""
        async with self._group:
            self._group.create_task(self._keep_presence())
            worker = PeriodicWorker(self._run_round, pause=None, log=_log, failure="could not check copies")
            await worker.run_on(self._ticks, self._next_deadline)

    async def _begin(self) -> None:
        await self._adopt()
        known = self._liveness.holders()
        for node in await self._on_disk(self._copies.holders):
            if node not in known:
                # This holder was revoked while this node was not running.
                await self._recount(node)
        self._begun = True

    async def _keep_presence(self) -> None:
        try:
            while True:
                await asyncio.sleep(_KEEP_SECONDS)
                await self._save_presence(every_s=_SEEN_SECONDS)
        finally:
            await self._save_presence(every_s=0.0)

    async def _save_presence(self, *, every_s: float) -> None:
        try:
            await self._liveness.keep(every_s=every_s)
        except CapsaError as error:
            # A full disk must not prevent the node from running, or from shutting down cleanly.
            _log.warning("could not record which nodes are away: %s", error.message)

    # --- what was signed before copies were counted

    async def _adopt(self) -> None:
        """Create the copy records for claims that were stored before copies were tracked.

        The nodes that placement selects are assumed to hold the blocks until they are audited.
        """
        if await self._on_disk(self._copies.are_counted):
            return
        parts = await self._storage.store.parts(self._config.owner)
        for digest in await self._on_disk(self._copies.unknown, parts):
            if (part := await self._storage.readable_part(digest)) is None:
                # A damaged claim part is fetched again from other nodes, and its copies are counted then.
                continue
            if part.home == self._config.node:
                await self._adopt_part(part)
        await self._on_disk(self._copies.set_counted)
        self._replicator.check(())

    async def _adopt_part(self, part: ClaimPart) -> None:
        lacking = set(await self._on_disk(self._copies.under_replicated_claims, part.digest))
        preferring, nodes = self._placement.preferring(part.home), set(self._peers.members.others())
        assumed: dict[NodeId, int] = {}
        for index, (block, _, item) in enumerate(part.blocks):
            for node in preferring(block, nodes)[: item.copies] if item.claim not in lacking else ():
                assumed[node] = assumed.get(node, 0) | 1 << index
        released, statuses = await self._storage.segments.released_in(part.digest), self._liveness.holders()
        await self._on_disk(self._copies.adopt, part, released, assumed, statuses)

    # --- how many copies are wanted

    async def follow_rule(self) -> None:
        """Recount all claims if the owner has changed the wanted number of copies.

        An interrupted recount starts over.
        """
        async with self._renewing:
            while (rule := self._storage.copy_rule(self._config.owner)) != self._rule:
                self._rule = None
                async with self._comparing_rules:
                    digests = await self._on_disk(self._copies.begin_rule, rule)
                    self._has_new_rule = digests is not None
                if digests is not None:
                    for some in batched(digests, _RENEWED_AT_ONCE):
                        loaded = filter(None, [await self._storage.readable_part(digest) for digest in some])
                        await self._on_disk(self._copies.renew, [*map(rule.apply, loaded)], self._liveness.holders())
                    await self._on_disk(self._copies.finish_rule)
                    self._replicator.check(digests)
                self._rule = rule

    # --- which nodes count

    async def _run_round(self) -> None:
        """Recount the copies on nodes that were lost or have come back, and start the audits that are due."""
        if not self._begun:
            await self._begin()
        gone = self._long_absent()
        for node in sorted({node for node, _ in gone ^ self._gone}):
            await self._recount(node)
        self._gone = gone
        self._recounted.set()
        for node in self._peers.links.within_reach():
            if self._now() >= self._due_at(node):
                self._start_audit(node)
        await self.follow_rule()
        # Newly seen nodes are saved at once, because after a crash they would count as never seen.
        if heard := self._liveness.newly_heard() - self._first_heard:
            self._first_heard |= heard
            await self._save_presence(every_s=_SEEN_SECONDS)

    async def audit_all(self) -> None:
        """Have the nodes that answer audited now, and wait for that. A slow audit goes on after this has returned."""
        self._asked_at.clear()
        self._ticks.note_change()
        with suppress(TimeoutError):
            async with asyncio.timeout(self._timing.transfer):
                await self._audit_ended.until(
                    lambda: not self._audits and self._asked_at.keys() >= set(self._peers.links.within_reach())
                )

    def _start_audit(self, node: NodeId) -> None:
        self._audits += 1
        self._met.discard(node)
        self._asked_at[node] = self._now()
        self._audited.add(node)
        self._group.create_task(self._audit_and_compare(node))

    async def catch_up(self) -> bool:
        """Wait briefly for the copies on lost or revoked nodes to be discounted; return whether the counts are current.

        Also returns False during a recount for a changed number of copies.
        """
        if not self._long_absent() <= self._gone:
            self._recounted.clear()
            self._ticks.note_change()
            await wait_at_most(self._timing.hedge, self._recounted)
        async with self._comparing_rules:
            return self._long_absent() <= self._gone and not (self._has_new_rule and self._renewing.locked())

    def _long_absent(self) -> set[tuple[NodeId, HolderStatus]]:
        return {(node, status) for node, status in self._liveness.holders().items() if status in LONG_ABSENT}

    def _next_deadline(self) -> float:
        """Return when the next audit is due, or when the copies on an absent node may cease to count."""
        limit, now = self._timing.repair_after, self._now()
        absences = self._peers.members.table.absences().values()
        losses = (now + limit - seconds for seconds in absences if seconds <= limit)
        return min((*losses, *map(self._due_at, self._peers.links.within_reach())), default=math.inf)

    def _due_at(self, node: NodeId) -> float:
        if node in self._audited:
            return math.inf
        pause = self._timing.confirm_returned if node in self._met else self._timing.confirm
        return self._asked_at.get(node, -math.inf) + pause

    async def _recount(self, node: NodeId) -> None:
        """Recompute the copy counts of all claim parts of which a node holds blocks."""
        parts = await self._on_disk(self._copies.parts_of, node)
        await self._in_batches([part.digest for part in parts], self._copies.recount)
        if parts:
            _log.debug("the copies on node %s were counted again", node.hex()[:8])

    async def _in_batches(
        self, parts: Sequence[bytes], count: Callable[[Sequence[bytes], Mapping[NodeId, HolderStatus]], None]
    ) -> None:
        """Apply a recount function to claim parts in batches, so that puts can proceed, then schedule their repair."""
        for some in batched(parts, _AT_ONCE):
            await self._on_disk(count, some, self._liveness.holders())
        self._replicator.check(parts)

    async def given_up(self, node: NodeId, part: bytes, indexes: Sequence[int], *, at_once: bool = True) -> None:
        """Record that a holder is deleting the given blocks of a claim part, and arrange for replacement copies.

        Other nodes have proven to the holder that they have the blocks. They may be unknown here, for example because
        they joined later, so they are looked for first to avoid needless uploads. If `at_once` is false, the repair is
        slightly delayed, because the holder still has the blocks and may have to keep them.
        """
        # One holder at a time is heard, or a search could record a copy whose holder has given it up meanwhile.
        async with self._giving_up.setdefault(part, asyncio.Lock()):
            await self._record_given_up(node, part, indexes, at_once=at_once)

    async def _record_given_up(self, node: NodeId, part: bytes, indexes: Sequence[int], *, at_once: bool) -> None:
        collecting = self._replicator.retract_receipts(node, part, indexes)
        held = await self._on_disk(self._copies.held, part)
        if given_up := held.get(node, 0) & bits_of(indexes):
            answers = {node: HeldBlocks(given_up, 0)}
            with suppress_and_log(TimeoutError, CapsaError, reason="At worst, blocks are uploaded again."):
                # The holder is waiting for the reply, so the search may take only half of its timeout.
                async with asyncio.timeout(self._timing.ask / 2):
                    answers |= await self._find_others(node, part, indexes_of(given_up))
            await self._survey.record(part, answers)
        if at_once and (given_up or collecting):
            self._replicator.replace(node, part)
        elif given_up:
            self._replicator.check([part], at_once=False)

    async def _find_others(self, giver: NodeId, digest: bytes, indexes: Sequence[int]) -> dict[NodeId, HeldBlocks]:
        """Find other copies of the blocks that the node `giver` is deleting; return the proven blocks by node.

        `digest` identifies a claim part (signed block list), and `indexes` the blocks in it. Only likely holders are
        asked, and the owner's other computers if `giver` is one of them, because those hand copies to each other.
        """
        part = await self._storage.load_part(digest)
        present = set(self._liveness.present()) - {giver}
        preferring = self._placement.preferring(part.home, avoid={giver})
        computers = self._peers.members.other_computers()
        hosts = sorted(computers) if giver in computers else []
        likely = {
            index: preferring(part.ids[index], present)[: part.blocks[index][2].copies + SPARE] + hosts
            for index in indexes
        }
        found = await self._survey.prove(part.ids, {index: present.intersection(likely[index]) for index in indexes})
        proven = {node: bits_of(index for index in indexes if node in found.holders[index]) for node in present}
        return {node: HeldBlocks(0, held) for node, held in proven.items() if held}

    # --- which blocks they still have

    async def _audit_and_compare(self, node: NodeId) -> None:
        """Audit a holder by sampling and, if it passes, compare its whole inventory with its receipts."""
        try:
            try:
                whole = await self._audit(node)
            finally:
                self._audited.discard(node)
            if whole:
                await self._compare(node, whole)
        except CapsaError as error:
            # Treating the node as just reconnected schedules another audit soon.
            self._met.add(node)
            _log.debug("node %s could not be asked which blocks it holds: %s", node.hex()[:8], error.message)
        finally:
            self._audits -= 1
            self._audit_ended.fire()
            # Wake the main loop, because the node may now be distrusted, or be due for another audit.
            self._ticks.note_change()

    async def _audit(self, node: NodeId) -> Sequence[PartHolding]:
        """Ask a holder to prove a random sample of its blocks, and all of them if the sample shows a loss.

        Returns the holder's recorded holdings if it passed, and an empty sequence otherwise.
        """
        known = await self._on_disk(self._copies.parts_of, node)
        is_metered = bool(known) and supports(await self._peers.links.session(node), METERED)
        sample = self._sample(known, _SAMPLED_IF_METERED if is_metered else _SAMPLED)
        lost, missing = await self._prove(node, sample)
        if not lost:
            lost = missing = await self._spot_check_download(node, sample)
        if not lost:
            await self._prove(node, [part for part in known if not part.confirmed])
            if known:
                await self._peers.reputations.audited(node, self._peers.links, missing=0)
            else:
                await self._peers.reputations.try_again(node)
            return known
        known = await self._on_disk(self._copies.parts_of, node)
        session = await self._peers.links.session(node)
        with self._copies.asking() as asking:
            listed = {digest async for digest in list_parts(session, timeout=self._timing.ask)}
            if gone := await self._still_claimed(node, [part for part in known if part.digest not in listed]):
                _log.warning("node %s lost %d claims of this node, and their blocks", node.hex()[:8], len(gone))
                await self._in_batches(tuple(gone), partial(self._copies.lose, node, gone, asking))
        missing += sum(gone.get(part.digest, 0).bit_count() for part in known if part.confirmed)
        _, more = await self._prove(node, [part for part in known if part.digest in listed])
        await self._peers.reputations.audited(node, self._peers.links, missing=missing + more)
        return ()

    async def _still_claimed(self, node: NodeId, parts: Sequence[PartHolding]) -> dict[bytes, int]:
        """Find the still needed blocks among the claim parts (signed block lists) that a holder no longer has.

        Returns a bit mask of the blocks that the holder should have kept, by the digest of each claim part.
        """
        claimed = {}
        for known in parts:
            part = await self._storage.readable_part(known.digest)
            if bits := known.held if part is None else await self._unreleased(node, part, known.held):
                claimed[known.digest] = bits
        return claimed

    async def _unreleased(self, node: NodeId, part: ClaimPart, lacking: int) -> int:
        """Filter a bitmask of the blocks that a node lacks down to the blocks whose claims were not released.

        Another computer of the owner may have released their claims while this one was off.
        """
        released = set(await self._storage.segments.released_in(part.digest))
        indexes = {index for index in indexes_of(lacking) if part.blocks[index][2].claim not in released}
        if self._peers.members.has_had_other_computers():
            released = await self._releases.learn(part, {node: indexes})
        return bits_of(index for index in indexes if part.blocks[index][2].claim not in released)

    async def _compare(self, node: NodeId, parts: Sequence[PartHolding]) -> None:
        """Find a holder's lost blocks by comparing inventory checksums. Such admitted losses do not fail an audit."""
        known = {part.digest: part for part in parts}

        async def expected(digests: Sequence[bytes]) -> dict[bytes, ExpectedBlocks]:
            found = await self._prefixes_of(digests)
            return {digest: ExpectedBlocks(prefixes, known[digest].held) for digest, prefixes in found.items()}

        async def check(different: Sequence[bytes]) -> bool:
            await self._prove(node, [known[digest] for digest in different])
            for digest in different:
                await self._inheritance.confirm_part_at(node, digest)
            return True

        for _ in range(_TRIES_MAX):
            if await self._comparer.compare(node, self._config.owner, list(known), expected, check):
                return
            await asyncio.sleep(self._timing.confirm_returned)

    async def _prefixes_of(self, digests: Sequence[bytes]) -> dict[bytes, BlockPrefixes]:
        """Return the cached block prefixes of claim parts, and rebuild the missing ones from readable claim parts."""
        cached = await self._on_disk(self._copies.prefixes.find, digests)
        parts = [await self._storage.readable_part(digest) for digest in digests if digest not in cached]
        rebuilt = {part.digest: BlockPrefixes.of(part) for part in parts if part is not None}
        # A cache must not use up the space that is reserved for a full disk.
        if rebuilt and not await self._storage.is_full():
            with suppress_and_log(CapsaError, reason="The next comparison reads these claim parts again."):
                await self._on_disk(self._copies.prefixes.add, rebuilt)
        return cached | rebuilt

    def _sample(self, parts: Sequence[PartHolding], count: int) -> list[PartHolding]:
        """Choose the blocks that a holder must prove in an audit: up to `count` in each of `count` claim parts.

        Both the claim parts (signed block lists) and their blocks are drawn at random.
        """
        drawn = [parts[self._random_below(len(parts))] for _ in range(count if parts else 0)]
        sample = []
        for part in {part.digest: part for part in drawn}.values():
            held = indexes_of(part.held)
            some = {held[self._random_below(len(held))] for _ in range(count)}
            sample.append(PartHolding(part.digest, bits_of(some), part.confirmed))
        return sample

    def _random_below(self, number: int) -> int:
        return int.from_bytes(self._entropy.take(8), "big") % number

    async def _prove(self, node: NodeId, parts: Sequence[PartHolding]) -> tuple[int, int]:
        """Ask a node to prove that it holds the given blocks, and record those that it lacks.

        Returns the number of missing blocks for which it had signed receipts, and how many of those are its fault.
        """
        lost, missing = set[BlockId](), set[BlockId]()
        for known in parts:
            if (part := await self._storage.readable_part(known.digest)) is None:
                continue
            asked = indexes_of(known.held)
            ids = [part.ids[index] for index in asked]
            here = set(ids) - set(await self._storage.store.missing(ids))
            with self._copies.asking() as asking:
                held = bits_of(asked[place] for place in await self._survey.held_by(node, ids, here))
                lost_bits = await self._still_recorded(node, part, known.held & ~held)
                if held != known.held and self._peers.members.is_inherited(part):
                    await self._inheritance.recount(part)
                if held != known.held or not known.confirmed:
                    await self._record_answer(part, node, HeldBlocks(known.held, held, asking), asking)
            if lost_bits and known.confirmed:
                unreleased = await self._unreleased(node, part, lost_bits)
                lacking = [part.blocks[index] for index in indexes_of(unreleased)]
                blamed = await self._blamed(node, part, {item.claim for _, _, item in lacking})
                lost |= {block for block, _, _ in lacking}
                missing |= {block for block, _, item in lacking if item.claim in blamed}
        return len(lost), len(missing)

    async def _still_recorded(self, node: NodeId, part: ClaimPart, lacking: int) -> int:
        """Filter a bitmask of the blocks that a node lacks down to those that it has not given up during the audit."""
        return lacking and lacking & (await self._on_disk(self._copies.held, part.digest)).get(node, 0)

    async def _blamed(self, node: NodeId, part: ClaimPart, claims: set[ClaimId]) -> set[ClaimId]:
        """Return the claims whose missing blocks count against a holder's reputation.

        A holder may move a revoked computer's blocks to other nodes without telling anyone. For blocks without a local
        copy, `_spot_check_download` detects cheating instead.
        """
        if not self._peers.members.is_inherited(part):
            return claims
        if self._peers.members.has_inherited(node, part):
            return set()
        short = claims.intersection(await self._on_disk(self._copies.under_replicated_claims, part.digest))
        return short - await self._on_disk(self._state.offloaded.of_part, part.digest)

    async def _spot_check_download(self, node: NodeId, parts: Sequence[PartHolding]) -> int:
        """Spot-check a holder by downloading one block whose proof cannot be verified for lack of a local copy.

        Returns 1 if the holder has lost a block that it had confirmed, and 0 otherwise.
        """
        for known in parts:
            if (part := await self._storage.readable_part(known.digest)) is None:
                continue
            ended = set(await self._storage.segments.released_in(part.digest))
            asked = dict.fromkeys(part.ids[i] for i in indexes_of(known.held) if part.blocks[i][2].claim not in ended)
            if elsewhere := await self._storage.store.missing(list(asked)):
                block = elsewhere[self._random_below(len(elsewhere))]
                with self._copies.asking() as asking:
                    if await self._survey.sends(node, block):
                        return 0
                    places = bits_of(index for index, listed in enumerate(part.ids) if listed == block)
                    if not await self._still_recorded(node, part, places):
                        return 0
                    await self._damage.record_missing({node: {block}}, asking)
                return int(known.confirmed > 0 and not self._peers.members.has_inherited(node, part))
        return 0

    async def _record_answer(self, part: ClaimPart, node: NodeId, answer: HeldBlocks, asking: PendingQuery) -> None:
        await self._survey.record(part.digest, {node: answer})
        if lost := {part.ids[index] for index in indexes_of(answer.asked & ~answer.held)}:
            self._replicator.check([part.digest])
            await self._damage.record_missing({node: lost}, asking)

    def _now(self) -> float:
        return asyncio.get_running_loop().time()
