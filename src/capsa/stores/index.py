"""The index of a segment store: an SQLite database that can be rebuilt from the segments at any time.

All records enter it through `commit`, in the order of the log, whether they were just appended or found by recovery.
Both paths therefore produce the same index. `quarantine`, `mark_damaged_at`, `lose` and `cut` record damage on the
disk. `move`, `drop_parts` and `drop_segment` record the results of compaction.
"""

from __future__ import annotations

from array import array
from collections.abc import Iterable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field
from typing import Final

import apsw

from capsa.core.claims import ClaimPart, ReleaseNote
from capsa.core.ids import BlockId, ClaimId, NetworkId, OwnerId
from capsa.core.store.segments import RecordKind
from capsa.stores.tables.blocks import BlockRows
from capsa.stores.tables.candidates import Candidates
from capsa.stores.tables.claims import ClaimRows
from capsa.stores.tables.id_map import TIERS, WritableIdMap
from capsa.stores.tables.lost_claims import LostClaimsFlag
from capsa.stores.tables.networks import NETWORK_SCHEMA
from capsa.stores.tables.queries import Place, Queries
from capsa.stores.tables.records import DecodedPayload, DecodedRecord, decode_payload, runs_of_blocks
from capsa.stores.tables.schema import SCHEMA, VERSION, check_version
from capsa.stores.tables.totals import RunningTotals

__all__ = ["DecodedPayload", "DecodedRecord", "Index", "SegmentState", "decode_payload"]

_CACHE_KIB: Final = 16 * 1024
"""The size of SQLite's page cache, which holds the growing ends of all tables and most of the small id tiers."""
_PUT_SEGMENT: Final = """
INSERT INTO segments VALUES (?1, ?2, ?3, ?4) ON CONFLICT (number) DO UPDATE SET secret = ?2, frontier = ?3, sealed = ?4
"""
_BLOCKS_BEYOND: Final = """
SELECT blocks.number FROM loads CROSS JOIN blocks ON blocks.number BETWEEN loads.first AND loads.last
    WHERE loads.segment = ?1 AND blocks.segment = ?1 AND blocks.offset + blocks.length > ?2
"""


@dataclass(frozen=True, slots=True)
class SegmentState:
    """A segment file's entry in the index."""

    number: int
    secret: bytes = field(repr=False)
    """The random key with which the segment's record headers are authenticated."""
    frontier: int
    """The offset up to which the segment's records are committed. It is negated while the file cannot be read."""
    sealed: bool
    """Whether the segment is complete, so that nothing is appended to it any more."""


