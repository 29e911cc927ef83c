"""Track the copies of the blocks that the owner's other computers stored, whether those are online, offline or lost.

This node has no receipts for such blocks. It downloads their claim parts from other nodes and stores them, so that it
notices even a loss on all holders. Holders are believed without proofs, which spares them the reads; most of the blocks
have no local copy to check a proof against anyway. They are asked again only about claim parts whose checksums have
changed. Nothing is repaired here.

The owner's other computers report what offline nodes hold (`capsa.core.copies.watched`).
"""

from __future__ import annotations

import asyncio
import logging
import math
from collections import Counter, deque
from collections.abc import AsyncIterator, Hashable, Mapping, Sequence, Set
from contextlib import asynccontextmanager, suppress
from itertools import product
from typing import Final, TypeAlias, cast

import apsw
from msgspec import Struct
from msgspec.structs import replace

from capsa.core.batches import batched
from capsa.core.copies.grades import (
    SHORT_LINES_MAX,
    Grade,
    Replication,
    ShortLine,
    count_other,
    grade_other,
    pause_after_count,
)
from capsa.core.copies.holder_status import SILENT, ClaimRange, HolderStatus, bits_of, count_copies
from capsa.core.copies.inventories import unpack_sums
from capsa.core.copies.locations import ClaimSpan
from capsa.core.copies.redundancy import CopyStatus, worst
from capsa.core.copies.watched import WatchedPart
from capsa.core.ids import BlockId, ClaimId, NodeId
from capsa.core.messages import HOLDERS_MAX, SUMMED_MAX, Find, GetPartHolders, GetPartSums, PartHolders
from capsa.errors import CapsaError, IntegrityError, NotFoundError, ProtocolError, RefusedError
from capsa.net.session import Session
from capsa.node.blocks.placement import Placement
from capsa.node.context import Component, NodeContext
from capsa.node.copies.inventories import fetch_parts, list_parts
from capsa.node.copies.releases import PendingReleases
from capsa.node.peer_stack import PeerStack
from capsa.node.periodic import PeriodicWorker
from capsa.node.state.database import Database
from capsa.runtime import concurrently, loop_time, wait_at_most
from capsa.suppression import suppress_and_log

_log = logging.getLogger(__name__)
_MEMBER_SECONDS: Final = 600.0
"""The timeout for all queries to one node together, since a faulty node could send an endless listing."""
_LACKING: Final = (Grade.SHORT, Grade.ALONE)
_IGNORED_PARTS_MAX: Final = 1 << 18
_POLLS_KEPT: Final = 2
_RECOUNTED_MAX: Final = 64
"""The most claim parts that are counted again outside a poll. Running writes do not explain more faults than this."""
_RANGES: Final = """
CREATE TABLE ranges(claim BLOB, part BLOB, first INTEGER, blocks INTEGER, copies INTEGER, PRIMARY KEY(claim, part))
    WITHOUT ROWID;
CREATE TABLE short(part BLOB, claim BLOB, durable INTEGER, wanted INTEGER, PRIMARY KEY(part, claim)) WITHOUT ROWID
"""
_SHORT: Final = """
SELECT durable, wanted, count(*) FROM (SELECT min(durable) AS durable, wanted FROM short GROUP BY claim)
    GROUP BY durable, wanted ORDER BY wanted - durable DESC, durable LIMIT ?
"""
_ASKED: Final = "SELECT ranges.* FROM carray(?1) AS asked CROSS JOIN ranges ON claim = asked.value"

_RangeRow: TypeAlias = tuple[ClaimId, bytes, int, int, int]
"""A row of the table `ranges`."""


class Fault(Struct, frozen=True):
    """A replication problem: some of the data in one claim part (signed block list) has too few safe copies."""

    part: bytes
    """The digest of the claim part."""
    grade: Grade
    """The worst replication grade among the claims."""
    copies: int
    """The number of remote copies that the claims should have."""
    holders: str
    """A text that encodes each holder's status and blocks, so that any change makes two faults unequal."""
    home: NodeId
    """The node that stored the claims."""


class WatchedCopies(Struct, frozen=True):
    """The copy counts of a claim that another of the owner's computers stored."""

    status: CopyStatus = CopyStatus(0, 0)
    blocks: int = 0
    """The number of the claim's blocks that appear in known claim parts."""
    is_offloaded: bool = False
    silent: frozenset[NodeId] = frozenset()
    """The holders that do not answer, and whose copies count."""


