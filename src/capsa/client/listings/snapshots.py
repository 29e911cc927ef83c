"""Find the snapshots in an owner's catalog, open their file trees, and count their missing copies."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Sequence
from contextlib import suppress
from typing import Final

from msgspec import Struct
from msgspec.structs import replace

from capsa.client.batches import abatched
from capsa.client.catalog.contents import CatalogPageCache, CatalogView
from capsa.client.copies.counts import BATCH_MAX, ask_copies
from capsa.client.files.blocks import unless_unreadable
from capsa.client.link import ControlClient
from capsa.client.listings.pages import ListingPages
from capsa.core.batches import batched
from capsa.core.catalog.entries import Dot, VersionEntry, order_of
from capsa.core.catalog.pages import Page
from capsa.core.catalog.scan import PathRange
from capsa.core.catalog.view import PathView, UnionCursor
from capsa.core.control.catalog import Gathered
from capsa.core.control.commands import Greet
from capsa.core.encryption import unseal
from capsa.core.files.names import SEPARATOR
from capsa.core.files.pages import parse_root
from capsa.core.ids import BlockId, NodeId
from capsa.core.keys import Label
from capsa.core.messages import LIST_MAX
from capsa.core.snapshots.listing import LISTING, UNCLAIMED, ListingWriter, layers, pages_of, spans_of, versions_on
from capsa.core.snapshots.record import (
    BATCH_SIZE,
    VERSION,
    FolderSnapshotRecord,
    InheritedRecord,
    RepackedRecord,
    SnapshotRecord,
    SnapshotState,
    was_forgotten,
)
from capsa.core.snapshots.runs import RunRecord
from capsa.errors import LostConnectionError, NotFoundError, UnreachableError

FOLDER: Final = ".capsa-snapshots"
"""The hidden catalog folder that holds the snapshot records."""
_OVERLAY: Final = NodeId(bytes(31) + b"\1")
_IN_MEMORY: Final = bytes(32)
"""The dummy encryption key for tree pages that exist only in memory."""


class StoredSnapshot(Struct, frozen=True):
    """A snapshot's record, and the catalog entry of the small file that stores the record."""

    entry: VersionEntry
    record: SnapshotRecord
    others: tuple[VersionEntry, ...] = ()
    """Further catalog entries for the same snapshot, which other devices wrote concurrently.

    Of all these entries, the field `entry` has the one that is furthest in the snapshot's life cycle.
    """

    @property
    def dots(self) -> frozenset[Dot]:
        """The dots (unique ids) of all known catalog entries of this snapshot's record, which an update replaces."""
        return frozenset(entry.dot for entry in (self.entry, *self.others))

    @property
    def name(self) -> str:
        return self.record.name

    @property
    def created(self) -> int:
        return self.record.created

    @property
    def prefix(self) -> str:
        return self.record.prefix

    @property
    def device(self) -> NodeId:
        return self.record.device

    @property
    def maker(self) -> NodeId:
        """The computer whose folder was backed up.

        It differs from `device` if another computer rewrote the snapshot.
        """
        return self.record.maker if isinstance(self.record, InheritedRecord) else self.device

    @property
    def number(self) -> int:
        return self.record.number

    @property
    def id(self) -> str:
        return (self.record.first if isinstance(self.record, RepackedRecord) else self.record.batch).hex()

    @property
    def run(self) -> RunRecord | None:
        """The details of the backup that made the snapshot; None if the snapshot was taken of the catalog instead."""
        return self.record.run if isinstance(self.record, FolderSnapshotRecord | RepackedRecord) else None

    @property
    def partial(self) -> bool:
        """Whether the snapshot's backup failed to store some files."""
        return bool(self.run and self.run.failed)

    @property
    def displaces(self) -> bool:
        return self.run is not None and not (self.imported or self.interim)

    @property
    def interim(self) -> bool:
        return bool(self.run and self.run.interim)

    @property
    def imported(self) -> bool:
        return bool(self.run and self.run.imported)


