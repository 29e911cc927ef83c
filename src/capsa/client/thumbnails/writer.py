"""Update this device's thumbnail index incrementally from the changes in the catalog.

A device is responsible for the current photos that it stored, and for those of revoked devices. All claim ids of its
index share a prefix, so that unneeded claims can be found, even those of a killed process.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping
from functools import partial

from blake3 import blake3
from msgspec.structs import replace

from capsa.client.catalog.contents import CatalogView
from capsa.client.catalog.current import CurrentContents
from capsa.client.commit.recorder import CatalogTransaction, Recorder
from capsa.client.listings.patch import (
    THUMBNAILS,
    ListingPatch,
    Notes,
    Versions,
    claim_prefix_for,
    claims_in,
    find_changed,
    new_claim_in,
    note_name,
)
from capsa.client.thumbnails.index import fetch_thumbnail, if_readable, open_indexes
from capsa.core.catalog.entries import VersionEntry
from capsa.core.catalog.pages import NewPage, PageRef
from capsa.core.catalog.scan import PathRange, PathRanges
from capsa.core.files.caps import Cap
from capsa.core.ids import ClaimId, NodeId
from capsa.core.snapshots.listing import ListingWriter, pages_of
from capsa.core.thumbnails.pictures import is_photo, seal_thumbnail
from capsa.core.thumbnails.references import Pointer, index_entry, write_pointer
from capsa.errors import IntegrityError, NotFoundError


class IndexWriter:
    """Performs one update of the thumbnail index. The caller must prevent concurrent updates.

    Call `compare`, then `reuse` or `add` for each photo and `flush`, and finally `finish`.
    """

    def __init__(self, recorder: Recorder, notes: Notes, devices: Collection[NodeId], *, decodes_heic: bool) -> None:
        """Prepare an update of the thumbnail index. `devices` are the owner's devices that are not revoked.

        When `decodes_heic` changes, all photos are compared again, so that those skipped before get their thumbnails.
        """
        self._decoders = b"heic" if decodes_heic else b""
        self._recorder = recorder
        self._notes = notes
        self._note = note_name(recorder, "thumbnails")
        self._device = recorder.owner.device
        self._others = set(devices) - {self._device}
        self._new_claim = partial(new_claim_in, recorder, self._batch_of(self._device))
        self._roots: dict[NodeId, PageRef | None] = {}
        self._seen = b""
        self._is_dirty = False
        self._stale: set[str] = set()
        self._own: dict[bytes, VersionEntry] = {}
        self._foreign: dict[bytes, VersionEntry] = {}
        """The entries of the other devices' thumbnail indexes, by the digests of their photos."""
        self._entries: dict[str, VersionEntry] = {}
        self._blocks: dict[bytes, NewPage] = {}

    async def compare(self, catalog: CurrentContents) -> list[VersionEntry]:
        """Return the photos that lack a thumbnail, in order; `IncompleteError` if the catalog has gaps."""
        catalog.check_whole("Thumbnails cannot be updated now")
        self._roots = (await open_indexes(self._recorder.link, catalog)).roots
        try:
            missing = await self._compare(catalog)
        except IntegrityError, NotFoundError:
            if not self._roots.get(self._device) or await self._entries_of(self._device) is not None:
                raise
            # A page of this device's index is lost, so the index is rebuilt from scratch.
            await self._point(self._device, None)
            missing = await self._compare(catalog)
        for device in self._roots.keys() - {self._device} if missing else ():
            self._foreign |= {one.digest: one for one in await self._entries_of(device) or ()}
        return missing

    async def _compare(self, catalog: CatalogView) -> list[VersionEntry]:
        noted, state, index = self._notes.read(self._note), self._state(), self._index(self._device)
        seen = noted[len(state) :] if noted.startswith(state) else b""
        changed, self._seen = await find_changed(catalog, seen)
        missing: list[VersionEntry] = []
        for paths in changed.ranges():
            indexed, cursor = dict[str, bytes](), index.live(paths)
            while view := await index.drive(cursor.next_path()):
                indexed[view.path] = view.versions[0].digest
            cursor = catalog.live(paths)
            while view := await catalog.drive(cursor.next_path()):
                if indexed.get(view.path) == (version := view.versions[0]).digest:
                    del indexed[view.path]
                elif is_photo(version) and version.dot.device not in self._others:
                    missing.append(version)
            self._stale.update(indexed)
        self._is_dirty = bool(missing or self._stale or not seen)
        if self._is_dirty:
            # If this update is killed, the empty note makes the next one compare all photos and release unused claims.
            self._notes.write(self._note, b"")
            self._own = {view.versions[0].digest: view.versions[0] async for view in index.scan()}
        return missing

    async def reuse(self, photo: VersionEntry) -> bool:
        """Reuse the thumbnail of an identical photo under another path or device; return whether there is one."""
        if own := self._own.get(photo.digest):
            self._entries[photo.key] = replace(own, key=photo.key)
        elif (other := self._foreign.get(photo.digest)) and (
            found := await fetch_thumbnail(self._recorder.link, other.cap)
        ):
            self.add(photo, found)
        return photo.key in self._entries

    def add(self, photo: VersionEntry, picture: bytes) -> None:
        """Hold the thumbnail of a photo in memory until `flush`."""
        page = seal_thumbnail(self._recorder.owner.keys.convergence, picture)
        claim = self._blocks.setdefault(page.id, NewPage(page.id, page.block, self._new_claim())).claim
        self._entries[photo.key] = self._own[photo.digest] = index_entry(photo, Cap(page.id, page.key), claim)

    async def flush(self) -> None:
        """Store the added thumbnails, and commit them to the index. After an error, only `finish` may be called."""
        await self._recorder.store_pages(list(self._blocks.values()), may_use_reserve=False)
        await self._rewrite(self._entries)
        self._stale -= self._entries.keys()
        self._entries, self._blocks = {}, {}

    async def finish(self, *, complete: bool) -> None:
        """Release the thumbnails of deleted photos.

        If `complete` is false, the next update compares all photos again.
        """
        await self._rewrite(dict.fromkeys(self._stale))
        if self._is_dirty and (used := await self._claims_named(self._device)) is not None:
            await self._recorder.release(sorted(await self._claims_held(self._device) - used))
        if complete:
            for device in sorted(self._roots.keys() - self._others - {self._device}):
                claims = await self._claims_held(device) | (await self._claims_named(device) or set())
                await self._recorder.release(sorted(claims))
                await self._point(device, None)
            self._notes.write(self._note, self._state() + self._seen)

    async def _rewrite(self, changes: Mapping[str, VersionEntry | None]) -> None:
        if not changes:
            return

        async def current(paths: PathRange) -> Versions:
            yield [entry] if (entry := changes[paths.low]) else []

        recorder, index = self._recorder, self._index(self._device)
        leaves, known = await index.drive(pages_of(self._roots.get(self._device)))
        writer = ListingWriter(recorder.owner.keys.convergence, self._new_claim, known, compact=True)
        changed = PathRanges(map(PathRange.only, changes))
        await self._point(self._device, await ListingPatch(recorder, index, writer).apply(leaves, changed, current))

    async def _point(self, device: NodeId, root: PageRef | None) -> None:
        async def record(transaction: CatalogTransaction) -> None:
            transaction.entries.append(write_pointer(Pointer(device, root), transaction.next_dot, transaction.lamport))
            await transaction.publish()

        await self._recorder.transact(record)
        self._roots[device] = root

    def _state(self) -> bytes:
        """Return a hash of the inputs whose change forces all photos to be checked for missing thumbnails.

        These are the thumbnail index's root, the owner's other devices, and the available image decoders.
        """
        root = self._roots.get(self._device)
        return blake3(b"".join([root.id if root else b"", *sorted(self._others), self._decoders])).digest()

    def _index(self, device: NodeId) -> CatalogView:
        return CatalogView(self._recorder.link, {device: self._roots.get(device)})

    async def _entries_of(self, device: NodeId) -> list[VersionEntry] | None:
        with if_readable():
            return [view.versions[0] async for view in self._index(device).scan()]
        return None

    async def _claims_named(self, device: NodeId) -> set[ClaimId] | None:
        """Return the claims that a device's thumbnail index uses; None if the index is unreadable.

        Only claims with the index's prefix are returned, so that the claim of an ordinary file is never released.
        """
        if (entries := await self._entries_of(device)) is None:
            return None
        pages, batch = [page.claim async for _, page in self._index(device).pages()], self._batch_of(device)
        return {claim for claim in (*pages, *(one.claim for one in entries)) if claim.startswith(batch)}

    async def _claims_held(self, device: NodeId) -> set[ClaimId]:
        return {claim async for some in claims_in(self._recorder, self._batch_of(device)) for claim in some}

    def _batch_of(self, device: NodeId) -> bytes:
        return claim_prefix_for(self._recorder, THUMBNAILS, device)
