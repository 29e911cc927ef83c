"""Assess how well the owner's needed data is replicated, for the health status and for each snapshot."""

from __future__ import annotations

import asyncio
from collections import defaultdict
from collections.abc import AsyncIterator, Sequence
from typing import Final

from capsa.client.batches import abatched
from capsa.client.catalog.current import CurrentContents
from capsa.client.copies.answers import Presence, ask_holders
from capsa.client.copies.forecast import prove_remains
from capsa.client.copies.replication import ask_replication, do_all_answer
from capsa.client.files.blocks import unless_unreadable
from capsa.client.link import ControlClient
from capsa.client.listings.snapshots import StoredSnapshot, is_whole_record
from capsa.client.needs.inherited import InheritedNeeds
from capsa.client.needs.missing import MissingSearch
from capsa.client.needs.walk import Need, NeededData
from capsa.core.catalog.conflicts import conflicting_versions
from capsa.core.claims import is_page_claim
from capsa.core.control.claims import BinHolders
from capsa.core.copies.grades import FileCount, Grade, GradeSummary, KeepCount, NeededClaim, Replication
from capsa.core.copies.locations import ShareCount
from capsa.core.ids import ClaimId
from capsa.core.messages import LIST_MAX
from capsa.core.snapshots.listing import UNCLAIMED
from capsa.core.snapshots.rules import COMPLETE, DAMAGED

_DAMAGED_NAMED_MAX: Final = 100


