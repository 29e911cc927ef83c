"""Running totals of the index, for all blocks, each owner and each segment, so that no query counts ten million rows.

Changes are added up in memory while a transaction goes on, and written at its end, in the same transaction.
"""

from __future__ import annotations

from collections import defaultdict
from typing import Final

import apsw
from msgspec import Struct

from capsa.core.store.segments import record_size
from capsa.stores.tables.queries import Place

_TOTALS: Final = """
UPDATE totals SET blocks = blocks + ?, size = size + ?, binned = binned + ?, binned_size = binned_size + ?
"""
_OWNER: Final = """
UPDATE owners SET blocks = blocks + ?, size = size + ?, claims = claims + ?, parts_size = parts_size + ?
    WHERE owner = ?
"""
_LOAD: Final = """
INSERT INTO loads VALUES (?1, ?2, 0, 0) ON CONFLICT (segment) DO UPDATE SET live = live + ?2
"""
_SPAN: Final = """
UPDATE loads SET first = CASE first WHEN 0 THEN ?2 ELSE min(first, ?2) END, last = max(last, ?3) WHERE segment = ?1
"""


class _OwnerChange(Struct):
    blocks: int = 0
    size: int = 0
    claims: int = 0
    parts_size: int = 0


class RunningTotals:
    """Accumulates one transaction's changes to the index's running totals.

    Call `write` before the commit, or `forget` after a rollback.
    """

    def __init__(self, connection: apsw.Connection) -> None:
        self._db = connection
        self.forget()

    def forget(self) -> None:
        """Discard the accumulated changes."""
        self.blocks = self.size_bytes = self.binned = self.binned_size_bytes = 0
        self._owners: defaultdict[int, _OwnerChange] = defaultdict(_OwnerChange)
        self._live: defaultdict[int, int] = defaultdict(int)
        self._spans: dict[int, tuple[int, int]] = {}

    def owner(self, owner: int) -> _OwnerChange:
        """Return the accumulated changes to an owner's totals, for the caller to update in place."""
        return self._owners[owner]

    def add_record(self, place: Place, number: int | None = None) -> None:
        """Add a newly indexed record to its segment's live bytes. For a block, `number` is its row number."""
        segment = place.segment
        self._live[segment] += record_size(place.length)
        if number is not None:
            first, last = self._spans.get(segment, (number, number))
            self._spans[segment] = (min(first, number), max(last, number))

    def remove_record(self, place: Place) -> None:
        """Subtract a record that the index no longer points to from its segment's live bytes."""
        self._live[place.segment] -= record_size(place.length)

    def write(self) -> None:
        """Apply the accumulated changes to the totals in the database, and reset them."""
        changes = (self.blocks, self.size_bytes, self.binned, self.binned_size_bytes)
        if any(changes):
            self._db.execute(_TOTALS, changes)
        self._db.executemany(
            _OWNER,
            [
                (change.blocks, change.size, change.claims, change.parts_size, owner)
                for owner, change in self._owners.items()
            ],
        )
        self._db.executemany(_LOAD, list(self._live.items()))
        self._db.executemany(_SPAN, [(segment, first, last) for segment, (first, last) in self._spans.items()])
        self.forget()
