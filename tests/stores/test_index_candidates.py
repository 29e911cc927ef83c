"""The index looks for collectable blocks where something depends on it, and no longer."""

from __future__ import annotations

from typing import Final

import pytest

from capsa.core.ids import BlockId
from capsa.core.store.segments import NO_CLAIM, RecordHeader, RecordKind
from capsa.stores.index import DecodedPayload, Index, SegmentState
from capsa.stores.tables.queries import Place
from capsa.testing.store_cast import START, claim_id, claim_part, ids_of, make_blocks, release_of
from capsa.testing.world.disk import SimDisk
from tests.stores.contents import INDEX
from tests.stores.rigs import sim_disk

NOW: Final = int(START)
BLOCKS: Final = make_blocks(10, 20, 30)


class Store:
    """An index and the end of its one segment."""

    def __init__(self) -> None:
        self.disk: SimDisk = sim_disk()
        self.disk.make_folder("store")
        self.index = Index(self.disk.database(INDEX, durable=False))
        self.end = 64
        for block, data in BLOCKS:
            self.commit(RecordHeader(RecordKind.BLOCK, len(data), block, claim_id(9), NOW), None)

    def commit(self, header: RecordHeader, value: DecodedPayload) -> None:
        place = Place(1, self.end + 88, header.length)
        self.end += 1000
        self.index.commit([(header, place, value)], [SegmentState(1, bytes(32), self.end, sealed=False)])

    def claim(self, number: int, *, retain_until: int = 0) -> None:
        part = claim_part(claim_id(number), BLOCKS, retain_until=retain_until)
        self.commit(RecordHeader(RecordKind.CLAIM, 100, part.digest, NO_CLAIM, NOW), part)

    def release(self, number: int) -> None:
        note = release_of(claim_id(number))
        self.commit(RecordHeader(RecordKind.RELEASE, 100, note.digest, NO_CLAIM, NOW), note)

    def tell(self, kind: RecordKind, ids: list[BlockId], claim: int = 9) -> None:
        self.commit(RecordHeader(kind, 32 * len(ids), bytes(32), claim_id(claim), NOW), tuple(ids))

    def candidates(self) -> int:
        connection = self.disk.database(INDEX, durable=False)
        ((count,),) = connection.execute("SELECT count(*) FROM candidates")
        connection.close()
        return int(count)


def test_what_was_released_is_looked_at_until_all_of_it_lies_in_the_bin() -> None:
    store = Store()
    store.claim(1)
    assert store.candidates() == 0
    store.release(1)
    store.tell(RecordKind.BIN, ids_of(BLOCKS[:2]))
    assert store.candidates() == 1
    store.tell(RecordKind.BIN, ids_of(BLOCKS[2:]))
    assert store.candidates() == 0
    store.tell(RecordKind.HOLD, ids_of(BLOCKS[:1]), claim=2)
    assert store.candidates() == 1
    store.tell(RecordKind.DISCARD, ids_of(BLOCKS[:1]))
    assert store.candidates() == 0


def test_what_another_claim_keeps_is_not_looked_at_until_that_is_released() -> None:
    store = Store()
    store.claim(1)
    store.claim(2, retain_until=NOW + 100)
    store.release(1)
    assert store.candidates() == 0
    store.release(2)
    assert store.candidates() == 1
    assert store.index.collectable(NOW + 99, retained=True, limit=9) == []
    assert store.index.collectable(NOW + 8 * 86_400, retained=True, limit=9) == sorted(ids_of(BLOCKS))


@pytest.mark.gate
def test_what_many_claims_released_is_let_go_bit_by_bit() -> None:
    """A few with each commit, so that none takes long."""
    store = Store()
    for number in range(20, 60):
        store.claim(number)
    for number in range(20, 59):
        store.release(number)
    for _ in range(20):
        store.tell(RecordKind.HOLD, ids_of(BLOCKS[:1]))
    assert store.candidates() == 0
    store.release(59)
    assert store.candidates() == 1
    store.index.quarantine(ids_of(BLOCKS))
    assert store.candidates() == 0
