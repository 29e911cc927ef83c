"""Report how safely the owner's claims are replicated, and cache the file counts (`capsa.core.copies.grades`)."""

from __future__ import annotations

import math
from collections.abc import Container, Sequence
from contextlib import suppress
from functools import cache, partial
from typing import Final

from blake3 import blake3
from msgspec.structs import replace

from capsa.core.control.claims import BATCH_SIZE
from capsa.core.control.commands import CopiesReply, CountWatched
from capsa.core.copies import grades as g
from capsa.core.copies.grades import CountFingerprint, Grade, Replication, grade_own, pause_after_count
from capsa.core.copies.holder_status import SILENT, HolderStatus
from capsa.core.copies.locations import grade_with_targets, lacked_by_all
from capsa.core.copies.redundancy import CopyStatus
from capsa.core.ids import ClaimId, NodeId
from capsa.core.messages import LIST_MAX, Done
from capsa.errors import DiskError, ProtocolError
from capsa.net.rpc import Answer
from capsa.net.session import Handlers, Session
from capsa.node.context import Component, NodeContext
from capsa.node.control.catalog import CatalogHandlers
from capsa.node.copies.census import Fault, Poll, WatchedCopies
from capsa.node.copies.stack import ReplicationStack
from capsa.node.maintenance import Maintenance
from capsa.node.members.node_lists import name_nodes
from capsa.node.peer_stack import PeerStack
from capsa.node.state.claims import RELEASED_ELSEWHERE
from capsa.node.targets.keeper import TargetKeeper
from capsa.runtime import loop_time

_OUTDATED: Final = CountFingerprint(interference=b"returned")
"""A cache fingerprint that never matches. It invalidates the last check of all files, and marks a loss as suspected."""


