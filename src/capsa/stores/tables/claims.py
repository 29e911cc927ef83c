"""The index tables of claim parts and releases: their owners, the blocks they cover, and their places.

Everything happens within a transaction of `capsa.stores.index`. One claim may come in many parts, each with an item
for it; an item is released when any release here names its claim, whichever came first.

When the record of a part or a release is lost or damaged, only its place is forgotten. A lost part still covers its
blocks, since their owner wants them; a lost release still ends its claims, since their blocks may be gone.
"""

from __future__ import annotations

from array import array
from collections.abc import Collection, Sequence
from itertools import groupby
from operator import attrgetter
from typing import Final

import apsw

from capsa.core.claims import PART_ITEMS_MAX, ClaimPart, ReleaseNote
from capsa.core.ids import ClaimId, OwnerId
from capsa.core.store.segments import RecordKind
from capsa.stores.tables.blocks import BlockRows
from capsa.stores.tables.candidates import Candidates
from capsa.stores.tables.networks import RecordNetworks, is_foreign
from capsa.stores.tables.queries import Place
from capsa.stores.tables.totals import RunningTotals

_TABLE_OF_KIND: Final = {RecordKind.CLAIM: "parts", RecordKind.RELEASE: "notes"}
_UNCOUNTED: Final = """
SELECT count(*) FROM carray(?1) AS asked
    WHERE NOT EXISTS (SELECT 1 FROM items WHERE owner = ?2 AND claim = asked.value AND released = 0)
    AND NOT EXISTS (SELECT 1 FROM releases WHERE owner = ?2 AND claim = asked.value)
"""
_PUT_ITEMS: Final = """
INSERT INTO items SELECT NULL, ?2, value, ?3, EXISTS (SELECT 1 FROM releases WHERE owner = ?2 AND claim = asked.value)
    FROM carray(?1) AS asked
"""
# Each value encodes two numbers: a block's row number, and the position of its claim item within the claim part.
_PUT_COVER: Final = f"""
INSERT OR IGNORE INTO cover SELECT value / {PART_ITEMS_MAX}, ?2 + value % {PART_ITEMS_MAX} FROM carray(?1)
"""
_END_PENDING: Final = """
DELETE FROM pending WHERE number IN (SELECT value FROM carray(?1)) AND EXISTS (
    SELECT 1 FROM items CROSS JOIN cover USING (item)
    WHERE owner = ?2 AND items.claim = pending.claim AND items.item >= ?3 AND cover.number = pending.number)
"""
_UNCOVERED_TOTALS: Final = """
SELECT count(*), coalesce(sum(length), 0) FROM carray(?1) AS asked CROSS JOIN blocks ON number = asked.value
    WHERE segment <> 0 AND NOT EXISTS (SELECT 1 FROM cover CROSS JOIN items USING (item)
                                       WHERE cover.number = blocks.number AND items.owner = ?2)
"""
_RELEASE: Final = """
UPDATE items SET released = 1 WHERE owner = ?2 AND released = 0 AND claim IN (SELECT value FROM carray(?1))
    RETURNING item, claim
"""
_REVIVE: Final = """
UPDATE items SET released = 0 WHERE owner = ?2 AND released = 1 AND claim IN (SELECT value FROM carray(?1))
    AND NOT EXISTS (SELECT 1 FROM releases WHERE releases.owner = ?2 AND releases.claim = items.claim)
    RETURNING item, claim
"""
_END_FOREIGN: Final = f"""
UPDATE items SET released = 1 WHERE released = 0 AND item IN (
    SELECT items.item FROM parts CROSS JOIN items ON items.item >= parts.item AND items.item < parts.item + parts.items
    WHERE parts.owner = ?1 AND {is_foreign("parts")})
    RETURNING item, claim
"""
_FORGET_NETWORK: Final = "DELETE FROM foreign_records WHERE digest = (SELECT digest FROM parts WHERE part = ?)"
_UNRELEASED_AMONG: Final = "SELECT claim FROM items WHERE item >= ? AND item < ? AND released = 0"
_COVERED: Final = "SELECT DISTINCT number FROM carray(?) AS asked CROSS JOIN cover ON cover.item = asked.value"
_LOST_AND_SPENT: Final = """
    segment = 0 AND NOT EXISTS (
        SELECT 1 FROM items WHERE items.item >= parts.item AND items.item < parts.item + parts.items
        AND (released = 0 OR retain_until > 0))
    AND NOT EXISTS (
        SELECT 1 FROM cover CROSS JOIN blocks USING (number) WHERE cover.item >= parts.item
        AND cover.item < parts.item + parts.items AND blocks.segment <> 0)
"""


