"""Record in `state.db` which claims are offloaded: other nodes hold all their copies, and no local copy is needed.

Each part of a claim is marked after enough nodes have proven its blocks, and before any is deleted locally. An
offloaded claim normally needs one extra remote copy. There are two special kinds:

- *Adopted* claims are offloaded from the start, because another device stored their blocks. They get a local copy only
  if that device was revoked and they lack copies (`capsa.node.copies.inheritance`). In a cluster, single blocks of
  such a claim may have a local copy, which `capsa.node.state.copies` records.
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
"""The sentinel size in the table `offloaded` for data that another device stored, and that never had a local copy."""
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
    """The table of `state.db` that records which of this node's claims (pinned sets of blocks) have no local copy."""

    def __init__(self, database: Database, copies: CopyRecords) -> None:
        self.database = database
        self._copies = copies
        self.drops_local_copies = False
        """Whether the local copy of any stored data may have been dropped, or be waiting to be dropped.

        If not, the related queries are skipped.
        """

    def open(self) -> None:
        """Initialize `drops_local_copies`: whether any data is to keep no local copy.

        Call this once the tables exist.
        """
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
        """Start tracking the replication of the blocks in a signed block list (`part`).

        The list groups its blocks by claim (pin). The claims in `elsewhere` are recorded as never stored locally, and
        those in `without` are not tracked.
        """
        self._copies.expect(part, statuses, without)
        if adopted := {item.claim for item in part.items if item.claim in elsewhere}:
            self._mark(part.digest, adopted - self.without_local_copy(part.digest), _ADOPTED, statuses)

    @durably
    def adopt(self, digest: bytes, claims: Set[ClaimId], statuses: Mapping[NodeId, HolderStatus]) -> None:
        """Record that claims of another device, in the claim part `digest`, are no longer stored locally as a whole."""
        self._mark(digest, claims, _ADOPTED, statuses)

    @durably
    def begin_dropping(
        self, part: ClaimPart, claims: Set[ClaimId], absent: Set[ClaimId], statuses: Mapping[NodeId, HolderStatus]
    ) -> None:
        """Schedule the local copy of some claims (pinned sets of blocks) for deletion once remote copies are verified.

        Claims in `absent`, and those whose blocks another device stored, have no local copy, and do not wait. Claims
        that want no remote copies, or that were offloaded with an extra copy, are not changed.
        """
        self.drops_local_copies = True
        claims = {item.claim for item in part.items if item.copies} & claims
        self._mark(part.digest, claims & (absent | self.adopted(part.digest)), WITHOUT_LOCAL_COPY, statuses)
        self._mark(part.digest, claims - self.of_part(part.digest), WAITING, statuses)

    @durably
    def expect_dropping(
        self, part: ClaimPart, claims: Set[ClaimId], absent: Set[ClaimId], statuses: Mapping[NodeId, HolderStatus]
    ) -> None:
        """Start tracking the replication of new claims (pinned sets of blocks) that are to keep no local copy.

        The local copy is dropped once the remote copies are verified. The claims in `absent` have none to begin with.
        """
        self._copies.expect(part, statuses, {item.claim for item in part.items} - claims)
        self.begin_dropping(part, claims, absent, statuses)

    @durably
    def end_waiting(self, digest: bytes, claims: Set[ClaimId], statuses: Mapping[NodeId, HolderStatus]) -> None:
        """Record that claims (pinned sets of blocks) need no local copy any more, as their remote copies are verified.

        `digest` identifies the signed block list that contains them.
        """
        self._mark(digest, claims, WITHOUT_LOCAL_COPY, statuses)

    def _mark(self, digest: bytes, claims: Set[ClaimId], mark: int, statuses: Mapping[NodeId, HolderStatus]) -> None:
        if claims:
            self.database.each(_PUT, [(digest, claim, 0, mark) for claim in sorted(claims)])
            self._copies.recount([digest], statuses)

    @durably
    def add(
        self, digest: bytes, sizes: Mapping[ClaimId, Sequence[int]], statuses: Mapping[NodeId, HolderStatus]
    ) -> None:
        """Record that some claims (pinned sets of blocks) now need one extra remote copy instead of a local copy.

        `digest` identifies the signed block list that contains them. `sizes` lists the sizes of each claim's blocks
        that will be freed. Claims released meanwhile are skipped.
        """
        self.database.each(_PUT, [(digest, claim, len(some), sum(some)) for claim, some in sizes.items()])
        self._copies.recount([digest], statuses)

    @durably
    def remove(self, digest: bytes, claims: Sequence[ClaimId], statuses: Mapping[NodeId, HolderStatus]) -> None:
        """Record that some claims (pinned sets of blocks) are kept locally again, so that their local copy counts.

        `digest` identifies the signed block list that contains them.
        """
        sql = "DELETE FROM offloaded WHERE claim=? AND part=(SELECT number FROM parts WHERE digest=?)"
        self.database.each(sql, [(claim, digest) for claim in claims])
        self._copies.recount([digest], statuses)

    def of_part(self, digest: bytes) -> set[ClaimId]:
        """Return the claims (pins on blocks) in a signed block list whose data is kept only on other nodes."""
        return self._find(digest, f"size<>{WAITING}")

    def adopted(self, digest: bytes) -> set[ClaimId]:
        """Return the claims (pins on blocks) that never had a local copy, as another device stored their blocks.

        `digest` identifies the signed block list (claim part) to search.
        """
        return self._find(digest, f"size={_ADOPTED}")

    def without_local_copy(self, digest: bytes) -> set[ClaimId]:
        """Return the claims (pinned sets of blocks) whose local copy was dropped without an extra remote copy.

        `digest` identifies the signed block list (claim part) to search.
        """
        return self._find(digest, f"size={WITHOUT_LOCAL_COPY}")

    def never_here(self, digest: bytes) -> set[ClaimId]:
        """Return the claims (pins on blocks) of which nothing is kept locally, not even their Merkle tree nodes.

        Their data may not fit on this disk. `digest` identifies the signed block list (claim part) to search.
        """
        return self._find(digest, f"size IN ({_ADOPTED}, {WITHOUT_LOCAL_COPY})")

    def waiting(self, digest: bytes) -> set[ClaimId]:
        """Return the claims (pinned sets of blocks) whose local copy is dropped once remote copies are verified.

        `digest` identifies the signed block list (claim part) to search.
        """
        return self._find(digest, f"size={WAITING}")

    def _find(self, digest: bytes, condition: str) -> set[ClaimId]:
        sql = f"SELECT claim FROM offloaded JOIN parts ON number = part WHERE digest=? AND {condition}"
        return {ClaimId(claim) for claim in self.database.blobs(sql, digest)}

    @durably
    def add_batches(self, prefixes: Collection[bytes]) -> None:
        """Record that the claims (pins on blocks) with these id prefixes belong to snapshots, not to the catalog."""
        known = self.batches()
        if not known.issuperset(prefixes):
            self.database.set_value(_BATCHES, b"".join(sorted(known.union(prefixes))))

    def batches(self) -> set[bytes]:
        """Return the id prefixes that tell snapshots' claims (pins on blocks) from those of the catalog's files."""
        packed = self.database.value(_BATCHES) or b""
        return {packed[at : at + BATCH_SIZE] for at in range(0, len(packed), BATCH_SIZE)}

    def parts(self) -> list[bytes]:
        """Return the digests of the signed block lists with data that is to be kept only on other nodes."""
        return self.database.blobs("SELECT digest FROM parts WHERE number IN (SELECT part FROM offloaded)")

    def whole(self, claims: Sequence[bytes]) -> dict[ClaimId, Redundancy]:
        """Return the given claims (pinned sets of blocks) that are fully offloaded to other nodes.

        Each is mapped to the number of copies that its blocks should have.
        """
        return self._wanted(claims, f"count(*) = total(size<>{WAITING})")

    def dropping(self, claims: Sequence[bytes]) -> dict[ClaimId, Redundancy]:
        """Return the given claims (pinned sets of blocks) that are to keep no local copy, with their wanted copies.

        It is enough that one of a claim's block lists is marked so, because a running put may still be signing more.
        """
        return self._wanted(claims, f"min(size)<={WITHOUT_LOCAL_COPY}")

    def _wanted(self, claims: Sequence[bytes], condition: str) -> dict[ClaimId, Redundancy]:
        return {
            ClaimId(claim): Redundancy(int(str(copies)), at_home=False, without_local_copy=bool(without_local_copy))
            for claim, copies, without_local_copy in self.database.among(_COPIES + condition, claims)
            if isinstance(claim, bytes)
        }
