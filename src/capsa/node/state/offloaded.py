"""Record in `state.db` which claims are offloaded: other nodes have all their copies, and this home needs none.

That is noted for each part of a claim, once as many other nodes have proven its blocks, and before any is deleted here.
*Adopted* claims are offloaded from the start: another device stored their blocks, and none belongs here, unless
they are inherited and lack copies (`capsa.node.copies.inheritance`).
"""

from __future__ import annotations

from collections.abc import Collection, Container, Mapping, Sequence
from typing import Final

from capsa.core.claims import ClaimPart
from capsa.core.control.claims import BATCH_SIZE
from capsa.core.copies.holder_status import HolderStatus
from capsa.core.copies.redundancy import Redundancy
from capsa.core.ids import ClaimId, NodeId
from capsa.node.state.copies import CopyRecords
from capsa.node.state.database import Database, durably

_ADOPTED: Final = -1
"""In place of the size of what need not be here, as that never was."""
_BATCHES: Final = "batches of snapshots"
_PUT: Final = """
INSERT OR REPLACE INTO offloaded SELECT part, claim, ?3, ?4 FROM claims JOIN parts ON number = part
    WHERE digest=?1 AND claim=?2
"""
_WHOLE: Final = """
SELECT claim, max(copies) FROM carray(?1) AS asked CROSS JOIN claims ON claim = asked.value GROUP BY claim
    HAVING count(*) = (SELECT count(*) FROM offloaded WHERE offloaded.claim = asked.value)
"""


class OffloadedClaims:
    """The claims of a home whose data lies on other nodes alone."""

    def __init__(self, database: Database, copies: CopyRecords) -> None:
        self.database = database
        self._copies = copies

    @durably
    def expect(
        self,
        part: ClaimPart,
        elsewhere: Container[ClaimId],
        statuses: Mapping[NodeId, HolderStatus],
        without: Collection[ClaimId] = (),
    ) -> None:
        """Do as `CopyRecords.expect`; the blocks of claims in `elsewhere` need not be here."""
        self._copies.expect(part, statuses, without)
        adopted = [(part.digest, item.claim, 0, _ADOPTED) for item in part.items if item.claim in elsewhere]
        if adopted:
            self.database.each(_PUT, adopted)
            self._copies.recount([part.digest], statuses)

    @durably
    def add(
        self, digest: bytes, sizes: Mapping[ClaimId, Sequence[int]], statuses: Mapping[NodeId, HolderStatus]
    ) -> None:
        """Let claims of a part want one more copy elsewhere, and none here; `sizes` are those of blocks to be freed.

        Claims that were released meanwhile are left out.
        """
        self.database.each(_PUT, [(digest, claim, len(some), sum(some)) for claim, some in sizes.items()])
        self._copies.recount([digest], statuses)

    @durably
    def remove(self, digest: bytes, claims: Sequence[ClaimId], statuses: Mapping[NodeId, HolderStatus]) -> None:
        """Count the home's copy of claims of a part again."""
        sql = "DELETE FROM offloaded WHERE claim=? AND part=(SELECT number FROM parts WHERE digest=?)"
        self.database.each(sql, [(claim, digest) for claim in claims])
        self._copies.recount([digest], statuses)

    def of_part(self, digest: bytes) -> set[ClaimId]:
        """Return the offloaded claims of a part."""
        sql = "SELECT claim FROM offloaded JOIN parts ON number = part WHERE digest=?"
        return {ClaimId(claim) for claim in self.database.blobs(sql, digest)}

    def adopted(self, digest: bytes) -> set[ClaimId]:
        """Return those of the offloaded claims of a part that are adopted."""
        sql = "SELECT claim FROM offloaded JOIN parts ON number = part WHERE digest=? AND size=?"
        return {ClaimId(claim) for claim in self.database.blobs(sql, digest, _ADOPTED)}

    @durably
    def add_batches(self, prefixes: Collection[bytes]) -> None:
        """Note that claims that begin with these bytes belong to snapshots, not to the catalog."""
        known = self.batches()
        if not known.issuperset(prefixes):
            self.database.set_value(_BATCHES, b"".join(sorted(known.union(prefixes))))

    def batches(self) -> set[bytes]:
        """Return with which bytes claims of snapshots begin."""
        packed = self.database.value(_BATCHES) or b""
        return {packed[at : at + BATCH_SIZE] for at in range(0, len(packed), BATCH_SIZE)}

    def parts(self) -> list[bytes]:
        """Return the parts that have offloaded claims."""
        return self.database.blobs("SELECT digest FROM parts WHERE number IN (SELECT part FROM offloaded)")

    def whole(self, claims: Sequence[bytes]) -> dict[ClaimId, Redundancy]:
        """Return those claims of which all parts are offloaded, and the copies that their blocks should have."""
        rows = self.database.among(_WHOLE, claims)
        return {ClaimId(claim): Redundancy(int(str(n)), at_home=False) for claim, n in rows if isinstance(claim, bytes)}
