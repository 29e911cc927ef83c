"""Store in `state.db` how long each node has been away, so that a restart of this home does not reset it."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from msgspec import Struct

from capsa.core.ids import NodeId
from capsa.node.state.database import Database, durably

PRESENCE: Final = """
CREATE TABLE IF NOT EXISTS presence(node BLOB PRIMARY KEY, absent REAL NOT NULL, seen REAL NOT NULL) WITHOUT ROWID;
"""


class Seen(Struct, frozen=True):
    """A node: the seconds for which it was missed while others answered, and when it was heard last (Unix time; 0:
    never)."""

    absent_s: float
    at: float


class PresenceRecords:
    """Who was there, and when."""

    def __init__(self, database: Database) -> None:
        self.database = database

    def all(self) -> dict[NodeId, Seen]:
        """What was kept last."""
        rows = self.database.rows("SELECT node, absent, seen FROM presence")
        return {NodeId(node): Seen(float(str(a)), float(str(b))) for node, a, b in rows if isinstance(node, bytes)}

    @durably
    def keep(self, changed: Mapping[NodeId, Seen]) -> None:
        """Keep these in place of what was known of the same nodes."""
        lines = [(node, seen.absent_s, seen.at) for node, seen in changed.items()]
        self.database.each("INSERT OR REPLACE INTO presence VALUES(?,?,?)", lines)