class UnreadableSnapshot(StoredSnapshot, frozen=True):
    """A snapshot whose record cannot be read. Only its computer, time and id are known, from the catalog."""

    lost: bool = False
    """Whether all nodes answered, and none has the snapshot's record."""

    @classmethod
    def of(cls, view: PathView, *, lost: bool) -> UnreadableSnapshot:
        entry, *others = view.snapshots
        batch = entry.claim[:BATCH_SIZE]
        # The record's stored path ends with a prefix of the snapshot's id.
        with suppress(ValueError):
            batch = bytes.fromhex(entry.key[-BATCH_SIZE:]).ljust(BATCH_SIZE, b"\0")
        created = max(0, entry.mtime_ns // 10**9)
        record = SnapshotRecord(VERSION, SnapshotState.WHOLE, entry.dot.device, 0, created, "", "", batch)
        return cls(entry, record, tuple(others), lost)


def by_number(snapshot: StoredSnapshot) -> int:
    """Return the sort key that orders the snapshots of one device and folder by creation."""
    return snapshot.number


def open_snapshot(
    link: ControlClient, snapshot: StoredSnapshot, pages: dict[BlockId, Page] | None = None
) -> CatalogView:
    """Return a view of the files in a snapshot. `pages` is an optional page cache to share with other views."""
    return CatalogView(link, {LISTING: snapshot.record.listing}, pages)


def open_entries(
    link: ControlClient, entries: Iterable[VersionEntry], beneath: CatalogView | None = None
) -> CatalogView:
    """Return an in-memory view of the given versions, merged with the view `beneath` if there is one."""
    writer = ListingWriter(_IN_MEMORY, lambda: UNCLAIMED, {})
    for entry in sorted(entries, key=order_of):
        writer.add(entry)
    roots = {_OVERLAY: writer.finish(), **(beneath.roots if beneath else {})}
    made = {page.id: page.block for page in writer.take_pages()}
    return CatalogView(link, roots, made={**made, **(beneath.made if beneath else {})})


async def open_remains(link: ControlClient, snapshot: StoredSnapshot) -> CatalogView:
    """Return a view of the files that can still be listed in a damaged snapshot."""
    pages = await ListingPages.read(link, [snapshot.record.listing])
    return open_entries(link, [version async for version, _ in pages.versions()])


async def open_snapshots(
    link: ControlClient, snapshots: Sequence[StoredSnapshot], lasting: CatalogPageCache | None = None
) -> CatalogView:
    """Return a combined view of snapshots, in which each path comes from the newest snapshot that covers it.

    `snapshots` must be ordered oldest first. The view is an in-memory listing that shares their leaves. `lasting` is an
    optional page cache.
    """
    if len(snapshots) == 1:
        return CatalogView(link, {LISTING: snapshots[0].record.listing}, lasting=lasting)
    writer = ListingWriter(_IN_MEMORY, lambda: UNCLAIMED, {})
    pages: dict[BlockId, Page] = {}
    for paths, place in layers([one.prefix for one in snapshots]):
        contents = open_snapshot(link, snapshots[place], pages)
        leaves, _ = await contents.drive(pages_of(snapshots[place].record.listing))
        for span, leaf in spans_of(leaves):
            if leaf is None or paths.common(span) is None:
                continue
            ends_inside = leaf.below is not None and (paths.high is None or leaf.below[0] <= paths.high)
            if leaf.child.key in paths and ends_inside and writer.at_cut:
                writer.take_over(leaf.child)
                continue
            for entry in await contents.drive(versions_on(leaf)):
                if entry.key in paths:
                    writer.add(entry)
    root = writer.finish()
    return CatalogView(
        link, {LISTING: root}, lasting=lasting, made={page.id: page.block for page in writer.take_pages()}
    )


async def read_snapshots(
    link: ControlClient, contents: CatalogView, *states: SnapshotState, with_unreadable: bool = False
) -> list[StoredSnapshot]:
    """Return the snapshots in the given states, by default the finished snapshots, oldest first.

    A snapshot whose record cannot be read is left out, unless `with_unreadable` asks for an `UnreadableSnapshot`. An
    unreachable record of another device is also noted as a gap in `contents`. Raises `FormatError` for a record of a
    later version of capsa.
    """
    views = [view async for view in contents.scan_all(FOLDER + SEPARATOR) if view.snapshots]
    records: dict[bytes, SnapshotRecord] = {}
    out_of_reach = set[BlockId]()
    for some in batched([entry for view in views for entry in view.snapshots], LIST_MAX):
        blocks = await fetch_small(link, contents, some, out_of_reach)
        for entry in some:
            if entry.root not in blocks:
                continue
            records[entry.root] = _parse_record(entry, blocks[BlockId(entry.root)])
    found: list[StoredSnapshot] = []
    for view in views:
        known = [entry for entry in view.snapshots if entry.root in records]
        if not known:
            if with_unreadable:
                found.append(
                    UnreadableSnapshot.of(view, lost=out_of_reach.isdisjoint(one.root for one in view.snapshots))
                )
            continue
        entry, *others = sorted(known, key=lambda one: records[one.root].state, reverse=True)
        record = records[entry.root]
        if record.state is SnapshotState.WHOLE and was_forgotten(record.device, view.removals, contents.roots):
            record = replace(record, state=SnapshotState.ENDING)
        found.append(StoredSnapshot(entry, record, tuple(others)))
    wanted = states or (SnapshotState.WHOLE,)
    return sorted(
        (one for one in found if one.record.state in wanted), key=lambda one: (one.created, one.record.number)
    )


async def read_forgotten(link: ControlClient, contents: CatalogView, snapshot_id: str) -> StoredSnapshot | None:
    """Return a forgotten snapshot by its id, if its record is still in a node's bin."""
    cursor = UnionCursor(contents.roots.values(), PathRange.under(FOLDER + SEPARATOR))
    files: list[VersionEntry] = []
    while found := await contents.drive(cursor.next_entries()):
        files += [entry for entry in found[1] if isinstance(entry, VersionEntry)]
    # The path of the snapshot's first record ends with a prefix of its id. Compaction changes that path, but keeps the
    # time.
    times = {entry.mtime_ns for entry in files if entry.key.endswith(snapshot_id[:BATCH_SIZE])}
    for entry in sorted((one for one in files if one.mtime_ns in times), key=lambda one: -one.lamport):
        with suppress(NotFoundError):
            snapshot = StoredSnapshot(entry, _parse_record(entry, await link.fetch(BlockId(entry.root), keep=True)))
            if snapshot.id == snapshot_id and snapshot.record.listing:
                return snapshot
    return None


async def is_whole_record(link: ControlClient, entry: VersionEntry) -> bool:
    """Whether a snapshot's record can be read, and says that the snapshot is finished."""
    state = None
    with unless_unreadable():
        state = _parse_record(entry, await link.fetch(BlockId(entry.root), keep=True)).state
    return state is SnapshotState.WHOLE


def _parse_record(entry: VersionEntry, block: memoryview) -> SnapshotRecord:
    return SnapshotRecord.parse(parse_root(unseal(entry.root_key, Label.SEAL_PAGE, block)).inline)


async def fetch_small(
    link: ControlClient,
    contents: CatalogView,
    entries: Sequence[VersionEntry],
    out_of_reach: set[BlockId] | None = None,
) -> dict[BlockId, memoryview]:
    """Fetch the blocks of single-block files, mostly in one request. Lost blocks are left out.

    Unreachable blocks are added to `out_of_reach`. If that set is not given, an unreachable block of this device raises
    `UnreachableError`.
    """
    blocks = dict(await link.fetch_several([BlockId(entry.root) for entry in entries]))
    gathered = Gathered((), lost=False)
    if left := tuple(entry.root for entry in entries if entry.root not in blocks):
        # Gather the blocks first, because fetching would try to connect to the offline nodes for each block.
        gathered = await link.gather_blocks(left)
    for entry in entries:
        if entry.root not in blocks:
            try:
                if entry.root in gathered.missing and not gathered.lost:
                    raise UnreachableError(
                        "No node that answers has a block that is needed.", "Try again when more nodes are running."
                    )
                blocks[BlockId(entry.root)] = await link.fetch(BlockId(entry.root), keep=True)
            except NotFoundError:
                continue
            except LostConnectionError:
                raise
            except UnreachableError:
                is_gap = await contents.tolerate_gap(entry.dot.device, lost=False)
                if out_of_reach is not None:
                    out_of_reach.add(entry.root)
                elif not is_gap:
                    raise
    return blocks


async def recount(link: ControlClient, snapshots: Sequence[StoredSnapshot], home: NodeId) -> list[StoredSnapshot]:
    """Return the snapshots with an up-to-date count of their versions that have too few copies.

    The recorded count may be stale, because missing copies are made later. Only the snapshots of this computer (`home`)
    are recounted.
    """
    whole = (one for one in snapshots if one.record.state is SnapshotState.WHOLE)
    due = [one for one in whole if one.record.lacking and one.device == home]
    if due and (facts := await link.ask(Greet())).members < 2 and not facts.lowered:
        # Without other nodes, a snapshot that lacked all its copies still lacks them. `lacking` also counts
        # folders, so it exceeds the number of files then.
        due = [one for one in due if one.record.lacking <= one.record.files]
    pages, by_users = await ListingPages.read(link, [one.record.listing for one in due]), Counter[int]()
    async for batch in abatched(pages.versions(), BATCH_MAX):
        found = await ask_copies(link, [version for version, _ in batch], home=home, prove=False)
        for (_, users), copies in zip(batch, found, strict=True):
            # A version that was never claimed wants 0 copies, and also counts as lacking copies.
            by_users[users] += copies.under_replicated or not copies.wanted
    lacking = {
        one.entry.key: sum(count for users, count in by_users.items() if users >> place & 1)
        for place, one in enumerate(due)
        if not pages.unreadable >> place & 1
    }
    return [
        replace(one, record=replace(one.record, lacking=lacking[one.entry.key])) if one.entry.key in lacking else one
        for one in snapshots
    ]
