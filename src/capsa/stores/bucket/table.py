"""The object table: a local SQLite cache of the name and the summary of each object in the bucket.

With it, only the payloads of blocks cost a request. It can be rebuilt from the bucket. All calls are synchronous and
thread-safe.
"""

from __future__ import annotations

from collections.abc import Container, Iterable, Mapping, Sequence, Set
from dataclasses import dataclass, field
from functools import lru_cache
from threading import Lock
from typing import Any, Final

import apsw

from capsa.core.bucket.objects import ObjectName, Record, parse_name
from capsa.core.ids import BlockId
from capsa.core.store.segments import RecordHeader, RecordKind
from capsa.errors import HomeError
from capsa.stores.bucket.base import FOLDER, ObjectInfo
from capsa.stores.disk import Disk
from capsa.stores.recovery.startup import closed_error
from capsa.stores.tables.queries import Place

TABLE_NAME: Final = f"{FOLDER}/objects.db"
_VERSION: Final = 1
_SCHEMA: Final = """
CREATE TABLE objects (number INTEGER PRIMARY KEY, name TEXT NOT NULL UNIQUE, stamp TEXT NOT NULL, secret BLOB NOT NULL);
-- A position is the object's number times 2^32, plus the record's offset.
CREATE TABLE records (position INTEGER PRIMARY KEY, kind INTEGER NOT NULL, length INTEGER NOT NULL, id BLOB NOT NULL,
    claim BLOB NOT NULL, came INTEGER NOT NULL, payload BLOB NOT NULL);
CREATE TABLE facts (name TEXT PRIMARY KEY, value BLOB NOT NULL);
"""
_SPAN: Final = 2**32
_PARTIAL: Final = "partial object "
"""The prefix of the entries in the `facts` table that mark objects in which a read error has hidden records."""


@dataclass(frozen=True, slots=True)
class StoredObject:
    """An object in the bucket, as the local object table records it."""

    number: int
    """The segment number by which the local block index refers to this bucket object.

    It may be higher than the number in the object's name, because two writers may have used the same number.
    """
    name: ObjectName
    stamp: str
    """The object's size and ETag when it was last written or checked; empty if unknown."""
    secret: bytes = field(repr=False)
    """The key that authenticates the record headers in this object's segment file, as the block index stores it."""

    def place(self, record: Record) -> Place:
        return Place(self.number, record.start, record.header.length)

    def is_unchanged(self, info: ObjectInfo | None) -> bool:
        """Whether the object exists, and the bucket reports the recorded size and ETag for it."""
        return info is not None and (info.stamp == self.stamp if self.stamp else info.size == self.name.size)


