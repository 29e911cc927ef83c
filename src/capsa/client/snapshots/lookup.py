"""Find the snapshots in an owner's catalog."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from msgspec import Struct

from capsa.client.catalog.contents import Contents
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
from capsa.core.snapshots.record import SnapshotRecord, SnapshotState
from capsa.errors import LostConnectionError, NotFoundError, UnreachableError

FOLDER: Final = ".capsa-snapshots"
"""Where the files of snapshots lie: devices of capsa 0.1.0 list them."""
LISTING: Final = NodeId(bytes(32))
"""Stands for the device that wrote a listing."""


class StoredSnapshot(Struct, frozen=True):
    """A snapshot, and the entry of its file in the catalog.

    If devices wrote that at once, `others` are the entries that say less: the device that forgets it has the last word.
    """

    entry: VersionEntry
    record: SnapshotRecord
    others: tuple[VersionEntry, ...] = ()

    @property
    def dots(self) -> frozenset[Dot]:
        """Return which entries said this: those that take its place replace no others."""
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
    def number(self) -> int:
        return self.record.number

    def is_before(self, other: StoredSnapshot) -> bool:
        """Whether it was made before another one by the same device, and of the same folder."""
        return (self.device, self.prefix) == (other.device, other.prefix) and self.record.number < other.record.number


def open_snapshot(link: HomeLink, snapshot: StoredSnapshot, pages: dict[BlockId, Page] | None = None) -> Contents:
    """Return what a snapshot shows; `pages` is a cache to share with others."""
    return Contents(link, {LISTING: snapshot.record.listing}, pages)


async def read_snapshots(
    link: HomeLink, contents: Contents, *states: SnapshotState, without_lost: bool = False
) -> list[StoredSnapshot]:
    """Return the snapshots in these states, by default the whole ones, the oldest first.

    Raises `UnreachableError` if one cannot be read now, `NotFoundError` if it is lost, unless the others are enough
    (`without_lost`), and `FormatError` for one of a later capsa. One that another device wrote is left out instead,
    and is a gap of the `contents`.
    """
    views = [view.snapshots async for view in contents.scan_all(FOLDER + SEPARATOR) if view.snapshots]
    records: dict[bytes, SnapshotRecord] = {}
    for some in batched([entry for view in views for entry in view], LIST_MAX):
        blocks = await _fetch(link, contents, some, without_lost=without_lost)
        for entry in some:
            if entry.root not in blocks:
                continue
            root = parse_root(unseal(entry.root_key, Label.SEAL_PAGE, blocks[BlockId(entry.root)]))
            records[entry.root] = SnapshotRecord.parse(root.inline)
    found = []
    for view in views:
        known = [entry for entry in view if entry.root in records]
        if not known:
            continue
        entry, *others = sorted(known, key=lambda one: records[one.root].state, reverse=True)
        found.append(StoredSnapshot(entry, records[entry.root], tuple(others)))
    wanted = states or (SnapshotState.WHOLE,)
    return sorted(
        (one for one in found if one.record.state in wanted), key=lambda one: (one.created, one.record.number)
    )


async def _fetch(
    link: HomeLink, contents: Contents, entries: Sequence[VersionEntry], *, without_lost: bool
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
            except UnreachableError:
                if not await contents.do_without(entry.dot.device, lost=False):
                    raise
    return blocks
