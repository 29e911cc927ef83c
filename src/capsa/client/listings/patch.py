"""Patch listings: snapshots, publications and indexes of thumbnails each build on the listing before.

Entries are only ever added to a catalog, so the keys of an unchanged leaf did not change. A note in the home says which
leaves the catalog had last time; without that note, all keys are compared.
"""

from __future__ import annotations

from collections import deque
from collections.abc import AsyncIterator, Callable, Iterable, Sequence
from typing import Final, Protocol, TypeAlias

from blake3 import blake3

from capsa.client.catalog.contents import CatalogView
from capsa.client.commit.recorder import Recorder
from capsa.core.batches import batched
from capsa.core.catalog.entries import VersionEntry
from capsa.core.catalog.pages import Child, PageRef, Place
from capsa.core.catalog.scan import PathRange, PathRanges
from capsa.core.catalog.view import PathView, UnionCursor
from capsa.core.control.claims import BATCH_SIZE, BatchClaims, ClaimsOfBatch
from capsa.core.ids import CLAIM_ID_SIZE, ClaimId, NodeId
from capsa.core.messages import LIST_MAX
from capsa.core.snapshots.listing import ListingWriter, pages_of, spans_of, versions_on

PUBLICATIONS: Final = b"publications"
THUMBNAILS: Final = b"thumbnails"
"""The purposes of a `lasting_batch`."""
_VERSIONS_TOGETHER: Final = 1024
"""More entries than a leaf holds."""
_PAGES_TOGETHER: Final = 64
_NAME_SIZE: Final = 8
"""Bytes of a leaf's id that are noted: two of a million leaves have the same once in thirty million catalogs."""

Shown: TypeAlias = Callable[[PathView], Sequence[VersionEntry]]
"""Returns the entries of a key that a listing has, in the order of their dots."""
Versions: TypeAlias = AsyncIterator[list[VersionEntry]]


class Notes(Protocol):
    """Notes that make a home's next listing quick, each under a name."""

    def read(self, name: str) -> bytes:
        """Return what was noted last; nothing if that is lost."""
        ...

    def write(self, name: str, data: bytes) -> None:
        """Note something; if that fails, it is lost."""
        ...


async def find_changed(contents: CatalogView, seen: bytes) -> tuple[PathRanges, bytes]:
    """Return where a catalog may differ from the one whose leaves were `seen`, and what to note of this one."""
    before = {seen[place : place + _NAME_SIZE] for place in range(0, len(seen), _NAME_SIZE)}
    ranges: list[PathRange] = []
    names: list[bytes] = []
    for root in contents.roots.values():
        leaves, _ = await contents.drive(pages_of(root))
        for place, leaf in enumerate(leaves):
            name = leaf.child.page.id[:_NAME_SIZE]
            names.append(name)
            if name not in before:
                high = None if leaf.below is None else leaf.below[0] + "\0"  # the key there may lie in both
                ranges.append(PathRange(leaf.child.key if place else "", high))
    return PathRanges(ranges), b"".join(names)


async def find_different(one: CatalogView, other: CatalogView) -> PathRanges:
    """Return where two listings may differ. Unlike a catalog, each may have lost whole leaves of the other."""
    added, leaves = await find_changed(other, (await find_changed(one, b""))[1])
    removed, _ = await find_changed(one, leaves)
    return PathRanges([*added.ranges(), *removed.ranges()])


def current_of(view: PathView) -> Sequence[VersionEntry]:
    """Return the current version of a key and the metadata of its folder, as far as it has these."""
    current = () if view.current is None else view.versions[:1]
    return sorted((*current, view.metadata[0]), key=lambda one: one.dot) if view.metadata else current


async def current_in(contents: CatalogView, folder: str, span: PathRange, shown: Shown = current_of) -> Versions:
    """Yield the versions that are `shown` of a folder's keys in a span, in order.

    Each list but the last has more entries than a leaf holds.
    """
    found: list[VersionEntry] = []
    for keys in PathRange.of_folder(folder):
        if (both := keys.common(span)) is None:
            continue
        cursor = UnionCursor(contents.roots.values(), both)
        while views := await contents.drive(cursor.next_paths(_VERSIONS_TOGETHER)):
            found += [entry for view in views for entry in shown(view)]
            if len(found) >= _VERSIONS_TOGETHER:
                yield found
                found = []
    yield found


