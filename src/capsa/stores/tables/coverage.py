"""Query which claims protect which blocks."""

from __future__ import annotations

from array import array
from collections import defaultdict
from collections.abc import Sequence
from typing import Final

import apsw

from capsa.core.ids import BlockId, ClaimId, OwnerId
from capsa.stores.tables.id_map import IdMap
from capsa.stores.tables.networks import is_foreign

_KEPT: Final = """
SELECT blocks.id, owners.id, claim FROM carray(?) AS asked CROSS JOIN blocks ON blocks.number = asked.value
    CROSS JOIN cover USING (number) CROSS JOIN items USING (item) CROSS JOIN owners USING (owner)
    WHERE (released = 0 OR retain_until > 0)
    AND (segment <> 0 OR EXISTS (SELECT 1 FROM rot WHERE rot.number = blocks.number))
    AND NOT EXISTS (SELECT 1 FROM pending WHERE pending.number = blocks.number)
"""
_COVERING: Final = """
SELECT blocks.id, claim FROM carray(?) AS asked CROSS JOIN blocks ON blocks.number = asked.value
    CROSS JOIN cover USING (number) CROSS JOIN items USING (item) CROSS JOIN owners USING (owner)
    WHERE released = 0 AND owners.id = ?
"""
_COVERED: Final = """
SELECT blocks.id FROM carray(?) AS asked CROSS JOIN blocks ON blocks.number = asked.value
    WHERE EXISTS (SELECT 1 FROM cover CROSS JOIN items USING (item) CROSS JOIN owners USING (owner)
                  WHERE cover.number = blocks.number AND released = 0 AND owners.id = ?)
"""
_RETAINED: Final = """
SELECT blocks.id FROM carray(?) AS asked CROSS JOIN blocks ON blocks.number = asked.value WHERE segment <> 0
    AND EXISTS (SELECT 1 FROM cover CROSS JOIN items USING (item)
                WHERE cover.number = blocks.number AND retain_until > ?)
"""
_ITEMS_OF_ASKED: Final = """
carray(?1) AS asked CROSS JOIN items ON items.owner = (SELECT owner FROM owners WHERE id = ?2) AND claim = asked.value
    CROSS JOIN cover USING (item) CROSS JOIN blocks USING (number)
"""
_WITH_BLOCKS: Final = f"""
SELECT claim FROM {_ITEMS_OF_ASKED} WHERE segment <> 0
UNION SELECT claim FROM pending WHERE claim IN (SELECT value FROM carray(?1))
"""
_ONLY_OF: Final = f"""
SELECT DISTINCT blocks.id FROM {_ITEMS_OF_ASKED} WHERE segment <> 0
    AND NOT EXISTS (SELECT 1 FROM pending WHERE pending.number = blocks.number)
    AND NOT EXISTS (
        SELECT 1 FROM cover AS other_cover CROSS JOIN items AS other USING (item)
        WHERE other_cover.number = blocks.number
        AND (other.owner <> items.owner OR other.claim <> items.claim OR other.released = 0 OR other.retain_until > 0))
"""
_CLAIMANTS: Final = """
SELECT id FROM owners WHERE EXISTS (
    SELECT 1 FROM items WHERE items.owner = owners.owner AND (?1 IS NULL OR items.claim = ?1)) ORDER BY id
"""
_OPEN: Final = """
SELECT DISTINCT claim FROM items WHERE owner = (SELECT owner FROM owners WHERE id = ?1 AND claims > 0)
    AND claim > ?2 AND released = 0 ORDER BY claim LIMIT ?3
"""
_ENDED: Final = """
SELECT DISTINCT claim FROM items WHERE owner = (SELECT owner FROM owners WHERE id = ?1)
    AND claim > ?2 AND released = 1 AND NOT EXISTS (
        SELECT 1 FROM releases WHERE releases.owner = items.owner AND releases.claim = items.claim)
    ORDER BY claim LIMIT ?3
"""
_RELEASED: Final = f"""
SELECT claim FROM carray(?) AS asked CROSS JOIN releases ON claim = asked.value CROSS JOIN notes USING (note)
    WHERE releases.owner = (SELECT owner FROM owners WHERE id = ?) AND NOT {is_foreign("notes")}
"""
_ALL_RELEASED: Final = """
SELECT DISTINCT claim FROM releases WHERE owner = (SELECT owner FROM owners WHERE id = ?1) AND claim > ?2
    AND EXISTS (SELECT 1 FROM items WHERE items.owner = releases.owner AND items.claim = releases.claim) = ?4
    ORDER BY claim LIMIT ?3
"""


