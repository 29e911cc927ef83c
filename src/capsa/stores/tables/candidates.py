"""The index table of released claims from which garbage collection starts, so that it need not search all blocks.

An item is one claim's entry in a claim part, and lists blocks. Every stored block outside the bin either still waits
for its claim, or is covered by an item. The invariant is that if all items covering such a block are released, at least
one of them is in this table, as a candidate. Thousands of items may cover a block, so only one is added for it. An item
is removed once each of its blocks is deleted, in the bin, or covered by an unreleased claim. The table does not depend
on time: the end of a retention period changes no row.
"""

from __future__ import annotations

from array import array
from collections.abc import Iterable
from typing import Final

import apsw

from capsa.stores.tables.schema import is_covered

_ROUND: Final = 4
_ADD: Final = """
INSERT OR IGNORE INTO candidates SELECT max(item) FROM carray(?) AS asked CROSS JOIN cover ON cover.item = asked.value
    GROUP BY number
"""
_COVERING: Final = """
INSERT OR IGNORE INTO candidates SELECT item FROM carray(?) AS asked CROSS JOIN items ON items.item = (
    SELECT item FROM cover CROSS JOIN items USING (item) WHERE number = asked.value AND released = 1)
"""
_AFFECTED: Final = """
SELECT DISTINCT item FROM carray(?) AS asked CROSS JOIN cover ON cover.number = asked.value
    CROSS JOIN candidates USING (item)
"""
_PRUNE: Final = f"""
DELETE FROM candidates WHERE item IN (SELECT value FROM carray(?)) AND NOT EXISTS (
    SELECT 1 FROM cover CROSS JOIN blocks USING (number) WHERE cover.item = candidates.item AND blocks.segment <> 0
    AND NOT EXISTS (SELECT 1 FROM bin WHERE bin.number = cover.number) AND NOT {is_covered("released = 0")})
"""


class Candidates:
    """The garbage collector's work list: the block lists (items) of released claims, whose blocks may be garbage.

    Use it only within a transaction.
    """

    def __init__(self, connection: apsw.Connection) -> None:
        self._db = connection
        self._position = 0
        self._affected: set[int] = set()

    def add(self, items: Iterable[int]) -> None:
        """Add the block lists (items) of newly released claims to the garbage collector's work list.

        Where several items list the same block, one of them is enough.
        """
        if released := array("q", items):
            self._db.execute(_ADD, (apsw.carray(released),))

    def remove(self, items: Iterable[int]) -> None:
        """Take the block lists (items) of deleted or reactivated claims off the garbage collector's work list."""
        self._db.executemany("DELETE FROM candidates WHERE item = ?", [(item,) for item in items])

    def add_covering(self, numbers: array[int]) -> None:
        """Ensure that garbage collection examines the blocks with these row numbers, if a released claim lists them.

        One such claim's item (block list) is added to the work list for each block. Call this for blocks that were
        stored, were taken out of the bin, or have lost a claim.
        """
        if numbers:
            self._db.execute(_COVERING, (apsw.carray(numbers),))

    def affected(self, numbers: array[int]) -> None:
        """Note that blocks were deleted or binned, so that `prune` rechecks their entries in the collector's work list.

        `numbers` are the blocks' row numbers in the index.
        """
        if numbers:
            self._affected.update(row[0] for row in self._db.execute(_AFFECTED, (apsw.carray(numbers),)))

    def prune(self) -> None:
        """Remove the entries of the garbage collector's work list that no longer lead to any collectable block.

        Each call checks the entries of recently deleted or binned blocks, and a few others in rotation.
        """
        items = [
            row[0]
            for row in self._db.execute(
                "SELECT item FROM candidates WHERE item > ? ORDER BY item LIMIT ?", (self._position, _ROUND)
            )
        ]
        self._position = items[-1] if len(items) == _ROUND else 0
        if items := [*items, *self._affected]:
            self._db.execute(_PRUNE, (apsw.carray(array("q", items)),))
        self._affected.clear()

    def forget(self) -> None:
        """Discard the cached state after a transaction was rolled back."""
        self._affected.clear()
