"""Give needed data a live claim again, and repair snapshots whose lost content is stored elsewhere.

| what happened | what is done |
|---|---|
| a claim was lost with its holders, while its blocks are still there | it is signed again, under the same id |
| the claim of a version in the catalog was released | the version gets a new claim, in its place in the history |
| a snapshot names a released claim, or none | the snapshot is rewritten with new claims |
| a snapshot's version is lost, and the same content is stored | the snapshot is rewritten to show that content |

A release is final, so its claim id cannot be used again. Released blocks are taken back from the bins.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import AsyncIterator, Iterator, Mapping, Sequence
from contextlib import contextmanager
from typing import Final

from msgspec.structs import replace

from capsa.client.batches import abatched
from capsa.client.bin.restorer import RESTORED_MAX, RestoreRequest
from capsa.client.claim.signer import OpenClaim
from capsa.client.copies.counts import is_own
from capsa.client.copies.replication import ask_replication, do_all_answer, wait_for_census
from capsa.client.copies.verification import find_holdings
from capsa.client.files.blocks import blocks_of, unless_unreadable
from capsa.client.link import ControlClient
from capsa.client.needs.count import Grading
from capsa.client.needs.inherited import InheritedNeeds
from capsa.client.needs.releases import file_of
from capsa.client.needs.walk import Need, NeededData
from capsa.client.puts.file_writer import FileWriter
from capsa.client.snapshots.maker import SnapshotService
from capsa.client.snapshots.rewind import find_released
from capsa.core.batches import batched
from capsa.core.catalog.entries import VersionEntry
from capsa.core.catalog.moves import Identity, identity_of
from capsa.core.catalog.notes import read_attributes, with_packing
from capsa.core.catalog.view import PathView
from capsa.core.control.catalog import SyncWithMembers
from capsa.core.control.claims import RestoreBlocks
from capsa.core.copies.grades import Grade
from capsa.core.copies.holder_status import bits_of
from capsa.core.files.pages import Kind, Shape
from capsa.core.ids import ClaimId, NodeId
from capsa.core.messages import LIST_MAX
from capsa.core.snapshots.differences import content_of
from capsa.core.snapshots.listing import UNCLAIMED
from capsa.core.snapshots.record import SHARED
from capsa.errors import ChangedError, NoSpaceError, NotFoundError
from capsa.suppression import suppress_and_log

_FAILURES_MAX: Final = 8
"""How many files may be sought in vain in a row while members are offline. Each search waits for these members."""


class Renewal:
    """Finds needed data whose claims were lost or released, and claims it again.

    The caller must ensure that no other command of this computer changes snapshots at the same time.
    """

    def __init__(self, files: FileWriter, snapshots: SnapshotService) -> None:
        self._files = files
        self._link = files.recorder.link
        self._owner = files.recorder.owner
        self._snapshots = snapshots
        self._signed = set[ClaimId]()
        self._renewed = 0

    async def run(self) -> int:
        """Renew the lost or released claims whose data is available now, and return their number."""
        await wait_for_census(self._link)
        needed = await NeededData.open(self._link, await self._files.catalog.contents())
        released, in_snapshots = list[VersionEntry](), list[Need]()
        async for graded in Grading(needed).grade(self._learning_releases(needed.everything())):
            for need, replication in (pair for pair in graded if pair[1].grade >= Grade.UNKNOWN):
                has_ended = replication.released or need.claim == UNCLAIMED
                if not (has_ended or replication.is_lost_at_nodes):
                    # The claim is not known to be lost, because a member that was not asked yet may have it.
                    continue
                is_uncounted = not replication.claimed or need.device != self._owner.device
                if not has_ended and is_uncounted and await self._sign_again(need):
                    continue
                if need.snapshots:
                    in_snapshots.append(need)
                elif has_ended and need.version is not None:
                    released.append(need.version)
        for some in batched(released, RESTORED_MAX):
            with if_possible():
                await self._reinstate(some)
        if in_snapshots:
            await self._rewrite_snapshots(needed, in_snapshots)
        return self._renewed

    async def run_for_targets(self) -> int:
        """Claim the data of revoked computers again, so that it can be copied to targets; return the number of claims.

        Unlike `run`, this does not wait for members that may have such a claim, or rely on another computer's claim.
        """
        needed = await NeededData.open(self._link, await self._files.catalog.contents())
        inherited, failures, are_all_online = InheritedNeeds(needed), 0, await do_all_answer(self._link)
        async for graded in Grading(needed).grade(self._learning_releases(needed.everything())):
            for need in await inherited.find_unclaimed(graded):
                failures = 0 if await self._sign_again(need) else failures + 1
                if failures == _FAILURES_MAX and not are_all_online:
                    return self._renewed
        return self._renewed

    async def _learning_releases(self, needs: AsyncIterator[Need]) -> AsyncIterator[Need]:
        """Pass through a stream of needed data, after asking the members whether each item's claim (pin) was released.

        This brings the local node up to date: a node that was restored from a disk image does not know of later
        releases.
        """
        async for some in abatched(needs, LIST_MAX):
            await find_released(self._link, dict.fromkeys(need.claim for need in some))
            for need in some:
                yield need

    async def _sign_again(self, need: Need) -> bool:
        """Recreate the lost claim (pin) on needed data if all its blocks are available; return whether that worked."""
        link, owner, shape = self._link, self._owner, self._files.shape
        # The same claim can come up several times, because snapshots share claims.
        if need.claim in self._signed:
            return True
        # Another active computer has better records of its own claims, and renews them itself.
        if not await is_own(link, need.device, home=owner.device):
            return False
        with if_possible():
            is_wanted_here = need.version is None or need.device == owner.device
            if need.version is None:
                await link.fetch(need.block, keep=True)
            elif is_wanted_here or not (await find_holdings(link, need.version, shape=shape)).least:
                await _take_back(link, need.version, shape)
                is_wanted_here = True
            parts, entry = self._files.recorder.signer.adopting(listed=not need.snapshots), need.entry
            if isinstance(entry, VersionEntry):
                claim = OpenClaim(need.claim, entry.copies, 0 if need.snapshots else entry.retain_until)
                await parts.add_all(claim, blocks_of(entry.cap, link.fetch, shape), elsewhere=not is_wanted_here)
            else:
                await parts.add(OpenClaim(need.claim, owner.copies), [(need.block, len(await link.fetch(need.block)))])
            await parts.finish()
            self._signed.add(need.claim)
            self._renewed += 1
        return need.claim in self._signed

    async def _reinstate(self, versions: Sequence[VersionEntry]) -> None:
        """Give new claims to versions that are still in the catalog although their claims were released.

        The newest catalog heads are fetched first, because a removal that explains the release may not have arrived
        yet.
        """
        heard = await self._link.ask(SyncWithMembers())
        contents = await self._files.catalog.contents()
        if heard.behind or contents.gaps or contents.awaited:
            return
        views = await contents.look_up_all(version.key for version in versions)
        if wanted := [RestoreRequest(one, one.key) for one in reversed(versions) if _is_listed(views[one.key], one)]:
            stored = await self._files.restorer.reinstate(wanted, only_if=_is_listed)
            self._renewed += sum(one.error is None for one in stored)

    async def _rewrite_snapshots(self, needed: NeededData, broken: Sequence[Need]) -> None:
        """Repair snapshots that refer to lost or unpinned data, by rewriting them to use data that still exists.

        `broken` lists the affected entries. Only the snapshots of this computer or of revoked computers are rewritten.
        """
        devices = dict.fromkeys(one.device for one in needed.snapshots)
        own = {device for device in devices if await is_own(self._link, device, home=self._owner.device)}
        writable = bits_of(
            place for place, one in enumerate(needed.snapshots) if one.device in own and one.name != SHARED
        )
        writable &= ~needed.pages.unreadable
        broken = [need for need in broken if need.snapshots & writable]
        versions = {identity_of(need.version): need.version for need in broken if need.version}
        moved = await self._find_sources(needed, versions) if versions else {}
        series = Counter[tuple[NodeId, str]]()
        for need in (one for one in broken if one.version is None or identity_of(one.version) in moved):
            snapshot = needed.select(need.snapshots & writable)[0]
            series[snapshot.device, snapshot.prefix] += 1
        for one, claims in series.items():
            with if_possible():
                await self._snapshots.follow(moved, [one])
                self._renewed += claims

    async def _find_sources(
        self, needed: NeededData, broken: Mapping[Identity, VersionEntry]
    ) -> dict[Identity, VersionEntry]:
        """Map each broken version to an intact version with its content, or to itself if its blocks still exist."""
        wanted, intact = {content_of(one) for one in broken.values()}, dict[object, VersionEntry]()
        alike = (need async for version, need in needed.versions() if content_of(version) in wanted)
        async for some in abatched(alike, LIST_MAX):
            known = await ask_replication(self._link, (need.claim for need in some))
            for version in (need.version for need in some if need.version and known[need.claim].grade < Grade.UNKNOWN):
                intact.setdefault((version.key, file_of(version)), version)
                intact.setdefault(content_of(version), version)
        found = {name: source for name, version in broken.items() if (source := _stand_in(version, intact))}
        known = await ask_replication(self._link, (version.claim for version in broken.values()))
        for name, version in broken.items():
            if name not in found and not known[version.claim].claimed:
                with if_possible():
                    await _take_back(
                        self._link, replace(version, claim=self._files.recorder.new_claim()), self._files.shape
                    )
                    found[name] = version
        return found


def _is_listed(view: PathView, version: VersionEntry) -> bool:
    return any(one.claim == version.claim for one in view.readable)


def _stand_in(lost: VersionEntry, intact: Mapping[object, VersionEntry]) -> VersionEntry | None:
    """Return a replacement for a lost version that uses an intact version's data; None if there is no exact match."""
    same = intact.get((lost.key, file_of(lost)))
    if same is not None and same.media_type == lost.media_type:
        return replace(same, dot=lost.dot) if lost.kind is Kind.FOLDER else same
    other = intact.get(content_of(lost))
    # If the entry has no attributes, its permissions were only on the lost root page, and cannot be restored.
    if other is None or read_attributes(lost) is None:
        return None
    place = replace(lost, root=other.root, root_key=other.root_key, claim=other.claim, blocks=other.blocks)
    return with_packing(place, other.packing and replace(other.packing, first=b""))


@contextmanager
def if_possible() -> Iterator[None]:
    """Suppress the errors of unavailable blocks, concurrent changes and a full disk. A later pass tries again."""
    with unless_unreadable(), suppress_and_log(ChangedError, NoSpaceError, reason="A later pass tries again."):
        yield


async def _take_back(link: ControlClient, version: VersionEntry, shape: Shape) -> None:
    """Fetch all blocks of a file version to the local node, so that it can be pinned again.

    This is needed because other nodes give no proof of storage for unpinned blocks. Raises `NotFoundError` if a block
    is unavailable.
    """
    async for block in blocks_of(version.cap, link.fetch, shape):
        if not (await link.ask(RestoreBlocks(version.claim, (block.block,)))).sizes[0]:
            raise NotFoundError("A block of this version is lost, or no node that answers has it.")