class GradeHandlers(Component):
    """Handles the control requests that rate how safely claims are replicated.

    Claims that this node tracks are rated by their receipts. Claims of the owner's other computers are rated by
    `Census`.
    """

    def __init__(
        self,
        context: NodeContext,
        peers: PeerStack,
        replication: ReplicationStack,
        maintenance: Maintenance,
        catalog: CatalogHandlers,
        targets: TargetKeeper,
    ) -> None:
        super().__init__(context)
        self._copies = self._state.copies
        self._members = peers.members
        self._liveness = peers.liveness
        self._links = peers.links
        self._refiller = maintenance.refiller
        self._census = replication.census
        self._placement = replication.placement
        self._auditor = replication.auditor
        self._zones = replication.zones
        self._damage = replication.damage
        self._writers = replication.writers
        self._search = replication.inheritance_search
        self._active = maintenance.active_puts
        self._catalog = catalog
        self._targets = targets
        self._last_count = replication.last_count
        self._provisional_count: g.FileCount | None = None
        """The last count of files by replication health, if its missing files may still be on offline computers.

        It is valid until anything changes.
        """
        self._rest_until = 0.0
        self._uncopied: tuple[object, bool] = None, False
        """The catalog heads at the last scan for claims that want no remote copies, and whether it found any."""
        self.handlers: Handlers = {
            g.SummarizeGrades: self._summarize,
            g.GradeClaims: self._grade,
            CountWatched: self._count_watched,
            g.KeepCount: self._save_count,
            g.AcknowledgeCatalogs: self._acknowledge,
        }

    async def _summarize(self, session: Session, message: g.SummarizeGrades, payload: memoryview) -> Answer:
        if message.at_once:
            return await self._find_summary(), ()
        count = self._provisional_count or (await self._last_count.recall()).count
        is_census_current = await self._census.catch_up(doubtful=count is not None and count.worst >= Grade.UNKNOWN)
        is_rest_current = await self._auditor.catch_up()
        is_rest_current &= await self._zones.catch_up()
        # A computer that has answered has all claim parts that its catalog needs, so its head counts as checked. This
        # is skipped for a catalog without files, which must not be reported as a healthy backup.
        is_empty = _hash([head.digest for head in self._members.own_heads()]) in self._census.empty_catalogs.values()
        if not is_empty:
            await self._last_count.remember(checked={head for head in self._census.heard.values() if head})
        settled = self._census.settled_poll() if is_rest_current and not is_census_current else None
        asks_writers = self._config.is_server and bool(self._members.others()) and is_rest_current and not is_empty
        confirmations = await self._writers.collect_confirmations() if asks_writers else {}
        confirmed = await self._census.confirm_poll(confirmations) if asks_writers else None
        as_of = confirmed or settled
        is_covered = confirmed is not None or (asks_writers and not self._census.other_heads())
        summary = await self._find_summary(as_of, confirmations if is_covered else None)
        is_current = is_census_current and is_rest_current
        short = await self._census.count_short(as_of) if is_current or as_of else ()
        lag = math.ceil(1000 * (loop_time() - settled.began_at)) if settled and not summary.searching else None
        blocks = self._census.count_offline()
        away = tuple(replace(line, blocks=blocks[NodeId(line.node)]) for line in self._liveness.away(blocks)[:LIST_MAX])
        return replace(
            summary,
            searching=summary.searching or not is_current,
            lag_milliseconds=lag,
            covers_finished_writes=is_covered and summary.entries > 0 and not summary.searching,
            watched_short=short,
            watched_away=away,
        ), ()

    async def _count_watched(self, session: Session, message: CountWatched, payload: memoryview) -> Answer:
        is_recent = await self._census.catch_up(doubtful=False)
        counted = await self._census.count(message.claims)
        # Missing copies are not reported yet, because members that have not been polled may have them.
        if not is_recent:
            counted = {claim: one for claim, one in counted.items() if not one.status.under_replicated}
        found = [counted.get(claim, WatchedCopies()) for claim in message.claims]
        statuses = [one.status for one in found]
        safe = await self._targets.locations.find_safe(message.claims, statuses)
        return CopiesReply(
            durable=tuple(one.status.durable for one in found),
            wanted=tuple(one.status.wanted for one in found),
            offline=tuple(one.status.offline for one in found),
            away=tuple(self._liveness.away({node for one in found for node in one.silent})),
            offloaded=tuple(place for place, one in enumerate(found) if one.is_offloaded),
            blocks=tuple(one.blocks for one in found),
            safe_on_targets=safe,
        ), ()

    async def _find_summary(
        self, as_of: Poll | None = None, confirming: Container[NodeId] | None = None
    ) -> g.GradeSummary:
        """Summarise the grades of all claims, or with `confirming` only those of finished writes.

        `confirming` has the other computers that have confirmed the copies of all the data that they have stored.
        """
        kept, statuses, faults = await self._last_count.recall(), self._liveness.holders(), self._census.faults(as_of)
        heads, others = self._members.own_heads(), self._census.other_heads().values()
        unconfirmed = [
            head
            for device, head in self._census.other_heads().items()
            if self._members.home_of(device) not in (confirming or ())
        ]
        if confirming is None:
            short = await self._on_disk(self._copies.under_replicated_lines, self._storage.own_rule)
        else:
            short = await self._writers.find_lacking_parts()
        short += [(status.durable, status.wanted) for status in await self._damage.summarize()]
        uploading = await self._on_disk(self._state.claims.any_storing_file, sorted(self._active.all()))
        asleep = await self._on_disk(self._copies.has_blocks_only_offline, statuses)
        whole, digests = await self._damage.has_local_copies(), [head.digest for head in heads]
        if not uploading and self._uncopied != (digests, False):
            self._uncopied = digests, await self._on_disk(self._copies.has_uncopied)
        grades = {Grade.SHORT if durable else Grade.LOST for durable, *_ in short}
        grades |= {fault.grade for fault in faults}
        grades |= {grade for grade, so in ((Grade.ASLEEP, asleep), (Grade.UNCOPIED, self._uncopied[1])) if so}
        lacking = [fault for fault in faults if fault.grade > Grade.ASLEEP]
        coverage, is_on_independent = await self._find_coverage(bool(short) or any(one.copies for one in lacking))
        if coverage.replace_members and is_on_independent:
            grades = {grade for grade in grades if grade >= Grade.UNKNOWN}
        # The contents of targets affect the worst grade only if targets are used instead of members. So they belong to
        # the fingerprint of the faults in that case, and otherwise to the fingerprint of further knowledge.
        locations = [version] if (version := self._targets.locations.version()) else []
        as_faults, as_knowledge = (locations, []) if coverage.replace_members else ([], locations)
        parts, members = 0, len(self._members.others())
        # A disk failure is ignored here, because `capsa status` reports it.
        with suppress(DiskError):
            parts = len(await self._storage.store.parts(self._config.owner)) if others else 0
        silent = sorted(node for node, status in statuses.items() if status in SILENT and Grade.ASLEEP in grades)
        # While copies are missing, a new catalog head invalidates the last file count: a resumed put may have turned
        # claims that the count ignored into files.
        may_name = digests if short or self._uncopied[1] else ()
        interference = await self._on_disk(self._state.value, RELEASED_ELSEWHERE), len(self._members.chain.foreign)
        marks = CountFingerprint(
            _hash(digests),
            _hash(sorted(others), may_name, short, lacking, whole, self._uncopied[1], *as_faults),
            _hash(
                parts,
                len(self._census),
                members,
                silent,
                await self._has_heard_from_all(),
                self._search.unasked,
                *as_knowledge,
            ),
            _hash(interference) if any(interference) else b"",
        )
        count = (
            self._provisional_count
            if self._provisional_count and self._provisional_count.marks == marks
            else kept.count
        )
        has_grown = await self._last_count.has_returned_pages(count)
        return g.GradeSummary(
            worst=max((*grades, Grade.SAFE if whole else Grade.SHORT)),
            asleep=Grade.ASLEEP in grades,
            wanted=max((*(wanted - 1 for _, wanted, *_ in short), *(fault.copies for fault in lacking)), default=0),
            entries=sum(head.entries for head in heads),
            uploading=uploading or self._catalog.publishing > 0,
            searching=bool(heads) and (self._search.under_way or not await self._on_disk(self._copies.are_counted)),
            unchecked=has_grown or not set(kept.checked).issuperset(unconfirmed),
            marks=marks,
            count=replace(count, marks=_OUTDATED) if count and has_grown else count,
            resting=loop_time() < self._rest_until,
            has_only_copy=any(fault.grade is Grade.UNCOPIED and fault.copies for fault in faults),
            damaged_own=await self._damage.count_own_blocks(),
            unanswered=name_nodes(self._members, {*self._search.unasked, *self._census.unanswered()}),
            acknowledged=kept.acknowledged,
            coverage=coverage,
            awaits_writer=bool(lacking) and await self._awaits_writer(lacking),
            lacks_zones=bool(self._zones.parts or self._census.in_too_few_zones()),
        )

    async def _awaits_writer(self, lacking: Sequence[Fault]) -> bool:
        """Whether missing copies cannot be made until the computer that stored the data returns.

        That is so if the computer is offline, or if it is lost and no node can replace its local copy.
        """
        statuses, (free, is_full) = self._liveness.holders(), await self._storage.room()
        places = len(self._placement.takers()) + (free > 0 and not is_full)
        return any(
            statuses.get(fault.home) is HolderStatus.OFFLINE
            or (statuses.get(fault.home) is HolderStatus.LOST and fault.copies >= places)
            for fault in lacking
        )

    async def _find_coverage(self, wants_copies: bool) -> tuple[g.TargetCoverage, bool]:
        """Return how well the targets cover the data, and whether every claim is on a target on a separate disk."""
        if not self._targets.registry.records:
            return g.TargetCoverage(), False
        locations = self._targets.locations
        lacking = await locations.find_lacking()
        independent = [target for target in lacking if locations.rule().has_independent([target])]
        coverage = await self._targets.find_coverage(lacking, wants_copies=wants_copies)
        return coverage, lacked_by_all(lacking, independent) == set()

    async def _has_heard_from_all(self) -> bool:
        """Whether all nodes have been heard from, so that a claim that is unknown here can be reported as lost."""
        asked = self._census.confirming() if self._census.other_heads() else set(self._links.within_reach())
        return asked >= set(self._members.others()) and not await self._refiller.is_pending()

    async def _grade(self, session: Session, message: g.GradeClaims, payload: memoryview) -> Answer:
        claims = message.claims
        if len(message.blocks) != len(claims):
            raise ProtocolError("Each claim needs its number of blocks.")
        own, counted, released = await self._read_own_records(claims)
        # An incremental backup asks only about own or released claims, and must not wait until all others are indexed.
        needs_census = any(
            claim not in released and (status is None or known < blocks)
            for claim, status, known, blocks in zip(claims, own, counted, message.blocks, strict=True)
        )
        has_caught_up = True
        if needs_census and self._census.must_poll_locally():
            has_caught_up = await self._census.catch_up_locally()
            # That wait can be long, and other commands may have stored or released claims in the meantime.
            own, counted, released = await self._read_own_records(claims)
        watched, whole, sure = (
            await self._census.grade(claims),
            await self._damage.has_local_copies(),
            has_caught_up and await self._has_heard_from_all(),
        )
        recorded, hoped = await self._count_with_absent(claims, own)
        unasked, missing = bool(self._search.unasked), Grade.LOST if sure else Grade.UNKNOWN
        rule = self._storage.own_rule
        is_exact = not (unasked or self._search.under_way or await self._refiller.has_uncounted_copies())

        def describe(place: int, claim: bytes) -> Replication:
            status, receipts, hope, blocks = own[place], recorded[place], hoped[place], message.blocks[place]
            if status and receipts and hope and counted[place] >= blocks:
                grade = grade_own(status, whole=whole)
                # The claim is not reported as lost while nodes that were not asked yet may have a revoked computer's
                # blocks, or while long-absent holders may return.
                grade = min(grade, Grade.UNKNOWN) if unasked or hope.offline else grade
                remote, goal = max(0, receipts.durable - receipts.at_home), receipts.wanted - receipts.at_home
                waived = goal - min(goal, status.wanted - receipts.at_home) if rule.lowered else 0
                return Replication(grade, remote, goal, exact=is_exact, waived=waived)
            found, known = watched.get(claim, (None, 0))
            if found is None or known < blocks or claim in released:
                return Replication(missing, claimed=False, exact=sure, released=claim in released)
            grade = missing if found.grade is Grade.UNKNOWN else found.grade
            return replace(found, grade=grade, exact=sure, watched=True)

        details = [describe(place, claim) for place, claim in enumerate(claims)]
        lost = {claims[place] for place, one in enumerate(details) if one.grade is Grade.LOST and one.claimed}
        if lost and whole:
            better = await self._reconsider(sorted(lost))
            details = [
                replace(one, grade=better.get(claim, one.grade)) for claim, one in zip(claims, details, strict=True)
            ]
        if self._targets.registry.records:
            having, target_rule = await self._targets.locations.find_targets(claims), self._targets.locations.rule()
            # Most claims of a request are replicated alike.
            with_targets = cache(partial(grade_with_targets, rule=target_rule))
            details = [with_targets(one, having.get(claim, ())) for claim, one in zip(claims, details, strict=True)]
        return g.Grades(tuple(one.grade for one in details), tuple(details)), ()

    async def _read_own_records(
        self, claims: Sequence[bytes]
    ) -> tuple[list[CopyStatus | None], list[int], set[ClaimId]]:
        """Read what this node has recorded about the given claims (pins on blocks).

        The first list has each claim's copy counts, or None if this node does not track its copies. The second has the
        number of blocks that this node tracks for each claim. The set has the untracked claims that were released.
        """
        own, _ = await self._damage.count(claims, self._liveness.holders())
        counted = await self._on_disk(self._copies.block_counts, claims)
        uncounted = [ClaimId(claim) for claim, status in zip(claims, own, strict=True) if status is None]
        released = await self._storage.segments.released(self._config.owner, uncounted) if uncounted else set()
        return own, counted, released

    async def _reconsider(self, lost: Sequence[bytes]) -> dict[bytes, Grade]:
        """Return a better replication rating for each seemingly lost claim whose blocks other claims (pins) may
        keep.
        """
        members, found = set(self._members.others()), dict[bytes, Grade]()
        # A snapshot may contain another computer's files, whose blocks an offline node may keep under other claims.
        if not members.issubset(self._links.within_reach()):
            offloaded = await self._on_disk(self._state.offloaded.whole, lost)
            batches = await self._on_disk(self._state.offloaded.batches)
            adopted = {
                claim
                for claim, wanted in offloaded.items()
                if not wanted.without_local_copy and claim[:BATCH_SIZE] in batches
            }
            found |= dict.fromkeys(adopted.intersection(lost), Grade.UNKNOWN)
        return found | dict.fromkeys(await self._damage.find_held_otherwise(lost, members), Grade.ALONE)

    async def _count_with_absent(
        self, claims: Sequence[bytes], counted: Sequence[CopyStatus | None]
    ) -> tuple[Sequence[CopyStatus | None], Sequence[CopyStatus | None]]:
        """Return two counts of each claim's copies, as they would be if all offline nodes returned.

        The first uses only the holders' receipts, and the second also allows for damaged local blocks. `counted` has
        the present counts.

        The first count ignores a default number of copies that was lowered later, because the check before releasing
        data must use the number that each claim asked for.
        """
        is_short = any(status is not None and status.under_replicated for status in counted)
        if not (is_short or self._storage.own_rule.lowered):
            return counted, counted
        everyone = dict.fromkeys(self._members.others(), HolderStatus.OFFLINE)
        recorded, _ = await self._on_disk(self._copies.statuses, claims, everyone)
        return recorded, (await self._damage.count(claims, everyone))[0]

    async def _save_count(self, session: Session, message: g.KeepCount, payload: memoryview) -> Answer:
        self._rest_until = loop_time() + pause_after_count(message.milliseconds / 1000)
        others, summary, count = self._census.other_heads(), await self._find_summary(), message.count
        if count.marks.heads == summary.marks.heads:
            if count.marks != summary.marks or summary.uploading:
                # The state has changed during the count, so the count is saved with a fingerprint that marks it as
                # outdated.
                count = replace(count, marks=CountFingerprint(count.marks.heads, interference=count.marks.interference))
            before = (await self._last_count.recall()).count
            self._provisional_count = count if g.is_loss_temporary(count, before, summary) else None
            if self._provisional_count is None:
                await self._last_count.remember(checked=set(others.values()), count=count)
        return Done(), ()

    async def _acknowledge(self, session: Session, message: g.AcknowledgeCatalogs, payload: memoryview) -> Answer:
        await self._last_count.acknowledge(message.heads)
        return Done(), ()


def _hash(*values: object) -> bytes:
    return blake3(repr(values).encode()).digest(16)
