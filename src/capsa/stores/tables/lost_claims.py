"""Record that claims (pins on blocks) may have been lost without a trace, and delay garbage collection in that case.

A rebuilt index knows only the claims in the surviving segment files, so a block that seems unclaimed may belong to a
lost claim. The grace periods of unclaimed blocks and of blocks in the bin therefore start again. That gives other nodes
time to send the lost claims back, or the owner time to notice.
"""

from __future__ import annotations

from typing import Final

import apsw

_UNKNOWN_CLAIM: Final = b"\0"
"""A placeholder claim id that keeps blocks for a grace period if their real claim (pin) may have been lost.

No real claim has this id.
"""
_RENEW: Final = (
    "UPDATE pending SET came = :now WHERE came < :now",
    # A lost part may also cover the blocks that are pending, or whose known claims are all released.
    """INSERT OR IGNORE INTO pending SELECT number, :claim, :now FROM (
            SELECT number FROM candidates CROSS JOIN cover USING (item) UNION SELECT number FROM pending
        ) CROSS JOIN blocks USING (number) WHERE segment <> 0
        AND NOT EXISTS (SELECT 1 FROM bin WHERE bin.number = blocks.number)
        AND NOT EXISTS (SELECT 1 FROM cover CROSS JOIN items USING (item)
                        WHERE cover.number = blocks.number AND released = 0)""",
    "UPDATE bin SET since = :now WHERE since < :now",
)


class LostClaimsFlag:
    """A flag in the block index that delays garbage collection, because claims (pins on blocks) may have been lost.

    Change it only within a transaction.
    """

    def __init__(self, connection: apsw.Connection) -> None:
        self._db = connection

    def open(self) -> None:
        """Record that claims (pins) may have been lost, to delay garbage collection.

        A new index starts with this set.
        """
        self._db.execute("UPDATE doubts SET open = 1 WHERE open = 0")

    @property
    def is_open(self) -> bool:
        """Whether claims (pins) may have been lost, and the deletion of unclaimed blocks has yet to be postponed."""
        ((is_open,),) = list(self._db.execute("SELECT open FROM doubts"))
        return bool(is_open)

    def renew(self, now: int) -> None:
        """Restart the grace periods of all unclaimed and binned blocks at the Unix time `now`, and clear the flag."""
        ((segments,),) = list(self._db.execute("SELECT count(*) FROM segments"))
        for statement in _RENEW:
            self._db.execute(statement, {"now": now, "claim": _UNKNOWN_CLAIM})
        # A store without segments is new or has lost everything, so no time of recovery is recorded.
        self._db.execute("UPDATE doubts SET open = 0, recovered = ?", (now if segments else 0,))
