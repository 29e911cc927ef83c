"""Record in `state.db` when holders proved blocks that wait for further proofs before their local copy is dropped.

A receipt has one date for all blocks of a claim part, so it cannot tell how old the proof of one block is. The table
is created on first use, and older versions of capsa ignore it.
"""

from __future__ import annotations

from collections.abc import Collection, Sequence
from typing import Final, TypeAlias, cast

from capsa.core.copies.offload import PROOF_SECONDS
from capsa.core.ids import BlockId, NodeId
from capsa.node.state.database import Database, durably

Proof: TypeAlias = tuple[BlockId, NodeId]

_SCHEMA: Final = """
CREATE TABLE IF NOT EXISTS proofs(block BLOB, node BLOB, proven REAL NOT NULL, PRIMARY KEY(block, node)) WITHOUT ROWID;
CREATE INDEX IF NOT EXISTS proofs_by_time ON proofs(proven);
"""


class RecentProofs:
    """The table of which holder has proven storing which block within the last `PROOF_SECONDS`."""

    def __init__(self, database: Database) -> None:
        self.database = database

    @durably
    def update(
        self, blocks: Sequence[BlockId], passed: Collection[Proof], failed: Collection[Proof], now: float
    ) -> set[Proof]:
        """Record passed and failed proofs of storage, and return all unexpired proofs of the given blocks.

        Proofs that are dated in the future are deleted like expired ones, since their true age is unknown.
        """
        self.database.script(_SCHEMA)
        self.database.rows("DELETE FROM proofs WHERE proven<? OR proven>?", now - PROOF_SECONDS, now)
        self.database.each("DELETE FROM proofs WHERE block=? AND node=?", failed)
        self.database.each("INSERT OR REPLACE INTO proofs VALUES(?,?,?)", [(*proof, now) for proof in passed])
        rows = self.database.among("SELECT block, node FROM proofs WHERE block IN carray(?1)", blocks)
        return set(cast("list[Proof]", rows))
