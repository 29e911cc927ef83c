"""Read-only queries of the index, over any connection; `capsa.stores.index` writes."""

from __future__ import annotations

from array import array
from bisect import bisect_left
from collections.abc import Collection, Iterator, Sequence
from contextlib import contextmanager
from typing import Final

import apsw
from msgspec import Struct

from capsa.core.claims import PAGE_MARK
from capsa.core.ids import BlockId, ClaimId, OwnerId
from capsa.core.store.segments import RecordKind
from capsa.stores.base import PENDING_RENEWED_SECONDS, PENDING_SECONDS, StoreStats
from capsa.stores.tables.coverage import Coverage
from capsa.stores.tables.id_map import NUMBER_MAX, IdMap, range_of
from capsa.stores.tables.networks import is_foreign
from capsa.stores.tables.schema import ID_TIERS, is_covered
from capsa.stores.tables.sums import SumRows

_NUMBERS: Final = f"SELECT key & {NUMBER_MAX} FROM {{}} WHERE key BETWEEN ?1 AND ?1 + {NUMBER_MAX}"
_PLACE: Final = f"""
SELECT segment, offset, length FROM blocks
    WHERE number IN ({" UNION ALL ".join(_NUMBERS.format(name) for name in ID_TIERS)})
    AND id = ?2 AND segment <> 0
"""
# A block is kept by a claim that is not released, by a released one until its retain-until, and by being pending.
_CLAIMED: Final = is_covered("released = 0 OR retain_until > :now")
_KEPT: Final = f"""(
    {_CLAIMED}
    OR EXISTS (SELECT 1 FROM pending WHERE pending.number = blocks.number AND pending.came + {PENDING_SECONDS} > :now)
)"""
_RETAINED: Final = """
    EXISTS (SELECT 1 FROM cover CROSS JOIN items USING (item)
            WHERE cover.number = blocks.number AND items.retain_until > 0)
"""
_FOREIGN_PART: Final = is_foreign("parts")
_PARTS_OF_OWNER: Final = """
SELECT digest FROM parts WHERE segment <> 0 AND owner = (SELECT owner FROM owners WHERE id = ?)
"""
_BINNED: Final = "EXISTS (SELECT 1 FROM bin WHERE bin.number = blocks.number)"
# Only released candidates and expired pending blocks are examined. `capsa.stores.tables.candidates` explains why no
# other block can be collectable.
_COLLECTABLE: Final = f"""
SELECT blocks.id FROM (SELECT DISTINCT number FROM (
    SELECT number FROM candidates CROSS JOIN items USING (item) CROSS JOIN cover USING (item)
        WHERE items.retain_until <= :now AND (:retained OR items.retain_until = 0)
    UNION ALL SELECT number FROM pending WHERE came <= :now - {PENDING_SECONDS - 1}
)) AS candidate CROSS JOIN blocks USING (number)
WHERE blocks.segment <> 0 AND NOT {_BINNED} AND NOT {_KEPT} AND (:retained OR NOT {_RETAINED}) LIMIT :limit
"""
_UNCLAIMED: Final = "SELECT number FROM bin UNION SELECT number FROM candidates CROSS JOIN cover USING (item)"
"""The row numbers of the blocks in the bin, and of those that may be about to enter it."""
_NOT_BINNED_YET: Final = "SELECT number FROM candidates CROSS JOIN cover USING (item) EXCEPT SELECT number FROM bin"
# A time in the future means that the clock was put back since.
_BINNED_BEFORE: Final = "SELECT number FROM bin WHERE since <= :before OR since > :now"
_IS_OWNERS: Final = "items.owner = (SELECT owner FROM owners WHERE id = :owner)"
_IS_PAGE: Final = f"substr(items.claim, 1, {len(PAGE_MARK)}) = x'{PAGE_MARK.hex()}'"
_REMOVED_BY_OWNER: Final = f"""
SELECT blocks.id FROM ({{}}) CROSS JOIN blocks USING (number)
WHERE blocks.segment <> 0 AND {is_covered(_IS_OWNERS)} AND NOT {_KEPT}
    AND NOT {is_covered(f"NOT {_IS_OWNERS} OR {_IS_PAGE} OR retain_until > :retention_time")} LIMIT :limit
"""
_IN_PART: Final = "items.item >= parts.item AND items.item < parts.item + parts.items"
_IS_SPENT: Final = f"""
NOT EXISTS (SELECT 1 FROM items WHERE {_IN_PART} AND (released = 0 OR retain_until > :now))
AND NOT EXISTS (SELECT 1 FROM items CROSS JOIN cover USING (item) CROSS JOIN blocks USING (number)
                WHERE {_IN_PART} AND blocks.segment <> 0)
"""
_BLOCKS_IN_SEGMENT: Final = """
SELECT blocks.number, offset, length FROM loads
    CROSS JOIN blocks ON blocks.number BETWEEN max(loads.first, ?2 + 1) AND loads.last
    WHERE loads.segment = ?1 AND blocks.segment = ?1 ORDER BY blocks.number LIMIT ?3
"""
_COVERED_BY_CLAIM: Final = """
    EXISTS (SELECT 1 FROM cover WHERE cover.number = blocks.number
            AND item IN (SELECT item FROM owners CROSS JOIN items USING (owner) WHERE claim = :claim))
"""
# One integer is the cursor for three tables: blocks come first, then claim parts, then releases.
_PARTS_FROM: Final = 1 << 61
_NOTES_FROM: Final = 1 << 62
_PART: Final = "SELECT part, digest, segment, offset, length FROM parts"
_NOTE: Final = "SELECT note, digest, segment, offset, length FROM notes"
_LISTINGS: Final = (
    (RecordKind.BLOCK, 0, "SELECT number, id, segment, offset, length FROM blocks WHERE segment <> 0 AND number"),
    (RecordKind.CLAIM, _PARTS_FROM, f"{_PART} WHERE segment <> 0 AND part"),
    (RecordKind.RELEASE, _NOTES_FROM, f"{_NOTE} WHERE segment <> 0 AND note"),
)


