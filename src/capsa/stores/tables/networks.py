"""Record which claim parts and releases in a store were signed for another network than the store's own.

A store has such *foreign* records if its owner has changed networks. They still keep blocks and end claims, but
listings leave them out, because no member of the store's network would accept them.

Earlier releases do not know these tables. They never wrote records of two networks into one store.
"""

from __future__ import annotations

from typing import Final

import apsw

from capsa.core.ids import NetworkId
from capsa.core.signatures import decode_signed

NETWORK_SCHEMA: Final = """
CREATE TABLE IF NOT EXISTS network (id BLOB NOT NULL);
CREATE TABLE IF NOT EXISTS foreign_records (digest BLOB PRIMARY KEY, network BLOB NOT NULL) WITHOUT ROWID;
"""
_MARK_ALL: Final = """
INSERT OR IGNORE INTO foreign_records SELECT digest, ?1 FROM parts UNION ALL SELECT digest, ?1 FROM notes
"""


def is_foreign(table: str) -> str:
    """Return an SQL expression that tests whether a row of `parts` or `notes` belongs to another network.

    Nothing is foreign in a store that was never given a network.
    """
    return f"EXISTS (SELECT 1 FROM foreign_records CROSS JOIN network WHERE foreign_records.digest = {table}.digest)"


class RecordNetworks:
    """Updates the index rows that say to which network each record belongs, within the transactions of `Index`.

    A record has a row in `foreign_records` unless it belongs to the index's network, or an earlier release indexed it.
    """

    def __init__(self, connection: apsw.Connection) -> None:
        self._db = connection

    @property
    def current(self) -> NetworkId | None:
        """Return the store's network; None if the index was never given one."""
        row = self._db.execute("SELECT id FROM network").fetchone()
        return NetworkId(row[0]) if row else None

    def add(self, digest: bytes, signed: bytes) -> None:
        """Record the network of a new claim part or release."""
        if (network := decode_signed(signed).network) != self.current:
            self._db.execute("INSERT OR REPLACE INTO foreign_records VALUES (?, ?)", (digest, network))

    def change(self, before: NetworkId, after: NetworkId) -> None:
        """Give the store the network `after`. The records without a row belong to the network `before`."""
        if before != after:
            self._db.execute(_MARK_ALL, (before,))
        self._db.execute("DELETE FROM foreign_records WHERE network = ?", (after,))
        self._db.execute("DELETE FROM network")
        self._db.execute("INSERT INTO network VALUES (?)", (after,))
