"""Map block ids to the index's running numbers, in four tables of growing size (a log-structured merge tree).

Ids are hashes, so each new row of a large table falls on another page, which is read, journaled and written back for
some twenty bytes. Therefore new rows go to the smallest tier, each tier is about ten times the size of the one before
(O'Neil et al., 1996), and commits move a small range of each tier to the next in one sorted run. The range is as
wide as the number of new rows asks for, so that each tier keeps its size. With ten million blocks, adding one costs
19 µs of CPU time and 0.7 KB of writes; with a single table it would be 73 µs and 18 KB.

Rows move within transactions, so a reader with a transaction of its own meets each row exactly once.

A row is one integer, the key of its table: the first 30 bits of an id, then its number in 33. Several ids may share
those bits; the id in the row of the number decides.
"""

from __future__ import annotations

from array import array
from collections.abc import Iterable, Sequence
from mmap import ACCESS_COPY, mmap
from typing import Final

import apsw

from capsa.stores.tables.schema import ID_TIERS, NUMBER_BITS

TIERS: Final = (12 * 1024, 128 * 1024, 1536 * 1024)
"""The approximate rows in each tier, except the largest, of the LSM tree that maps block ids to row numbers."""

NUMBER_MAX: Final = (1 << NUMBER_BITS) - 1
"""The highest row number that a block can have in the index."""

_STEPS_PER_ROUND: Final = 192
"""The most steps of one sweep through the smallest tier. A step costs a dozen statements, however few rows move."""
_KEYS: Final = 1 << 63
_REMEMBERED_MAX: Final = 8192
_FIND: Final = [
    f"""SELECT id, number FROM carray(?) AS asked
        CROSS JOIN {name} ON key BETWEEN asked.value AND asked.value + {NUMBER_MAX}
        CROSS JOIN blocks ON number = key & {NUMBER_MAX}"""
    for name in ID_TIERS
]
_BITS: Final = 27
_ROW_SIZE: Final = 1024
_ROWS: Final = (1 << _BITS) // (8 * _ROW_SIZE)
_ROW_SHIFT: Final = 63 - _BITS + 13
"""The right shift that turns a block's integer index key into the number of its row in the stored presence bitmap."""


def range_of(identifier: bytes) -> int:
    """Return the start of the range of database keys in which to look for a block id.

    A key consists of the id's first 30 bits, followed by the block's row number.
    """
    return int.from_bytes(identifier[:4]) >> 2 << NUMBER_BITS


class IdMap:
    """A read-only map from block ids to row numbers. Use it within a transaction, since it reads several tables."""

    def __init__(self, connection: apsw.Connection) -> None:
        self._db = connection

    def find(self, ids: Iterable[bytes]) -> dict[bytes, int]:
        """Return the row number of each given block id that the index knows."""
        return self._look_up(asked) if (asked := set(ids)) else {}

    def _look_up(self, asked: set[bytes]) -> dict[bytes, int]:
        found: dict[bytes, int] = {}
        # Sorted keys are looked up faster, because neighbouring rows share database pages.
        ranges = apsw.carray(array("q", sorted(set(map(range_of, asked)))))
        for sql in _FIND:
            if len(found) == len(asked):
                break
            found |= {row[0]: row[1] for row in self._db.execute(sql, (ranges,)) if row[0] in asked}
        return found


class IdFilter:
    """A bitmap that rules out most unknown block ids without a lookup. It has one bit for each of 2^27 id ranges.

    Its sixteen megabytes are read on first use. They are mapped, so that pages on which no bit is set take no memory.

    Nearly every block that is put is new, and would be looked for in every tier in vain. With ten million blocks the
    bitmap answers for thirteen of fourteen, which saves 8 µs of CPU time and 1 KB of reads a block.

    The one writer keeps the bits in memory. Those of the largest tier are also stored, in rows of 1,024 bytes, by the
    transaction that moves rows into that tier; the others are made from the rows of the smaller tiers. Bits are never
    cleared, so the bitmap may report an id that is not there, and never misses one that is.
    """

    def __init__(self, connection: apsw.Connection) -> None:
        self._db = connection
        self._bits: mmap | None = None

    def possible(self, ids: Iterable[bytes]) -> set[bytes]:
        """Return the given ids that may be in the id map. All others are certainly not in it."""
        bits = self._bits or self._load()
        return {one for one in ids if bits[(first := int.from_bytes(one[:4])) >> 8] >> (first >> 5 & 7) & 1}

    def add(self, ids: Iterable[bytes]) -> None:
        """Add new block ids to the in-memory bitmap that rules out unknown ids without a database lookup."""
        bits = self._bits or self._load()
        for identifier in ids:
            first = int.from_bytes(identifier[:4])
            bits[first >> 8] |= 1 << (first >> 5 & 7)

    def write(self, source: str, among: tuple[int, int]) -> None:
        """Persist the presence bitmap's rows for the block ids that are about to move into the LSM tree's largest tier.

        `source` is the SQL table and condition that select the keys, and `among` has the condition's parameters.
        """
        bits = self._bits or self._load()
        rows = [row for (row,) in self._db.execute(f"SELECT DISTINCT key >> {_ROW_SHIFT} FROM {source}", among)]
        self._db.executemany(
            "INSERT OR REPLACE INTO presence VALUES (?, ?)",
            [(row, bits[row * _ROW_SIZE : (row + 1) * _ROW_SIZE]) for row in rows],
        )

    def _load(self) -> mmap:
        # An anonymous mapping reads as zeros, and takes no memory until a page is written.
        bits = mmap(-1, _ROWS * _ROW_SIZE, access=ACCESS_COPY)
        for row, some in self._db.execute("SELECT number, bits FROM presence"):
            if not 0 <= row < _ROWS or len(some) != _ROW_SIZE:
                raise apsw.CorruptError("a row of bits is not one")
            bits[row * _ROW_SIZE : (row + 1) * _ROW_SIZE] = some
        for name in ID_TIERS[:-1]:
            for (key,) in self._db.execute(f"SELECT key FROM {name}"):
                bits[key >> (66 - _BITS)] |= 1 << (key >> (63 - _BITS) & 7)
        self._bits = bits
        return bits


