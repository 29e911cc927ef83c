"""Find the snapshots in an owner's catalog, open what they show, and count the copies that they lack."""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import AsyncIterator, Callable, Iterable, Sequence
from contextlib import suppress
from typing import Final

from msgspec import Struct
from msgspec.structs import replace

from capsa.client.batches import abatched
from capsa.client.catalog.contents import Contents, LastingPages
from capsa.client.copies.counts import BATCH_MAX, ask_copies
from capsa.client.link import HomeLink
from capsa.core.batches import batched
from capsa.core.catalog.entries import Dot, VersionEntry
from capsa.core.catalog.pages import Page
from capsa.core.encryption import unseal
from capsa.core.files.names import SEPARATOR
from capsa.core.files.pages import parse_root
from capsa.core.ids import BlockId, NodeId
from capsa.core.keys import Label
from capsa.core.messages import LIST_MAX
from capsa.core.search.leaves import UnreadLeaves
from capsa.core.snapshots.listing import UNCLAIMED, ListingWriter, layers, pages_of, spans_of, versions_on
from capsa.core.snapshots.record import (
    FolderSnapshotRecord,
    InheritedRecord,
    RepackedRecord,
    SnapshotRecord,
    SnapshotState,
    was_forgotten,
)
from capsa.core.snapshots.runs import RunRecord
from capsa.errors import IntegrityError, LostConnectionError, NotFoundError, UnreachableError

FOLDER: Final = ".capsa-snapshots"
"""Where the files of snapshots lie: devices of capsa 0.1.0 list them."""
LISTING: Final = NodeId(bytes(32))
"""Stands for the device that wrote a listing."""
_IN_MEMORY: Final = bytes(32)
"""A key for pages that are never stored."""


class StoredSnapshot(Struct, frozen=True):
    """A snapshot, and the entry of its file in the catalog.

    If several devices wrote that file at once, the entry with the latest state counts, and `others` are the rest.
    """

    entry: VersionEntry
    record: SnapshotRecord
    others: tuple[VersionEntry, ...] = ()

    @property
    def dots(self) -> frozenset[Dot]:
        """Return the dots of all these entries: a new entry replaces only them."""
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
        """Return the computer whose folder it shows; `device` is another one if that has written it anew."""
        return self.record.maker if isinstance(self.record, InheritedRecord) else self.device

    @property
    def number(self) -> int:
        return self.record.number

    @property
    def id(self) -> str:
        return (self.record.first if isinstance(self.record, RepackedRecord) else self.record.batch).hex()

    @property
    def run(self) -> RunRecord | None:
        """Return the run over a folder that made it; None if it shows the catalog."""
        return self.record.run if isinstance(self.record, FolderSnapshotRecord | RepackedRecord) else None

    @property
    def partial(self) -> bool:
        """Whether its run could not store all that it found."""
        return bool(self.run and self.run.failed)

    @property
    def displaces(self) -> bool:
        return self.run is not None and not self.partial

    def is_before(self, other: StoredSnapshot) -> bool:
        """Whether it was made before another one by the same device, and of the same folder."""
        return (self.device, self.prefix) == (other.device, other.prefix) and self.record.number < other.record.number

    def neighbours(self, others: Sequence[StoredSnapshot]) -> list[StoredSnapshot]:
        """Return those of some snapshots that its device made of the same folder right before and after it."""
        in_order = sorted(others, key=by_number)
        before = [one for one in in_order if one.is_before(self)]
        return before[-1:] + [one for one in in_order if self.is_before(one)][:1]


def by_number(snapshot: StoredSnapshot) -> int:
    """Sort the snapshots of one device and folder in the order in which they were made."""
    return snapshot.number


def open_snapshot(link: HomeLink, snapshot: StoredSnapshot, pages: dict[BlockId, Page] | None = None) -> Contents:
    """Return what a snapshot shows; `pages` is a cache to share with others."""
    return Contents(link, {LISTING: snapshot.record.listing}, pages)


async def open_snapshots(
    link: HomeLink, snapshots: Sequence[StoredSnapshot], lasting: LastingPages | None = None
) -> Contents:
    """Return what snapshots, given the oldest first, show together: each key as the newest that covers it has it.

    Makes a listing in memory that shares their leaves. `lasting` is a cache to share with others.
    """
    if len(snapshots) == 1:
        return Contents(link, {LISTING: snapshots[0].record.listing}, lasting=lasting)
    writer = ListingWriter(_IN_MEMORY, lambda: UNCLAIMED, {})
    pages: dict[BlockId, Page] = {}
    for keys, place in layers([one.prefix for one in snapshots]):
        contents = open_snapshot(link, snapshots[place], pages)
        leaves, _ = await contents.drive(pages_of(snapshots[place].record.listing))
        for span, leaf in spans_of(leaves):
            if leaf is None or keys.common(span) is None:
                continue
            ends_inside = leaf.below is not None and (keys.high is None or leaf.below[0] <= keys.high)
            if leaf.child.key in keys and ends_inside and writer.at_cut:
                writer.take_over(leaf.child)
                continue
            for entry in await contents.drive(versions_on(leaf)):
                if entry.key in keys:
                    writer.add(entry)
    root = writer.finish()
    return Contents(link, {LISTING: root}, lasting=lasting, made={page.id: page.block for page in writer.take_pages()})