class Index(Queries):
    """Writes the SQLite index that locates blocks and claims in a store's segment files.

    A store has only one such writer, which is used in the disk thread.

    `tiers` gives the sizes, in rows, of all but the largest tier of the map from block ids to row numbers.
    """

    def __init__(self, connection: apsw.Connection, tiers: Sequence[int] = TIERS) -> None:
        has_tables = check_version(connection)
        connection.pragma("cache_size", -_CACHE_KIB)
        ids = WritableIdMap(connection, tiers)
        super().__init__(connection, ids)
        self.unreadable_segments = list[int]()
        """The segments that could not be read when the store was opened. The index may lack their claims."""
        self._writable_ids = ids
        self._totals = RunningTotals(connection)
        self._candidates = Candidates(connection)
        self._blocks = BlockRows(connection, ids, self._totals, self._candidates)
        self._claims = ClaimRows(connection, self._blocks, self._totals, self._candidates)
        self._lost_claims = LostClaimsFlag(connection)
        if not has_tables:
            with self._transaction():
                connection.execute(SCHEMA + NETWORK_SCHEMA)
                connection.pragma("user_version", VERSION)
        else:
            connection.execute(NETWORK_SCHEMA)

    def limit_cache(self, size_kib: int) -> None:
        """Keep at most this much of the index in memory."""
        self._db.pragma("cache_size", -size_kib)

    @contextmanager
    def _transaction(self) -> Iterator[None]:
        """Run the body in a write transaction, and update the totals and other derived tables before the commit."""
        self._db.execute("BEGIN IMMEDIATE")
        try:
            yield
            self._candidates.prune()
            self._writable_ids.merge_tiers()
            self._totals.write()
            self._db.execute("COMMIT")
        except BaseException:
            for remembering in (self._writable_ids, self._totals, self._candidates, self._blocks, self._claims):
                remembering.forget()
            # If the disk is full or has failed, SQLite may already have rolled the transaction back.
            if self._db.in_transaction:
                self._db.execute("ROLLBACK")
            raise

    @property
    def network(self) -> NetworkId | None:
        """Return the network whose claim parts and releases are listed; None if the index was never given one."""
        return self._claims.networks.current

    def change_network(self, before: NetworkId, after: NetworkId, keeper: OwnerId) -> None:
        """List the records of the network `after` from now on (`capsa.stores.tables.networks`).

        Records whose network is not recorded belong to `before`. In the claim parts of other networks, all claims end
        except those of the owner `keeper`, because no release for them can arrive any more.
        """
        with self._transaction():
            self._claims.networks.change(before, after)
            self._claims.end_foreign(keeper)

    def segments(self) -> list[SegmentState]:
        """Return the states of all segments, ordered by number."""
        rows = self._db.execute("SELECT number, secret, frontier, sealed FROM segments ORDER BY number")
        return [SegmentState(number, secret, frontier, bool(sealed)) for number, secret, frontier, sealed in rows]

    def segment(self, number: int) -> SegmentState | None:
        """Return the state of a segment; None if the index does not know it."""
        row = self._db.execute("SELECT secret, frontier, sealed FROM segments WHERE number = ?", (number,)).fetchone()
        return SegmentState(number, row[0], row[1], bool(row[2])) if row else None

    def commit(self, records: Sequence[DecodedRecord], segments: Sequence[SegmentState]) -> None:
        """Index durable log records in order, and store the new states of their segments, in one transaction.

        Repeating the call changes nothing.
        """
        with self._transaction():
            for run in runs_of_blocks(records):
                self._apply(run)
            self._put_segments(segments)

    def _apply(self, run: Sequence[DecodedRecord]) -> None:
        header, place, value = run[0]
        match header.kind, value:
            case RecordKind.BLOCK, _:
                self._blocks.put(run)
            case RecordKind.CLAIM, ClaimPart():
                self._claims.put(value, place)
            case RecordKind.RELEASE, ReleaseNote():
                self._claims.release(value, place)
            case RecordKind.HOLD, tuple():
                self._blocks.hold(value, header.claim, header.came)
            case RecordKind.DISCARD, tuple():
                self._blocks.discard(value)
            case RecordKind.BIN, tuple():
                self._blocks.bin(value, header.came)
            case _:
                raise AssertionError(f"a {header.kind.name} record without its value")

    def _put_segments(self, segments: Iterable[SegmentState]) -> None:
        self._db.executemany(
            _PUT_SEGMENT, [(state.number, state.secret, state.frontier, int(state.sealed)) for state in segments]
        )

    def move(self, moves: Sequence[tuple[RecordKind, bytes, Place, Place]], segments: Sequence[SegmentState]) -> None:
        """Point the index to the copies that compaction has made, and store the segments' states, in one transaction.

        Each move is the kind, id, old location and new location of a block, a claim part or a release. A record that
        was deleted or moved elsewhere in the meantime is skipped.
        """
        with self._transaction():
            self._blocks.move([(BlockId(move[1]), *move[2:]) for move in moves if move[0] is RecordKind.BLOCK])
            for kind, identifier, old, new in moves:
                if kind is not RecordKind.BLOCK:
                    self._claims.move(kind, identifier, old, new)
            self._put_segments(segments)

    def drop_parts(self, digests: Sequence[bytes]) -> None:
        """Remove claim parts and their references to blocks from the index. The releases of their claims stay."""
        with self._transaction():
            for digest in digests:
                self._claims.drop("digest = ?", (digest,))

    def drop_segment(self, number: int) -> bool:
        """Remove a segment from the index unless it still has live records, and return whether it was removed."""
        if self._is_live(number):
            return False
        with self._transaction():
            self._drop_segment(number)
        return True

    def _drop_segment(self, number: int) -> None:
        self._db.execute("DELETE FROM segments WHERE number = ?", (number,))
        self._db.execute("DELETE FROM loads WHERE segment = ?", (number,))

    def persist(self) -> bool:
        """Checkpoint the index, so that all commits survive power loss, and return whether that was completed.

        An active reader can prevent the checkpoint, because readers are never blocked.
        """
        logged, checkpointed = self._db.wal_checkpoint(mode=apsw.SQLITE_CHECKPOINT_PASSIVE)
        return logged == checkpointed

    def quarantine(self, blocks: Sequence[BlockId]) -> None:
        """Mark blocks as damaged. A block that is not stored is only marked if a claim part covers it."""
        with self._transaction():
            self._blocks.mark_damaged(array("q", self._writable_ids.find(blocks).values()))

    def give_up(self, blocks: Sequence[BlockId], owner: OwnerId, claims: Sequence[ClaimId]) -> None:
        """Mark blocks that are kept elsewhere as no longer stored here, although the given claims still pin them.

        A block stays if anything but these claims of the owner protects it.
        """
        with self._transaction():
            self._blocks.give_up(array("q", self._writable_ids.find(blocks).values()), owner, claims)

    def end_claims(self, owner: OwnerId, claims: Sequence[ClaimId]) -> None:
        """Treat an owner's claims as released, although no signed release is stored."""
        with self._transaction():
            self._claims.end(owner, claims)

    def revive_claims(self, owner: OwnerId, claims: Sequence[ClaimId]) -> None:
        """Reactivate claims (pins) that this node ended on its own, for example when a former member has rejoined.

        Claims with a signed release stay released.
        """
        with self._transaction():
            self._claims.revive(owner, claims)

    def mark_missing(self, blocks: Iterable[BlockId]) -> None:
        """Mark those of the given blocks as damaged that a claim part covers, but that are not stored."""
        if lost := [block for block in blocks if self.place(block) is None]:
            self.quarantine(lost)

    def lose(self, records: Sequence[tuple[RecordKind, bytes, Place]]) -> None:
        """Mark claim parts and releases as lost, unless they have moved away from the given damaged locations."""
        with self._transaction():
            for _, digest, place in records:
                at = (digest, place.segment, place.offset)
                self._claims.lose("digest = ? AND segment = ? AND offset = ?", at)

    def mark_damaged_at(self, block: BlockId, place: Place) -> None:
        """Mark a block as damaged whose bytes at `place` are wrong, unless the index points to another copy."""
        with self._transaction():
            self._blocks.mark_damaged_at(block, place)

    def expire(self, blocks: Sequence[BlockId], now: int) -> None:
        """Prepare blocks for their deletion while recovery replays the log: take them out of the bin.

        Their grace periods as fresh uploads are removed too, if these have expired by the Unix time `now`.
        """
        with self._transaction():
            self._blocks.expire(array("q", self._writable_ids.find(blocks).values()), now)

    def abandon(self, claims: Sequence[ClaimId], blocks: Sequence[BlockId]) -> dict[BlockId, int]:
        """End the temporary protection from garbage collection that blocks got from abandoned uploads (`claims`).

        Returns the blocks that nothing else has ever protected, with their sizes. They may now be garbage collected.
        """
        with self._transaction():
            return self._blocks.abandon(claims, blocks)

    def settle_pending(self, first: int, limit: int) -> int | None:
        """End the temporary protection from garbage collection of uploaded blocks that a signed claim now pins.

        This concerns blocks that were uploaded under the id of a different claim. One call handles up to `limit` rows,
        from the block number `first`. Returns the number at which to continue, or None at the end.
        """
        if rows := self._blocks.superseded(first, limit):
            with self._transaction():
                self._blocks.end_pending(rows)
        return rows[-1][0] if len(rows) == limit else None

    def redate_bin(self, after: float, since: int) -> None:
        """Replace each date of removal in the bin that is later than `after` by `since`. Both are Unix times."""
        with self._transaction():
            self._blocks.redate_bin(after, since)

    def mark_unreadable(self, segment: int) -> None:
        """Mark a segment file as unreadable, and its blocks as damaged until they are put again or the file is back.

        Its claims and releases stay in effect. The mark is a negated committed length (`frontier`), which lasts until
        `commit` updates the segment.
        """
        with self._transaction():
            self._blocks.mark_damaged(self._blocks_beyond(segment, 0))
            self._db.execute("UPDATE segments SET frontier = -abs(frontier) WHERE number = ?", (segment,))
            # An unsealed segment may contain claims that have not reached the index.
            if not self._is_sealed(segment):
                self._lost_claims.open()

    def cut(self, segment: int, size: int) -> None:
        """Record that a segment's file was truncated to `size` bytes, or is gone if `size` is 0.

        The lost blocks are marked as damaged. Lost claims and releases stay in effect as far as the index knows them. A
        sealed segment without live records is not treated as a loss, since compaction may have been removing it.
        """
        with self._transaction():
            if self._is_live(segment):
                self._blocks.mark_damaged(self._blocks_beyond(segment, size))
                self._claims.lose("segment = ?1 AND offset + length > ?2", (segment, size))
                self._lost_claims.open()
            elif not self._is_sealed(segment):
                self._lost_claims.open()
            if size:
                self._db.execute("UPDATE segments SET frontier = min(frontier, ?2) WHERE number = ?1", (segment, size))
            else:
                self._totals.write()
                self._drop_segment(segment)

    def _blocks_beyond(self, segment: int, size: int) -> array[int]:
        """Return the row numbers of the blocks that extend beyond the first `size` bytes of a segment."""
        rows = self._db.execute(_BLOCKS_BEYOND, (segment, size))
        return array("q", [row[0] for row in rows])

    def suspect_lost_claims(self) -> None:
        """Record that claims which the index never knew may have been lost, so that deletions will be delayed."""
        with self._transaction():
            self._lost_claims.open()

    def restart_grace_periods(self, now: int) -> None:
        """Postpone the deletion of all unpinned blocks if damage may have destroyed unindexed claims (pins).

        The grace periods restart at the Unix time `now` for blocks that await their claim, blocks in the bin, and
        blocks whose claims are all released. Lost claim parts that protect nothing are dropped, too. Call this after
        recovery has indexed all segments.
        """
        if not self._lost_claims.is_open and not self.lost_parts():
            return
        with self._transaction():
            self._claims.drop_spent()
            if self._lost_claims.is_open:
                self._lost_claims.renew(now)

    def _is_sealed(self, segment: int) -> bool:
        sql = "SELECT 1 FROM segments WHERE number = ? AND sealed"
        return self._db.execute(sql, (segment,)).fetchone() is not None

    def _is_live(self, segment: int) -> bool:
        sql = "SELECT 1 FROM loads WHERE segment = ? AND live <> 0"
        return self._db.execute(sql, (segment,)).fetchone() is not None