class Coverage:
    """Read-only index queries about claims and the blocks that they protect."""

    def __init__(self, connection: apsw.Connection, ids: IdMap) -> None:
        self._db = connection
        self._ids = ids

    def claims_on(self, blocks: Sequence[BlockId], owner: OwnerId) -> dict[BlockId, set[ClaimId]]:
        """Return the claims on each given block that only this owner protects, if the block is stored or damaged."""
        numbers = array("q", self._ids.find(blocks).values())
        found, others = defaultdict[BlockId, set[ClaimId]](set), set[BlockId]()
        for block, signer, claim in self._db.execute(_KEPT, (apsw.carray(numbers),)) if numbers else ():
            found[BlockId(block)].add(ClaimId(claim))
            if signer != owner:
                others.add(BlockId(block))
        return {block: claims for block, claims in found.items() if block not in others}

    def covering(self, blocks: Sequence[BlockId], owner: OwnerId) -> list[tuple[BlockId, ClaimId]]:
        """Return a (block, claim) pair for each unreleased claim of an owner on the given blocks, stored or not."""
        numbers = array("q", self._ids.find(blocks).values())
        return list(self._db.execute(_COVERING, (apsw.carray(numbers), owner))) if numbers else []

    def covered(self, blocks: Sequence[BlockId], owner: OwnerId) -> set[BlockId]:
        """Return the given blocks, stored or not, on which an owner has an unreleased claim.

        This is cheaper than `covering`, because a pack may have thousands of claims.
        """
        numbers = array("q", self._ids.find(blocks).values())
        return {row[0] for row in self._db.execute(_COVERED, (apsw.carray(numbers), owner))} if numbers else set()

    def retained(self, blocks: Sequence[BlockId], now: float) -> list[BlockId]:
        """Return the given blocks that are stored and within a claim's retention period at the Unix time `now`.

        The claim may be released.
        """
        numbers = array("q", self._ids.find(blocks).values())
        rows = self._db.execute(_RETAINED, (apsw.carray(numbers), now)) if numbers else ()
        retained = {row[0] for row in rows}
        return [block for block in blocks if block in retained]

    def claims_with_blocks(self, owner: OwnerId, claims: Sequence[ClaimId]) -> set[ClaimId]:
        """Return those of an owner's given claims that cover a stored block, or under which a block is pending."""
        rows = self._db.execute(_WITH_BLOCKS, (apsw.carray(tuple(claims)), owner)) if claims else ()
        return {claim for (claim,) in rows}

    def blocks_only_of(self, owner: OwnerId, claims: Sequence[ClaimId]) -> list[BlockId]:
        """Return the stored blocks that one of an owner's given claims covers, and to which nothing else refers.

        Only claims that are released, and that never had a retention period, have such blocks.
        """
        rows = self._db.execute(_ONLY_OF, (apsw.carray(tuple(claims)), owner)) if claims else ()
        return sorted(BlockId(row[0]) for row in rows)

    def claimants(self, claim: ClaimId | None) -> list[OwnerId]:
        """Return the owners of the given claim, or of all stored claims if it is None. Released claims count, too."""
        return [OwnerId(row[0]) for row in self._db.execute(_CLAIMANTS, (claim,))]

    def open_claims(self, owner: OwnerId, after: bytes, limit: int) -> list[ClaimId]:
        """Return up to `limit` unreleased claims of an owner whose ids follow `after`, in order."""
        return [ClaimId(row[0]) for row in self._db.execute(_OPEN, (owner, after, limit))]

    def released(self, owner: OwnerId, claims: Sequence[ClaimId]) -> set[ClaimId]:
        """Return the given claims of an owner for which a signed release of the store's network is stored."""
        rows = self._db.execute(_RELEASED, (apsw.carray(tuple(claims)), owner)) if claims else ()
        return {claim for (claim,) in rows}

    def released_claims(self, owner: OwnerId, after: bytes, limit: int, *, has_part: bool) -> list[ClaimId]:
        """Return up to `limit` claims of an owner that a signed release of any network ends, in order after `after`.

        `has_part` selects either the claims that a claim part in this store lists, or the other claims.
        """
        return [ClaimId(row[0]) for row in self._db.execute(_ALL_RELEASED, (owner, after, limit, has_part))]

    def ended_claims(self, owner: OwnerId, after: bytes, limit: int) -> list[ClaimId]:
        """Return up to `limit` claims of an owner that were ended without a signed release, in order after `after`."""
        return [ClaimId(row[0]) for row in self._db.execute(_ENDED, (owner, after, limit))]
