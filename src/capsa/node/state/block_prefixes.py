"""Cache in `state.db` the prefixes of the block ids in this node's claim parts, from which audits compute checksums.

Without the cache, an audit would read, verify and parse every claim part once for each holder. A row that is missing or
unreadable is rebuilt from its claim part. The table is created on first use, and older versions of capsa ignore it.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from contextlib import suppress
from typing import Final, cast

import msgspec

from capsa.core.copies.inventories import BlockPrefixes
from capsa.node.state.database import Database, durably

_SCHEMA: Final = """
CREATE TABLE IF NOT EXISTS block_prefixes(part INTEGER PRIMARY KEY, digest BLOB NOT NULL, prefixes BLOB NOT NULL)
"""
_ADD: Final = "INSERT OR REPLACE INTO block_prefixes SELECT number, digest, ? FROM parts WHERE digest = ?"
# An older version may have given a row's number to another claim part, so the digest must match, too.
_FIND: Final = """
SELECT parts.digest, prefixes FROM carray(?1) AS asked CROSS JOIN parts ON parts.digest = asked.value
    CROSS JOIN block_prefixes AS cached ON cached.part = number AND cached.digest = parts.digest
"""
_DECODER: Final = msgspec.msgpack.Decoder(BlockPrefixes)


class PrefixCache:
    """The table with the `BlockPrefixes` of each claim part whose copies this node tracks."""

    def __init__(self, database: Database) -> None:
        self.database = database

    @durably
    def add(self, parts: Mapping[bytes, BlockPrefixes]) -> None:
        """Store the prefixes of claim parts, by their digests. Claim parts that are not tracked are left out."""
        self.database.script(_SCHEMA)
        self.database.each(_ADD, [(msgspec.msgpack.encode(prefixes), digest) for digest, prefixes in parts.items()])

    def find(self, digests: Sequence[bytes]) -> dict[bytes, BlockPrefixes]:
        """Return the prefixes of those claim parts that are cached."""
        rows = self.database.among(_FIND, digests) if self._exists() else []
        found = {}
        for digest, encoded in cast("list[tuple[bytes, bytes]]", rows):
            with suppress(msgspec.DecodeError):
                found[digest] = _DECODER.decode(encoded)
        return found

    def remove(self, number: int) -> None:
        """Within a transaction, delete the row of a claim part, given its row number in the table `parts`."""
        if self._exists():
            self.database.rows("DELETE FROM block_prefixes WHERE part=?", number)

    def _exists(self) -> bool:
        return bool(self.database.rows("SELECT 1 FROM sqlite_schema WHERE name='block_prefixes'"))
