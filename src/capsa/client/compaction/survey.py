"""Find out how much of each pack the owner's versions and snapshots need, and which of these may move."""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import AsyncIterator, Collection, Mapping, Sequence
from typing import TypeAlias

from msgspec import Struct

from capsa.client.batches import abatched
from capsa.client.catalog.current import CurrentContents
from capsa.client.copies.counts import BATCH_MAX, ask_copies, is_own
from capsa.client.copies.replication import list_claimed_blocks
from capsa.client.files.blocks import entries_of, unless_unreadable
from capsa.client.link import ControlClient
from capsa.client.listings.snapshots import StoredSnapshot
from capsa.client.needs.walk import NeededData
from capsa.core.catalog.entries import VersionEntry
from capsa.core.catalog.moves import Identity, can_be_renewed, identity_of
from capsa.core.catalog.removals import shared_roots
from capsa.core.catalog.scan import PathRange
from capsa.core.files.names import SEPARATOR
from capsa.core.files.pack_usage import Footprint, PackUsage, PackUse, estimate_use
from capsa.core.files.pages import PieceRef, Shape
from capsa.core.ids import BlockId, NodeId
from capsa.core.snapshots.record import SHARED

Series: TypeAlias = tuple[NodeId, str]
"""Identifies the snapshots that one device made of one folder. They share data, and are rewritten together."""
_Piece: TypeAlias = tuple[BlockId, int, int, int]
"""A pack, its size, and the offset and stored size of a piece in it."""


class CompactionRules(Struct, frozen=True):
    """The rules for which versions compaction may move to other packs."""

    now: float
    """The current Unix time. Versions that are still retained at this time are not moved."""
    published: Collection[str] = ()
    """The published folders, whose files are never moved."""
    puts: bool = False
    """Whether files that `capsa put` stored may be moved too, and not only those of backups."""
    exposing: Collection[BlockId] = ()
    """The packs in which a shared cap reads a removed file."""

    def allow(self, version: VersionEntry) -> bool:
        """Whether compaction may move a version to another pack, judging by its catalog entry alone."""
        is_published = any(f"{version.key}{SEPARATOR}".startswith(path and path + SEPARATOR) for path in self.published)
        is_selected = self.puts or (version.packing is not None and version.packing.movable)
        return is_selected and version.retain_until <= self.now and not is_published


class PackedNeed(Struct, frozen=True):
    """A file version that is stored in pack files and still in use, with the facts that compaction needs about it."""

    version: VersionEntry
    series: Series | None
    """The device and folder whose snapshots contain the file version; None if the current catalog contains it."""
    movable: bool
    """Whether compaction may move the version: the rules allow it, and this computer can read it and owns its claim."""
    durable: int
    """The number of copies of the version; 0 if the local node cannot count on them now."""
    remote: bool = False
    """Whether the version has no local copy."""

    @property
    def spans_remote_packs(self) -> bool:
        """Whether the version spans several packs on other nodes, so that listing its chunks needs downloads."""
        return self.remote and self.version.blocks != 1