class ObjectTable:
    """The local database of a bucket's objects and their records. Raises `capsa.stores.tables.schema.ERRORS`."""

    def __init__(self) -> None:
        self._connection: apsw.Connection | None = None
        self._lock = Lock()
        self._parse_name = lru_cache(maxsize=64)(parse_name)

    def open(self, disk: Disk) -> None:
        """Open or create the database. Raises `HomeError` if a newer capsa has written it."""
        self._connection = db = disk.database(TABLE_NAME, durable=True)
        version = db.pragma("user_version")
        if version > _VERSION:
            raise HomeError("This store was written by a newer capsa.", "Update capsa on this computer.")
        if not version:
            with db:
                db.execute(_SCHEMA)
                db.pragma("user_version", _VERSION)

    def close(self) -> None:
        with self._lock:
            if self._connection is not None:
                self._connection.close()
                self._connection = None

    def facts(self) -> dict[str, bytes]:
        return dict(self._rows("SELECT name, value FROM facts"))

    def note(self, facts: Mapping[str, bytes]) -> None:
        with self._lock, self._db as db:
            db.executemany("REPLACE INTO facts VALUES (?, ?)", facts.items())

    def add(
        self, objects: Iterable[tuple[StoredObject, Sequence[Record]]], partial: Container[ObjectName] = ()
    ) -> None:
        """Durably add bucket objects to the local cache, each with the list of its records (such as blocks).

        `partial` names the objects whose lists are incomplete because of read errors.
        """
        with self._lock, self._db as db:
            for one, records in objects:
                db.execute(
                    "INSERT INTO objects VALUES (?, ?, ?, ?)", (one.number, str(one.name), one.stamp, one.secret)
                )
                rows = (_row(one.number, record) for record in records)
                db.executemany("INSERT INTO records VALUES (?, ?, ?, ?, ?, ?, ?)", rows)
                if one.name in partial:
                    db.execute("REPLACE INTO facts VALUES (?, x'')", (f"{_PARTIAL}{one.number}",))

    def extend(self, number: int, records: Iterable[Record]) -> None:
        """Add newly found records (such as blocks) to the cached table of contents of the bucket object `number`.

        The object is marked as incompletely read. Call `mark_complete` once the block index has the records.
        """
        with self._lock, self._db as db:
            db.executemany("INSERT INTO records VALUES (?, ?, ?, ?, ?, ?, ?)", (_row(number, one) for one in records))
            db.execute("REPLACE INTO facts VALUES (?, x'')", (f"{_PARTIAL}{number}",))

    def mark_complete(self, number: int) -> None:
        self._rows("DELETE FROM facts WHERE name = ?", f"{_PARTIAL}{number}")

    def partial_objects(self) -> set[int]:
        """Return the numbers of the bucket objects whose contents are only partly known, because of read errors.

        The rest may be readable later.
        """
        return {int(name.removeprefix(_PARTIAL)) for name in self.facts() if name.startswith(_PARTIAL)}

    def is_partial(self, number: int) -> bool:
        return bool(self._rows("SELECT 1 FROM facts WHERE name = ?", f"{_PARTIAL}{number}"))

    def remove(self, number: int) -> None:
        with self._lock, self._db as db:
            db.execute("DELETE FROM objects WHERE number = ?", (number,))
            db.execute("DELETE FROM facts WHERE name = ?", (f"{_PARTIAL}{number}",))
            db.execute("DELETE FROM records WHERE position >= ?1 AND position < ?1 + ?2", (number * _SPAN, _SPAN))

    def set_stamps(self, stamps: Mapping[int, str]) -> None:
        with self._lock, self._db as db:
            db.executemany("UPDATE objects SET stamp = ?2 WHERE number = ?1", stamps.items())

    def forget_stamps(self) -> None:
        self._rows("UPDATE objects SET stamp = ''")

    def numbers(self) -> list[int]:
        return [number for (number,) in self._rows("SELECT number FROM objects")]

    def highest(self) -> int:
        """Return the highest sequence number of the known bucket objects; 0 if the table is empty or not open yet."""
        return int(self._rows("SELECT max(number) FROM objects")[0][0] or 0) if self._connection is not None else 0

    def find(self, number: int) -> StoredObject | None:
        return next(iter(self._objects("number = ?", number)), None)

    def first_from(self, number: int) -> StoredObject | None:
        return next(iter(self.starting_at(number, 1)), None)

    def starting_at(self, number: int, count: int) -> list[StoredObject]:
        return self._objects("number >= ? ORDER BY number LIMIT ?", number, count)

    def between(self, after: str, last: str) -> list[StoredObject]:
        """Return the objects with `after < name <= last`."""
        return self._objects("name > ? AND name <= ?", after, last)

    def records(self, number: int, start: int = 0, stop: int = _SPAN) -> list[Record]:
        """List the records (such as blocks) that begin in a byte range of a bucket object, from the local cache."""
        sql, base = "SELECT * FROM records WHERE position >= ? AND position < ?", number * _SPAN
        return [
            Record(position - base, RecordHeader(RecordKind(kind), *fields), payload)
            for position, kind, *fields, payload in self._rows(sql, base + start, base + stop)
        ]

    def records_of(self, blocks: Set[BlockId]) -> dict[BlockId, list[tuple[int, Record]]]:
        """Return the records of each of some blocks, with the numbers of their objects. This reads the whole table."""
        found: dict[BlockId, list[tuple[int, Record]]] = {block: [] for block in blocks}
        sql = "SELECT * FROM records WHERE kind = ? AND id IN (SELECT value FROM carray(?))"
        for position, kind, *fields, payload in self._rows(sql, int(RecordKind.BLOCK), apsw.carray(tuple(blocks))):
            record = Record(position % _SPAN, RecordHeader(RecordKind(kind), *fields), payload)
            found[BlockId(record.header.id)].append((position // _SPAN, record))
        return found

    def _objects(self, condition: str, *values: apsw.SQLiteValue) -> list[StoredObject]:
        found = []
        for number, text, stamp, secret in self._rows(f"SELECT * FROM objects WHERE {condition}", *values):
            if (name := self._parse_name(text)) is None:
                raise apsw.CorruptError("the name of an object is damaged")
            found.append(StoredObject(number, name, stamp, secret))
        return found

    def _rows(self, sql: str, *values: apsw.Binding) -> list[Any]:
        with self._lock:
            return self._db.execute(sql, values).fetchall()

    @property
    def is_open(self) -> bool:
        return self._connection is not None

    @property
    def _db(self) -> apsw.Connection:
        if self._connection is None:
            raise closed_error()
        return self._connection


def _row(number: int, record: Record) -> tuple[apsw.SQLiteValue, ...]:
    header, position = record.header, number * _SPAN + record.offset
    return position, int(header.kind), header.length, header.id, header.claim, header.came, record.payload
