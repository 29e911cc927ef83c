"""`pieces.db`: sealed values by keyed hashes, by which commands recognise what is stored already.

It is only a cache (`capsa.client.encode.piece_index`): one that cannot be read is made anew, and what cannot be
written is left out. Everything here is synchronous, and runs on the disk lane.
"""

from __future__ import annotations

import logging
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from typing import Final

import apsw

from capsa.errors import CapsaError
from capsa.stores.disk import Disk

_NAME: Final = "pieces.db"
_SCHEMA: Final = "CREATE TABLE IF NOT EXISTS pieces(name BLOB PRIMARY KEY, value BLOB NOT NULL) WITHOUT ROWID"
_FIND: Final = "SELECT name, pieces.value FROM carray(?) AS asked CROSS JOIN pieces ON name = asked.value"

_log = logging.getLogger(__name__)


class PieceTable:
    """The one user of `pieces.db`, which is opened when it is first needed."""

    def __init__(self, disk: Disk) -> None:
        self._disk = disk
        self._connection: apsw.Connection | None = None

    def find(self, names: Sequence[bytes]) -> list[bytes]:
        """Return the value of each name, or nothing."""
        found: dict[bytes, bytes] = {}
        with self._despite_errors():
            found.update(self._open().execute(_FIND, (apsw.carray(tuple(names)),)) if names else ())
        return [found.get(name, b"") for name in names]

    def note(self, rows: Sequence[tuple[bytes, bytes]]) -> None:
        """Keep names with their values."""
        with self._despite_errors(), self._open() as connection:
            connection.executemany("INSERT OR REPLACE INTO pieces VALUES(?,?)", sorted(dict(rows).items()))

    def forget_above(self, rows_max: int) -> None:
        """Delete all rows if there are more than so many."""
        with self._despite_errors():
            if self._open().execute("SELECT count(*) FROM pieces").get > rows_max:
                self._remove()

    def close(self) -> None:
        """Close the file; a later use opens it again."""
        connection, self._connection = self._connection, None
        if connection is not None:
            connection.close(force=True)

    def _open(self) -> apsw.Connection:
        if _NAME not in self._disk.names(""):  # its owner may delete it at any time
            self._remove()
        if self._connection is None:
            self._connection = self._disk.database(_NAME, durable=False)
            self._connection.execute(_SCHEMA)
        return self._connection

    def _remove(self) -> None:
        self.close()
        for name in {_NAME, f"{_NAME}-wal", f"{_NAME}-shm"}.intersection(self._disk.names("")):
            self._disk.remove(name)

    @contextmanager
    def _despite_errors(self) -> Iterator[None]:
        try:
            yield
        except (apsw.Error, OSError, CapsaError) as error:
            _log.warning("%s cannot be used, so some stored data may be sent again: %s", _NAME, error)
            self.close()
            if isinstance(error, apsw.CorruptError | apsw.NotADBError | apsw.SQLError):
                with suppress(OSError):
                    self._remove()
