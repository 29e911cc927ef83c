"""Update the index tables that record where each block is stored, and whether it is pending, damaged or in the bin.

Everything happens within a transaction of `capsa.stores.index`. A block's row outlives its data while a claim covers
the block, or while it is marked as pending or damaged.
"""

from __future__ import annotations

from array import array
from collections import defaultdict
from collections.abc import Iterable, Mapping, Sequence
from typing import Final

import apsw

from capsa.core.ids import BlockId, ClaimId, OwnerId
from capsa.core.store.segments import NO_CLAIM
from capsa.stores.base import PENDING_SECONDS
from capsa.stores.tables.candidates import Candidates
from capsa.stores.tables.id_map import WritableIdMap
from capsa.stores.tables.queries import Place
from capsa.stores.tables.records import DecodedRecord
from capsa.stores.tables.totals import RunningTotals

_ASKED: Final = "carray(?1) AS asked"
_PUT_PENDING: Final = f"""
INSERT INTO pending SELECT value, ?2, ?3 FROM {_ASKED} WHERE NOT EXISTS (
    SELECT 1 FROM cover WHERE cover.number = asked.value
    AND item IN (SELECT item FROM owners CROSS JOIN items USING (owner) WHERE claim = ?2))
ON CONFLICT DO UPDATE SET came = excluded.came WHERE excluded.came > pending.came
"""
_PLACES: Final = f"SELECT number, segment, offset, length FROM {_ASKED} CROSS JOIN blocks ON number = asked.value"
_HERE: Final = f"{_PLACES} WHERE segment <> 0"
_MARK_ABSENT: Final = f"""
UPDATE blocks SET segment = 0, offset = 0, length = 0 WHERE number IN (SELECT value FROM {_ASKED})
"""
_BINNED: Final = f"""
SELECT number, length FROM {_ASKED} CROSS JOIN bin ON bin.number = asked.value CROSS JOIN blocks USING (number)
"""
_PUT_BINNED: Final = f"""
INSERT OR IGNORE INTO bin SELECT number, ?2 FROM {_ASKED} CROSS JOIN blocks ON number = asked.value WHERE segment <> 0
RETURNING (SELECT length FROM blocks WHERE blocks.number = bin.number)
"""
_TOTALS_BY_OWNER: Final = """
SELECT owner, count(*), sum(length) FROM (
    SELECT DISTINCT cover.number AS number, items.owner AS owner FROM carray(?) AS asked
        CROSS JOIN cover ON cover.number = asked.value CROSS JOIN items USING (item)
) CROSS JOIN blocks USING (number) GROUP BY owner
"""
_IDLE: Final = f"""
SELECT id, number FROM {_ASKED} CROSS JOIN blocks ON number = asked.value WHERE segment = 0
    AND NOT EXISTS (SELECT 1 FROM cover WHERE cover.number = blocks.number)
    AND NOT EXISTS (SELECT 1 FROM pending WHERE pending.number = blocks.number)
    AND NOT EXISTS (SELECT 1 FROM rot WHERE rot.number = blocks.number)
"""
_MARK_MISSING_AS_DAMAGED: Final = f"""
INSERT OR IGNORE INTO rot SELECT number FROM {_ASKED} CROSS JOIN blocks ON number = asked.value
    WHERE segment = 0 AND EXISTS (SELECT 1 FROM cover WHERE cover.number = blocks.number)
"""
_CLAIMED_ONLY_BY: Final = f"""
SELECT value FROM {_ASKED} WHERE NOT EXISTS (SELECT 1 FROM pending WHERE pending.number = asked.value)
    AND NOT EXISTS (SELECT 1 FROM cover CROSS JOIN items USING (item) WHERE cover.number = asked.value
                    AND (released = 0 OR retain_until > 0)
                    AND (owner IS NOT (SELECT owner FROM owners WHERE id = ?2)
                         OR claim NOT IN (SELECT value FROM carray(?3))))
"""
# Blocks to which nothing refers are pending under this placeholder. No peer can send a claim with an empty id.
_ORPHAN_CLAIM: Final = b""
_ORPHANS: Final = f"""
INSERT INTO pending SELECT number, ?2, 0 FROM {_ASKED} CROSS JOIN blocks ON number = asked.value WHERE segment <> 0
    AND NOT EXISTS (SELECT 1 FROM cover WHERE cover.number = blocks.number)
    AND NOT EXISTS (SELECT 1 FROM pending WHERE pending.number = blocks.number)
"""
_ABANDON: Final = f"""
DELETE FROM pending WHERE number IN (SELECT value FROM {_ASKED}) AND claim IN (SELECT value FROM carray(?2))
"""
_ORPHANED: Final = f"""
SELECT id, length FROM {_ASKED} CROSS JOIN pending ON pending.number = asked.value AND claim = ?2
    CROSS JOIN blocks USING (number)
    WHERE NOT EXISTS (SELECT 1 FROM cover WHERE cover.number = blocks.number)
"""
_NO_ORPHANS: Final = f"""
DELETE FROM pending WHERE claim = ?2 AND number IN (SELECT value FROM {_ASKED})
"""
# Claim items are numbered in their order of arrival. An item that is older than the pending claim does not supersede
# it, because a large file that is put again may still be waiting for its next claim part. The search begins at the
# pending claim's first item, since thousands of items may cover the block.
_SUPERSEDED: Final = """
SELECT number, claim FROM pending WHERE number >= ?1
    AND EXISTS (SELECT 1 FROM cover WHERE cover.number = pending.number) AND (claim = ?2 OR EXISTS (
        SELECT 1 FROM owners CROSS JOIN cover CROSS JOIN items AS covering USING (item)
        WHERE cover.number = pending.number AND covering.owner = owners.owner AND cover.item > coalesce(
            (SELECT 0 FROM releases WHERE releases.owner = owners.owner AND releases.claim = pending.claim),
            (SELECT min(item) FROM items WHERE items.owner = owners.owner AND items.claim = pending.claim))))
ORDER BY number LIMIT ?3
"""


