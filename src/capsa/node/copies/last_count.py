"""Store the last file count, in which a command checked the files of the owner's catalog against their claims.

The node cannot decrypt the catalog, so this result is all that it knows about which data is needed.

The claims of a revoked computer can differ from what its catalog needs in both directions. Needed claims may have been
lost with their holders, and a computer that was lost during a put leaves claims that nothing needs. A target is filled
from the claims, so only a count can tell whether it has everything.
"""

from __future__ import annotations

import asyncio
from collections.abc import Iterable, Sequence, Set
from contextlib import suppress
from typing import Final

from msgspec.structs import replace

from capsa.core.catalog.heads import Head, newest
from capsa.core.claims import ClaimPart
from capsa.core.copies.grades import FileCount, Grade, StoredCount, unacknowledged
from capsa.core.encoding import decode
from capsa.core.ids import BlockId, ClaimId
from capsa.core.messages import LIST_MAX, GetPartHolders
from capsa.errors import DiskError, FormatError, NoSpaceError
from capsa.net.rpc import Answer
from capsa.net.session import Session
from capsa.node.context import Component, NodeContext
from capsa.node.copies.census import Census
from capsa.node.copies.inheritance_search import InheritanceSearch
from capsa.node.peer_stack import PeerStack
from capsa.node.state.tables import State

_KEPT: Final = "file count"
_KEPT_SIZE_MAX: Final = 1024 * 1024


def read_acknowledged_catalogs(state: State) -> Sequence[bytes]:
    """Return the digests of the heads whose lost catalogs the owner has acknowledged. This runs in the disk thread."""
    with suppress(FormatError):
        if stored := state.value(_KEPT):
            return decode(StoredCount, stored, size_max=_KEPT_SIZE_MAX, grown=True).acknowledged
    return ()