class Place(Struct, frozen=True):
    """The location of a record's payload: its segment's number, and its offset and length in bytes."""

    segment: int
    offset: int
    length: int


class SegmentUsage(Struct, frozen=True):
    """How much of a segment is still in use, by which compaction chooses its segments."""

    number: int
    size: int
    """The number of committed bytes in the segment."""
    live: int
    """The bytes of the blocks, claim parts and releases that the index points to, with their headers and padding."""
    sealed: bool
    """Whether the segment is complete, so that nothing is appended to it any more."""


class ListedRecord(Struct, frozen=True):
    """An entry in a listing of the store's index: the id and location of a block, or of a pin or unpin record."""

    position: int
    """The cursor with which the listing continues after this record."""
    kind: RecordKind
    id: bytes
    place: Place


def _checked(cursor: apsw.Cursor, row: tuple[apsw.SQLiteValue, ...]) -> tuple[apsw.SQLiteValue, ...]:
    """Return a database row unchanged, or raise `apsw.CorruptError` if a value is neither an integer nor bytes.

    The index stores only these two types. Damage can turn them into others without SQLite noticing.
    """
    for value in row:
        if value.__class__ is not int and value.__class__ is not bytes:
            raise apsw.CorruptError("the index holds what is neither a number nor bytes")
    return row


