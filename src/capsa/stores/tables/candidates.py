"""The index table of released claims that may leave blocks unclaimed: garbage collection need not search all blocks.

A block that is here and outside the bin has a claim that covers it or one under which it is pending. If all that
cover it are released, at least one of them, an item of a part, is among the candidates. Where that may become so, one
is added for the block: thousands may cover it. They are taken away where it turns out that none of an item's blocks
depends on it any more: each has gone, lies in the bin, or is covered by a claim that is not released. Time plays no
part in this: a retention that ends changes no row.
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
    """Released items whose blocks may be collectable; everything within a transaction."""

    def __init__(self, connection: apsw.Connection) -> None:
        self._db = connection
        self._position = 0
        self._affected: set[int] = set()

    def add(self, items: Iterable[int]) -> None:
        """Items were released."""
        if released := array("q", items):
            self._db.execute(_ADD, (apsw.carray(released),))

    def remove(self, items: Iterable[int]) -> None:
        """Items have gone, or are released no more."""
        self._db.executemany("DELETE FROM candidates WHERE item = ?", [(item,) for item in items])

    def add_covering(self, numbers: array[int]) -> None:
        """Blocks came, came out of the bin, or lost a claim: whatever released one covers them may be the last."""
        if numbers:
            self._db.execute(_COVERING, (apsw.carray(numbers),))

    def affected(self, numbers: array[int]) -> None:
        """Blocks went, or went into the bin: what covers them may be dropped."""
        if numbers:
            self._affected.update(row[0] for row in self._db.execute(_AFFECTED, (apsw.carray(numbers),)))

    def prune(self) -> None:
        """Drop items on which no block depends any more: affected ones, and a few others in turn."""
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
        """The transaction was rolled back."""
        self._affected.clear()