async def _patched(
    before: Sequence[VersionEntry], changed: Iterable[PathRange], current: Callable[[PathRange], Versions]
) -> Versions:
    """Yield the versions of a leaf in lists as `current_in` does, with the `current` ones in the `changed` ranges."""
    old, found = deque(before), list[VersionEntry]()
    for keys in changed:
        while old and (old[0].key < keys.low or old[0].key in keys):
            if (entry := old.popleft()).key not in keys:
                found.append(entry)
        async for some in current(keys):
            found += some
            if len(found) >= _VERSIONS_TOGETHER:
                yield found
                found = []
    yield [*found, *old]


def note_name(recorder: Recorder, subject: str) -> str:
    """Return the name of the note about a folder; it does not reveal the folder's own name."""
    return blake3(subject.encode(), key=recorder.owner.keys.catalog).hexdigest()[:32]


class ListingPatch:
    """A new listing that takes over the unchanged leaves of an old one, without reading them."""

    _reads_replaced_leaves = False
    """Whether `_rewrite` needs the versions of a leaf from which none is taken."""

    def __init__(self, recorder: Recorder, contents: CatalogView, writer: ListingWriter) -> None:
        """`contents` are used to read the old leaves."""
        self._recorder = recorder
        self._contents = contents
        self._writer = writer

    async def apply(
        self, leaves: Sequence[Place], changed: PathRanges | None, current: Callable[[PathRange], Versions]
    ) -> PageRef | None:
        """Write the old `leaves` with the `current` versions in the `changed` ranges, by default in all.

        Returns where the new listing begins, once its pages are stored; None if it is empty.
        """
        for span, leaf in spans_of(leaves):
            ranges = [span] if changed is None else await self._to_replace(leaf, span, changed)
            if leaf is not None and not ranges and self._is_at_cut:
                await self._take_over(leaf.child)
                continue
            is_read = ranges != [span] or self._reads_replaced_leaves
            before = await self._contents.drive(versions_on(leaf)) if leaf is not None and is_read else []
            await self._rewrite(leaf, before, _patched(before, ranges, current))
        await self._flush()
        root = self._writer.finish()
        await self._store_pages()
        return root

    @property
    def _is_at_cut(self) -> bool:
        return self._writer.at_cut

    async def _to_replace(self, leaf: Place | None, span: PathRange, changed: PathRanges) -> list[PathRange]:
        """Return the ranges of a leaf's keys that are not taken from it."""
        return changed.inside(span)

    async def _take_over(self, leaf: Child) -> None:
        self._writer.take_over(leaf)

    async def _rewrite(self, leaf: Place | None, before: Sequence[VersionEntry], versions: Versions) -> None:
        """Write `versions` in place of a leaf that had others `before`."""
        async for some in versions:
            for version in some:
                self._writer.add(version)
        await self._store_pages()

    async def _flush(self) -> None:
        """Give the writer all that still waits."""

    async def _store_pages(self) -> None:
        for pages in batched(self._writer.take_pages(), _PAGES_TOGETHER):
            await self._recorder.store_pages(pages)


def lasting_batch(recorder: Recorder, purpose: bytes, device: NodeId) -> bytes:
    """Return how the ids of all claims begin that a device makes for a purpose, and releases by a sweep of its own."""
    return blake3(purpose + device, key=recorder.owner.keys.catalog).digest(BATCH_SIZE)


def new_claim_in(recorder: Recorder, batch: bytes) -> ClaimId:
    """Return a new claim id that begins with `batch`, so that `claims_in` finds it even if this command dies."""
    return ClaimId(batch + recorder.new_claim()[: CLAIM_ID_SIZE - BATCH_SIZE])


async def claims_in(recorder: Recorder, batch: bytes) -> AsyncIterator[list[ClaimId]]:
    """Yield this home's unreleased claims whose ids begin with `batch`, up to `LIST_MAX` together."""
    after = b""
    while True:
        claims = (await recorder.link.ask(BatchClaims(batch, after), ClaimsOfBatch)).claims
        yield [ClaimId(claim) for claim in claims]
        if len(claims) < LIST_MAX:
            return
        after = claims[-1]
