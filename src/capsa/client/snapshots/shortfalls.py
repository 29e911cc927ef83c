"""Count what snapshots lacked when they were made: missing copies come later."""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress

from msgspec.structs import replace

from capsa.client.copies.counts import BATCH_MAX, ask_copies
from capsa.client.link import HomeLink
from capsa.client.snapshots.lookup import StoredSnapshot, open_snapshot
from capsa.core.catalog.entries import VersionEntry
from capsa.core.catalog.pages import Leaf, Page, fetch
from capsa.core.ids import BlockId, NodeId
from capsa.core.snapshots.listing import pages_of
from capsa.core.snapshots.record import SnapshotState
from capsa.errors import IntegrityError, NotFoundError, UnreachableError


async def recount(link: HomeLink, snapshots: Sequence[StoredSnapshot], home: NodeId) -> list[StoredSnapshot]:
    """Return these snapshots with the versions that lack copies now: only what this home made is counted."""
    found, counter = [], _Counter(link, home)
    for one in snapshots:
        lacking = one.record.lacking
        if one.record.lacking and one.record.state is SnapshotState.WHOLE and one.device == home:
            with suppress(IntegrityError, NotFoundError, UnreachableError):  # some of its own pages are not there
                lacking = await counter.count(one)
        found.append(replace(one, record=replace(one.record, lacking=lacking)))
    return found


class _Counter:
    """Counts the versions on each leaf once, since snapshots share most of them."""

    def __init__(self, link: HomeLink, home: NodeId) -> None:
        self._link = link
        self._home = home
        self._pages: dict[BlockId, Page] = {}
        self._lacking: dict[bytes, int] = {}
        """How many versions lack copies on each leaf."""

    async def count(self, snapshot: StoredSnapshot) -> int:
        """Return how many versions of a snapshot lack copies."""
        contents = open_snapshot(self._link, snapshot, self._pages)
        leaves, _ = await contents.drive(pages_of(snapshot.record.listing))
        waiting: list[tuple[bytes, VersionEntry]] = []
        for leaf in leaves:
            name = leaf.child.page.id
            if name in self._lacking:
                continue
            page = await contents.drive(fetch(leaf))
            assert isinstance(page, Leaf)
            waiting += [(name, entry) for entry in page.items if isinstance(entry, VersionEntry)]
            if len(waiting) >= BATCH_MAX:
                await self._count(waiting)
                waiting = []
        await self._count(waiting)
        return sum(self._lacking[leaf.child.page.id] for leaf in leaves)

    async def _count(self, versions: Sequence[tuple[bytes, VersionEntry]]) -> None:
        """Count the versions of whole leaves."""
        found = await ask_copies(self._link, [entry for _, entry in versions], home=self._home, prove=False)
        for (name, _), one in zip(versions, found, strict=True):
            is_lacking = one.under_replicated or not one.wanted  # none are wanted of what was never claimed
            self._lacking[name] = self._lacking.get(name, 0) + is_lacking