class Survey:
    """Measures how much of each pack the catalog and all snapshots still use."""

    def __init__(
        self,
        link: ControlClient,
        contents: CurrentContents,
        rules: CompactionRules,
        shape: Shape,
        earlier: Survey | None = None,
    ) -> None:
        """Prepare to measure how much of each pack file is still in use.

        The chunk lists that an `earlier` survey has downloaded from other nodes are reused.
        """
        self._fetched: dict[tuple[BlockId, int], list[_Piece]] = earlier._fetched if earlier else {}
        self._link = link
        self._contents = contents
        self._home = contents.owner.device
        self._rules = rules
        self._shape = shape
        self._own: dict[NodeId, bool] = {}
        self._walked: dict[tuple[BlockId, int], tuple[PackUse, ...]] = {}
        self.exposing = rules.exposing
        """The packs in which a shared cap reads a removed file."""
        self.usage = PackUsage(rules.exposing)
        self.entries = Counter[Series | None]()
        """The number of packed versions in each snapshot series, and in the catalog (None)."""
        self.has_remote = False
        """Whether any file version that compaction may repack has no copy on this computer."""
        self.has_unreadable = False
        """Whether the pages of any version could not be read."""

    async def measure(self) -> None:
        """Compute the usage of all packs.

        Unreadable snapshots are not counted, but their claims still keep their data.
        """
        remote: dict[PackedNeed, Footprint] = {}
        async for need in self.needs():
            await self.add(need, remote)
        await self._count_remote(remote)

    async def add(self, need: PackedNeed, remote: dict[PackedNeed, Footprint]) -> None:
        """Count a file version's bytes as used in the pack files that contain them.

        If listing its chunks needs downloads, the version is added to `remote` instead, to be counted at the end.
        """
        self.entries[need.series] += 1
        self.has_remote |= need.remote and need.movable
        if not need.spans_remote_packs:
            await self._count(need)
        elif need not in remote:
            remote[need] = await self._footprint(need.version)

    async def _count(self, need: PackedNeed) -> None:
        for use in await self._uses(need):
            use.add_user(need.series, movable=need.movable)

    async def _count_remote(self, remote: Mapping[PackedNeed, Footprint]) -> None:
        """Add to the packs' usage the file versions that are spread over several pack files on other nodes.

        Their chunk lists are downloaded only if a pack seems mostly unused; otherwise the usage is estimated. Most
        packs contain some of these lists, so reading them all would download most of the backup.
        """
        sizes = {pack: size for one in remote.values() for pack, size in one.packs.items()}
        estimates = estimate_use(remote.values())
        sparse = {pack for pack, size in sizes.items() if self.usage.may_be_sparse(pack, size, estimates[pack])}
        sparse -= {pack for need, one in remote.items() if not need.movable for pack in one.packs}
        unread: list[Footprint] = []
        for need, footprint in remote.items():
            if need.movable and not sparse.isdisjoint(footprint.packs):
                await self._count(need)
            else:
                unread.append(footprint)
        # Mark the estimated versions as walked, so that `users_of` does not download their pages either.
        for need in remote:
            self._walked.setdefault((need.version.root, need.version.cap.offset), ())
        for pack, estimate in estimate_use(unread).items():
            self.usage.add_estimate(pack, sizes[pack], estimate)

    async def _footprint(self, version: VersionEntry) -> Footprint:
        assert version.packing is not None
        packs = {
            pack: size async for told in list_claimed_blocks(self._link, [version.claim]) for pack, size in told.blocks
        }
        return Footprint(version.key, version.packing.size, packs)

    async def users_of(self, packs: Collection[BlockId]) -> AsyncIterator[PackedNeed]:
        """Yield the file versions that compaction can move out of the given pack files. Call `measure` first.

        Each is yielded once. Versions in the catalog come before those that only snapshots contain.
        """
        uses, seen = {self.usage.packs[pack] for pack in packs}, set[Identity]()
        async for need in self.needs():
            name = identity_of(need.version)
            if need.movable and name not in seen and not uses.isdisjoint(await self._uses(need)):
                seen.add(name)
                yield need

    async def _uses(self, need: PackedNeed) -> Sequence[PackUse]:
        """Record which bytes of which packs a version uses, and return the usage records of these packs.

        If the version's tree cannot be read, the result may contain only the pack with its root page.
        """
        version, packing = need.version, need.version.packing
        assert packing is not None
        stored = packing.size if version.blocks == 1 else packing.stored
        uses = {self.usage.add(version.root, packing.pack_size, packing.offset, stored)}
        if version.blocks > 1 and (walked := self._walked.get((version.root, packing.offset))) is not None:
            return walked
        if version.blocks > 1 and need.durable:
            is_whole = False
            with unless_unreadable():
                async for piece in self._pieces(need):
                    uses.add(self.usage.add(*piece))
                is_whole = True
            self.has_unreadable |= not is_whole
            for use in uses:
                use.add_user(None, movable=is_whole)
            self._walked[version.root, packing.offset] = tuple(uses)
        return tuple(uses)

    async def _pieces(self, need: PackedNeed) -> AsyncIterator[_Piece]:
        cap = need.version.cap
        place, refs = (cap.root, cap.offset), entries_of(cap, self._link.fetch, self._shape)
        if not need.remote:
            async for one in refs:
                yield _as_piece(one.entry)
            return
        if place not in self._fetched:
            self._fetched[place] = [_as_piece(one.entry) async for one in refs]
        for piece in self._fetched[place]:
            yield piece

    async def needs(
        self, needed: NeededData | None = None, within: Sequence[PathRange] | None = None
    ) -> AsyncIterator[PackedNeed]:
        """Yield the file versions that keep data in pack files alive: those in the catalog, then those in snapshots.

        A version in snapshots may be yielded more than once. `within` restricts the paths.
        """
        needed = needed or await NeededData.open(self._link, self._contents)
        async for some in abatched(self._found(needed, within), BATCH_MAX):
            counts = await ask_copies(self._link, [one[0] for one in some], home=self._home, prove=False)
            for (version, series, is_free), copies in zip(some, counts, strict=True):
                must_wait = copies.offloaded and (copies.under_replicated or not copies.present)
                durable = copies.durable if copies.counted and not must_wait else 0
                movable = is_free and durable > 0 and self._rules.allow(version)
                yield PackedNeed(version, series, movable, durable, copies.offloaded)

    async def _found(
        self, needed: NeededData, within: Sequence[PathRange] | None
    ) -> AsyncIterator[tuple[VersionEntry, Series | None, bool]]:
        async for need in needed.in_catalog(within):
            if (view := need.view) and (version := need.version):
                for one in view.metadata if version.is_folder_metadata else (version,):
                    if one.packing:
                        yield one, None, can_be_renewed(view, one) and await self._is_own(one.dot.device)
        groups = await self._group_snapshots(needed)
        async for batch in abatched((one async for one in needed.pages.versions(within) if one[0].packing), BATCH_MAX):
            views = await self._contents.look_up_all(version.key for version, _ in batch)
            for version, users in batch:
                for series, is_free in (group for group, snapshots in groups.items() if users & snapshots):
                    yield version, series, is_free and version.root not in shared_roots(views[version.key].removals)

    async def _group_snapshots(self, needed: NeededData) -> Mapping[tuple[Series, bool], int]:
        """Group the snapshots by their device and folder, and by whether compaction can rewrite them.

        Each group is a bitmask of indexes into `needed.snapshots`.
        """
        groups: defaultdict[tuple[Series, bool], int] = defaultdict(int)
        for place, snapshot in enumerate(needed.snapshots):
            groups[(snapshot.device, snapshot.prefix), await self._can_follow(snapshot)] |= 1 << place
        return groups

    async def _can_follow(self, snapshot: StoredSnapshot) -> bool:
        return snapshot.name != SHARED and await self._is_own(snapshot.device)

    async def _is_own(self, device: NodeId) -> bool:
        if device not in self._own:
            self._own[device] = await is_own(self._link, device, home=self._home)
        return self._own[device]


def _as_piece(ref: object) -> _Piece:
    assert isinstance(ref, PieceRef)
    return ref.id, ref.pack_size, ref.offset, ref.stored