class Grading:
    """Looks up the replication of needed data, and derives which snapshots are damaged or have too few copies."""

    def __init__(self, needed: NeededData, *, as_claimed: bool = False, with_targets: bool = False) -> None:
        """Choose the standard by which replication is judged.

        With `as_claimed`, a claim needs the number of copies that it names, even if the owner has lowered that number.
        With `with_targets`, copies on targets count. That is only for reports, because a decision must not wait for a
        disk or rely on one.
        """
        self._needed = needed
        self._as_claimed = as_claimed
        self._with_targets = with_targets
        self._damaged = 0
        self._last_copies: defaultdict[str, int] = defaultdict(int)
        """For each target id, a bit mask of the snapshots that need data which is on that target but on no node."""
        self._short: defaultdict[int, int] = defaultdict(int)
        """The under-replicated snapshots: maps a number of remote copies to a bit mask of those with such data."""
        self._short_records: defaultdict[int, int] = defaultdict(int)
        """The snapshots whose rewritten metadata file is under-replicated, as bit masks by its remote copies."""
        self.is_exact = True
        """Whether the counts are certain. It is false if an unreachable member may have copies that seem missing."""

    async def grade(self, needs: AsyncIterator[Need]) -> AsyncIterator[list[tuple[Need, Replication]]]:
        """Look up how well each needed file version or metadata block is replicated, and yield the pairs in batches.

        This also notes which snapshots are damaged or have too few copies.
        """
        link, home = self._needed.link, self._needed.contents.owner.device
        async for batch in abatched(needs, LIST_MAX):
            # A computer that was lost may not have sent all parts of a claim.
            blocks = {one.claim: one.version.blocks for one in batch if one.device != home and one.view and one.version}
            found = await ask_replication(link, (one.claim for one in batch), blocks)
            graded = [(one, found[one.claim]) for one in batch]
            await self._add([(need, replication) for need, replication in graded if need.snapshots])
            yield graded

    def _has_enough(self, replication: Replication) -> bool:
        if self._as_claimed:
            return replication.is_complete
        return replication.has_enough_places if self._with_targets else replication.has_enough

    async def _add(self, graded: Sequence[tuple[Need, Replication]]) -> None:
        link, home = self._needed.link, self._needed.contents.owner.device
        short = [(need, one) for need, one in graded if not self._has_enough(one) or one.grade >= Grade.UNKNOWN]
        missing = list[tuple[Need, Replication]]()
        for need, replication in short:
            if self._with_targets and replication.is_only_on_targets:
                for target in replication.targets:
                    self._last_copies[target] |= need.snapshots
            elif replication.grade >= Grade.UNKNOWN:
                missing.append((need, replication))
        lost = [need for need, one in missing if one.claimed and one.is_lost_at_nodes and need.device == home]
        certain = {need.claim for need in lost}
        # Where the node has no receipts, other claims may still keep the blocks, so the members are asked for proof.
        doubtful = [need for need, _ in missing if need.version and need.claim not in certain]
        if doubtful and await do_all_answer(link):
            proofs = await prove_remains(link, [need.version for need in doubtful if need.version], home=home)
            lost += [need for need, proof in zip(doubtful, proofs, strict=True) if proof.is_lost]
        for need in lost:
            self._damaged |= need.snapshots
            certain.add(need.claim)
        ended = (need for need, one in short if one.released or (one.grade is Grade.LOST and not one.claimed))
        for need in await _find_only_cached(link, [one for one in ended if not one.version and one.device != home]):
            self._damaged |= need.snapshots
        for need, replication in await self._with_earlier_records(short):
            if not self._has_enough(replication) and (need.claim not in certain or need.claim == UNCLAIMED):
                is_rewritten_record = need.record is not None and is_page_claim(need.claim)
                (self._short_records if is_rewritten_record else self._short)[replication.remote] |= need.snapshots
                self.is_exact &= replication.exact

    async def _with_earlier_records(self, short: Sequence[tuple[Need, Replication]]) -> list[tuple[Need, Replication]]:
        """Credit each under-replicated snapshot record (metadata file) with the copies of an earlier revision of it.

        The earlier revision counts only if it is still claimed and has more copies.

        A holder that refused the new record has also refused the catalog that names it, and keeps the old ones. A
        record from before the snapshot was finished does not count, since nothing can be restored from it.
        """
        link = self._needed.link
        views = await self._needed.contents.look_up_all([need.record.key for need, _ in short if need.record])
        found = await ask_replication(link, (one.claim for view in views.values() for one in view.removed_snapshots))
        counted = []
        for need, newest in short:
            best = newest
            for earlier in views[need.record.key].removed_snapshots if need.record else ():
                replication = found[earlier.claim]
                if replication.claimed and replication.remote > best.remote and await is_whole_record(link, earlier):
                    best = replication
            counted.append((need, best))
        return counted

    @property
    def damaged(self) -> list[StoredSnapshot]:
        """Return the snapshots that cannot be restored whole, whichever members are online."""
        return self._needed.select(self._damaged | self._needed.pages.lost)

    @property
    def without_listing(self) -> list[StoredSnapshot]:
        """The damaged snapshots whose file trees have lost pages, so that not all their files can be listed."""
        return self._needed.select(self._needed.pages.lost)

    def find_sole_targets(self) -> dict[str, list[str]]:
        """Return, by the id of a snapshot, the ids of the targets with data of that snapshot which no node has."""
        found = defaultdict[str, list[str]](list)
        for target, snapshots in self._last_copies.items():
            for snapshot in self._needed.select(snapshots):
                found[snapshot.id].append(target)
        return dict(found)

    def copies(self, *, despite_damage: bool = False, with_records: bool = True) -> dict[str, int]:
        """Map each snapshot's id to `COMPLETE`, `DAMAGED`, or the remote copies of its least replicated block.

        With `despite_damage`, a snapshot with lost files is judged by its other files. If `with_records` is false, a
        rewritten snapshot record is assumed to have its copies, because even a full holder accepts such a record.
        """
        found = dict.fromkeys((one.id for one in self._needed.snapshots), COMPLETE)
        short = [*self._short.items(), *(self._short_records.items() if with_records else ())]
        for copies, snapshots in sorted(short, reverse=True):
            found |= dict.fromkeys((one.id for one in self._needed.select(snapshots)), copies)
        damaged = self.without_listing if despite_damage else self.damaged
        return found | dict.fromkeys((one.id for one in damaged), DAMAGED)


async def _find_only_cached(link: ControlClient, metadata: Sequence[Need]) -> list[Need]:
    """Return the given snapshot metadata that survives only in the local cache, and so may vanish at any moment.

    No other node has this metadata, and no claim keeps it here.
    """
    if not metadata or not await do_all_answer(link):
        return []
    answers = await ask_holders(link, BinHolders(tuple(need.block for need in metadata)))
    return [need for index, need in enumerate(metadata) if answers.presence(index) is Presence.ABSENT]