class LastFileCount(Component):
    """Stores the last file count: a command's check of whether the data of all files in the catalog still exists.

    The node cannot decrypt the catalog, so it uses this result to tell which data of revoked computers is needed or
    missing.
    """

    def __init__(self, context: NodeContext, peers: PeerStack, census: Census, search: InheritanceSearch) -> None:
        super().__init__(context)
        self._members = peers.members
        self._census = census
        self._search = search
        self._kept = StoredCount()
        self._recalled = False
        self._writing = asyncio.Lock()

    async def recall(self) -> StoredCount:
        if not self._recalled:
            stored = await self._load_value(_KEPT, StoredCount, size_max=_KEPT_SIZE_MAX)
            self._kept, self._recalled = self._upgrade(stored or self._kept), True
        return self._kept

    def _upgrade(self, kept: StoredCount) -> StoredCount:
        """Migrate the result of a check of all files that an older version of capsa saved.

        Those versions did not report lost catalogs, so the revoked computers' catalogs are marked as unchecked.
        """
        if kept.reports_lost_catalogs:
            return kept
        revoked = {head.digest for head in self._find_revoked_heads()}
        checked = tuple(head for head in kept.checked if head not in revoked)
        return replace(kept, checked=checked, reports_lost_catalogs=True)

    def _find_revoked_heads(self) -> list[Head]:
        """Return the newest catalog head (root pointer) of each of the owner's revoked computers."""
        revoked = self._members.revoked_devices()
        heads = newest(self._members.own_heads()).values() if revoked else ()
        return [head for head in heads if head.device in revoked]

    async def remember(self, *, checked: set[bytes], count: FileCount | None = None) -> None:
        """Save the result of a check of all files (`count`), and which of the other computers' catalogs were checked.

        `checked` has the digests of their heads (root pointers). If the disk fails, both are kept in memory only.
        """
        is_discovery = count is not None and await self._is_discovery(count)
        async with self._writing:
            before = await self.recall()
            checked = checked.union(before.checked).intersection(self._census.other_heads().values())
            discoveries = before.discoveries + is_discovery
            self._kept = replace(
                before, count=count or before.count, checked=tuple(sorted(checked)), discoveries=discoveries
            )
            if self._kept != before:
                with suppress(DiskError, NoSpaceError):
                    await self._save_value(_KEPT, self._kept)

    async def answer_part_holders(self, session: Session, message: GetPartHolders, payload: memoryview) -> Answer:
        """Tell another computer of the owner which nodes hold the requested blocks, and whether the catalog is empty.

        While that computer's keys are locked, it cannot read the catalog to find out.
        """
        reply, count = await self._census.report_holders(session, message), (await self.recall()).count
        return replace(reply, empty_catalog=count.marks.heads if count and count.is_empty else b""), ()

    async def acknowledge(self, heads: Iterable[bytes]) -> None:
        """Record that the owner accepts the loss of the catalogs with these head digests. Raises if the write fails."""
        async with self._writing:
            before = await self.recall()
            after = replace(before, acknowledged=tuple(dict.fromkeys((*before.acknowledged, *heads)))[-LIST_MAX:])
            if after != before:
                await self._save_value(_KEPT, after)
            self._kept = after

    async def may_lack_catalogs(self) -> bool:
        """Whether a revoked computer's catalog may be lost, and the owner has not acknowledged that.

        Until a command has checked the files of such a catalog, the node can only look for its root block.
        """
        kept = await self.recall()
        if kept.count and unacknowledged(kept.count.lost_catalogs, kept.acknowledged):
            return True
        counted = kept.checked if kept.count and kept.count.worst < Grade.UNKNOWN else ()
        settled = {*counted, *kept.acknowledged}
        roots = [one.root_id for one in self._find_revoked_heads() if one.root_id and one.digest not in settled]
        # A disk failure is not raised here, because `capsa status` reports it.
        with suppress(DiskError):
            return bool(roots and await self._storage.store.missing(roots))
        return True

    async def _is_discovery(self, count: FileCount) -> bool:
        """Whether a new check of the catalog has found files that earlier updates of backup targets may have missed."""
        before = (await self.recall()).count
        if await self.has_returned_pages(before):
            return True
        return bool(count.unclaimed) and not self._search.unasked

    async def has_returned_pages(self, count: FileCount | None) -> bool:
        """Whether a catalog page that was lost at an earlier check of all files (`count`) is now stored locally.

        A target can supply such a page without any change to the claims or the catalog head.
        """
        # A disk failure is not raised here, because `capsa status` reports it.
        with suppress(DiskError):
            pages = [BlockId(page) for page in count.lost_pages] if count else []
            return bool(pages) and len(await self._storage.store.missing(pages)) < len(pages)
        return False

    async def lacks_claims(self) -> bool:
        """Whether a revoked computer's catalog may refer to claims whose copies this node does not track."""
        count = (await self.recall()).count
        if await self.has_returned_pages(count):
            return bool(self._members.revoked_devices())
        if count is None or not count.unclaimed or self._search.unasked:
            return False
        # A full list may have been truncated, so further claims may be missing.
        if len(count.unclaimed) == LIST_MAX:
            return True
        claims = [ClaimId(one.claim) for one in count.unclaimed]
        known = dict(zip(claims, await self._on_disk(self._state.copies.block_counts, claims), strict=True))
        missing = [claim for claim, one in zip(claims, count.unclaimed, strict=True) if known[claim] < one.blocks]
        return len(await self._storage.segments.released(self._config.owner, missing)) < len(missing)

    async def find_unneeded(self, part: ClaimPart) -> Set[ClaimId]:
        """Return a revoked computer's claims (pins) whose missing data does not matter, because no file needs it.

        A command told the node to disregard these claims. If the catalog needed one, the last check of all files would
        have shown a loss.
        """
        if not self._members.is_inherited(part) or not await self._accounts_for_everything():
            return frozenset()
        counted = await self._on_disk(self._state.copies.counted_claims, part.digest)
        disregarded = {item.claim for item in part.items}.difference(counted)
        watched = await self._census.grade(sorted(disregarded))
        return {claim for claim in disregarded if claim not in watched or watched[claim][0].grade >= Grade.UNKNOWN}

    async def _accounts_for_everything(self) -> bool:
        """Whether the last check of all files found no data missing, and still covers the revoked computers'
        catalogs.
        """
        kept, heads = await self.recall(), self._census.other_heads()
        revoked = {head for device, head in heads.items() if self._members.is_revoked(self._config.owner, device)}
        if kept.count is None or kept.count.worst >= Grade.UNKNOWN or not revoked.issubset(kept.checked):
            return False
        return not await self.has_returned_pages(kept.count)