class BlockRows:
    """Updates the index rows of blocks, within the transactions of `Index`."""

    def __init__(
        self, connection: apsw.Connection, ids: WritableIdMap, totals: RunningTotals, candidates: Candidates
    ) -> None:
        self._db = connection
        self._ids = ids
        self._totals = totals
        self._candidates = candidates
        self._next: int | None = None

    def forget(self) -> None:
        """Discard the cached state after a transaction was rolled back."""
        self._next = None

    def numbers(self, blocks: Iterable[BlockId]) -> dict[bytes, int]:
        """Return the row number of each block. An unknown block gets a new row, which marks it as not stored."""
        asked = dict.fromkeys(blocks)
        known = self._ids.find(asked)
        if new := [block for block in asked if block not in known]:
            fresh = self._number(new)
            rows = [(number, block) for block, number in fresh.items()]
            self._db.executemany("INSERT INTO blocks VALUES (?, ?, 0, 0, 0)", rows)
            known |= fresh
        return known

    def _number(self, new: Sequence[bytes]) -> dict[bytes, int]:
        if self._next is None:
            ((last,),) = self._db.execute("SELECT coalesce(max(number), 0) FROM blocks")
            self._next = last + 1
        fresh = {block: number for number, block in enumerate(new, self._next)}
        self._next += len(fresh)
        self._ids.add(fresh)
        return fresh

    def put(self, run: Sequence[DecodedRecord]) -> None:
        """Index block records that were durably written to the log."""
        known = self._ids.find([header.id for header, _, _ in run])
        fresh: dict[bytes, DecodedRecord] = {}
        again: list[DecodedRecord] = []
        for record in run:
            identifier = record[0].id
            if identifier in known or identifier in fresh:
                again.append(record)
            else:
                fresh[identifier] = record
        self._put_fresh(fresh)
        self._put_again(again)

    def _put_fresh(self, fresh: dict[bytes, DecodedRecord]) -> None:
        if not fresh:
            return
        numbers = self._number(list(fresh))
        rows: list[tuple[int, bytes, int, int, int]] = []
        pending: list[tuple[int, bytes, int]] = []
        for identifier, (header, place, _) in fresh.items():
            number = numbers[identifier]
            rows.append((number, identifier, place.segment, place.offset, place.length))
            pending.append((number, header.claim, header.came))
            self._totals.add_record(place, number)
            self._totals.size_bytes += place.length
        self._totals.blocks += len(rows)
        self._db.executemany("INSERT INTO blocks VALUES (?, ?, ?, ?, ?)", rows)
        self._db.executemany("INSERT INTO pending VALUES (?, ?, ?)", pending)

    def _put_again(self, again: Sequence[DecodedRecord]) -> None:
        """Index records of blocks that already have a row. Of several copies, the one that is last in the log wins."""
        if not again:
            return
        numbers = self._ids.find([header.id for header, _, _ in again])
        asked = array("q", sorted(numbers.values()))
        before = {number: Place(*place) for number, *place in self._db.execute(_PLACES, (apsw.carray(asked),))}
        after = dict(before)
        # The row numbers are collected in sets, because a segment may contain the same block twice.
        held: defaultdict[tuple[bytes, int], set[int]] = defaultdict(set)
        for header, place, _ in again:
            number = numbers[header.id]
            old = after[number]
            if (place.segment, place.offset) > (old.segment, old.offset):
                if old.segment:
                    self._totals.remove_record(old)
                self._totals.add_record(place, number)
                after[number] = place
            held[header.claim, header.came].add(number)
        self._update_places(before, after)
        self._db.execute("DELETE FROM rot WHERE number IN (SELECT value FROM carray(?))", (apsw.carray(asked),))
        for (claim, came), some in held.items():
            self._hold(array("q", sorted(some)), claim, came)

    def _update_places(self, before: Mapping[int, Place], after: Mapping[int, Place]) -> None:
        """Store the changed locations of blocks, and add the blocks that were not stored before to the totals."""
        self._db.executemany(
            "UPDATE blocks SET segment = ?, offset = ?, length = ? WHERE number = ?",
            [
                (place.segment, place.offset, place.length, number)
                for number, place in after.items()
                if place != before[number]
            ],
        )
        came = array("q", [number for number, place in after.items() if place.segment and not before[number].segment])
        self._totals.blocks += len(came)
        self._totals.size_bytes += sum(after[number].length for number in came)
        self._tally_owners(came, 1)
        self._candidates.add_covering(came)

    def hold(self, blocks: Sequence[BlockId], claim: bytes, came: int) -> None:
        """Protect uploaded blocks temporarily from garbage collection, until their signed claim (pin) arrives.

        `came` is the Unix time at which the protection starts. Blocks that the claim already covers are skipped.
        """
        self._hold(array("q", self.numbers(blocks).values()), claim, came)

    def _hold(self, numbers: array[int], claim: bytes, came: int) -> None:
        if numbers:
            self._db.execute(_PUT_PENDING, (apsw.carray(numbers), claim, came))
            self._candidates.add_covering(self.keep(numbers))

    def bin(self, blocks: Sequence[BlockId], since: int) -> None:
        """Move stored blocks to the bin as of the Unix time `since`, unless they are already there."""
        numbers = array("q", self._ids.find(blocks).values())
        if numbers:
            for (length,) in self._db.execute(_PUT_BINNED, (apsw.carray(numbers), since)):
                self._totals.binned += 1
                self._totals.binned_size_bytes += length
            self._candidates.affected(numbers)

    def redate_bin(self, after: float, since: int) -> None:
        """Replace each date of removal in the bin that is later than `after` by `since`. Both are Unix times."""
        self._db.execute("UPDATE bin SET since = ? WHERE since > ?", (since, after))

    def keep(self, numbers: array[int]) -> array[int]:
        """Take blocks out of the bin because they were just claimed or uploaded again; return those that were in it.

        Blocks are given and returned as row numbers.
        """
        if numbers:
            self._db.execute(_NO_ORPHANS, (apsw.carray(numbers), _ORPHAN_CLAIM))
        return self._unbin(numbers)

    def _unbin(self, numbers: array[int]) -> array[int]:
        rows: list[tuple[int, int]] = []
        if numbers and (rows := list(self._db.execute(_BINNED, (apsw.carray(numbers),)))):
            self._totals.binned -= len(rows)
            self._totals.binned_size_bytes -= sum(length for _, length in rows)
        binned = array("q", [number for number, _ in rows])
        self._delete("bin", binned)
        return binned

    def _delete(self, table: str, numbers: array[int]) -> None:
        if numbers:
            sql = f"DELETE FROM {table} WHERE number IN (SELECT value FROM {_ASKED})"
            self._db.execute(sql, (apsw.carray(numbers),))

    def discard(self, blocks: Sequence[BlockId]) -> None:
        """Delete blocks from the index, including any record that they are damaged or temporarily protected."""
        numbers = array("q", self._ids.find(blocks).values())
        self._mark_absent(numbers)
        self._delete("rot", numbers)
        self._delete("pending", numbers)
        self._prune(numbers)

    def abandon(self, claims: Sequence[ClaimId], blocks: Iterable[BlockId]) -> dict[BlockId, int]:
        """End the temporary protection of the blocks of cancelled uploads, which are identified by their claim ids.

        Returns the stored blocks that nothing else has ever protected, with their sizes in bytes. A repeated call
        returns them again, until they are claimed or discarded.
        """
        numbers = array("q", self._ids.find(blocks).values())
        if not numbers:
            return {}
        self._db.execute(_ABANDON, (apsw.carray(numbers), apsw.carray(tuple(claims))))
        self.uncovered(numbers)
        rows = self._db.execute(_ORPHANED, (apsw.carray(numbers), _ORPHAN_CLAIM))
        return {BlockId(block): length for block, length in rows}

    def superseded(self, first: int, limit: int) -> list[tuple[int, bytes]]:
        """Find blocks whose temporary protection from their upload is obsolete, since a signed claim now pins them.

        Returns up to `limit` pairs of a block's row number, from `first` on, and the claim id under which it was
        uploaded. No transaction is needed.
        """
        return list(self._db.execute(_SUPERSEDED, (first, NO_CLAIM, limit)))

    def end_pending(self, rows: Sequence[tuple[int, bytes]]) -> None:
        """End the temporary protection from garbage collection that blocks got when they were uploaded.

        Each pair is a block's row number, and the claim id under which the block was uploaded.
        """
        self._db.executemany("DELETE FROM pending WHERE number = ? AND claim = ?", rows)
        self.uncovered(array("q", sorted({number for number, _ in rows})))

    def expire(self, numbers: array[int], now: int) -> None:
        """Take blocks out of the bin, and drop the temporary protection from their upload if it has run out.

        `numbers` are the blocks' row numbers, and `now` is a Unix time.
        """
        self._unbin(numbers)
        self._db.executemany(
            f"DELETE FROM pending WHERE number = ? AND came + {PENDING_SECONDS} <= ?", [(n, now) for n in numbers]
        )
        self.uncovered(numbers)

    def mark_damaged(self, numbers: array[int]) -> None:
        """Mark blocks as damaged until they are put again.

        A block that is not stored is only marked if it is claimed.
        """
        gone = self._mark_absent(numbers)
        self._db.executemany("INSERT OR IGNORE INTO rot VALUES (?)", [(number,) for number in gone])
        if len(gone) < len(numbers):
            self._db.execute(_MARK_MISSING_AS_DAMAGED, (apsw.carray(numbers),))

    def give_up(self, numbers: array[int], owner: OwnerId, claims: Sequence[ClaimId]) -> None:
        """Mark blocks, given by row number, as not stored here, because their owner keeps them only elsewhere.

        A block stays if anything but the owner's given claims (pins) protects it.
        """
        if numbers:
            rows = self._db.execute(_CLAIMED_ONLY_BY, (apsw.carray(numbers), owner, apsw.carray(tuple(claims))))
            given_up = array("q", [number for (number,) in rows])
            self._mark_absent(given_up)
            self._delete("rot", given_up)

    def mark_damaged_at(self, block: BlockId, place: Place) -> None:
        """Mark a block as damaged whose bytes at `place` are wrong, unless the index points to another copy."""
        number = self.numbers([block])[block]
        here = self._db.execute(_HERE, (apsw.carray(array("q", [number])),)).fetchone()
        if here is None or Place(*here[1:]) == place:
            self._mark_absent(array("q", [number]))
            self._db.execute("INSERT OR IGNORE INTO rot VALUES (?)", (number,))

    def move(self, moves: Sequence[tuple[BlockId, Place, Place]]) -> None:
        """Apply (block, old location, new location) moves, skipping blocks that are no longer at the old location."""
        numbers = self._ids.find([block for block, _, _ in moves])
        if not numbers:
            return
        rows = self._db.execute(_HERE, (apsw.carray(array("q", numbers.values())),))
        places = {number: Place(*place) for number, *place in rows}
        for block, old, new in moves:
            number = numbers.get(block)
            if number is not None and places.get(number) == old:
                self._db.execute(
                    "UPDATE blocks SET segment = ?, offset = ? WHERE number = ?", (new.segment, new.offset, number)
                )
                places[number] = new
                self._totals.remove_record(old)
                self._totals.add_record(new, number)

    def uncovered(self, numbers: array[int]) -> None:
        """Make sure that garbage collection examines blocks that have just lost a claim (pin) or temporary protection.

        `numbers` are their row numbers. A stored block to which nothing refers any more gets a temporary protection (a
        row in `pending`) that has already expired.
        """
        if numbers:
            self._db.execute(_ORPHANS, (apsw.carray(numbers), _ORPHAN_CLAIM))
            self._candidates.add_covering(numbers)
            self._prune(numbers)

    def _prune(self, numbers: array[int]) -> None:
        """Drop the rows of blocks that are not here and to which nothing refers."""
        if numbers and (idle := dict(self._db.execute(_IDLE, (apsw.carray(numbers),)))):
            self._delete("blocks", array("q", sorted(idle.values())))
            self._ids.remove(idle)

    def _mark_absent(self, numbers: array[int]) -> array[int]:
        """Mark blocks as no longer stored, update the totals, and return the row numbers of those that were stored."""
        if not numbers:
            return numbers
        gone = array("q")
        for number, segment, offset, length in self._db.execute(_HERE, (apsw.carray(numbers),)):
            gone.append(number)
            self._totals.blocks -= 1
            self._totals.size_bytes -= length
            self._totals.remove_record(Place(segment, offset, length))
        self._unbin(gone)
        self._tally_owners(gone, -1)
        self._candidates.affected(gone)
        if gone:
            self._db.execute(_MARK_ABSENT, (apsw.carray(gone),))
        return gone

    def _tally_owners(self, numbers: array[int], sign: int) -> None:
        if numbers:
            for owner, blocks, size in self._db.execute(_TOTALS_BY_OWNER, (apsw.carray(numbers),)):
                change = self._totals.owner(owner)
                change.blocks += sign * blocks
                change.size += sign * size
