"""Catalogs of several devices in memory, as a command reads them."""

from __future__ import annotations

from collections.abc import Iterable
from pathlib import Path
from typing import Any, cast

from capsa.api.runtime import ThreadWorkers
from capsa.client.catalog.contents import CatalogView
from capsa.client.gaps import GapLog
from capsa.client.search.index import NameIndex
from capsa.core.catalog.entries import Entry
from capsa.core.catalog.pages import PageRef
from capsa.core.ids import BlockId, NodeId
from capsa.core.keys import OwnerKeys
from capsa.core.search.lines import UNKNOWN, Part, Row
from capsa.core.search.selection import Hit, Query, Selector
from tests.core.catalog.samples import Shelf

KEYS = OwnerKeys.from_entropy(bytes(32))


class Catalogs:
    """The trees of an owner's devices; `fetched` are the pages that were asked for."""

    def __init__(self) -> None:
        self._shelf = Shelf()
        self._roots: dict[NodeId, PageRef | None] = {}
        self.fetched: list[BlockId] = []
        self.gaps = GapLog()

    def add(self, device: NodeId, *entries: Entry) -> None:
        """Add entries to the tree of a device."""
        self._roots[device] = self._shelf.insert(self._roots.get(device), entries).root

    async def fetch(self, block: BlockId, size: int = 0, /, **how) -> bytes:
        self.fetched.append(block)
        return self._shelf.blocks[block]

    def contents(self) -> CatalogView:
        return CatalogView(cast(Any, self), self._roots)


async def find(home: Path, catalogs: Catalogs, query: Query, workers: ThreadWorkers) -> list[Hit]:
    """Return what the index of a home finds."""
    selector, found = Selector(query), list[Hit]()
    async for part, types in NameIndex(home, KEYS, workers, catalogs.contents()).parts(query.paths):
        found += selector.select(part, types)
    return found


async def lines(home: Path, catalogs: Catalogs, workers: ThreadWorkers) -> list[tuple[str, bytes, int, int, bool]]:
    """Return all lines of the index: key, device, sequence and number of a version, and whether it was removed."""
    found = list[tuple[str, bytes, int, int, bool]]()
    async for part, _ in NameIndex(home, KEYS, workers, catalogs.contents()).parts():
        found += _lines_of(part)
    return found


def _lines_of(part: Part) -> Iterable[tuple[str, bytes, int, int, bool]]:
    path = ""
    for text, row in zip(part.text.split("\n"), map(Row._make, part.all_rows()), strict=True):
        path = text or path
        if not row.state & UNKNOWN:
            yield path, row.device, row.sequence, row.number, bool(row.state)


async def scanned(catalogs: Catalogs) -> list[tuple[str, bytes, int, int, bool]]:
    """Return the same as the catalog itself has it."""
    found = list[tuple[str, bytes, int, int, bool]]()
    async for view in catalogs.contents().scan_all():
        for removed, versions in ((False, view.versions), (True, view.removed)):
            for one in versions:
                found.append((view.path, one.dot.device[:8], one.dot.sequence, one.dot.index, removed))
    return found
