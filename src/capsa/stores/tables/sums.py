"""Compute a checksum of each claim part's stored block ids, with which nodes compare their inventories.

`capsa.core.copies.inventories` defines the checksum.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

import apsw
from msgspec import Struct

from capsa.core.copies.inventories import ADDED_SIZE, sum_of
from capsa.core.ids import OwnerId
from capsa.stores.tables.networks import is_foreign

_PARTS_MAX: Final = 64
_BLOCKS_MAX: Final = 4096
_BEHIND: Final = f"""
SELECT part, digest, id, item, items FROM parts CROSS JOIN owners USING (owner)
    WHERE part > ? AND NOT {is_foreign("parts")} ORDER BY part LIMIT ?
"""
_ASKED: Final = """
SELECT part, digest, id, item, items FROM carray(?) AS asked CROSS JOIN parts ON digest = asked.value
    CROSS JOIN owners USING (owner)
"""
_HELD: Final = f"""
SELECT substr(blocks.id, 1, {ADDED_SIZE}) FROM items CROSS JOIN cover USING (item) CROSS JOIN blocks USING (number)
    WHERE items.item >= ? AND items.item < ? AND released = 0 AND segment <> 0
"""


class PartSum(Struct, frozen=True):
    """A summary of which blocks of a claim part (signed block list) are stored here, for comparing inventories.

    It has the number of these blocks, and the checksum of their ids. Released claims are left out.
    """

    position: int
    """The cursor with which a listing continues after this claim part."""
    digest: bytes
    owner: OwnerId
    blocks: int
    sum: int


class SumRows:
    """Read-only index queries for the checksums of stored block ids, with which nodes compare their inventories.

    There is one checksum for each claim part (signed block list).
    """

    def __init__(self, connection: apsw.Connection) -> None:
        self._db = connection

    def behind(self, position: int) -> list[PartSum]:
        """Return the next batch of inventory checksums: one over the stored block ids of each claim part.

        `position` is the pagination cursor, which starts at 0. One call does a few milliseconds of work. The result is
        empty at the end.
        """
        found: list[PartSum] = []
        blocks = 0
        for row in list(self._db.execute(_BEHIND, (position, _PARTS_MAX))):
            found.append(self._add_up(*row))
            blocks += found[-1].blocks
            if blocks >= _BLOCKS_MAX:
                break
        return found

    def of(self, digests: Sequence[bytes]) -> list[int]:
        """Return, for each claim part's digest, the checksum of its stored blocks' ids; 0 for an unknown part."""
        rows = list(self._db.execute(_ASKED, (apsw.carray(tuple(digests)),))) if digests else []
        sums = {part.digest: part.sum for part in (self._add_up(*row) for row in rows)}
        return [sums.get(digest, 0) for digest in digests]

    def _add_up(self, part: int, digest: bytes, owner: bytes, first: int, items: int) -> PartSum:
        ids = [row[0] for row in self._db.execute(_HELD, (first, first + items))]
        return PartSum(part, digest, OwnerId(owner), len(ids), sum_of(ids))
