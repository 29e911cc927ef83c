"""Record in `state.db` which claim parts each target has, and which of their blocks are missing or unusable there.

This is for targets what the receipts of `capsa.node.state.copies` are for members. `capsa.core.copies.locations`
decides what the rows mean for a claim.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection, Mapping, Sequence
from typing import Final, cast

from capsa.core.copies.locations import ClaimSpan
from capsa.node.state.copies import pack_bits, unpack_bits
from capsa.node.state.database import Database, durably

TARGET_PARTS: Final = """
CREATE TABLE IF NOT EXISTS target_parts(part BLOB, target TEXT, gaps BLOB NOT NULL, PRIMARY KEY(part, target))
    WITHOUT ROWID;
"""

_SPANS: Final = "SELECT claims.claim, digest, first, blocks FROM {} CROSS JOIN parts ON number = claims.part"
_SPANS_OF_CLAIMS: Final = _SPANS.format("carray(?1) AS asked CROSS JOIN claims ON claims.claim = asked.value")
_SPANS_OF_OPEN_PUTS: Final = _SPANS.format("puts CROSS JOIN claims ON claims.claim = puts.claim")
_IS_IN_CATALOG: Final = "claim NOT IN (SELECT claim FROM puts) AND claim NOT IN (SELECT claim FROM stale)"
_UNLISTED: Final = f"""
SELECT digest FROM parts WHERE NOT EXISTS (SELECT 1 FROM target_parts WHERE part = digest AND target = ?)
    AND EXISTS (SELECT 1 FROM claims WHERE claims.part = number AND {_IS_IN_CATALOG})
"""
_WITH_GAPS: Final = f"""
SELECT digest, gaps, first, blocks FROM target_parts CROSS JOIN parts ON digest = target_parts.part
    CROSS JOIN claims ON claims.part = number WHERE target = ? AND gaps <> x'' AND {_IS_IN_CATALOG}
"""


class TargetParts:
    """The table that tracks which data each backup target has, with a row per claim part (signed block list).

    Each row's *gaps* are a bitmask of the blocks that are missing there.
    """

    def __init__(self, database: Database) -> None:
        self.database = database

    # --- what the targets list

    def of_target(self, target: str) -> dict[bytes, int]:
        """Return the digests of all claim parts on a target, each with a bitmask of its missing blocks."""
        rows = self.database.rows("SELECT part, gaps FROM target_parts WHERE target = ?", target)
        return {cast(bytes, part): unpack_bits(gaps) for part, gaps in rows}

    def of_parts(self, digests: Collection[bytes]) -> dict[bytes, dict[str, int]]:
        """Return the targets that have each given claim part, each with a bitmask of the blocks that it lacks."""
        sql = "SELECT part, target, gaps FROM carray(?1) AS asked CROSS JOIN target_parts ON part = asked.value"
        found = defaultdict[bytes, dict[str, int]](dict)
        for part, target, gaps in self.database.among(sql, sorted(digests)):
            found[cast(bytes, part)][str(target)] = unpack_bits(gaps)
        return dict(found)

    @durably
    def change(self, target: str, gaps: Mapping[bytes, int], unlisted: Collection[bytes] = ()) -> None:
        """Save the bitmasks of missing blocks for a target's claim parts, and remove the claim parts in `unlisted`."""
        rows = [(part, target, pack_bits(bits)) for part, bits in gaps.items()]
        self.database.each("INSERT OR REPLACE INTO target_parts VALUES(?,?,?)", rows)
        self.database.each(
            "DELETE FROM target_parts WHERE part = ? AND target = ?", [(one, target) for one in unlisted]
        )

    def lacking(self, target: str) -> set[bytes]:
        """Return the digests of the tracked claim parts with a claim that is not completely stored on a target.

        Claims of unfinished puts, and those that wait to be released, are left out: the catalog does not name them.
        """
        found = set(self.database.blobs(_UNLISTED, target))
        for row in self.database.rows(_WITH_GAPS, target):
            digest, gaps, first, blocks = cast("tuple[bytes, bytes, int, int]", row)
            if unpack_bits(gaps) >> first & (1 << blocks) - 1:
                found.add(digest)
        return found

    # --- where claims are in their parts

    def spans(self, claims: Sequence[bytes]) -> list[ClaimSpan]:
        """Locate the blocks of the given claims, as index ranges within the tracked claim parts (signed block
        lists).
        """
        return _as_spans(self.database.among(_SPANS_OF_CLAIMS, claims))

    def spans_of_open_puts(self) -> list[ClaimSpan]:
        """Return the block ranges of the claims of unfinished puts, which no catalog records yet."""
        return _as_spans(self.database.rows(_SPANS_OF_OPEN_PUTS))


def _as_spans(rows: Sequence[Sequence[object]]) -> list[ClaimSpan]:
    return [ClaimSpan(*cast("tuple[bytes, bytes, int, int]", row)) for row in rows]
