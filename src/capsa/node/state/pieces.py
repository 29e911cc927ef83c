"""`pieces.db`: the deduplication index in which commands look up stored chunks.

It maps keyed hashes to sealed values.

It is only a cache (`capsa.client.encode.piece_index`): an unreadable file is recreated, and failed writes are ignored.
Everything here is synchronous, and runs in the disk thread.
"""

from __future__ import annotations

import logging
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from typing import Final

import apsw

from capsa.errors import CapsaError
from capsa.node.state.buffered_table import BufferedTable
from capsa.node.state.database import Database
from capsa.stores.disk import Disk, file_status
from capsa.suppression import suppress_and_log

_NAME: Final = "pieces.db"
_SCHEMA: Final = "CREATE TABLE IF NOT EXISTS pieces(name BLOB PRIMARY KEY, value BLOB NOT NULL) WITHOUT ROWID"

_log = logging.getLogger(__name__)


class PieceTable:
    """The deduplication cache in `pieces.db`, which is opened on first use."""

    def __init__(self, disk: Disk) -> None:
        self._disk = disk
        self._connection: apsw.Connection | None = None
        self._table: BufferedTable | None = None

    def find(self, names: Sequence[bytes]) -> list[bytes]:
        """Look up chunks by their keyed hashes in the deduplication cache.

        Returns the encrypted entry for each, or empty bytes if there is none.
        """
        found: dict[bytes, bytes] = {}
        with self._despite_errors():
            found = self._open().find(names)
        return [found.get(name, b"") for name in names]

    def note(self, rows: Sequence[tuple[bytes, bytes]]) -> None:
        """Add stored chunks to the deduplication cache, as pairs of a keyed hash and an encrypted entry."""
        with self._despite_errors():
            self._open().put(dict(rows))

    def forget_above(self, rows_max: int) -> None:
        """Clear the cache if it has more than `rows_max` rows."""
        with self._despite_errors():
            if self._open().count() > rows_max:
                self._remove()

    def close(self) -> None:
        """Close the file; a later use opens it again."""
        if self._table is not None:
            with suppress_and_log(CapsaError, reason="Rows that were not merged stay in the table's log."):
                self._table.flush()
        self._disconnect()

    def _disconnect(self) -> None:
        connection, self._connection, self._table = self._connection, None, None
        if connection is not None:
            connection.close(force=True)

    def _open(self) -> BufferedTable:
        # The user may delete this cache at any time. Its connection and its journal files must then go too.
        if file_status(self._disk, _NAME) is None:
            self._remove()
        if self._table is None:
            self._connection = self._disk.database(_NAME, durable=False)
            self._connection.execute(_SCHEMA)
            self._table = BufferedTable(Database(self._connection), "pieces")
        return self._table

    def _remove(self) -> None:
        self._disconnect()
        for name in {_NAME, f"{_NAME}-wal", f"{_NAME}-shm"}.intersection(self._disk.names("")):
            self._disk.remove(name)

    @contextmanager
    def _despite_errors(self) -> Iterator[None]:
        try:
            yield
        except (apsw.Error, OSError, CapsaError) as error:
            cause = error.__cause__ or error
            _log.warning("%s cannot be used, so some stored data may be sent again: %s", _NAME, cause)
            self._disconnect()
            if isinstance(cause, apsw.CorruptError | apsw.NotADBError | apsw.SQLError):
                with suppress(OSError):
                    self._remove()
