"""A table with random keys, which is written in large sorted runs.

Each row with a random key falls on another page of a large table. A batch of a thousand rows would rewrite a thousand
pages, so batches are first appended to a log in the same database, and many of them are merged together. A copy of the
log is kept in memory for lookups. Everything here is synchronous, and runs in the disk thread.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from functools import cached_property, partial
from itertools import groupby
from typing import Final, cast

from capsa.core.batches import batched
from capsa.node.state.database import Database

LOGGED_MAX: Final = 32_768
"""The number of buffered rows at which they are merged into the main table. They take about 7 MB of memory."""
_BATCH_MIN: Final = 64
"""The smallest batch of rows that starts a write log. Smaller batches go directly into the table."""
_MERGED_TOGETHER: Final = 2048
"""The number of buffered rows merged into the main table per transaction; small enough for a nearly full disk."""


class BufferedTable:
    """A key-value table in SQLite whose writes are buffered in a log. It raises the same errors as `Database`."""

    def __init__(self, database: Database, table: str) -> None:
        self._database = database
        self._table = table
        self._log = f"{table}_log"
        self._has_appended = False

    @cached_property
    def _logged(self) -> dict[bytes, bytes]:
        """Return the buffered rows that are not yet merged into the main table, initially those of a killed process."""
        if not self._database.rows("SELECT 1 FROM sqlite_schema WHERE name=?", self._log):
            return {}
        return _as_dict(self._database.rows(f"SELECT name, value FROM {self._log} ORDER BY rowid"))

    def find(self, names: Sequence[bytes]) -> dict[bytes, bytes]:
        """Return the values of those names that have one."""
        sql = f"SELECT {self._table}.* FROM carray(?1) AS asked CROSS JOIN {self._table} ON name = asked.value"
        logged = {name: self._logged[name] for name in names if name in self._logged}
        return _as_dict(self._database.among(sql, names)) | logged

    def is_empty(self) -> bool:
        """Whether there is no row, not even in the write buffer."""
        return not (self._logged or self._database.rows(f"SELECT 1 FROM {self._table} LIMIT 1"))

    def count(self) -> int:
        """Return the approximate number of rows. A key that is in both the table and its write buffer counts twice."""
        return cast("int", self._database.rows(f"SELECT count(*) FROM {self._table}")[0][0]) + len(self._logged)

    def put(self, rows: Mapping[bytes, bytes]) -> None:
        """Insert or replace the given rows, and commit them."""
        if len(self._logged) >= LOGGED_MAX:
            self._merge()
        if not self._logged and len(rows) < _BATCH_MIN:
            self._database.write(partial(self._insert, self._table, rows.items()))
            return

        def append() -> None:
            self._database.script(f"CREATE TABLE IF NOT EXISTS {self._log}(name BLOB NOT NULL, value BLOB NOT NULL)")
            self._insert(self._log, rows.items())

        self._database.write(append)
        self._logged.update(rows)
        self._has_appended = True

    def remove(self, names: Sequence[bytes]) -> None:
        """Delete the rows with the given keys from the table and its write buffer, and commit."""
        logged = [name for name in names if name in self._logged]

        def delete() -> None:
            self._database.among(f"DELETE FROM {self._table} WHERE name IN carray(?1)", names)
            self._database.among(f"DELETE FROM {self._log} WHERE name IN carray(?1)", logged)

        self._database.write(delete)
        for name in logged:
            self._logged.pop(name, None)

    def flush(self) -> None:
        """Merge this process's buffered writes into the main table before exit. Older releases ignore the buffer."""
        if self._has_appended:
            self._merge()

    def _merge(self) -> None:
        # The log is deleted last, so that an interrupted merge is simply repeated.
        for rows in batched(sorted(self._logged.items()), _MERGED_TOGETHER):
            self._database.write(partial(self._insert, self._table, rows))
        self._database.write(partial(self._database.script, f"DELETE FROM {self._log}"))
        self._logged.clear()
        self._has_appended = False

    def _insert(self, table: str, rows: Iterable[tuple[bytes, bytes]]) -> None:
        """Insert many rows with one statement, during which other threads can use the interpreter."""
        sql = f"INSERT OR REPLACE INTO {table} SELECT substr(value, 1, ?2), substr(value, ?2 + 1) FROM carray(?1)"
        for name_size, alike in groupby(rows, lambda row: len(row[0])):
            self._database.among(sql, [name + value for name, value in alike], name_size)


def _as_dict(rows: object) -> dict[bytes, bytes]:
    return dict(cast("list[tuple[bytes, bytes]]", rows))