class Poll(Struct, frozen=True):
    """What one round of queries to the holders has covered."""

    began_at: float
    """The loop time of its start."""
    computers: frozenset[NodeId]
    """The owner's other computers that had a catalog."""
    heard: frozenset[NodeId]
    """The nodes that answered."""
    parts: frozenset[bytes]
    """The digests of the claim parts that were known."""


class Census(Component):
    """Monitors, on demand, the copies of claims that the owner's other computers stored.

    It covers all claim parts of the owner for which `state.db` has no copy records.
    """

    def __init__(self, context: NodeContext, peers: PeerStack, placement: Placement, releases: PendingReleases) -> None:
        super().__init__(context)
        self._peers = peers
        self._placement = placement
        self._releases = releases
        self._worker = PeriodicWorker(self._poll_holders, pause=None, log=_log, failure="could not look for copies")
        self._ranges: Database | None = None
        """An index from claims to their blocks in claim parts. It is a temporary database, as there may be millions."""
        self._parts: dict[bytes, WatchedPart] = {}
        self._short: dict[bytes, list[Fault]] = {}
        """The under-replicated groups of claims at the last count, by claim part digest, to recount only changes.

        The temporary table `short` holds their counts.
        """
        self._counting = asyncio.Lock()
        self._ignored_parts = set[bytes]()
        """The digests of claim parts that other nodes listed but that need no monitoring, and are not fetched again."""
        self._met = set[NodeId]()
        self._idle = asyncio.Event()
        self._idle.set()
        self._heads: dict[NodeId, bytes] = {}
        """The digests of the other computers' catalog heads at the start of the last poll."""
        self._tried = set[NodeId]()
        """The nodes that were online at the start of the last poll."""
        self._missed: list[NodeId] = []
        """The nodes that were offline at the start of the last poll."""
        self._polls = deque[Poll](maxlen=_POLLS_KEPT)
        """The last finished polls, the oldest first."""
        self._looked_at = self._asked_all_at = self._rest_until = self._fault_summary_until = -math.inf
        self._fault_summary = (False, False)
        self.heard: dict[NodeId, bytes | None] = {}
        """The nodes that answered the last poll of which blocks they hold.

        Each of the owner's computers maps to the digest that its catalog head (root pointer) had before the poll.
        """
        self.empty_catalogs: dict[NodeId, bytes] = {}
        """For each of the owner's other computers, the hash of the catalog heads that it last reported as empty."""

    def on_connected(self, node: NodeId) -> None:
        """Mark a reconnected node to be polled again, because it may have lost its copies meanwhile."""
        self._met.add(node)

    async def run(self) -> None:
        """Ask the holders which blocks of the owner's other computers they have, on demand and until cancelled."""
        try:
            await self._worker.run()
        finally:
            if self._ranges is not None:
                await self._on_disk(self._ranges.close)

    async def catch_up(self, *, doubtful: bool) -> bool:
        """Start a poll of the holders if one is due, wait briefly, and return whether the results are up to date.

        Polls are more frequent while copies are missing, or if `doubtful` says that the caller suspects a loss. A node
        that is alone in its network waits for the whole poll, as in `catch_up_locally`.
        """
        if not self.other_heads():
            return True
        if self.must_poll_locally():
            return await self.catch_up_locally()
        has_faults, is_being_copied = self._cached_fault_summary()
        doubtful = doubtful or has_faults or self._tried != self.heard.keys()
        pause = self._timing.confirm_returned if doubtful else self._timing.confirm
        if is_being_copied and not self.unanswered():
            # The computer that stored the files is making the copies, and its counts change quickly.
            pause = min(pause, self._timing.hedge)
        changed = (
            not self._is_recent() or self._online_nodes() - (self._tried - self._met) or self._absent() != self._missed
        )
        if (changed or loop_time() >= self._looked_at + pause) and loop_time() >= self._rest_until:
            self._start_poll()
            await wait_at_most(self._timing.hedge, self._idle)
        return self._is_recent()

    async def catch_up_locally(self) -> bool:
        """If the network has no other node, wait until the claims of all known catalogs are monitored.

        Without this wait, such a node would report the files of a catalog that a target has just brought as lost,
        because no other node's answer is outstanding. Its poll reads only the local disk, and therefore needs neither a
        timeout nor a pause.

        Returns False if that poll is still needed afterwards, for example because the disk has failed.
        """
        if self.must_poll_locally():
            # A poll that is under way may have begun before the catalog arrived.
            await self._idle.wait()
        if self.must_poll_locally():
            self._start_poll()
            await self._idle.wait()
        return not self.must_poll_locally()

    def must_poll_locally(self) -> bool:
        """Whether this node is alone in its network, and has not yet indexed the claims of all known catalogs."""
        return not self._peers.members.others() and self._heads != self.other_heads()

    def _start_poll(self) -> None:
        if self._idle.is_set():
            self._idle.clear()
            self._worker.wake()

    def _cached_fault_summary(self) -> tuple[bool, bool]:
        """Return whether any claim is unsafe, and whether a computer with under-replicated claims is online.

        The result is cached briefly, because it takes a pass over all claim parts, and a command may ask for each file.
        """
        if loop_time() >= self._fault_summary_until:
            faults = self.faults()
            is_being_copied = any(one.grade in _LACKING and one.home in self.heard for one in faults)
            lack_zones = self.in_too_few_zones()
            # Copies for a missing zone are made as soon as all nodes are online.
            is_being_copied |= bool(lack_zones) and not self._absent()
            self._fault_summary = bool(faults or lack_zones), is_being_copied
            self._fault_summary_until = loop_time() + self._timing.hedge
        return self._fault_summary

    def confirming(self) -> set[NodeId]:
        """Return the nodes that have reported what they store since the other computers' catalogs last changed."""
        return set(self.heard) if self._heads == self.other_heads() else set()

    def unanswered(self) -> set[NodeId]:
        """Return the nodes that were online during the last poll, but did not answer it."""
        return self._tried - self.heard.keys()

    def _is_recent(self) -> bool:
        return self._heads == self.other_heads() and not self._has_expired()

    def _has_expired(self) -> bool:
        return loop_time() >= self._looked_at + 2 * self._timing.confirm

    def settled_poll(self) -> Poll | None:
        """Return the poll before the last one, unless it missed a computer or node that is known now.

        No poll covers the newest catalog of a computer that is written to without a pause, and each finds claim parts
        whose first copies are still being made. The parts of the returned poll have been counted again since.
        """
        if len(self._polls) < _POLLS_KEPT or self._has_expired():
            return None
        earlier, last = self._polls
        return earlier if earlier.computers == self.other_heads().keys() and earlier.heard >= last.heard else None

    async def confirm_poll(self, confirmations: Mapping[NodeId, Set[bytes]]) -> Poll | None:
        """Return the last poll without the running writes, if the writers have confirmed the copies of all newer data.

        `confirmations` has the computers whose finished writes have all their copies, each with the claim parts of its
        running writes. Where the poll disagrees, it may have met a write or a release halfway, or a loss of which the
        writer does not know yet. The holders are then asked again, and their answer counts.
        """
        if not self._polls or self._has_expired():
            return None
        changed = (device for device, head in self.other_heads().items() if self._heads.get(device) != head)
        if any(self._peers.members.home_of(device) not in confirmations for device in changed):
            return None
        last = self._polls[-1]
        poll = replace(last, parts=last.parts.difference(*confirmations.values()))
        disputed = {one.part for one in self.faults(poll) if one.home in confirmations and one.grade > Grade.ASLEEP}
        if len(disputed) <= _RECOUNTED_MAX:
            holders = [self._config.node, *sorted(poll.heard & self._online_nodes())]
            with suppress(TimeoutError):
                async with asyncio.timeout(self._timing.hedge):
                    await concurrently(self._recount(digest, holders) for digest in sorted(disputed))
        return poll

    async def _recount(self, digest: bytes, nodes: Sequence[NodeId]) -> None:
        """Ask nodes which blocks of a claim part they have now, and take note of its new receipts and releases."""
        if (part := self._parts.get(digest)) is None:
            return

        async def ask(node: NodeId) -> None:
            with suppress_and_log(CapsaError, reason="The node's answer to the last poll stands."):
                part.note_answer(node, await self._find(node, digest), is_home_online=True)
                part.sums.pop(node, None)
            if node == part.home and digest in self._parts:
                await self._ask_for_reports(node, [digest], self._absent())

        try:
            await concurrently(map(ask, nodes))
        finally:
            part.end_moves()
        with suppress_and_log(CapsaError, reason="The next poll takes note of the releases."):
            if digest in self._parts:
                await self._refresh_claims(digest)

    def other_heads(self) -> dict[NodeId, bytes]:
        """Return the digest of the newest catalog head (root pointer) of each of the owner's other computers.

        Empty catalogs are left out.
        """
        members = self._peers.members
        own = {self._config.node, members.chain.own.device, *members.chain.own.ended}
        return {head.device: head.digest for head, _ in members.own_newest() if head.entries and head.device not in own}

    def _online_nodes(self) -> set[NodeId]:
        return set(self._peers.liveness.present()).intersection(self._peers.links.within_reach())

    def _absent(self) -> list[NodeId]:
        return sorted(node for node, status in self._peers.liveness.holders().items() if status in SILENT)

    # --- queries on the monitored claims

    def __len__(self) -> int:
        return len(self._parts)

    def faults(self, as_of: Poll | None = None) -> list[Fault]:
        """Return the groups of monitored claims that are not safely replicated, or only those that a poll knew.

        The claims of one claim part that want the same number of copies are graded together.
        """
        statuses, faults, rule = self._peers.liveness.holders(), [], self._storage.copy_rule(self._config.owner)
        me, computers = self._config.node, self._peers.members.other_computers()
        for digest, part in sorted(self._parts.items()):
            if as_of is not None and digest not in as_of.parts:
                continue
            groups = (group for copies, bits in part.claimed.items() for group in part.groups(bits, rule.goal(copies)))
            for claimed, together in groups:
                held = {node: bits | ~claimed for node, bits in part.holders(statuses).items()}
                if grade := grade_other(together, held, statuses, home=part.home, me=me, computers=computers):
                    holders = (f"{node.hex()} {statuses.get(node)} {bits:x}" for node, bits in sorted(held.items()))
                    faults.append(Fault(digest, grade, together.copies, " ".join(holders), part.home))
        return faults

    def in_too_few_zones(self) -> set[bytes]:
        """Return the digests of the monitored claim parts with blocks that have all copies, but in too few zones."""
        statuses, found, rule = (
            self._peers.liveness.holders(),
            set[bytes](),
            self._storage.copy_rule(self._config.owner),
        )
        if self._placement.zone_rule(self._config.node, statuses).has_one_zone:
            return found
        zone_rules = {home: self._placement.zone_rule(home, statuses) for home in self._peers.members.other_computers()}
        for digest, part in self._parts.items():
            if (zone_rule := zone_rules.get(part.home)) is None:
                continue
            groups = (
                group for copies, bits in part.claimed.items() for group in part.groups(bits, rule.wanted(copies))
            )
            held = part.holders(statuses)
            if any(bits & zone_rule.in_too_few_zones(held, together.redundancy) for bits, together in groups):
                found.add(digest)
        return found

    async def count_short(self, as_of: Poll | None) -> tuple[ShortLine, ...]:
        """Return how many claims of the owner's other computers lack copies, of all or of those that a poll knew.

        Only changed parts are counted again.
        """
        async with self._counting:
            computers, faulty = self._peers.members.other_computers(), dict[bytes, list[Fault]]()
            for fault in self.faults(as_of):
                if fault.grade > Grade.ASLEEP and fault.home in computers:
                    faulty.setdefault(fault.part, []).append(fault)
            for digest in sorted(faulty.keys() | self._short.keys()):
                if faulty.get(digest) != self._short.get(digest):
                    short = await self._short_in(digest) if digest in faulty else {}
                    await self._on_disk(self._index_short, digest, short)
            self._short = faulty
            if not faulty or self._ranges is None:
                return ()
            rows = await self._on_disk(self._ranges.rows, _SHORT, SHORT_LINES_MAX)
            return tuple(ShortLine(*(int(str(number)) for number in row)) for row in rows)

    async def _short_in(self, digest: bytes) -> dict[bytes, CopyStatus]:
        part = await self._storage.readable_part(digest)
        counted = await self.count([item.claim for item in part.items] if part else [], only_part=digest)
        return {claim: copies.status for claim, copies in counted.items() if copies.status.under_replicated}

    def _index_short(self, digest: bytes, claims: Mapping[bytes, CopyStatus]) -> None:
        ranges = self._ranges
        assert ranges is not None

        def rewrite() -> None:
            ranges.rows("DELETE FROM short WHERE part=?", digest)
            rows = [(digest, claim, copies.durable, copies.wanted) for claim, copies in claims.items()]
            ranges.each("INSERT INTO short VALUES(?,?,?,?)", rows)

        ranges.write(rewrite)

    def holders(self) -> set[NodeId]:
        """Return the nodes that hold any block of the monitored claims."""
        return {node for part in self._parts.values() for node, bits in part.held.items() if bits and part.claimed}

    def count_offline(self) -> Counter[NodeId]:
        """Return the nodes that do not answer and whose copies still count, each with the number of its blocks."""
        statuses, blocks = self._peers.liveness.holders(), Counter[NodeId]()
        for part in self._parts.values() if self._absent() else ():
            for node, bits in part.holders(statuses).items():
                if statuses.get(node) in SILENT and (held := bits & sum(part.claimed.values())):
                    blocks[node] += held.bit_count()
        return blocks

    async def grade(self, claims: Sequence[bytes]) -> dict[bytes, tuple[Replication, int]]:
        """Return the replication state and the number of known blocks of each given claim that is monitored."""
        ranges, me = await self._ranges_of(claims), self._config.node
        statuses, found = self._peers.liveness.holders(), dict[bytes, tuple[Replication, int]]()
        members = dict.fromkeys((me, *self._peers.members.others()), HolderStatus.OFFLINE)
        rule, computers = self._storage.copy_rule(self._config.owner), self._peers.members.other_computers()
        alike = dict[Hashable, Replication]()

        def grade_range(part: WatchedPart, claimed: ClaimRange) -> Replication:
            one = ClaimRange(claimed.claim, claimed.first, claimed.blocks, rule.wanted(claimed.copies))
            enough = replace(claimed, copies=rule.goal(claimed.copies))
            grade = grade_other(enough, part.holders(statuses), statuses, home=part.home, me=me, computers=computers)
            waived = one.copies - enough.copies
            elsewhere = {node: bits for node, bits in part.held.items() if node != part.home}
            remote = count_copies([one], elsewhere, members)[one.claim].durable - 1
            return Replication(grade, remote, one.copies, waived=waived)

        holdings: dict[bytes, list[int]] = {}
        for digest, part, one in ranges:
            if digest not in holdings:
                holdings[digest] = [*part.held.values(), *part.holders(statuses).values()]
            if (new := alike.get(kind := (digest, _grade_cache_key(one, holdings[digest])))) is None:
                new = alike[kind] = grade_range(part, one)
            before, known = found.get(one.claim, (new, 0))
            if before is not new:
                new = replace(new, grade=max(before.grade, new.grade), remote=min(before.remote, new.remote))
            found[one.claim] = new, known + one.blocks
        return found

    async def count(self, claims: Sequence[bytes], *, only_part: bytes = b"") -> dict[bytes, WatchedCopies]:
        """Return the copy counts of unreleased claims (pins) that the owner's other computers made, by claim id.

        The copies are counted as that computer would count them. `only_part` limits the count to the claim part with
        that digest.
        """
        ranges, found = await self._ranges_of(claims), dict[bytes, WatchedCopies]()
        statuses = {**self._peers.liveness.holders(), self._config.node: HolderStatus.PRESENT}
        rule = self._storage.copy_rule(self._config.owner)
        for digest, part, one in ranges:
            if not one.bits & part.claimed.get(one.copies, 0) or only_part not in (b"", digest):
                continue
            held = {node: bits for node, bits in part.holders(statuses).items() if bits & one.bits}
            status = count_other(replace(one, copies=rule.goal(one.copies)), held, statuses, home=part.home)
            before = found.get(one.claim, WatchedCopies(status, is_offloaded=True))
            found[one.claim] = WatchedCopies(
                worst((before.status, status if held else CopyStatus(0, status.wanted))),
                before.blocks + one.blocks,
                before.is_offloaded and one.offloaded,
                before.silent.union(node for node in held if statuses.get(node) in SILENT),
            )
        return found

    async def locate(self, claims: Sequence[bytes], blocks: Set[BlockId]) -> dict[BlockId, tuple[set[NodeId], bool]]:
        """Return the holders of each given block, and whether it is meant to have no local copy.

        Blocks are omitted unless the computer that stored them has reported its receipts.
        """
        statuses, found = self._peers.liveness.holders(), dict[BlockId, tuple[set[NodeId], bool]]()
        for digest, known, one in await self._ranges_of(claims):
            if known.has_receipts and (part := await self._storage.readable_part(digest)):
                held = known.holders(statuses).items()
                for index, block in enumerate(part.ids[one.first : one.first + one.blocks], one.first):
                    if block in blocks:
                        found[block] = {node for node, bits in held if bits >> index & 1}, one.without_local_copy
            if len(found) == len(blocks):
                break
        return found

    async def spans(self, claims: Sequence[bytes]) -> list[ClaimSpan]:
        """Locate the blocks of other computers' claims, as index ranges within claim parts (signed block lists)."""
        rows = await self._rows_of(claims)
        return [ClaimSpan(claim, digest, first, blocks) for claim, digest, first, blocks, _ in rows]

    async def _ranges_of(self, claims: Sequence[bytes]) -> list[tuple[bytes, WatchedPart, ClaimRange]]:
        """Return the block ranges of claims in the monitored claim parts, each with its part and that part's digest."""
        return [
            (digest, part := self._parts[digest], part.range_of(claim, first, blocks, copies))
            for claim, digest, first, blocks, copies in await self._rows_of(claims)
        ]

    async def _rows_of(self, claims: Sequence[bytes]) -> list[_RangeRow]:
        """Return the rows of the table `ranges` for the given claims, in the claim parts that are still monitored."""
        rows = await self._on_disk(self._ranges.among, _ASKED, sorted(set(claims))) if self._ranges else []
        return [row for row in cast("list[_RangeRow]", rows) if row[1] in self._parts]

    def claimed_blocks(self) -> dict[bytes, int]:
        """Return a bitmask of the blocks with unreleased claims for each monitored claim part that has any."""
        return {digest: sum(part.claimed.values()) for digest, part in self._parts.items() if part.claimed}

    async def record_missing(self, claims: Sequence[bytes], lacking: Mapping[NodeId, Set[BlockId]]) -> None:
        """Record that nodes lack blocks of the given claims. The next poll asks those nodes again."""
        rows = await self._on_disk(self._ranges.among, _ASKED, claims) if self._ranges else []
        for digest in sorted({digest for _, digest, *_ in rows if isinstance(digest, bytes)}):
            if (known := self._parts.get(digest)) and (part := await self._storage.readable_part(digest)):
                known.held[self._config.node] = await self._find(self._config.node, digest)
                for node in lacking.keys() & known.held.keys():
                    known.held[node] &= ~bits_of(
                        index for index, block in enumerate(part.ids) if block in lacking[node]
                    )
                    known.sums.pop(node, None)

    async def report_holders(self, session: Session, message: GetPartHolders) -> PartHolders:
        """Report the known holders of claim parts to another of the owner's computers; others get `RefusedError`."""
        if self._peers.members.roster.owner_of(session.peer.node) != self._config.owner:
            raise RefusedError("Only the computers of this node's owner may ask where its copies are.")
        parts = [self._parts.get(digest) or await self._on_disk(self._read_own, digest) for digest in message.parts]
        return PartHolders(tuple(part.report(message.nodes) if part else None for part in parts))

    def _read_own(self, digest: bytes) -> WatchedPart | None:
        claims = self._state.copies.claims_of(digest)
        return WatchedPart.at_home(self._config.node, claims, self._state.copies.held(digest)) if claims else None

    # --- polling the holders

    async def _poll_holders(self) -> None:
        try:
            began, heads, there = loop_time(), self.other_heads(), self._online_nodes()
            met, self._met = self._met, set()
            absent = self._absent()
            # When a node goes offline or returns, copies that were surplus may count, so all claim parts are queried.
            has_changed = bool(met) or absent != self._missed
            everything = has_changed or began >= self._asked_all_at + self._timing.confirm
            lists: dict[NodeId, set[bytes]] = {}
            for node in sorted(there):
                async with _tolerating_failure(node):
                    lists[node] = await self._list(node)
            here = await self._watch_parts()
            faulty = {fault.part for fault in self.faults()} | self.in_too_few_zones()
            changed = await self._ask(self._config.node, here, here if everything else faulty)
            heard = set[NodeId]()
            for node, listed in lists.items():
                async with _tolerating_failure(node):
                    changed |= await self._ask(node, listed, listed if everything else faulty)
                    heard.add(node)
            for node in there - heard:
                await self._ask(node, set(), set())
            due = here if everything else changed | faulty
            await self._collect_reports(sorted(due), heard, absent)
            self._end_moves()
            await self._learn_releases(changed & {fault.part for fault in self.faults()}, sorted(heard))
            self.heard = {node: heads.get(node) for node in heard}
            self._heads, self._tried, self._looked_at = heads, there, loop_time()
            self._polls.append(Poll(began, frozenset(heads), frozenset(heard), frozenset(here)))
            self._missed, self._fault_summary_until = absent, -math.inf
            self._asked_all_at = began if everything else self._asked_all_at
            self._rest_until = loop_time() + min(pause_after_count(loop_time() - began), self._timing.confirm_returned)
        finally:
            self._end_moves()
            self._idle.set()

    def _end_moves(self) -> None:
        for part in self._parts.values():
            part.end_moves()

    async def _list(self, node: NodeId) -> set[bytes]:
        """Return the digests of the owner's claim parts on a node, and store any new parts of the other computers."""
        session, owner = await self._peers.links.session(node), self._config.owner
        known, timeout = set(await self._storage.store.parts(owner)), self._timing.ask
        without = self._ignored_parts.union(await self._storage.store.parts())
        async for part in fetch_parts(session, self._config.network, owner, without=without, timeout=timeout):
            if part.owner == owner and part.home != self._config.node:
                await self._storage.store.claim(part)
                known.add(part.digest)
            elif len(self._ignored_parts) < _IGNORED_PARTS_MAX:
                self._ignored_parts.add(part.digest)
        return {digest async for digest in list_parts(session, owner, timeout=timeout) if digest in known}

    async def _watch_parts(self) -> set[bytes]:
        """Refresh the set of claim parts (signed block lists) whose copies are polled, and return their digests.

        These are the owner's locally stored claim parts for which `state.db` has no record of holders.
        """
        digests = await self._on_disk(self._state.copies.unknown, await self._storage.store.parts(self._config.owner))
        self._parts = {digest: self._parts[digest] for digest in digests if digest in self._parts}
        for digest in digests:
            await self._watch(digest)
        return set(self._parts)

    async def _watch(self, digest: bytes) -> None:
        """Start tracking the copies of a claim part (signed block list), or stop tracking its newly released claims."""
        if not await self._refresh_claims(digest):
            self._parts.pop(digest, None)

    async def _refresh_claims(self, digest: bytes) -> bool:
        """Note which claims of a claim part are unreleased; return False if the part is unreadable, or this node's."""
        released, known = set(await self._storage.segments.released_in(digest)), self._parts.get(digest)
        if known is not None and known.released == len(released):
            return True
        part = None
        # The signed numbers of copies are read, because the owner's setting may change before the part is graded.
        with suppress(IntegrityError, NotFoundError):
            part = await self._storage.load_part_as_signed(digest)
        if part is None or part.home == self._config.node:
            return False
        lines, claimed, first = [], dict[int, int](), 0
        for item in part.items:
            if item.claim not in released:
                lines.append((item.claim, digest, first, len(item.ids), item.copies))
                claimed[item.copies] = claimed.get(item.copies, 0) | ((1 << len(item.ids)) - 1) << first
            first += len(item.ids)
        if known is None:
            await self._on_disk(self._index, lines)
        self._parts[digest] = replace(known or WatchedPart(part.home), claimed=claimed, released=len(released))
        return True

    def _index(self, lines: Sequence[Sequence[apsw.SQLiteValue]]) -> None:
        if (ranges := self._ranges) is None:
            ranges = self._ranges = Database(apsw.Connection(""))
            ranges.script(_RANGES)
        ranges.write(lambda: ranges.each("INSERT OR IGNORE INTO ranges VALUES(?,?,?,?,?)", lines))

    async def _ask(self, node: NodeId, listed: Set[bytes], due: Set[bytes]) -> set[bytes]:
        """Update the record of which blocks a node holds, and return the digests of the claim parts that changed.

        `listed` contains the claim parts that the node has. Only those that are new or in `due` are queried.
        """
        changed, asked, online = set[bytes](), list[bytes](), self._online_nodes()
        for digest, part in self._parts.items():
            if digest not in listed:
                part.sums.pop(node, None)
                if part.held.pop(node, 0) or not part.held:
                    changed.add(digest)
            elif digest in due or node not in part.sums:
                asked.append(digest)
        for some in batched(asked, SUMMED_MAX):
            for digest, added in zip(some, await self._sums(node, some), strict=True):
                part = self._parts[digest]
                if part.sums.get(node) != added:
                    part.note_answer(node, await self._find(node, digest), is_home_online=part.home in online)
                    part.sums[node] = added
                    changed.add(digest)
        return changed

    async def _sums(self, node: NodeId, parts: Sequence[bytes]) -> Sequence[int]:
        """Ask a node for a checksum of the blocks that it holds of each claim part, to detect changes cheaply."""
        if node == self._config.node:
            return await self._storage.segments.sums_of(parts)
        reply = await self._peers.links.ask(node, GetPartSums(tuple(parts)))
        return unpack_sums(reply.sums, len(parts))

    async def _find(self, node: NodeId, digest: bytes) -> int:
        """Return a bitmask of the blocks of a claim part that a node says it has."""
        ids = (await self._storage.load_part(digest)).ids
        if node == self._config.node:
            missing = set(await self._storage.store.missing(list(dict.fromkeys(ids))))
            return bits_of(index for index, block in enumerate(ids) if block not in missing)
        reply = await self._peers.links.ask(node, Find(ids))
        return bits_of(reply.indexes)

    async def _collect_reports(self, digests: Sequence[bytes], heard: Set[NodeId], absent: Sequence[NodeId]) -> None:
        """Ask the computer that stored each claim part who holds it; failing that, ask all the owner's computers."""
        computers, unreported = sorted(self._peers.members.other_computers() & heard), set(digests)
        for node in computers:
            own = [digest for digest in digests if self._parts[digest].home == node]
            unreported -= await self._ask_for_reports(node, own, absent)
        for node in computers if absent else ():
            await self._ask_for_reports(node, sorted(unreported), absent)
        for part in (self._parts[digest] for digest in unreported):
            if part.home in heard:
                part.assume_no_local_copy()

    async def _ask_for_reports(self, node: NodeId, digests: Sequence[bytes], absent: Sequence[NodeId]) -> set[bytes]:
        """Ask one of the owner's computers who holds some claim parts; return the digests on which it reported."""
        reported, silent = set[bytes](), set(absent)
        if not self._peers.links.is_in_contact(node):
            return reported
        asked = sorted(silent.union(*(self._parts[digest].held for digest in digests)))
        async with _tolerating_failure(node):
            for some, nodes in product(batched(digests, SUMMED_MAX), batched(asked, HOLDERS_MAX)):
                reply = await self._peers.links.ask(node, GetPartHolders(tuple(some), tuple(nodes)))
                if len(reply.reports) != len(some):
                    raise ProtocolError("A node sent an unexpected answer when asked for the holders of claims.")
                self.empty_catalogs[node] = reply.empty_catalog
                for digest, report in zip(some, reply.reports, strict=True):
                    if report is not None and digest in self._parts:
                        self._parts[digest].learn(report, nodes, sender=node, silent=silent)
                        reported.add(digest)
        return reported

    async def _learn_releases(self, digests: Set[bytes], nodes: Sequence[NodeId]) -> None:
        """Ask other nodes whether seemingly missing data was released (unpinned) while this node was off.

        `digests` identifies the claim parts that list the data.
        """
        for digest in sorted(digests) if nodes else ():
            part = await self._storage.load_part(digest)
            if await self._releases.learn(part, dict.fromkeys(nodes, frozenset(range(len(part.ids))))):
                await self._watch(digest)


@asynccontextmanager
async def _tolerating_failure(node: NodeId) -> AsyncIterator[None]:
    """Limit the time for the queries to one node, and log and suppress their errors and timeouts."""
    try:
        async with asyncio.timeout(_MEMBER_SECONDS):
            yield
    except (CapsaError, TimeoutError) as error:
        _log.debug("node %s did not say what it has of other computers: %s", node.hex()[:8], error)


def _grade_cache_key(claim: ClaimRange, holdings: Sequence[int]) -> Hashable:
    """Return a cache key with everything that determines how safely a claim is replicated.

    `holdings` has a bit mask of blocks for each holder. Most claims of a claim part share one key.
    """
    every = (1 << claim.blocks) - 1
    held = tuple([bits >> claim.first & every for bits in holdings])
    return claim.blocks, claim.copies, claim.offloaded, claim.without_local_copy, held