class ClaimRows:
    """Updates the index rows of claim parts and releases, within the transactions of `Index`."""

    def __init__(
        self, connection: apsw.Connection, blocks: BlockRows, totals: RunningTotals, candidates: Candidates
    ) -> None:
        self._db = connection
        self._blocks = blocks
        self._totals = totals
        self._candidates = candidates
        self._owners: dict[OwnerId, int] = {}
        self.networks = RecordNetworks(connection)

    def forget(self) -> None:
        """Discard the cached state after a transaction was rolled back."""
        self._owners.clear()

    def put(self, part: ClaimPart, place: Place) -> None:
        """Index a claim part that was durably written to the log at `place`."""
        known = list(self._db.execute("SELECT part, owner, segment FROM parts WHERE digest = ?", (part.digest,)))
        if not known:
            self._put_new(part, place)
        for number, owner, segment in known:
            if not segment:
                self._restore_place("parts", "part", number, place)
                self._totals.owner(owner).parts_size += place.length
                blocks = self._blocks.numbers(part.ids)
                self._candidates.add_covering(self._blocks.keep(array("q", blocks.values())))

    def _put_new(self, part: ClaimPart, place: Place) -> None:
        owner = self._owner(part.owner)
        numbers = self._blocks.numbers(part.ids)
        distinct = array("q", numbers.values())
        new_blocks, new_size = self._uncovered_totals(distinct, owner)
        new_claims = self._count_uncounted([item.claim for item in part.items], owner)
        first = self._next("item", "items")
        self._db.execute(
            "INSERT INTO parts VALUES (?, ?, ?, ?, ?, ?, ?, ?)",
            (
                self._next("part", "parts"),
                part.digest,
                owner,
                place.segment,
                place.offset,
                place.length,
                first,
                len(part.items),
            ),
        )
        self.networks.add(part.digest, part.signed)
        for retain_until, some in groupby(part.items, attrgetter("retain_until")):
            self._db.execute(_PUT_ITEMS, (apsw.carray(tuple([item.claim for item in some])), owner, retain_until))
        cover = [numbers[block] * PART_ITEMS_MAX + at for at, item in enumerate(part.items) for block in item.ids]
        self._db.execute(_PUT_COVER, (apsw.carray(array("q", cover)), first))
        self._db.execute(_END_PENDING, (apsw.carray(distinct), owner, first))
        self._blocks.keep(distinct)
        released = self._db.execute("SELECT item FROM items WHERE item >= ? AND released = 1", (first,))
        self._candidates.add(item for (item,) in released)
        change = self._totals.owner(owner)
        change.blocks += new_blocks
        change.size += new_size
        change.claims += new_claims
        change.parts_size += place.length
        self._totals.add_record(place)

    def release(self, note: ReleaseNote, place: Place) -> None:
        """Index a release that was durably written to the log at `place`, and mark its claims as released."""
        if known := list(self._db.execute("SELECT note, segment FROM notes WHERE digest = ?", (note.digest,))):
            for lost in (number for number, segment in known if not segment):
                self._restore_place("notes", "note", lost, place)
            return
        owner = self._owner(note.owner)
        number = self._next("note", "notes")
        self._db.execute(
            "INSERT INTO notes VALUES (?, ?, ?, ?, ?, ?)",
            (number, note.digest, owner, place.segment, place.offset, place.length),
        )
        self.networks.add(note.digest, note.signed)
        self._db.executemany(
            "INSERT OR IGNORE INTO releases VALUES (?, ?, ?)", [(owner, claim, number) for claim in note.claims]
        )
        self._end(owner, note.claims)
        self._totals.add_record(place)

    def end(self, owner: OwnerId, claims: Sequence[ClaimId]) -> None:
        """Mark an owner's claims as released, although no signed release is stored."""
        self._end(self._owner(owner), claims)

    def _end(self, owner: int, claims: Sequence[ClaimId]) -> None:
        released = list(self._db.execute(_RELEASE, (apsw.carray(tuple(claims)), owner)))
        self._candidates.add(item for item, _ in released)
        self._totals.owner(owner).claims -= len({claim for _, claim in released})

    def end_foreign(self, keeper: OwnerId) -> None:
        """Mark the claims in other networks' claim parts as released, except those of the owner `keeper`."""
        for (owner,) in list(self._db.execute("SELECT owner FROM owners WHERE id <> ?", (keeper,))):
            ended = list(self._db.execute(_END_FOREIGN, (owner,)))
            self._candidates.add(item for item, _ in ended)
            self._totals.owner(owner).claims -= self._count_uncounted({claim for _, claim in ended}, owner)

    def revive(self, owner: OwnerId, claims: Sequence[ClaimId]) -> None:
        """Reactivate the given claims that have no signed release, and take their blocks out of the bin."""
        number = self._owner(owner)
        revived = list(self._db.execute(_REVIVE, (apsw.carray(tuple(claims)), number)))
        self._candidates.remove(item for item, _ in revived)
        self._totals.owner(number).claims += len({claim for _, claim in revived})
        covered = (
            self._db.execute(_COVERED, (apsw.carray(array("q", [item for item, _ in revived])),)) if revived else ()
        )
        self._candidates.add_covering(self._blocks.keep(array("q", [row[0] for row in covered])))

    def move(self, kind: RecordKind, digest: bytes, old: Place, new: Place) -> None:
        """Update the location of a claim part or a release, if it is still at the old location."""
        self._db.execute(
            f"""UPDATE {_TABLE_OF_KIND[kind]} SET segment = ?, offset = ?
                WHERE digest = ? AND segment = ? AND offset = ?""",
            (new.segment, new.offset, digest, old.segment, old.offset),
        )
        if self._db.changes():
            self._totals.remove_record(old)
            self._totals.add_record(new)

    def drop(self, condition: str, values: tuple[apsw.SQLiteValue, ...]) -> None:
        """Delete the claim parts that match an SQL condition, together with their references to blocks."""
        parts = list(
            self._db.execute(
                f"SELECT part, owner, segment, offset, length, item, items FROM parts WHERE {condition}", values
            )
        )
        for part, owner, segment, offset, length, first, items in parts:
            among = (first, first + items)
            covered = list(self._db.execute("SELECT DISTINCT number FROM cover WHERE item >= ? AND item < ?", among))
            numbers = array("q", [row[0] for row in covered])
            claims = list(self._db.execute(_UNRELEASED_AMONG, among))
            for table in ("cover", "items", "candidates"):
                self._db.execute(f"DELETE FROM {table} WHERE item >= ? AND item < ?", among)
            self._db.execute(_FORGET_NETWORK, (part,))
            self._db.execute("DELETE FROM parts WHERE part = ?", (part,))
            blocks, size = self._uncovered_totals(numbers, owner)
            change = self._totals.owner(owner)
            change.blocks -= blocks
            change.size -= size
            change.claims -= self._count_uncounted([row[0] for row in claims], owner)
            if segment:
                change.parts_size -= length
                self._totals.remove_record(Place(segment, offset, length))
            self._blocks.uncovered(numbers)

    def lose(self, condition: str, values: tuple[apsw.SQLiteValue, ...]) -> None:
        """Mark the records of the claim parts and releases that match an SQL condition as lost.

        Lost parts that protect nothing are deleted at once, because they need not be fetched again.
        """
        rows = self._db.execute(f"SELECT part, owner, segment, offset, length FROM parts WHERE {condition}", values)
        for part, owner, *place in [row for row in rows if row[2]]:
            self._totals.remove_record(Place(*place))
            self._totals.owner(owner).parts_size -= place[-1]
            self._db.execute("UPDATE parts SET segment = 0, offset = 0, length = 0 WHERE part = ?", (part,))
        rows = self._db.execute(f"SELECT note, segment, offset, length FROM notes WHERE {condition}", values)
        for note, *place in [row for row in rows if row[1]]:
            self._totals.remove_record(Place(*place))
            self._db.execute("UPDATE notes SET segment = 0, offset = 0, length = 0 WHERE note = ?", (note,))
        self.drop_spent()

    def drop_spent(self) -> None:
        """Delete the index rows of lost claim parts (lists of pinned blocks) that no longer protect anything.

        Such a claim part is fully released, never had a retention lock, and has no stored block.
        """
        self.drop(_LOST_AND_SPENT, ())

    def _restore_place(self, table: str, column: str, number: int, place: Place) -> None:
        """Point the index row of a lost pin or unpin record to its rewritten copy in the log."""
        self._db.execute(
            f"UPDATE {table} SET segment = ?, offset = ?, length = ? WHERE {column} = ?",
            (place.segment, place.offset, place.length, number),
        )
        self._totals.add_record(place)

    def _uncovered_totals(self, numbers: array[int], owner: int) -> tuple[int, int]:
        """Return the number and total bytes of the given stored blocks that no claim part of the owner covers."""
        ((blocks, size),) = list(self._db.execute(_UNCOVERED_TOTALS, (apsw.carray(numbers), owner)))
        return blocks, size

    def _count_uncounted(self, claims: Collection[bytes], owner: int) -> int:
        """Count the given claims of an owner for which the index has neither an unreleased item nor a release."""
        if not claims:
            return 0
        ((count,),) = list(self._db.execute(_UNCOUNTED, (apsw.carray(tuple(claims)), owner)))
        return int(count)

    def _owner(self, owner: OwnerId) -> int:
        if owner not in self._owners:
            self._db.execute("INSERT OR IGNORE INTO owners VALUES (NULL, ?, 0, 0, 0, 0)", (owner,))
            ((self._owners[owner],),) = list(self._db.execute("SELECT owner FROM owners WHERE id = ?", (owner,)))
        return self._owners[owner]

    def _next(self, column: str, table: str) -> int:
        ((last,),) = list(self._db.execute(f"SELECT coalesce(max({column}), 0) FROM {table}"))
        return int(last) + 1
