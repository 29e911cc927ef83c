"""Record in `state.db` which claims are offloaded: other nodes hold all their copies, and no local copy is needed.

Each part of a claim is marked after enough nodes have proven its blocks, and before any is deleted locally. An
offloaded claim normally needs one extra remote copy. There are two special kinds:

- *Adopted* claims are offloaded from the start, because another device stored their blocks. They get a local copy only
  if that device was revoked and they lack copies (`capsa.node.copies.inheritance`).
- Claims *without a local copy* need no extra remote copy in place of the local one.
"""

from __future__ import annotations

from collections.abc import Collection, Container, Mapping, Sequence, Set
from typing import Final

from capsa.core.claims import ClaimPart
from capsa.core.control.claims import BATCH_SIZE
from capsa.core.copies.holder_status import HolderStatus
from capsa.core.copies.redundancy import Redundancy
from capsa.core.ids import ClaimId, NodeId
from capsa.node.state.copies import WAITING, WITHOUT_LOCAL_COPY, CopyRecords
from capsa.node.state.database import Database, durably

_ADOPTED: Final = -1
"""The sentinel size in the table `offloaded` for a claim whose blocks were never stored locally."""
_BATCHES: Final = "batches of snapshots"
_PUT: Final = """
INSERT OR REPLACE INTO offloaded SELECT part, claim, ?3, ?4 FROM claims JOIN parts ON number = part
    WHERE digest=?1 AND claim=?2
"""
_COPIES: Final = f"""
SELECT claim, max(copies), min(size IS {WITHOUT_LOCAL_COPY} OR size IS {WAITING} OR size IS NULL)
    FROM carray(?1) AS asked CROSS JOIN claims ON claim = asked.value LEFT JOIN offloaded USING (claim, part)
    GROUP BY claim HAVING
"""


