"""The index of a segment store: an SQLite database that can be rebuilt from the segments at any time.

It follows the segments in one way: `commit` takes records as they lie there, in order, whether they have just been
appended or recovery finds them, so both end at the same index. `quarantine`, `rotten`, `lose` and `cut` tell it what
the disk has lost; `move`, `drop_parts` and `drop_segment` what was copied elsewhere.
"""

from __future__ import annotations

from array import array
from collections.abc import Iterable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field
from typing import Final

import apsw

from capsa.core.claims import ClaimPart, ReleaseNote
from capsa.core.ids import BlockId, ClaimId, OwnerId
from capsa.core.store.segments import RecordKind
from capsa.stores.tables.blocks import BlockRows
from capsa.stores.tables.candidates import Candidates
from capsa.stores.tables.claims import ClaimRows
from capsa.stores.tables.doubts import Doubts
from capsa.stores.tables.id_map import TIERS, WritableIdMap
from capsa.stores.tables.queries import Place, Queries
from capsa.stores.tables.records import Applied, Value, runs_of_blocks, value_of
from capsa.stores.tables.schema import SCHEMA, VERSION, check_version
from capsa.stores.tables.tallies import Tallies

__all__ = ["Applied", "Index", "SegmentState", "Value", "value_of"]

_CACHE_KIB: Final = 16 * 1024
"""Enough for the ends of all tables and for most of the tiers in which ids are looked up first."""
_PUT_SEGMENT: Final = """
INSERT INTO segments VALUES (?1, ?2, ?3, ?4) ON CONFLICT (number) DO UPDATE SET secret = ?2, frontier = ?3, sealed = ?4
"""
_BEHIND: Final = """
SELECT blocks.number FROM loads CROSS JOIN blocks ON blocks.number BETWEEN loads.first AND loads.last
    WHERE loads.segment = ?1 AND blocks.segment = ?1 AND blocks.offset + blocks.length > ?2
"""


@dataclass(frozen=True, slots=True)
class SegmentState:
    """A segment as the index knows it: valid up to `frontier` bytes; nothing is appended once it is sealed.

    One that cannot be read for now has the frontier that it had, negative.
    """

    number: int
    secret: bytes = field(repr=False)
    frontier: int
    sealed: bool


