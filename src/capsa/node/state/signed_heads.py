"""Remember which catalog heads this node has signed, to tell them from those of a copy of its data directory.

A copy may sign any sequence number, so no mark can ever be deleted. But the mark of a superseded head is shortened to
a prefix of the digest. The newest heads keep the long form, which release 0.6.0 reads after a downgrade.
"""

from __future__ import annotations

from collections.abc import Collection
from typing import Final

from capsa.node.state.database import Database, durably

_LONG: Final = "head "
_SHORT: Final = "h "
_PREFIX_SIZE: Final = 8
"""The bytes of a digest in a short mark. Among a billion marks, a foreign head matches one with odds of 1 in 10^10."""
_AT_ONCE: Final = 4096
_LONG_MARKS: Final = f"""
SELECT key FROM meta WHERE key > ? AND key < '{_LONG}g' AND length(key) = {len(_LONG) + 64}
    AND key NOT GLOB '{_LONG}*[^0-9a-f]*' ORDER BY key LIMIT {_AT_ONCE}
"""


def mark_of(digest: bytes) -> str:
    """Return the `state.db` key that marks the catalog head with this digest as signed by this node."""
    return _LONG + digest.hex()


def _short_mark_of(digest: bytes) -> str:
    return _SHORT + digest[:_PREFIX_SIZE].hex()


class SignedHeads:
    """The marks in `state.db` for the heads that this node has signed."""

    def __init__(self, database: Database) -> None:
        self.database = database

    def __contains__(self, digest: bytes) -> bool:
        return any(self.database.value(key) is not None for key in (mark_of(digest), _short_mark_of(digest)))

    def find_long(self, after: bytes) -> list[bytes]:
        """Return a batch of the digests that have long marks, in order after the digest `after`."""
        return [
            bytes.fromhex(str(key).removeprefix(_LONG)) for (key,) in self.database.rows(_LONG_MARKS, mark_of(after))
        ]

    @durably
    def shorten(self, digests: Collection[bytes]) -> None:
        """Replace the long marks of the given heads by short ones."""
        self.database.each("INSERT OR IGNORE INTO meta VALUES(?, x'')", [(_short_mark_of(one),) for one in digests])
        self.database.each("DELETE FROM meta WHERE key=?", [(mark_of(one),) for one in digests])