class OffloadedClaims:
    """The table of `state.db` that records which of this node's claims are stored only on other nodes."""

    def __init__(self, database: Database, copies: CopyRecords) -> None:
        self.database = database
        self._copies = copies
        self.drops_local_copies = False
        """Whether any claim may have dropped its local copy, or be waiting to.

        If not, the related queries are skipped.
        """

    def open(self) -> None:
        """Check whether any claim is stored without a local copy. Call this once the tables exist."""
        self.drops_local_copies = bool(
            self.database.rows("SELECT 1 FROM offloaded WHERE size<=? LIMIT 1", WITHOUT_LOCAL_COPY)
        )

    @durably
    def expect(
        self,
        part: ClaimPart,
        elsewhere: Container[ClaimId],
        statuses: Mapping[NodeId, HolderStatus],
        without: Collection[ClaimId] = (),
    ) -> None:
        """Start tracking the copies of a claim part, and mark the claims in `elsewhere` as never stored locally.

        Claims in `without` are skipped.
        """
        self._copies.expect(part, statuses, without)
        if adopted := {item.claim for item in part.items if item.claim in elsewhere}:
            self._mark(part.digest, adopted - self.without_local_copy(part.digest), _ADOPTED, statuses)

    @durably
    def begin_dropping(
        self, part: ClaimPart, claims: Set[ClaimId], absent: Set[ClaimId], statuses: Mapping[NodeId, HolderStatus]
    ) -> None:
        """Mark claims to drop their local copy once their remote copies are proven.

        Claims in `absent` and adopted claims have no local copy, and do not wait. Claims that want no remote copies, or
        that were offloaded with an extra copy, are not changed.
        """
        self.drops_local_copies = True
        claims = {item.claim for item in part.items if item.copies} & claims
        self._mark(part.digest, claims & (absent | self.adopted(part.digest)), WITHOUT_LOCAL_COPY, statuses)
        self._mark(part.digest, claims - self.of_part(part.digest), WAITING, statuses)

    @durably
    def expect_dropping(
        self, part: ClaimPart, claims: Set[ClaimId], absent: Set[ClaimId], statuses: Mapping[NodeId, HolderStatus]
    ) -> None:
        """Start tracking the copies of new claims, and mark them to drop their local copy like `begin_dropping`."""
        self._copies.expect(part, statuses, {item.claim for item in part.items} - claims)
        self.begin_dropping(part, claims, absent, statuses)

    @durably
    def end_waiting(self, digest: bytes, claims: Set[ClaimId], statuses: Mapping[NodeId, HolderStatus]) -> None:
        """Mark claims as having no local copy, now that their remote copies are proven."""
        self._mark(digest, claims, WITHOUT_LOCAL_COPY, statuses)

    def _mark(self, digest: bytes, claims: Set[ClaimId], mark: int, statuses: Mapping[NodeId, HolderStatus]) -> None:
        if claims:
            self.database.each(_PUT, [(digest, claim, 0, mark) for claim in sorted(claims)])
            self._copies.recount([digest], statuses)

    @durably
    def add(
        self, digest: bytes, sizes: Mapping[ClaimId, Sequence[int]], statuses: Mapping[NodeId, HolderStatus]
    ) -> None:
        """Mark claims of a claim part as offloaded, so that they need one extra remote copy and no local one.

        `sizes` lists the sizes of each claim's blocks that will be freed. Claims released meanwhile are skipped.
        """
        self.database.each(_PUT, [(digest, claim, len(some), sum(some)) for claim, some in sizes.items()])
        self._copies.recount([digest], statuses)

    @durably
    def remove(self, digest: bytes, claims: Sequence[ClaimId], statuses: Mapping[NodeId, HolderStatus]) -> None:
        """Mark claims of a claim part as no longer offloaded, so that their local copy counts again."""
        sql = "DELETE FROM offloaded WHERE claim=? AND part=(SELECT number FROM parts WHERE digest=?)"
        self.database.each(sql, [(claim, digest) for claim in claims])
        self._copies.recount([digest], statuses)

    def of_part(self, digest: bytes) -> set[ClaimId]:
        """Return the offloaded claims of a part."""
        return self._find(digest, f"size<>{WAITING}")

    def adopted(self, digest: bytes) -> set[ClaimId]:
        """Return a claim part's claims that were offloaded from the start, as another device stored their blocks."""
        return self._find(digest, f"size={_ADOPTED}")

    def without_local_copy(self, digest: bytes) -> set[ClaimId]:
        """Return the claims of a claim part that have dropped their local copy, and need no extra remote copy."""
        return self._find(digest, f"size={WITHOUT_LOCAL_COPY}")

    def never_here(self, digest: bytes) -> set[ClaimId]:
        """Return a claim part's claims that keep nothing locally, not even tree pages, and may not fit on this disk."""
        return self._find(digest, f"size IN ({_ADOPTED}, {WITHOUT_LOCAL_COPY})")

    def waiting(self, digest: bytes) -> set[ClaimId]:
        """Return the claims of a claim part that will drop their local copy once their remote copies are proven."""
        return self._find(digest, f"size={WAITING}")

    def _find(self, digest: bytes, condition: str) -> set[ClaimId]:
        sql = f"SELECT claim FROM offloaded JOIN parts ON number = part WHERE digest=? AND {condition}"
        return {ClaimId(claim) for claim in self.database.blobs(sql, digest)}

    @durably
    def add_batches(self, prefixes: Collection[bytes]) -> None:
        """Note that claims that begin with these bytes belong to snapshots, not to the catalog."""
        known = self.batches()
        if not known.issuperset(prefixes):
            self.database.set_value(_BATCHES, b"".join(sorted(known.union(prefixes))))

    def batches(self) -> set[bytes]:
        """Return the claim id prefixes that identify the claims of snapshots."""
        packed = self.database.value(_BATCHES) or b""
        return {packed[at : at + BATCH_SIZE] for at in range(0, len(packed), BATCH_SIZE)}

    def parts(self) -> list[bytes]:
        """Return the parts that have offloaded claims."""
        return self.database.blobs("SELECT digest FROM parts WHERE number IN (SELECT part FROM offloaded)")

    def whole(self, claims: Sequence[bytes]) -> dict[ClaimId, Redundancy]:
        """Return those claims of which all parts are offloaded, and the copies that their blocks should have."""
        return self._wanted(claims, f"count(*) = total(size<>{WAITING})")

    def dropping(self, claims: Sequence[bytes]) -> dict[ClaimId, Redundancy]:
        """Return the given claims that drop their local copy, with the redundancy that their blocks need.

        It is enough that one part of a claim is marked, because a running put may still be signing more.
        """
        return self._wanted(claims, f"min(size)<={WITHOUT_LOCAL_COPY}")

    def _wanted(self, claims: Sequence[bytes], condition: str) -> dict[ClaimId, Redundancy]:
        return {
            ClaimId(claim): Redundancy(int(str(copies)), at_home=False, without_local_copy=bool(without_local_copy))
            for claim, copies, without_local_copy in self.database.among(_COPIES + condition, claims)
            if isinstance(claim, bytes)
        }