class Index(Queries):
    """The one writer of the index; runs on the disk lane.

    `tiers` are the sizes of the smaller tiers of the map from ids to numbers, in rows.
    """

    def __init__(self, connection: apsw.Connection, tiers: Sequence[int] = TIERS) -> None:
        has_tables = check_version(connection)
        connection.pragma("cache_size", -_CACHE_KIB)
        ids = WritableIdMap(connection, tiers)
        super().__init__(connection, ids)
        self._writable_ids = ids
        self._tallies = Tallies(connection)
        self._candidates = Candidates(connection)
        self._blocks = BlockRows(connection, ids, self._tallies, self._candidates)
        self._claims = ClaimRows(connection, self._blocks, self._tallies, self._candidates)
        self._doubts = Doubts(connection)
        if not has_tables:
            with self._transaction():
                connection.execute(SCHEMA)
                connection.pragma("user_version", VERSION)

    def limit_cache(self, size_kib: int) -> None:
        """Keep at most this much of the index in memory."""
        self._db.pragma("cache_size", -size_kib)

    @contextmanager
    def _transaction(self) -> Iterator[None]:
        """All or nothing of what is written; at the end what is derived from it follows."""
        self._db.execute("BEGIN IMMEDIATE")
        try:
            yield
            self._candidates.prune()
            self._writable_ids.fold()
            self._tallies.write()
            self._db.execute("COMMIT")
        except BaseException:
            for remembering in (self._writable_ids, self._tallies, self._candidates, self._blocks, self._claims):
                remembering.forget()
            if self._db.in_transaction:  # SQLite itself rolls back where the disk is full or fails
                self._db.execute("ROLLBACK")
            raise

    def segments(self) -> list[SegmentState]:
        """All segments that are known, by number."""
        rows = self._db.execute("SELECT number, secret, frontier, sealed FROM segments ORDER BY number")
        return [SegmentState(number, secret, frontier, bool(sealed)) for number, secret, frontier, sealed in rows]

    def segment(self, number: int) -> SegmentState | None:
        """One of them."""
        row = self._db.execute("SELECT secret, frontier, sealed FROM segments WHERE number = ?", (number,)).fetchone()
        return SegmentState(number, row[0], row[1], bool(row[2])) if row else None

    def commit(self, records: Sequence[Applied], segments: Sequence[SegmentState]) -> None:
        """In one transaction: take in records that are durable, in order, and move the frontiers behind them.

        A repeat changes nothing.
        """
        with self._transaction():
            for run in runs_of_blocks(records):
                self._apply(run)
            self._put_segments(segments)

    def _apply(self, run: Sequence[Applied]) -> None:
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
        """In one transaction: point from old places to new ones, and move the frontiers behind these.

        Each move is (kind, id, old place, new place), of a block, a claim part or a release. What has gone or moved
        elsewhere meanwhile stays as it is.
        """
        with self._transaction():
            self._blocks.move([(BlockId(move[1]), *move[2:]) for move in moves if move[0] is RecordKind.BLOCK])
            for kind, identifier, old, new in moves:
                if kind is not RecordKind.BLOCK:
                    self._claims.move(kind, identifier, old, new)
            self._put_segments(segments)

    def drop_parts(self, digests: Sequence[bytes]) -> None:
        """Forget claim parts, and that they cover anything. The releases of their claims stay."""
        with self._transaction():
            for digest in digests:
                self._claims.drop("digest = ?", (digest,))

    def drop_segment(self, number: int) -> bool:
        """Forget a segment; False, and nothing is done, if something in it still counts."""
        if self._is_live(number):
            return False
        with self._transaction():
            self._drop_segment(number)
        return True

    def _drop_segment(self, number: int) -> None:
        self._db.execute("DELETE FROM segments WHERE number = ?", (number,))
        self._db.execute("DELETE FROM loads WHERE segment = ?", (number,))

    def persist(self) -> bool:
        """Make all that was committed survive power loss; False where readers stand in the way, who never wait."""
        logged, checkpointed = self._db.wal_checkpoint(mode=apsw.SQLITE_CHECKPOINT_PASSIVE)
        return logged == checkpointed

    def quarantine(self, blocks: Sequence[BlockId]) -> None:
        """Move blocks into the table of rot: those that are here, and those that are missing of what is claimed."""
        with self._transaction():
            self._blocks.rot(array("q", self._writable_ids.find(blocks).values()))

    def give_up(self, blocks: Sequence[BlockId], owner: OwnerId, claims: Sequence[ClaimId]) -> None:
        """Forget where blocks lie that nothing keeps but these claims of an owner: other nodes hold them."""
        with self._transaction():
            self._blocks.give_up(array("q", self._writable_ids.find(blocks).values()), owner, claims)

    def end_claims(self, owner: OwnerId, claims: Sequence[ClaimId]) -> None:
        """Treat claims as released, though no release is here."""
        with self._transaction():
            self._claims.end(owner, claims)

    def revive_claims(self, owner: OwnerId, claims: Sequence[ClaimId]) -> None:
        """Let claims count again that `end_claims` ended; those that were released stay so."""
        with self._transaction():
            self._claims.revive(owner, claims)

    def miss(self, blocks: Iterable[BlockId]) -> None:
        """Note that blocks may have been here: those that a claim covers, and that are not, should be."""
        if lost := [block for block in blocks if self.place(block) is None]:
            self.quarantine(lost)

    def lose(self, records: Sequence[tuple[RecordKind, bytes, Place]]) -> None:
        """Note that claim parts and releases at these places are damaged; those that lie elsewhere by now are not."""
        with self._transaction():
            for _, digest, place in records:
                at = (digest, place.segment, place.offset)
                self._claims.lose("digest = ? AND segment = ? AND offset = ?", at)

    def rotten(self, block: BlockId, place: Place) -> None:
        """Note that the bytes at `place` are not the block they were; a good copy elsewhere stays in service."""
        with self._transaction():
            self._blocks.rot_at(block, place)

    def lapse(self, blocks: Sequence[BlockId], now: int) -> None:
        """Let blocks leave the bin, and be pending no more where that ended by Unix time `now`."""
        with self._transaction():
            self._blocks.lapse(array("q", self._writable_ids.find(blocks).values()), now)

    def abandon(self, claims: Sequence[ClaimId], blocks: Sequence[BlockId]) -> dict[BlockId, int]:
        """Let blocks be pending under these claims no more; those of them that nothing ever kept else, with sizes.

        Those are collectable from now on.
        """
        with self._transaction():
            return self._blocks.abandon(claims, blocks)

    def settle_pending(self, first: int, limit: int) -> int | None:
        """Do up to `limit` steps of `SegmentStore.settle_pending`, from a block's number on; where to go on, if so."""
        if rows := self._blocks.superseded(first, limit):
            with self._transaction():
                self._blocks.end_pending(rows)
        return rows[-1][0] if len(rows) == limit else None

    def take_out(self, segment: int) -> None:
        """A segment cannot be read for now: its blocks are damaged until they are put again or it is back.

        What claims and releases in it say holds on. Its frontier is negative from now on, until `commit` says another.
        """
        with self._transaction():
            self._blocks.rot(self._behind(segment, 0))
            self._db.execute("UPDATE segments SET frontier = -abs(frontier) WHERE number = ?", (segment,))
            if not self._is_sealed(segment):  # the index may be behind it
                self._doubts.open()

    def cut(self, segment: int, size: int) -> None:
        """A segment turned out to end at `size` bytes (0: it is gone): what lay behind is lost.

        What claims and releases there said holds on, as far as the index knows it. One that was sealed, and in which
        nothing counted any more, was perhaps being removed.
        """
        with self._transaction():
            if self._is_live(segment):
                self._blocks.rot(self._behind(segment, size))
                self._claims.lose("segment = ?1 AND offset + length > ?2", (segment, size))
                self._doubts.open()
            elif not self._is_sealed(segment):
                self._doubts.open()
            if size:
                self._db.execute("UPDATE segments SET frontier = min(frontier, ?2) WHERE number = ?1", (segment, size))
            else:
                self._tallies.write()
                self._drop_segment(segment)

    def _behind(self, segment: int, size: int) -> array[int]:
        """The numbers of blocks that lie in a segment behind `size` bytes."""
        rows = self._db.execute(_BEHIND, (segment, size))
        return array("q", [row[0] for row in rows])

    def doubt(self) -> None:
        """Claims may be lost that the index does not know of."""
        with self._transaction():
            self._doubts.open()

    def begin_anew(self, now: int) -> None:
        """Once everything was taken in: where claims may be lost that nothing here names, let what is pending and what
        lies in the bin be so since Unix time `now`, as well as what only released claims cover."""
        if not self._doubts.is_open and not self.lost_parts():
            return
        with self._transaction():
            self._claims.drop_spent()
            if self._doubts.is_open:
                self._doubts.renew(now)

    def _is_sealed(self, segment: int) -> bool:
        sql = "SELECT 1 FROM segments WHERE number = ? AND sealed"
        return self._db.execute(sql, (segment,)).fetchone() is not None

    def _is_live(self, segment: int) -> bool:
        sql = "SELECT 1 FROM loads WHERE segment = ? AND live <> 0"
        return self._db.execute(sql, (segment,)).fetchone() is not None