async def grade_snapshots(
    link: ControlClient,
    contents: CurrentContents,
    snapshots: Sequence[StoredSnapshot],
    *,
    as_claimed: bool = False,
    with_targets: bool = False,
) -> Grading:
    """Assess the replication of all data that the snapshots need. `Grading` explains the options."""
    needed = await NeededData.open(link, contents, snapshots)
    grading = Grading(needed, as_claimed=as_claimed, with_targets=with_targets)
    async for _ in grading.grade(needed.of_snapshots()):
        pass
    return grading


async def count_files(
    link: ControlClient,
    contents: CurrentContents,
    summary: GradeSummary,
    now: float,
    search: MissingSearch | None = None,
) -> None:
    """Count the owner's files by how well they are replicated, and store the result in the node for the health status.

    `summary` is the node's replication summary, and must be from before the catalog was read. `search` shares the walk
    over the needed data, and is finished only if that walk reaches its end.
    """
    loop = asyncio.get_running_loop()
    began, files, rest, is_whole = loop.time(), [0] * len(Grade), Grade.SAFE, False
    needed, knows_snapshots = await NeededData.open(link, contents, ()), False
    with unless_unreadable():
        needed, knows_snapshots = await NeededData.open(link, contents), True
    grading, shares = Grading(needed, with_targets=True), ShareCount()
    inherited, to_renew = InheritedNeeds(needed), dict[ClaimId, NeededClaim]()
    conflicts = 0

    async def readable() -> AsyncIterator[Need]:
        nonlocal is_whole
        # An unreadable catalog page ends the walk, but the data that was found before it is still counted.
        with unless_unreadable():
            async for need in needed.everything():
                yield need
            is_whole = knows_snapshots

    async for graded in grading.grade(readable()):
        if search is not None:
            await search.add(need for need, _ in graded)
        for need in await inherited.find_unclaimed(graded) if len(to_renew) < LIST_MAX else ():
            blocks = need.version.blocks if need.view and need.version else 1
            to_renew[need.claim] = NeededClaim(need.claim, max(1, blocks))
        unclaimed = [need.version for need, _ in graded if need.claim == UNCLAIMED and need.version]
        views = await contents.look_up_all(version.key for version in unclaimed)
        listed = {version.cap for view in views.values() for version in view.readable}
        for need, replication in graded:
            if need.claim == UNCLAIMED and need.version and need.version.cap in listed:
                # The catalog's claim keeps this version until the snapshot's claim is renewed.
                continue
            if need.is_schedule and replication.released:
                # A released schedule record cannot be claimed again, and its computer's next backup rewrites it.
                continue
            shares.add(replication, is_file=need.is_current, is_version=need.is_current or need.is_file_version)
            if need.view is not None and need.view.versions and need.entry is need.view.versions[0]:
                conflicts += bool(conflicting_versions(need.view))
            if need.is_current:
                files[replication.grade] += 1
            else:
                # Data of snapshots never counts as lost here, because `grading.damaged` decides that below.
                rest = max(rest, min(replication.grade, Grade.UNKNOWN) if need.snapshots else replication.grade)
    if search is not None and is_whole:
        search.finish(needed)
    if not is_whole or needed.unreadable or contents.gaps or contents.awaited:
        rest = max(rest, Grade.UNKNOWN)
    damaged = tuple(one.id for one in grading.damaged[:_DAMAGED_NAMED_MAX])
    only_snapshots = not any(files) and bool(needed.snapshots)
    lost_pages = () if contents.gaps or contents.awaited else tuple(contents.missing_pages)[:LIST_MAX]
    rest = Grade.LOST if damaged else rest
    count = FileCount(
        tuple(files),
        rest,
        summary.marks,
        int(now),
        only_snapshots,
        damaged,
        lost_pages,
        tuple(to_renew.values())[:LIST_MAX],
        tuple(contents.lost_catalogs_since(summary.count)[:LIST_MAX]),
        shares.result(is_whole=is_whole and not (needed.unreadable or contents.gaps or contents.awaited)),
        conflicts,
    )
    await link.ask(KeepCount(count, round(1000 * (loop.time() - began))))
