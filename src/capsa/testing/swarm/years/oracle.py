"""Read an owner's files from the disks of some computers, without asking their nodes."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Set
from functools import cached_property
from typing import Final

from msgspec import Struct

from capsa.client.listings.snapshots import FOLDER
from capsa.core.catalog.entries import VersionEntry
from capsa.core.catalog.heads import Head, open_root
from capsa.core.catalog.pages import Page, PageRef, Steps, open_page
from capsa.core.catalog.scan import PathRange
from capsa.core.catalog.view import PathView, UnionCursor
from capsa.core.files.caps import Cap
from capsa.core.files.chunks import open_root as open_root_page
from capsa.core.files.pages import DEFAULT_SHAPE, Root
from capsa.core.ids import NodeId
from capsa.core.keys import OwnerKeys
from capsa.core.snapshots.record import RepackedRecord, SnapshotRecord, SnapshotState

_PATHS_MAX: Final = 10_000


class NodeData(Struct, frozen=True):
    """One simulated computer's data: the blocks that it would serve, and the root pointers of the owner's catalogs."""

    blocks: frozenset[bytes] = frozenset()
    heads: tuple[Head, ...] = ()
    left_on_targets: frozenset[bytes] = frozenset()
    """The blocks that its node would read from a target, as after a recovery from one."""


def id_of(record: SnapshotRecord) -> str:
    """Return the id by which commands list a snapshot, which a compaction does not change."""
    return (record.first if isinstance(record, RepackedRecord) else record.batch).hex()


class _MissingError(Exception):
    """A block is on none of the computers."""


class Oracle:
    """Decrypts the owner's blocks without asking a node. `payloads` has every block that was ever stored, by id."""

    def __init__(self, keys: OwnerKeys, payloads: Mapping[bytes, bytes]) -> None:
        self.keys = keys
        self._payloads = payloads
        self._pages: dict[bytes, Page] = {}
        self._roots: dict[Cap, Root] = {}

    def data_view(self, computers: Iterable[NodeData], heads: Iterable[Head] | None = None) -> DataView:
        """Return a view of the files that the computers have together. `heads` overrides their own catalog heads."""
        computers = [*computers]
        blocks = frozenset[bytes]().union(*(one.blocks for one in computers))
        return DataView(self, blocks, [head for one in computers for head in one.heads] if heads is None else [*heads])

    def page(self, ref: PageRef) -> Page:
        """Return a page of a catalog or a listing."""
        if ref.id not in self._pages:
            self._pages[ref.id] = open_page(ref, self._payloads[ref.id])
        return self._pages[ref.id]

    def root(self, version: VersionEntry) -> Root:
        """Return the decrypted root of a file version's Merkle tree."""
        if (cap := version.cap) not in self._roots:
            self._roots[cap] = open_root_page(cap, self._payloads[cap.root], DEFAULT_SHAPE)
        return self._roots[cap]

    def blocks_of(self, version: VersionEntry) -> list[bytes]:
        """Return the blocks or packs of a file whose root page is on some disk."""
        root = self.root(version)
        assert root.height == 0, "files have few chunks here"
        return [version.root, *(chunk.id for chunk in root.entries)]


class DataView:
    """A view of the catalog, files and snapshots that can be read from a given set of blocks and catalog heads."""

    def __init__(self, oracle: Oracle, blocks: Set[bytes], heads: Iterable[Head]) -> None:
        self._oracle = oracle
        self._blocks = blocks
        self._heads = heads
        self._read = set[bytes]()

    @cached_property
    def roots(self) -> list[PageRef]:
        """The root page of each device's newest catalog that has no missing pages."""
        roots: dict[NodeId, PageRef | None] = {}
        for head in sorted(self._heads, key=lambda head: head.sequence, reverse=True):
            if head.device not in roots and self._scan([root := open_root(head, self._oracle.keys)]) is not None:
                roots[head.device] = root
        return [root for root in roots.values() if root is not None]

    @cached_property
    def views(self) -> dict[str, PathView]:
        """The merged catalog entries of all devices, by path."""
        return {view.path: view for view in self._scan(self.roots) or ()}

    @property
    def files(self) -> list[VersionEntry]:
        """Return the current version of each file."""
        return [view.current for view in self.views.values() if view.current is not None]

    def catalog_pages(self) -> set[bytes]:
        """Return the ids of the blocks that make up each device's newest readable catalog."""
        roots = self.roots
        self._read = set()
        for root in roots:
            self._scan([root])
        return set(self._read)

    def has_catalog(self, head: Head) -> bool:
        """Whether this view has all blocks of the catalog to which the signed root pointer `head` leads."""
        return self._scan([open_root(head, self._oracle.keys)]) is not None

    def view(self, path: str) -> PathView:
        """Return the catalog entries of a path; an empty view if it has none."""
        return self.views.get(path) or PathView(path, (), (), 0)

    def has(self, version: VersionEntry) -> bool:
        """Whether all blocks of a file version are available in this view."""
        return version.root in self._blocks and all(block in self._blocks for block in self._oracle.blocks_of(version))

    def snapshots(self) -> Iterator[SnapshotRecord]:
        """Yield the records of the snapshots that are whole, and not forgotten."""
        for view in self.views.values():
            entries = filter(self.has, view.snapshots if view.path.startswith(FOLDER) else ())
            records = [SnapshotRecord.parse(self._oracle.root(entry).inline) for entry in entries]
            if records and (record := max(records, key=lambda one: one.state)).state is SnapshotState.WHOLE:
                yield record

    def has_snapshot(self, record: SnapshotRecord) -> bool:
        """Whether a snapshot's listing and all of its files are available in this view."""
        shown = self.shown_by(record)
        return shown is not None and all(map(self.has, shown))

    def shown_by(self, record: SnapshotRecord) -> list[VersionEntry] | None:
        """Return the versions in the listing of a snapshot; None if a page is missing."""
        views = self._scan([record.listing])
        return None if views is None else [one for view in views for one in view.readable]

    def _scan(self, roots: Iterable[PageRef | None]) -> list[PathView] | None:
        """Return the merged entries of the file trees with these roots, path by path; None if a tree lacks a block."""
        try:
            return self._drive(UnionCursor(roots, PathRange.under("")).next_paths(_PATHS_MAX))
        except _MissingError:
            return None

    def _drive[T](self, steps: Steps[T]) -> T:
        try:
            wanted = next(steps)
            while wanted.id in self._blocks:
                self._read.add(wanted.id)
                wanted = steps.send(self._oracle.page(wanted))
        except StopIteration as stop:
            result: T = stop.value
            return result
        raise _MissingError
