"""Record for each replaced catalog page in the bin one kept head that needs it, its *user*.

When that head is thinned out, only its own pages have to be judged again. The table is created when it is first
needed, and losing it only leaves pages in the bin until they expire.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Final

from capsa.core.catalog.page_lifetimes import Lifetime, TaggedChain
from capsa.core.ids import ID_SIZE, ClaimId, OwnerId
from capsa.node.state.database import Database, durably

_TABLE: Final = """
CREATE TABLE IF NOT EXISTS page_users(chain BLOB, user INTEGER, claim BLOB, first INTEGER NOT NULL,
    last INTEGER NOT NULL, PRIMARY KEY(chain, user, claim)) WITHOUT ROWID
"""
_CHAINS: Final = """
WITH RECURSIVE found(chain) AS (
    SELECT min(chain) FROM page_users
    UNION ALL SELECT (SELECT min(chain) FROM page_users WHERE chain > found.chain) FROM found WHERE chain NOTNULL)
SELECT chain FROM found
"""
_USERS: Final = """
WITH RECURSIVE found(user) AS (
    SELECT min(user) FROM page_users WHERE chain = ?1
    UNION ALL SELECT (SELECT min(user) FROM page_users WHERE chain = ?1 AND user > found.user) FROM found
        WHERE user NOTNULL)
SELECT user FROM found
"""


class PageUsers:
    """The table of `state.db` with the lifetimes of replaced catalog pages, by the heads that need these pages."""

    def __init__(self, database: Database) -> None:
        self.database = database

    def _exists(self) -> bool:
        return bool(self.database.rows("SELECT 1 FROM sqlite_schema WHERE name = 'page_users'"))

    def chains(self) -> list[TaggedChain]:
        """Return the devices that have pages in the table."""
        keys = self.database.blobs(_CHAINS) if self._exists() else []
        return [(OwnerId(key[:ID_SIZE]), key[ID_SIZE:]) for key in keys]

    def users(self, chain: TaggedChain) -> list[int]:
        """Return the sequence numbers of a device's heads for which pages wait."""
        rows = self.database.rows(_USERS, b"".join(chain)) if self._exists() else []
        return [user for (user,) in rows if isinstance(user, int)]

    def pages_of(self, chain: TaggedChain, users: Iterable[int]) -> dict[ClaimId, Lifetime]:
        """Return the lifetimes of the pages that wait for the given heads, by their claims."""
        sql = "SELECT claim, first, last FROM page_users WHERE chain = ? AND user = ?"
        return {
            ClaimId(claim): Lifetime(first, last)
            for user in users
            for claim, first, last in self.database.rows(sql, b"".join(chain), user)
            if isinstance(claim, bytes) and isinstance(first, int) and isinstance(last, int)
        }

    @durably
    def replace(self, chain: TaggedChain, former: list[int], waiting: Mapping[ClaimId, tuple[int, Lifetime]]) -> None:
        """Forget the pages of the heads in `former`, and record each page in `waiting` with its user and lifetime."""
        key = b"".join(chain)
        self.database.rows(_TABLE)
        self.database.each("DELETE FROM page_users WHERE chain = ? AND user = ?", [(key, user) for user in former])
        rows = [(key, user, claim, lifetime.first, lifetime.last) for claim, (user, lifetime) in waiting.items()]
        self.database.each("INSERT OR IGNORE INTO page_users VALUES(?,?,?,?,?)", rows)