class WritableIdMap(IdMap):
    """The writer's map from block ids to row numbers, with a cache of recent lookups. Use it within a transaction.

    Call `forget` after a transaction is rolled back.
    """

    def __init__(self, connection: apsw.Connection, tiers: Sequence[int]) -> None:
        super().__init__(connection)
        assert len(tiers) == len(ID_TIERS) - 1
        self._tiers = tiers
        self._step = max(1, tiers[0] // _STEPS_PER_ROUND)
        self._known: dict[bytes, int] = {}
        self._absent: set[bytes] = set()
        self._added = 0
        self._filter = IdFilter(connection)

    def find(self, ids: Iterable[bytes]) -> dict[bytes, int]:
        asked = set(ids)
        # A set difference would be slower here, because it iterates over the whole cache even for a few ids.
        if unsure := {one for one in asked if one not in self._known and one not in self._absent}:
            if len(self._known) + len(self._absent) > _REMEMBERED_MAX:
                self._known.clear()
                self._absent.clear()
                unsure = asked
            found = self._look_up(possible) if (possible := self._filter.possible(unsure)) else {}
            self._known |= found
            self._absent |= unsure - found.keys()
        return {one: self._known[one] for one in asked if one in self._known}

    def add(self, numbers: dict[bytes, int]) -> None:
        """Add new block ids with their row numbers."""
        self._filter.add(numbers)
        keys = array("q", sorted(range_of(identifier) | number for identifier, number in numbers.items()))
        self._db.execute(f"INSERT INTO {ID_TIERS[0]} SELECT value FROM carray(?)", (apsw.carray(keys),))
        self._known |= numbers
        self._absent.difference_update(numbers)
        # Rows are counted in whole steps, and by their numbers, so that no remainder is forgotten at a restart.
        self._added += self._step * sum(number % self._step == 0 for number in numbers.values())

    def remove(self, numbers: dict[bytes, int]) -> None:
        """Remove block ids, given with their row numbers, from all tiers of the map."""
        keys = array("q", sorted(range_of(identifier) | number for identifier, number in numbers.items()))
        for name in ID_TIERS:
            self._db.execute(f"DELETE FROM {name} WHERE key IN (SELECT value FROM carray(?))", (apsw.carray(keys),))
        for identifier in numbers:
            self._known.pop(identifier, None)

    def merge_tiers(self) -> None:
        """Compact the LSM tree of block ids by one step: move a key range of each tier into the next larger tier.

        The range's width is proportional to the number of rows that were added since the last call.
        """
        if not self._added:
            return
        for tier in reversed(range(len(self._tiers))):
            self._sweep(tier, _KEYS * self._added // self._tiers[tier] + 1)
        self._added = 0

    def _sweep(self, tier: int, width: int) -> None:
        row = self._db.execute("SELECT swept FROM folds WHERE tier = ?", (tier,)).fetchone()
        start = row[0] if row is not None and width < _KEYS else 0
        stop = min(start + width, _KEYS)
        among = (start, stop - 1)
        source = f"{ID_TIERS[tier]} WHERE key BETWEEN ? AND ?"
        if tier == len(self._tiers) - 1:
            self._filter.write(source, among)
        self._db.execute(f"INSERT INTO {ID_TIERS[tier + 1]} SELECT key FROM {source}", among)
        self._db.execute(f"DELETE FROM {source}", among)
        self._db.execute("INSERT OR REPLACE INTO folds VALUES (?, ?)", (tier, stop % _KEYS))

    def forget(self) -> None:
        """Discard the cached lookups after a transaction was rolled back."""
        self._known.clear()
        self._absent.clear()
        self._added = 0
