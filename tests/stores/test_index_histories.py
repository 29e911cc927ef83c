"""Whatever an index is told, in whatever order, it answers as one that counts and searches everything."""

from __future__ import annotations

from collections.abc import Callable
from typing import Final, TypeAlias

import pytest
from hypothesis import example, given, settings
from hypothesis import strategies as st

from capsa.core.claims import ClaimItem, make_part
from capsa.core.ids import BlockId, ClaimId, OwnerId
from capsa.core.store.segments import NO_CLAIM, RecordHeader, RecordKind, record_size
from capsa.stores.base import PENDING_SECONDS
from capsa.stores.index import DecodedRecord, Index, SegmentState
from capsa.stores.tables.queries import ListedRecord, Place
from capsa.testing.store_cast import (
    ALICE,
    BOB,
    HOME,
    NETWORK,
    START,
    claim_id,
    claim_part,
    ids_of,
    make_blocks,
    release_of,
)
from tests.stores.contents import check_derived
from tests.stores.index_model import LOST, IndexModel
from tests.stores.rigs import sim_disk
from tests.variants import some

TIERS: Final = (2, 4, 12)
"""So few rows that every history folds all tiers many times."""
SEGMENT_SIZE: Final = 2500
BLOCKS: Final = make_blocks(*range(1, 25))
IDS: Final = ids_of(BLOCKS)
CLAIMS: Final = [claim_id(number) for number in range(1, 5)]
NOW: Final = int(START)
SPAN: Final = 2 * PENDING_SECONDS
PARTS: Final = [
    claim_part(CLAIMS[0], BLOCKS[:8]),
    claim_part(CLAIMS[0], BLOCKS[8:14], number=1),
    claim_part(CLAIMS[1], BLOCKS[4:20]),
    claim_part(CLAIMS[1], BLOCKS[2:12], key=BOB),
    claim_part(CLAIMS[2], BLOCKS[:6], key=BOB, retain_until=NOW + SPAN // 2),
    make_part(
        ALICE,
        NETWORK,
        HOME,
        0,
        [
            ClaimItem(CLAIMS[2], 1, 0, tuple(IDS[6:12]), (1,) * 6),
            ClaimItem(CLAIMS[3], 1, NOW + SPAN, tuple(IDS[10:14]), (1,) * 4),
        ],
    ),
]
NOTES: Final = [
    release_of(CLAIMS[0]),
    release_of(CLAIMS[0], CLAIMS[1]),
    release_of(CLAIMS[2], CLAIMS[3]),
    release_of(CLAIMS[1], key=BOB),
    release_of(CLAIMS[2], key=BOB),
]


class Life:
    """An index, the model beside it, and the segments that both are told of."""

    def __init__(self) -> None:
        disk = sim_disk()
        disk.make_folder("store")
        self.disk = disk
        self.index = self._open()
        self.model = IndexModel()
        self.now = NOW
        self.segment, self.end = 1, 64
        self.written: list[DecodedRecord] = []

    def _open(self) -> Index:
        return Index(self.disk.database("store/index.db", durable=False), TIERS)

    def reopen(self) -> None:
        self.index.close()
        self.index = self._open()

    def place(self, length: int) -> Place:
        """Room at the end of the segments."""
        if self.end + record_size(length) > SEGMENT_SIZE:
            self.segment, self.end = self.segment + 1, 64
        place = Place(self.segment, self.end + 88, length)
        self.end += record_size(length)
        return place

    def states(self) -> list[SegmentState]:
        """The states of the newest two segments, since a batch may have crossed from one to the other."""
        numbers = [number for number in (self.segment - 1, self.segment) if number]
        for number in numbers:
            self.model.segments[number] = self.end, number < self.segment
        return [SegmentState(number, bytes(32), self.end, number < self.segment) for number in numbers]

    def commit(self, *records: DecodedRecord) -> None:
        self.index.commit(records, self.states())


Step: TypeAlias = Callable[[Life], None]
_some = st.lists(st.sampled_from(range(len(BLOCKS))), min_size=1, max_size=12)
_claims = st.sampled_from(CLAIMS)


def put(which: list[int], claim: ClaimId) -> Step:
    def step(life: Life) -> None:
        records = []
        for number in which:
            block, data = BLOCKS[number]
            header = RecordHeader(RecordKind.BLOCK, len(data), block, claim, life.now)
            records.append((header, life.place(len(data)), None))
        life.commit(*records)
        for header, place, _ in records:
            life.model.put(header, place)
        life.written += records

    return step


def meet_again(at: int) -> Step:
    def step(life: Life) -> None:
        if life.written:
            header, place, _ = record = life.written[at % len(life.written)]
            life.commit(record)
            life.model.put(header, place)

    return step


def about(kind: RecordKind, which: list[int], claim: ClaimId) -> Step:
    def step(life: Life) -> None:
        blocks = tuple(dict.fromkeys(IDS[number] for number in which))
        header = RecordHeader(kind, 32 * len(blocks), bytes(32), claim, life.now)
        life.commit((header, life.place(header.length), blocks))
        match kind:
            case RecordKind.HOLD:
                life.model.hold(blocks, claim, life.now)
            case RecordKind.BIN:
                life.model.lay_in_bin(blocks, life.now)
            case _:
                life.model.discard(blocks)

    return step


def claim(number: int) -> Step:
    def step(life: Life) -> None:
        part, place = PARTS[number], life.place(100 + number)
        life.commit((RecordHeader(RecordKind.CLAIM, place.length, part.digest, NO_CLAIM, life.now), place, part))
        life.model.claim(part, place)

    return step


def release(number: int) -> Step:
    def step(life: Life) -> None:
        note, place = NOTES[number], life.place(50 + number)
        life.commit((RecordHeader(RecordKind.RELEASE, place.length, note.digest, NO_CLAIM, life.now), place, note))
        life.model.release(note, place)

    return step


def wait(seconds: int) -> Step:
    def step(life: Life) -> None:
        life.now += seconds

    return step


def quarantine(which: list[int]) -> Step:
    def step(life: Life) -> None:
        blocks = [IDS[number] for number in which]
        life.index.quarantine(blocks)
        life.model.spoil(blocks)

    return step


def spoil_at(at: int) -> Step:
    def step(life: Life) -> None:
        if life.written:
            header, place, _ = life.written[at % len(life.written)]
            life.index.mark_damaged_at(BlockId(header.id), place)
            life.model.spoil_at(BlockId(header.id), place)

    return step


def cut(segment: int, size: int) -> Step:
    def step(life: Life) -> None:
        number = segment % life.segment + 1
        life.index.cut(number, size)
        life.model.cut(number, size)

    return step


def take_out(segment: int) -> Step:
    def step(life: Life) -> None:
        number = segment % life.segment + 1
        life.index.mark_unreadable(number)
        life.model.mark_unreadable(number)

    return step


def lose(at: int) -> Step:
    def step(life: Life) -> None:
        records = [record for record in life.model.pointed() if record[0] is not RecordKind.BLOCK]
        if records:
            kind, digest, place = records[at % len(records)]
            life.index.lose([(kind, digest, Place(place.segment, place.offset + 8, place.length))])
            life.index.lose([(kind, digest, place)])
            life.model.lose([(kind, digest, place)])

    return step


def begin_anew() -> Step:
    def step(life: Life) -> None:
        life.index.restart_grace_periods(life.now)
        life.model.restart_grace_periods(life.now)

    return step


def doubt() -> Step:
    def step(life: Life) -> None:
        life.index.suspect_lost_claims()
        life.model.doubt = True

    return step


def lapse(which: list[int]) -> Step:
    def step(life: Life) -> None:
        blocks = [IDS[number] for number in which]
        life.index.expire(blocks, life.now)
        life.model.expire(blocks, life.now)

    return step


def carry(segment: int) -> Step:
    """What compaction does: copy what counts, with a stale move among it, and let go of the rest."""

    def step(life: Life) -> None:
        number = segment % life.segment + 1
        carried = [
            (*record, life.place(record[2].length)) for record in life.model.pointed() if record[2].segment == number
        ]
        stale = [(RecordKind.BLOCK, bytes(IDS[0]), Place(number, 3, 1), Place(life.segment, 3, 1))]
        life.index.move([*stale, *carried], life.states())
        for kind, identifier, _, new in carried:
            match kind:
                case RecordKind.BLOCK:
                    life.model.blocks[BlockId(identifier)] = new
                case RecordKind.CLAIM:
                    life.model.parts[identifier] = life.model.parts[identifier][0], new
                case _:
                    life.model.notes[identifier] = life.model.notes[identifier][0], new
        assert life.index.drop_segment(number) == life.model.drop_segment(number)

    return step


def drop_parts(spent: bool) -> Step:
    def step(life: Life) -> None:
        digests = [part.digest for part in PARTS[:3]]
        if spent:
            digests = life.model.spent_parts([part.digest for part in PARTS], life.now)
        life.index.drop_parts(digests)
        life.model.drop_parts(digests)

    return step


def reopen() -> Step:
    return Life.reopen


_numbers = st.integers(0, 1000)
STEPS: Final = st.one_of(
    st.builds(put, _some, _claims),
    st.builds(put, _some, _claims),
    st.builds(claim, st.integers(0, len(PARTS) - 1)),
    st.builds(claim, st.integers(0, len(PARTS) - 1)),
    st.builds(release, st.integers(0, len(NOTES) - 1)),
    st.builds(about, st.sampled_from([RecordKind.HOLD, RecordKind.BIN, RecordKind.DISCARD]), _some, _claims),
    st.builds(wait, st.sampled_from([1, PENDING_SECONDS - 1, SPAN // 2])),
    st.builds(meet_again, _numbers),
    st.builds(quarantine, _some),
    st.builds(spoil_at, _numbers),
    st.builds(cut, _numbers, st.sampled_from([0, 64, 700, 1500])),
    st.builds(take_out, _numbers),
    st.builds(lapse, _some),
    st.builds(carry, _numbers),
    st.builds(drop_parts, st.booleans()),
    st.builds(lose, _numbers),
    st.builds(begin_anew),
    st.builds(doubt),
    st.builds(reopen),
)


def check(life: Life) -> None:
    index, model, now = life.index, life.model, life.now
    for block in IDS:
        assert index.place(block) == model.blocks.get(block)
    assert index.missing(IDS) == [block for block in IDS if block not in model.blocks]
    assert index.claimed(IDS) == [block for block in IDS if block in model.blocks and model.is_claimed(block)]
    assert index.in_bin(IDS) == [(block, model.bin[block]) for block in IDS if block in model.bin]
    assert index.damaged() == sorted(model.rot)
    assert index.damaged_among(IDS) == [block for block in IDS if block in model.rot]
    for name in CLAIMS:
        assert index.needing_hold(name, IDS, now) == model.needing_hold(name, IDS, now)
        assert index.held(name, IDS) == [(b, model.pending[b, name]) for b in IDS if (b, name) in model.pending]
    for part in PARTS:
        place = model.parts.get(part.digest, (None, LOST))[1]
        assert index.part_place(part.digest) == (None if place == LOST else place)
    for note in NOTES:
        place = model.notes.get(note.digest, (None, LOST))[1]
        assert index.note_place(note.digest) == (None if place == LOST else place)
    assert index.lost_parts() == sorted(digest for digest, (_, place) in model.parts.items() if place == LOST)
    for owner in (None, OwnerId(ALICE.public), OwnerId(BOB.public)):
        assert index.stats(owner) == model.stats(owner)
        assert index.parts(owner) == sorted(
            d for d, (part, place) in model.parts.items() if owner in (None, part.owner) and place != LOST
        )
    assert index.loads() == model.loads()
    digests = [part.digest for part in PARTS]
    for time in (now, now + 0.5, now + PENDING_SECONDS, now + SPAN):
        assert index.spent_parts(digests, time) == model.spent_parts(digests, time)
        assert index.kept(IDS, time) == [b for b in IDS if b in model.blocks and model.is_kept(b, time)]
        for retained in (True, False):
            expected = model.collectable(time, retained=retained)
            assert index.collectable(time, retained=retained, limit=100) == expected
            few = index.collectable(time, retained=retained, limit=2)
            assert few == sorted(few)
            assert set(few) <= set(expected)
            assert len(few) == min(2, len(expected))
            assert index.binned(time - SPAN, retained=retained, limit=100) == model.binned(
                time - SPAN, retained=retained
            )
            assert index.binned(time, retained=retained, limit=100) == model.binned(time, retained=retained)
    check_listing(index, model)


def check_listing(index: Index, model: IndexModel) -> None:
    met: list[ListedRecord] = []
    while step := index.listed(met[-1].position if met else 0, 7):
        met += step
    pointed = model.pointed()
    assert len(met) == len(pointed)
    assert {(record.kind, record.id, record.place) for record in met} == set(pointed)
    for number in {place.segment for _, _, place in pointed}:
        asked = [(kind, identifier, place.offset) for kind, identifier, place in pointed]
        assert index.live(number, asked) == [place.segment == number for _, _, place in pointed]


@pytest.mark.full
@given(st.lists(STEPS, min_size=1, max_size=25))
@settings(max_examples=some(150))
@example([put([0, 1], CLAIMS[0]), claim(0), release(0), about(RecordKind.BIN, [0, 1], CLAIMS[0]), put([0], CLAIMS[0])])
@example([put([0], CLAIMS[0]), about(RecordKind.BIN, [0], CLAIMS[0]), put([0, 0], CLAIMS[0])])
def test_any_history(steps: list[Step]) -> None:
    life = Life()
    for step in steps:
        step(life)
        check_derived_of(life)
    check(life)
    life.reopen()
    check(life)
    life.index.close()


def check_derived_of(life: Life) -> None:
    """Over a connection of its own, as a reader has."""
    connection = life.disk.database("store/index.db", durable=False)
    check_derived(connection)
    connection.close()
