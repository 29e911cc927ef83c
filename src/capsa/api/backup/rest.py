"""Recognise a folder that has not changed at all since its last backup, by its files' statuses alone.

A run that left nothing to do notes a mark in the home's journal: of the folder as it was before that run, of its
settings, of its part of the catalog, and of its snapshot. While the mark is the same, a run has only to repeat the
snapshot. Each week, one run compares every file all the same.
"""

from __future__ import annotations

from pathlib import Path
from typing import Final, Self

from blake3 import blake3

from capsa.api.files.sources import PutSources
from capsa.api.home.connection import HomeConnection
from capsa.api.home.node_status import ask_status
from capsa.api.results import Copies
from capsa.client.puts.sources import RACY_NS
from capsa.client.puts.tree_status import TreeStatus, read_tree_status
from capsa.core.catalog.scan import KeyRange, count_entries
from capsa.core.copies.redundancy import Redundancy
from capsa.core.schedule import FolderRule
from capsa.runtime import Lane

_VALID_SECONDS: Final = 7 * 86400


class Rest:
    """A folder just before a run. Begin with `look`."""

    def __init__(self, connection: HomeConnection, rule: FolderRule, tree: TreeStatus, began: float) -> None:
        self._connection = connection
        self._rule = rule
        self._week = int(began // _VALID_SECONDS)
        self._is_settled = tree.newest_ns < began * 1e9 - RACY_NS and not rule.retain
        wanted = Redundancy(connection.facts.copies if rule.copies is None else rule.copies).wanted
        self.tree = tree
        self.copies = Copies(wanted, wanted, 0)
        """Those that each file must have."""

    @classmethod
    async def look(cls, connection: HomeConnection, rule: FolderRule, sources: PutSources) -> Self | None:
        """Read the statuses of all that a run would find; None if some cannot be read."""
        if rule.stdin_from or sources.unfinished:
            return None
        began, rules = connection.clock.now(), sources.exclusions.of(rule.folder)
        borders = sources.borders_of(Path(rule.folder))
        tree = await connection.workers.run(Lane.SEAL, read_tree_status, rule.folder, rule.key, rules, borders)
        return None if tree is None else cls(connection, rule, tree, began)

    async def holds(self, snapshot: str) -> bool:
        """Whether all is as when the snapshot with this id was noted, and no copy is missing or away."""
        connection = self._connection
        mark = await self._mark(snapshot)
        if mark is None or not await connection.files().journal.recall_folder(self._rule.key, mark):
            return False
        status = await ask_status(connection.link)
        return not (status.underreplicated or status.away or status.damaged or status.failure or status.joining)

    async def note(self, snapshot: str) -> None:
        """Note that this snapshot shows the folder, and that each file has its `copies`."""
        if (mark := await self._mark(snapshot)) is not None:
            await self._connection.files().journal.remember_folder(self._rule.key, mark)

    async def _mark(self, snapshot: str) -> bytes | None:
        contents = await self._connection.contents()
        if not self._is_settled or contents.partial or contents.branches:
            return None
        # Entries are only ever added, so their number tells whether any were.
        counts = [
            (device, count)
            for device, root in sorted(contents.roots.items(), key=lambda one: one[0])
            for keys in KeyRange.of_folder(self._rule.key)
            if (count := await contents.drive(count_entries(root, keys)))
        ]
        return blake3(
            ascii((self.tree.digest, self._rule, self.copies, counts, snapshot, self._week)).encode()
        ).digest()