async def read_snapshots(
    link: HomeLink,
    contents: Contents,
    *states: SnapshotState,
    without_lost: bool = False,
    on_unreachable: Callable[[UnreachableError], None] | None = None,
) -> list[StoredSnapshot]:
    """Return the snapshots in these states, by default the whole ones, the oldest first.

    Raises `UnreachableError` if one cannot be read now, `NotFoundError` if it is lost, unless the others are enough
    (`without_lost`), and `FormatError` for one of a later capsa. One that another device wrote is left out instead,
    and is a gap of the `contents`. With `on_unreachable`, that is called in place of raising `UnreachableError`.
    """
    views = [view async for view in contents.scan_all(FOLDER + SEPARATOR) if view.snapshots]
    records: dict[bytes, SnapshotRecord] = {}
    for some in batched([entry for view in views for entry in view.snapshots], LIST_MAX):
        blocks = await fetch_small(link, contents, some, without_lost=without_lost, on_unreachable=on_unreachable)
        for entry in some:
            if entry.root not in blocks:
                continue
            root = parse_root(unseal(entry.root_key, Label.SEAL_PAGE, blocks[BlockId(entry.root)]))
            records[entry.root] = SnapshotRecord.parse(root.inline)
    found = []
    for view in views:
        known = [entry for entry in view.snapshots if entry.root in records]
        if not known:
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


async def versions_shown(link: HomeLink, contents: Contents, keys: Iterable[str]) -> AsyncIterator[VersionEntry]:
    """Yield the versions that snapshots show of these keys, and of some others, maybe repeatedly.

    Pages that several snapshots share are read once, and pages without any of the keys not at all.
    """
    in_order, known = sorted(keys), set[bytes]()

    def wanted(low: str, high: str | None) -> bool:
        place = bisect_left(in_order, low)
        return place < len(in_order) and (high is None or in_order[place] <= high)

    for snapshot in await read_snapshots(link, contents, without_lost=True) if in_order else ():
        unread = UnreadLeaves([snapshot.record.listing], known, wanted)
        while (found := await contents.drive(unread.next_entries())) is not None:
            for entry in found[1]:
                if isinstance(entry, VersionEntry):
                    yield entry
        known |= unread.leaves | unread.inner


async def fetch_small(
    link: HomeLink,
    contents: Contents,
    entries: Sequence[VersionEntry],
    *,
    without_lost: bool,
    on_unreachable: Callable[[UnreachableError], None] | None = None,
) -> dict[BlockId, memoryview]:
    """Return the blocks of these small files: most come together."""
    blocks = dict(await link.fetch_several([BlockId(entry.root) for entry in entries]))
    for entry in entries:
        if entry.root not in blocks:
            try:
                blocks[BlockId(entry.root)] = await link.fetch(BlockId(entry.root), keep=True)
            except NotFoundError:
                if not without_lost and not await contents.do_without(entry.dot.device, lost=True):
                    raise
            except LostConnectionError:
                raise
            except UnreachableError as error:
                if on_unreachable is not None:
                    on_unreachable(error)
                elif not await contents.do_without(entry.dot.device, lost=False):
                    raise
    return blocks


async def recount(link: HomeLink, snapshots: Sequence[StoredSnapshot], home: NodeId) -> list[StoredSnapshot]:
    """Return these snapshots, each with the number of versions that lack copies now: missing copies come later.

    Counts only those that this `home` made.
    """
    pages: dict[BlockId, Page] = {}
    lacking_on: dict[BlockId, int] = {}  # by leaf, since snapshots share most of them

    async def count(snapshot: StoredSnapshot) -> int:
        contents = open_snapshot(link, snapshot, pages)
        leaves, _ = await contents.drive(pages_of(snapshot.record.listing))
        new = {leaf.child.page.id: leaf for leaf in leaves if leaf.child.page.id not in lacking_on}
        versions = ((name, entry) for name, leaf in new.items() for entry in await contents.drive(versions_on(leaf)))
        counts = dict.fromkeys(new, 0)
        async for batch in abatched(versions, BATCH_MAX):
            found = await ask_copies(link, [entry for _, entry in batch], home=home, prove=False)
            for (name, _), copies in zip(batch, found, strict=True):
                counts[name] += copies.under_replicated or not copies.wanted  # none are wanted if it was never claimed
        lacking_on.update(counts)
        return sum(lacking_on[leaf.child.page.id] for leaf in leaves)

    counted = list(snapshots)
    for place, one in enumerate(snapshots):
        if one.record.lacking and one.record.state is SnapshotState.WHOLE and one.device == home:
            with suppress(IntegrityError, NotFoundError, UnreachableError):  # some of its own pages are not there
                counted[place] = replace(one, record=replace(one.record, lacking=await count(one)))
    return counted