class Queries:
    """Read-only queries of a segment store's index. Each one sees a consistent snapshot of the committed data."""

    def __init__(self, connection: apsw.Connection, ids: IdMap | None = None) -> None:
        self._db = connection
        connection.row_trace = _checked
        self._ids = ids or IdMap(connection)
        self.sums = SumRows(connection)
        self.coverage = Coverage(connection, self._ids)

    def close(self) -> None:
        """Close the database connection."""
        self._db.close()

    def place(self, block: BlockId) -> Place | None:
        """Return a block's location; None if the block is not stored."""
        row = self._db.execute(_PLACE, (range_of(block), block)).fetchone()
        return Place(*row) if row else None

    def places(self, blocks: Collection[BlockId]) -> dict[bytes, Place]:
        """Return the location of each given block that is stored."""
        with self._snapshot():
            numbers = self._ids.find(blocks)
            if not numbers:
                return {}
            sql = """SELECT id, segment, offset, length FROM carray(?) AS asked
                CROSS JOIN blocks ON blocks.number = asked.value WHERE segment <> 0"""
            rows = self._db.execute(sql, (apsw.carray(array("q", sorted(numbers.values()))),))
            return {identifier: Place(*place) for identifier, *place in rows}

    def extents(self, blocks: Collection[BlockId]) -> dict[int, int]:
        """Return the segments that contain any of the blocks, each with the offset at which the last of them ends."""
        with self._snapshot():
            numbers = array("q", sorted(self._ids.find(blocks).values()))
            sql = """SELECT segment, max(offset + length) FROM carray(?) AS asked
                CROSS JOIN blocks ON blocks.number = asked.value WHERE segment <> 0 GROUP BY segment"""
            return dict(self._db.execute(sql, (apsw.carray(numbers),))) if numbers else {}

    def blocks_in_segment(self, segment: int, behind: int, limit: int) -> list[tuple[int, int, int]]:
        """Return (row number, payload offset, length) for up to `limit` blocks in a segment, ordered by row number.

        `behind` is the row number after which to continue, or 0 to start.
        """
        return list(self._db.execute(_BLOCKS_IN_SEGMENT, (segment, behind, limit)))

    def part_place(self, digest: bytes) -> Place | None:
        """Return where a claim part (a signed list of blocks to keep) is stored; None if it is unknown or lost."""
        return self._place("SELECT segment, offset, length FROM parts WHERE digest = ? AND segment <> 0", digest)

    def note_place(self, digest: bytes) -> Place | None:
        """Return where a release (a signed request to unpin blocks) is stored; None if it is unknown or lost."""
        return self._place("SELECT segment, offset, length FROM notes WHERE digest = ? AND segment <> 0", digest)

    def notes_ending(self, owner: OwnerId, claims: Sequence[ClaimId], limit: int) -> list[bytes]:
        """Return the digests of up to `limit` stored unpin records that end the given claims (pins) of an owner."""
        sql = f"""SELECT DISTINCT digest FROM carray(?) AS asked CROSS JOIN releases ON claim = asked.value
            CROSS JOIN notes USING (note) WHERE releases.owner = (SELECT owner FROM owners WHERE id = ?)
            AND segment <> 0 AND NOT {is_foreign("notes")} LIMIT ?"""
        return self._column(sql, apsw.carray(tuple(claims)), owner, limit) if claims else []

    def missing(self, blocks: Sequence[BlockId]) -> list[BlockId]:
        """Return the given blocks that are not stored."""
        here = self._filter_blocks(blocks, "segment <> 0")
        return [block for block in blocks if block not in here]

    def needing_hold(self, claim: ClaimId, blocks: Sequence[BlockId], now: int) -> list[BlockId]:
        """Return the given blocks that a put must protect from garbage collection until its claim (pin) arrives.

        A block needs no new grace period if it is outside the bin, and either the claim already covers it, or its grace
        period for the claim began less than `PENDING_RENEWED_SECONDS` before the Unix time `now`.
        """
        held = self._filter_blocks(
            blocks,
            f"""NOT {_BINNED} AND ({_COVERED_BY_CLAIM} OR EXISTS (
                SELECT 1 FROM pending WHERE pending.number = blocks.number AND pending.claim = :claim
                AND pending.came + {PENDING_RENEWED_SECONDS} > :now))""",
            claim=claim,
            now=now,
        )
        return [block for block in blocks if block not in held]

    def claimed(self, blocks: Sequence[BlockId]) -> list[BlockId]:
        """Return the given blocks that are stored and pinned by an active claim (an owner's request to keep them)."""
        claimed = self._filter_blocks(blocks, f"segment <> 0 AND {is_covered('released = 0')}")
        return [block for block in blocks if block in claimed]

    def parts(self, owner: OwnerId | None) -> list[bytes]:
        """Return the digests of an owner's stored claim parts (signed lists of blocks to keep).

        If `owner` is None, those of all owners are returned.
        """
        if owner is None:
            return self._column(f"SELECT digest FROM parts WHERE segment <> 0 AND NOT {_FOREIGN_PART} ORDER BY digest")
        return self._column(f"{_PARTS_OF_OWNER} AND NOT {_FOREIGN_PART} ORDER BY digest", owner)

    def foreign_parts(self, owner: OwnerId) -> list[bytes]:
        """Return the digests of an owner's stored claim parts that belong to other networks than the store's."""
        return self._column(f"{_PARTS_OF_OWNER} AND {_FOREIGN_PART} ORDER BY digest", owner)

    def records_without_network(self, limit: int) -> list[tuple[bytes, Place]]:
        """Return the digests and locations of some stored claim parts and releases whose network is not recorded."""
        sql = """SELECT digest, segment, offset, length FROM {}
            WHERE segment <> 0 AND digest NOT IN (SELECT digest FROM foreign_records)"""
        rows = self._db.execute(f"{sql.format('parts')} UNION ALL {sql.format('notes')} LIMIT ?", (limit,))
        return [(digest, Place(*place)) for digest, *place in rows]

    def parts_by_arrival(self, owner: OwnerId) -> list[bytes]:
        """Return the digests of an owner's stored claim parts in the order in which they were indexed."""
        return self._column(f"{_PARTS_OF_OWNER} AND NOT {_FOREIGN_PART} ORDER BY item", owner)

    def released_in(self, digest: bytes) -> list[ClaimId]:
        """Return the claims (pins on blocks) that their owner has ended, within the signed block list `digest`."""
        sql = """SELECT items.claim FROM parts CROSS JOIN items ON items.item >= parts.item
            AND items.item < parts.item + parts.items WHERE digest = ? AND released <> 0"""
        return [ClaimId(row[0]) for row in self._db.execute(sql, (digest,))]

    def released_by_part(self, digests: Sequence[bytes]) -> dict[bytes, set[ClaimId]]:
        """Like `released_in`, for several claim parts. Those that are not stored are left out."""
        sql = "SELECT digest FROM carray(?) AS asked CROSS JOIN parts ON digest = asked.value WHERE segment <> 0"
        stored = self._column(sql, apsw.carray(tuple(digests))) if digests else []
        return {digest: set(self.released_in(digest)) for digest in stored}

    def parts_sharing(self, digest: bytes, blocks: Sequence[BlockId]) -> list[bytes]:
        """Return the digests of the other claim parts (signed lists of blocks to keep) that pin any of the blocks.

        `digest` names the claim part to leave out. Only its owner's claim parts count, whether they are stored or lost.
        """
        with self._snapshot():
            numbers = array("q", self._ids.find(blocks).values())
            sql = """SELECT DISTINCT cover.item FROM parts AS mine CROSS JOIN carray(?2) AS asked
                CROSS JOIN cover ON cover.number = asked.value CROSS JOIN items ON items.item = cover.item
                WHERE mine.digest = ?1 AND (cover.item < mine.item OR cover.item >= mine.item + mine.items)
                AND items.owner = mine.owner AND released = 0 ORDER BY 1"""
            items = [row[0] for row in self._db.execute(sql, (digest, apsw.carray(numbers)))] if numbers else []
            sql = f"""SELECT digest, item, item + items FROM parts
                WHERE owner = (SELECT owner FROM parts WHERE digest = ?) AND item <= ? AND item + items > ?
                AND NOT {_FOREIGN_PART}"""
            parts = self._db.execute(sql, (digest, items[-1], items[0])) if items else ()
            return [other for other, first, end in parts if bisect_left(items, first) < bisect_left(items, end)]

    def parts_keeping(self, owner: OwnerId, blocks: Sequence[BlockId]) -> list[bytes]:
        """Return the digests of an owner's claim parts (signed lists of blocks to keep) that pin any of the blocks.

        The result may also include one unrelated claim part of that owner.
        """
        sql = f"""SELECT digest FROM parts WHERE owner = (SELECT owner FROM owners WHERE id = ?)
            AND NOT {_FOREIGN_PART} LIMIT 1"""
        any_part = [row[0] for row in self._db.execute(sql, (owner,))]
        return [*any_part, *self.parts_sharing(any_part[0], blocks)] if any_part else []

    def lost_parts(self) -> list[bytes]:
        """Return the digests of the claim parts (signed lists of blocks to keep) that are lost or damaged on disk."""
        return self._column(f"SELECT digest FROM parts WHERE segment = 0 AND NOT {_FOREIGN_PART} ORDER BY digest")

    def collectable(self, now: float, *, retained: bool, limit: int) -> list[BlockId]:
        """Return up to `limit` blocks outside the bin that no claim or grace period protects at the Unix time `now`.

        If `retained` is False, blocks that ever had a retention period are left out.
        """
        rows = self._db.execute(_COLLECTABLE, {"now": now, "retained": retained, "limit": limit})
        return sorted(BlockId(row[0]) for row in rows)

    def binned(self, before: float, *, retained: bool, limit: int) -> list[BlockId]:
        """Return up to `limit` blocks that were moved to the bin at the Unix time `before` or earlier.

        If `retained` is False, blocks that ever had a retention period are left out.
        """
        sql = f"""SELECT id FROM bin CROSS JOIN blocks USING (number)
            WHERE since <= :before AND (:retained OR NOT {_RETAINED}) LIMIT :limit"""
        rows = self._db.execute(sql, {"before": before, "retained": retained, "limit": limit})
        return sorted(BlockId(row[0]) for row in rows)

    def has_binned_after(self, time: float) -> bool:
        """Whether the bin has a block whose date of removal is later than the given Unix time."""
        return bool(self._db.execute("SELECT 1 FROM bin WHERE since > ? LIMIT 1", (time,)).fetchall())

    def removed_by(
        self, owner: OwnerId, now: float, *, binned_before: float | None, retention_time: float, limit: int
    ) -> list[BlockId]:
        """Return up to `limit` blocks that only one owner has claimed, and that nothing keeps at the Unix time `now`.

        They must have gone to the bin by `binned_before` or, if that is None, not be in the bin yet. Any retention must
        have ended by `retention_time`. Catalog pages are left out.
        """
        sql = _REMOVED_BY_OWNER.format(_NOT_BINNED_YET if binned_before is None else _BINNED_BEFORE)
        times = {"now": now, "before": binned_before, "retention_time": retention_time}
        return sorted(BlockId(row[0]) for row in self._db.execute(sql, {"owner": owner, "limit": limit, **times}))

    def size_retained_between(self, earlier: float, now: float) -> int:
        """Return the bytes of the blocks that nothing keeps at the Unix time `now`, but a retention at `earlier`."""
        sql = f"""SELECT coalesce(sum(length), 0) FROM ({_UNCLAIMED}) CROSS JOIN blocks USING (number)
            WHERE blocks.segment <> 0 AND {is_covered("retain_until > :earlier")} AND NOT {_KEPT}"""
        ((size,),) = self._db.execute(sql, {"earlier": earlier, "now": now})
        return int(size)

    def in_bin(self, blocks: Sequence[BlockId]) -> list[tuple[BlockId, int]]:
        """Return the given blocks that are in the bin, each with the Unix time at which it was moved there."""
        return self._times(blocks, "SELECT number, since FROM {asked} CROSS JOIN bin ON number = asked.value")

    def held(self, claim: ClaimId, blocks: Sequence[BlockId]) -> list[tuple[BlockId, int]]:
        """Return the given blocks that are kept provisionally until `claim`, the signed request to keep them, arrives.

        Each block is paired with the Unix time at which its grace period began.
        """
        return self._times(
            blocks,
            "SELECT number, came FROM {asked} CROSS JOIN pending ON number = asked.value AND claim = :claim",
            claim=claim,
        )

    def pending_under(self, claims: Sequence[ClaimId], limit: int) -> list[BlockId]:
        """Return up to `limit` blocks that are kept provisionally until one of the given claims (pins) arrives.

        Blocks whose data is not stored are included.
        """
        if not claims:
            return []
        sql = """SELECT DISTINCT id FROM pending CROSS JOIN blocks USING (number)
            WHERE claim IN (SELECT value FROM carray(?)) LIMIT ?"""
        return [BlockId(row[0]) for row in self._db.execute(sql, (apsw.carray(tuple(claims)), limit))]

    def kept(self, blocks: Sequence[BlockId], now: float) -> list[BlockId]:
        """Return the given stored blocks that a claim or a grace period protects at the Unix time `now`."""
        kept = self._filter_blocks(blocks, f"segment <> 0 AND {_KEPT}", now=now)
        return [block for block in blocks if block in kept]

    def in_row_order(self, blocks: Sequence[BlockId]) -> list[BlockId]:
        """Sort blocks by their row numbers, with unknown blocks last, so that a batch touches few database pages."""
        with self._snapshot():
            numbers = self._ids.find(blocks)
        return sorted(blocks, key=lambda block: numbers.get(block, _PARTS_FROM))

    def stats(self, without: OwnerId | None) -> StoreStats:
        """Return the number and size of the stored blocks and claims. `without` names an owner to leave out."""
        ((blocks, size, binned, binned_size),) = self._db.execute("SELECT * FROM totals")
        claims = parts_size = 0
        rows = self._db.execute("SELECT id, blocks, size, claims, parts_size FROM owners")
        for owner, their_blocks, their_size, their_claims, their_parts_size in rows:
            if owner == without:
                blocks, size = blocks - their_blocks, size - their_size
            else:
                claims, parts_size = claims + their_claims, parts_size + their_parts_size
        ((recovered,),) = self._db.execute("SELECT recovered FROM doubts")
        return StoreStats(blocks, size, claims, parts_size, binned, binned_size, recovered)

    def size_of(self, owner: OwnerId) -> int:
        """Return the total bytes of the stored blocks that an owner has asked this node to keep."""
        row = self._db.execute("SELECT size FROM owners WHERE id = ?", (owner,)).fetchone()
        return int(row[0]) if row else 0

    def bin_shares(self, now: int) -> list[tuple[OwnerId, int, int]]:
        """Return (owner, bytes, Unix time of the latest addition) for each owner's data in the bin, largest first.

        Blocks that are unprotected at the Unix time `now`, but not in the bin yet, count as added now.
        """
        sql = f"""SELECT owners.id, sum(length), max(since) FROM (
                SELECT DISTINCT items.owner AS owner, number, length, coalesce(since, :now) AS since FROM ({_UNCLAIMED})
                CROSS JOIN blocks USING (number) CROSS JOIN cover USING (number) CROSS JOIN items USING (item)
                LEFT JOIN bin USING (number) WHERE blocks.segment <> 0 AND NOT {_KEPT}
            ) CROSS JOIN owners USING (owner) GROUP BY owner ORDER BY 2 DESC"""
        return [(OwnerId(owner), size, since) for owner, size, since in self._db.execute(sql, {"now": now})]

    def damaged(self, now: float | None = None, *, pending: bool = True) -> list[BlockId]:
        """Return the blocks that are marked as damaged.

        If the Unix time `now` is given, only blocks that are still protected from garbage collection then are returned.
        If `pending` is False, only a claim (pin) counts as protection, and the grace period of a new upload does not.
        """
        kept = "" if now is None else f"WHERE {_KEPT if pending else _CLAIMED}"
        rows = self._db.execute(f"SELECT id FROM rot CROSS JOIN blocks USING (number) {kept} ORDER BY id", {"now": now})
        return [BlockId(row[0]) for row in rows]

    def damaged_among(self, blocks: Sequence[BlockId]) -> list[BlockId]:
        """Return the given blocks that are marked as damaged."""
        damaged = self._filter_blocks(blocks, "EXISTS (SELECT 1 FROM rot WHERE rot.number = blocks.number)")
        return [block for block in blocks if block in damaged]

    def loads(self) -> list[SegmentUsage]:
        """Return the total and the live size of each segment, ordered by number. Unreadable segments are left out."""
        rows = self._db.execute(
            """SELECT number, frontier, coalesce(live, 0), sealed FROM segments
               LEFT JOIN loads ON loads.segment = segments.number WHERE frontier > 0 ORDER BY number"""
        )
        return [SegmentUsage(number, size, live, bool(sealed)) for number, size, live, sealed in rows]

    def segments_size(self) -> int:
        """Return the total committed size of all segments in bytes."""
        ((size,),) = self._db.execute("SELECT coalesce(sum(abs(frontier)), 0) FROM segments")
        return int(size)

    def live(self, segment: int, records: Sequence[tuple[RecordKind, bytes, int]]) -> list[bool]:
        """Return, for each (kind, id, payload offset) of a record in a segment, whether the index points to it."""
        with self._snapshot():
            blocks = self.places([BlockId(identifier) for kind, identifier, _ in records if kind is RecordKind.BLOCK])
            places = [
                blocks.get(identifier) if kind is RecordKind.BLOCK else self.signed_place(kind, identifier)
                for kind, identifier, _ in records
            ]
        return [
            place is not None and (place.segment, place.offset) == (segment, offset)
            for place, (_, _, offset) in zip(places, records, strict=True)
        ]

    def signed_place(self, kind: RecordKind, identifier: bytes) -> Place | None:
        """Return where a signed pin or unpin record is stored; None if it is missing, or of another kind."""
        match kind:
            case RecordKind.CLAIM:
                return self.part_place(identifier)
            case RecordKind.RELEASE:
                return self.note_place(identifier)
            case _:
                return None

    def spent_parts(self, digests: Sequence[bytes], now: float) -> list[bytes]:
        """Return the given claim parts (signed lists of blocks to keep) that are obsolete at the Unix time `now`.

        Everything in such a list has been unpinned and is past its retention, and none of its blocks is stored here.
        """
        if not digests:
            return []
        sql = f"SELECT digest FROM carray(:digests) AS asked CROSS JOIN parts ON digest = asked.value WHERE {_IS_SPENT}"
        rows = self._db.execute(sql, {"digests": apsw.carray(tuple(digests)), "now": now})
        spent = {row[0] for row in rows}
        return [digest for digest in digests if digest in spent]

    def find_spent_parts(self, after: int, count: int, now: float) -> tuple[list[bytes], int]:
        """Return the `spent_parts` among the `count` claim parts whose row numbers follow `after`.

        The second result is the `after` for the next call; it is 0 if no parts were left.
        """
        sql = f"SELECT part, digest, {_IS_SPENT} FROM parts WHERE part > :after ORDER BY part LIMIT :count"
        rows = list(self._db.execute(sql, {"after": after, "count": count, "now": now}))
        return [digest for _, digest, is_spent in rows if is_spent], rows[-1][0] if rows else 0

    def listed(self, position: int, limit: int) -> list[ListedRecord]:
        """Return up to `limit` stored blocks, claim parts and releases after the cursor `position`, which starts at 0.

        The order is stable, and close to the order on the disk. A full pass returns every record that exists
        throughout. A record that is added meanwhile appears in this pass or the next.
        """
        found: list[ListedRecord] = []
        with self._snapshot():
            for kind, base, sql in _LISTINGS:
                rows = self._db.execute(f"{sql} > ? ORDER BY 1 LIMIT ?", (position - base, limit - len(found)))
                found += [ListedRecord(base + at, kind, identifier, Place(*place)) for at, identifier, *place in rows]
        return found

    @contextmanager
    def _snapshot(self) -> Iterator[None]:
        """Let several statements see the index as of one moment."""
        if self._db.in_transaction:
            yield
            return
        self._db.execute("BEGIN")
        try:
            yield
        finally:
            # After a disk error, SQLite may already have rolled the transaction back.
            if not self._db.get_autocommit():
                self._db.execute("ROLLBACK")

    def _filter_blocks[Id: bytes](self, blocks: Collection[Id], condition: str, **values: bytes | float) -> set[bytes]:
        """Return the given blocks whose row in the table `blocks` matches an SQL condition."""
        if not blocks:
            return set()
        with self._snapshot():
            numbers = self._ids.find(blocks)
            if not numbers:
                return set()
            sql = f"""SELECT blocks.id FROM carray(:numbers) AS asked
                CROSS JOIN blocks ON blocks.number = asked.value WHERE {condition}"""
            # Sorted rows are read faster, because neighbouring rows share database pages.
            asked = apsw.carray(array("q", sorted(numbers.values())))
            return {row[0] for row in self._db.execute(sql, {"numbers": asked, **values})}

    def _times(self, blocks: Sequence[BlockId], sql: str, **values: bytes) -> list[tuple[BlockId, int]]:
        """Run a query that yields (row number, time) for the given blocks, and return (block id, time) pairs."""
        with self._snapshot():
            numbers = self._ids.find(blocks)
            if not numbers:
                return []
            asked = apsw.carray(array("q", numbers.values()))
            found: dict[int, int] = dict(
                self._db.execute(sql.format(asked="carray(:numbers) AS asked"), {"numbers": asked, **values})
            )
        return [(block, found[numbers[block]]) for block in blocks if numbers.get(block) in found]

    def _place(self, sql: str, identifier: bytes) -> Place | None:
        row = self._db.execute(sql, (identifier,)).fetchone()
        return Place(*row) if row else None

    def _column(self, sql: str, *values: apsw.SQLiteValue | apsw.CArrayBinding) -> list[bytes]:
        return [row[0] for row in self._db.execute(sql, values)]
