"""Find out how much of each pack the owner's versions and snapshots need, and which of these may move."""

from __future__ import annotations

from collections import Counter
from collections.abc import AsyncIterator, Collection, Sequence
from typing import TypeAlias

from msgspec import Struct

from capsa.client.batches import abatched
from capsa.client.catalog.current import CurrentContents
from capsa.client.copies.counts import BATCH_MAX, ask_copies, is_own
from capsa.client.files.blocks import entries_of, unless_unreadable
from capsa.client.link import HomeLink
from capsa.client.snapshots.lookup import StoredSnapshot, open_snapshot, read_snapshots
from capsa.core.catalog.entries import VersionEntry
from capsa.core.catalog.moves import Identity, can_be_renewed, identity_of
from capsa.core.catalog.notes import shared_roots
from capsa.core.catalog.pages import Page
from capsa.core.files.names import SEPARATOR
from capsa.core.files.pack_usage import PackUsage, PackUse
from capsa.core.files.pages import PieceRef, Shape
from capsa.core.ids import BlockId, NodeId
from capsa.core.snapshots.listing import pages_of, versions_on
from capsa.core.snapshots.record import SHARED

Series: TypeAlias = tuple[NodeId, str]
"""The snapshots that one device made of one folder: they share pages and claims, and are written anew together."""


class Rules(Struct, frozen=True):
    """What may move at Unix time `now`: what backups stored, with `puts` all; nothing in `published` folders."""

    now: float
    published: Collection[str] = ()
    puts: bool = False

    def allow(self, version: VersionEntry) -> bool:
        """Whether a packed version may move, as far as its own entry tells."""
        is_published = any(f"{version.key}{SEPARATOR}".startswith(key and key + SEPARATOR) for key in self.published)
        is_meant = self.puts or (version.packing is not None and version.packing.movable)
        return is_meant and version.retain_until <= self.now and not is_published


class Need(Struct, frozen=True):
    """A packed version that the catalog has, or a `series` of snapshots; it has so many `durable` copies.

    It is `movable` if the rules allow that, and this home has all of it and answers for its claim.
    """

    version: VersionEntry
    series: Series | None
    movable: bool
    durable: int


class Survey:
    """One look at the catalog and all snapshots."""

    def __init__(self, link: HomeLink, contents: CurrentContents, rules: Rules, shape: Shape) -> None:
        self._link = link
        self._contents = contents
        self._home = contents.owner.device
        self._rules = rules
        self._shape = shape
        self._own: dict[NodeId, bool] = {}
        self._shared: set[tuple[str, bytes]] = set()
        self._walked: dict[tuple[BlockId, int], tuple[PackUse, ...]] = {}
        self.usage = PackUsage()
        self.entries = Counter[Series | None]()
        """How many packed versions the catalog has, and each series."""

    async def measure(self) -> None:
        """Fill in `usage` and `entries`. Raises as `read_snapshots`, also for a page of a snapshot."""
        async for need in self.needs():
            self.entries[need.series] += 1
            for use in await self._uses(need):
                use.add_user(need.series, movable=need.movable)

    async def users_of(self, packs: Collection[BlockId]) -> AsyncIterator[Need]:
        """Yield each movable version in these packs once, those of the catalog first; only after `measure`."""
        uses, seen = {self.usage.packs[pack] for pack in packs}, set[Identity]()
        async for need in self.needs():
            name = identity_of(need.version)
            if need.movable and name not in seen and not uses.isdisjoint(await self._uses(need)):
                seen.add(name)
                yield need

    async def _uses(self, need: Need) -> Sequence[PackUse]:
        """Count the pieces of a version, and return its packs; only the first one if its pages are not at home."""
        version, packing = need.version, need.version.packing
        assert packing is not None
        stored = packing.size if version.blocks == 1 else packing.stored
        uses = {self.usage.add(version.root, packing.pack_size, packing.offset, stored)}
        if version.blocks > 1 and (walked := self._walked.get((version.root, packing.offset))) is not None:
            return walked
        if version.blocks > 1 and need.durable:
            is_whole = False
            with unless_unreadable():
                async for one in entries_of(version.cap, self._link.fetch, self._shape):
                    ref = one.entry
                    assert isinstance(ref, PieceRef)
                    uses.add(self.usage.add(ref.id, ref.pack_size, ref.offset, ref.stored))
                is_whole = True
            for use in uses:
                use.add_user(None, movable=is_whole)
            self._walked[version.root, packing.offset] = tuple(uses)
        return tuple(uses)

    async def needs(self) -> AsyncIterator[Need]:
        """Yield the packed versions of the catalog, then those of snapshots; the latter maybe repeatedly."""
        async for some in abatched(self._found(), BATCH_MAX):
            counts = await ask_copies(self._link, [one[0] for one in some], home=self._home, prove=False)
            for (version, series, is_free), copies in zip(some, counts, strict=True):
                durable = copies.durable if copies.counted and not copies.offloaded else 0
                yield Need(version, series, is_free and durable > 0 and self._rules.allow(version), durable)

    async def _found(self) -> AsyncIterator[tuple[VersionEntry, Series | None, bool]]:
        async for view in self._contents.scan_all():
            self._shared |= {(view.key, root) for root in shared_roots(view.removals)}
            for version in (one for one in (*view.versions, *view.metadata) if one.packing):
                yield version, None, can_be_renewed(view, version) and await self._is_own(version.dot.device)
        pages: dict[BlockId, Page] = {}
        seen: set[tuple[Series, BlockId, bool]] = set()
        for snapshot in await read_snapshots(self._link, self._contents):
            series, listing = (snapshot.device, snapshot.prefix), open_snapshot(self._link, snapshot, pages)
            is_free = await self._can_follow(snapshot)
            for leaf in (await listing.drive(pages_of(snapshot.record.listing)))[0]:
                if (series, leaf.child.page.id, is_free) not in seen:
                    seen.add((series, leaf.child.page.id, is_free))
                    for version in (one for one in await listing.drive(versions_on(leaf)) if one.packing):
                        yield version, series, is_free and (version.key, version.root) not in self._shared

    async def _can_follow(self, snapshot: StoredSnapshot) -> bool:
        return snapshot.name != SHARED and await self._is_own(snapshot.device)

    async def _is_own(self, device: NodeId) -> bool:
        if device not in self._own:
            self._own[device] = await is_own(self._link, device, home=self._home)
        return self._own[device]
