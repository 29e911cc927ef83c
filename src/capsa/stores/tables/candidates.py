"""The index table of released claims from which garbage collection starts, so that it need not search all blocks.

An item is one claim's entry in a claim part. Every stored block outside the bin is either pending or covered by an
item. The invariant is that if all items covering such a block are released, at least one of them is a candidate.

Thousands of items may cover a block, so only one is added for it. An item is removed once each of its blocks is
deleted, in the bin, or covered by an unreleased claim. The table does not depend on time: the end of a retention period
changes no row.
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
    """Maintains the released claim items whose blocks may be garbage. Use it only within a transaction."""

    def __init__(self, connection: apsw.Connection) -> None:
        self._db = connection
        self._position = 0
        self._affected: set[int] = set()

    def add(self, items: Iterable[int]) -> None:
        """Make newly released claim items candidates for garbage collection, one item for each of their blocks."""
        if released := array("q", items):
            self._db.execute(_ADD, (apsw.carray(released),))

    def remove(self, items: Iterable[int]) -> None:
        """Remove claim items from the candidates, because they were deleted or reactivated."""
        self._db.executemany("DELETE FROM candidates WHERE item = ?", [(item,) for item in items])

    def add_covering(self, numbers: array[int]) -> None:
        """Make one released claim item of each block a candidate, so that garbage collection can find the block.

        Call this for blocks that were stored, were taken out of the bin, or have lost a claim.
        """
        if numbers:
            self._db.execute(_COVERING, (apsw.carray(numbers),))

    def affected(self, numbers: array[int]) -> None:
        """Have `prune` check the candidates of blocks that were just deleted or moved to the bin."""
        if numbers:
            self._affected.update(row[0] for row in self._db.execute(_AFFECTED, (apsw.carray(numbers),)))

    def prune(self) -> None:
        """Remove the candidates that no longer lead to any collectable block.

        Each call checks the candidates that `affected` has noted, and a few others in rotation.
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
