"""What compaction and scrubbing ask of the index, and tell it."""

from __future__ import annotations

from capsa.core.store.segments import NO_CLAIM, RecordHeader, RecordKind, record_size
from capsa.stores.index import DecodedRecord, Index, SegmentState
from capsa.stores.tables.queries import ListedRecord, Place, SegmentUsage
from capsa.testing.store_cast import START, Block, claim_id, claim_part, ids_of, make_blocks, release_of
from tests.stores.rigs import sim_disk

NOW = int(START)
BLOCK, CLAIM, RELEASE = RecordKind.BLOCK, RecordKind.CLAIM, RecordKind.RELEASE


def empty_index() -> Index:
    disk = sim_disk()
    disk.make_folder("store")
    return Index(disk.database("store/index.db", durable=False))


def state(number: int, frontier: int = 10_000, *, sealed: bool = True) -> SegmentState:
    return SegmentState(number, bytes([number]) * 32, frontier, sealed)


def block_at(block: Block, segment: int, offset: int, claim: int = 1) -> DecodedRecord:
    header = RecordHeader(BLOCK, len(block[1]), block[0], claim_id(claim), NOW)
    return header, Place(segment, offset, len(block[1])), None


def test_loads_count_what_the_index_points_to() -> None:
    index = empty_index()
    one, two = make_blocks(100, 201)
    part, note = claim_part(claim_id(1), [one, two]), release_of(claim_id(1))
    index.commit(
        [
            block_at(one, 1, 152),
            block_at(two, 2, 152),
            (RecordHeader(CLAIM, len(part.signed), part.digest, NO_CLAIM, NOW), Place(2, 600, len(part.signed)), part),
            (RecordHeader(RELEASE, len(note.signed), note.digest, NO_CLAIM, NOW), Place(2, 900, 9), note),
        ],
        [state(1), state(2, 2000, sealed=False), state(3)],
    )
    signed = record_size(len(part.signed)) + record_size(9)
    assert index.loads() == [
        SegmentUsage(1, 10_000, 88 + 104, sealed=True),
        SegmentUsage(2, 2000, record_size(201) + signed, sealed=False),
        SegmentUsage(3, 10_000, 0, sealed=True),
    ]
    index.quarantine(ids_of([two]))
    assert [load.live for load in index.loads()] == [88 + 104, signed, 0]


def test_what_is_damaged_is_found_without_a_look_at_what_is_whole() -> None:
    """Each `status` asks, also among ten million blocks."""
    disk = sim_disk()
    disk.make_folder("store")
    connection = disk.database("store/index.db", durable=False)
    index = Index(connection)
    blocks = make_blocks(*[10] * 2000)
    index.commit([block_at(block, 1, 152 + 96 * number) for number, block in enumerate(blocks)], [state(1)])
    index.quarantine(ids_of(blocks[:1]))
    steps = 0

    def count() -> bool:
        nonlocal steps
        steps += 1
        return False

    connection.set_progress_handler(count, 1)
    assert index.damaged(NOW) == ids_of(blocks[:1])
    assert steps < len(blocks)


def test_live_is_the_record_that_is_pointed_to() -> None:
    index = empty_index()
    one, two, absent = make_blocks(100, 200, 300)
    part, note = claim_part(claim_id(1), [one]), release_of(claim_id(2))
    index.commit(
        [
            block_at(one, 1, 152),
            block_at(two, 1, 400),
            (RecordHeader(CLAIM, 50, part.digest, NO_CLAIM, NOW), Place(1, 900, 50), part),
            (RecordHeader(RELEASE, 50, note.digest, NO_CLAIM, NOW), Place(1, 1300, 50), note),
            block_at(two, 2, 152),
        ],
        [state(1), state(2)],
    )
    asked = [
        (BLOCK, bytes(one[0]), 152),
        (BLOCK, bytes(one[0]), 160),
        (BLOCK, bytes(two[0]), 400),
        (BLOCK, bytes(absent[0]), 152),
        (CLAIM, part.digest, 900),
        (CLAIM, note.digest, 900),
        (RELEASE, note.digest, 1300),
        (RecordKind.HOLD, bytes(one[0]), 152),
    ]
    assert index.live(1, asked) == [True, False, False, False, True, False, True, False]
    assert index.live(2, [(BLOCK, bytes(two[0]), 152)]) == [True]
    assert index.live(1, []) == []


def test_held_and_binned_blocks_say_since_when() -> None:
    index = empty_index()
    one, two, three = make_blocks(1, 2, 3)
    index.commit([block_at(one, 1, 152, claim=1), block_at(two, 1, 300, claim=2)], [state(1)])
    binned = RecordHeader(RecordKind.BIN, 32, bytes(32), NO_CLAIM, NOW + 7)
    index.commit([(binned, Place(1, 500, 32), (two[0], three[0]))], [state(1)])
    assert index.held(claim_id(1), ids_of([one, two, three])) == [(one[0], NOW)]
    assert index.held(claim_id(3), ids_of([one, two, three])) == []
    assert index.in_bin(ids_of([one, two, three])) == [(two[0], NOW + 7)]


def test_a_part_is_spent_when_nothing_can_need_it() -> None:
    index = empty_index()
    here, gone = make_blocks(1, 2)
    parts = {
        "wanted": claim_part(claim_id(1), [gone]),
        "released": claim_part(claim_id(2), [gone]),
        "retained": claim_part(claim_id(3), [gone], retain_until=NOW + 10),
        "of what is here": claim_part(claim_id(4), [here, gone]),
    }
    note = release_of(claim_id(2), claim_id(3), claim_id(4))
    index.commit(
        [
            block_at(here, 1, 152),
            *((RecordHeader(CLAIM, 9, p.digest, NO_CLAIM, NOW), Place(1, 300, 9), p) for p in parts.values()),
            (RecordHeader(RELEASE, 9, note.digest, NO_CLAIM, NOW), Place(1, 500, 9), note),
        ],
        [state(1)],
    )
    asked = [part.digest for part in parts.values()]
    assert index.spent_parts([*asked, bytes(32)], NOW + 9) == [parts["released"].digest]
    assert index.spent_parts(asked, NOW + 10) == [parts["released"].digest, parts["retained"].digest]
    index.drop_parts([parts["released"].digest])
    assert parts["released"].digest not in index.parts(None)
    assert index.spent_parts(asked, NOW + 9) == []
    index.drop_parts([parts["of what is here"].digest, bytes(32)])
    assert sorted(index.parts(None)) == sorted([parts["wanted"].digest, parts["retained"].digest])
    assert index.needing_hold(claim_id(4), ids_of([here]), NOW) == ids_of([here])
    assert index.part_place(parts["released"].digest) is None


def test_a_listing_meets_all_that_is_here_once() -> None:
    index = empty_index()
    blocks = make_blocks(*[20] * 50)
    part, note = claim_part(claim_id(1), blocks), release_of(claim_id(2))
    expected = {
        (RecordKind.CLAIM, part.digest, Place(1, 7000, 70)),
        (RecordKind.RELEASE, note.digest, Place(2, 152, 9)),
        *((BLOCK, bytes(block), Place(1, 152 + 112 * at, 20)) for at, (block, _) in enumerate(blocks)),
    }
    index.commit([block_at(block, 1, 152 + 112 * at) for at, block in enumerate(blocks)], [state(1)])
    index.commit(
        [
            (RecordHeader(CLAIM, 70, part.digest, NO_CLAIM, NOW), Place(1, 7000, 70), part),
            (RecordHeader(RELEASE, 9, note.digest, NO_CLAIM, NOW), Place(2, 152, 9), note),
        ],
        [state(1), state(2)],
    )
    for limit in (1, 7, 1000):
        met: list[ListedRecord] = []
        while step := index.listed(met[-1].position if met else 0, limit):
            assert len(step) <= limit
            met += step
        assert len(met) == len(expected)
        assert {(record.kind, record.id, record.place) for record in met} == expected
        places = [record.place for record in met if record.kind is BLOCK]
        assert places == sorted(places, key=lambda place: (place.segment, place.offset))


def test_moving_points_elsewhere_unless_something_came_between() -> None:
    index = empty_index()
    one, two, gone = make_blocks(100, 200, 300)
    part, note = claim_part(claim_id(1), [one]), release_of(claim_id(2))
    index.commit(
        [
            block_at(one, 1, 152),
            block_at(two, 1, 400),
            block_at(two, 2, 152),
            (RecordHeader(CLAIM, 50, part.digest, NO_CLAIM, NOW), Place(1, 900, 50), part),
            (RecordHeader(RELEASE, 50, note.digest, NO_CLAIM, NOW), Place(1, 1300, 50), note),
        ],
        [state(1), state(2)],
    )
    assert not index.drop_segment(1)
    index.move(
        [
            (BLOCK, one[0], Place(1, 152, 100), Place(3, 152, 100)),
            (BLOCK, two[0], Place(1, 400, 200), Place(3, 400, 200)),
            (BLOCK, gone[0], Place(1, 700, 300), Place(3, 700, 300)),
            (CLAIM, part.digest, Place(1, 900, 50), Place(3, 900, 50)),
            (RELEASE, note.digest, Place(1, 1300, 50), Place(3, 1300, 50)),
        ],
        [state(3, 1400)],
    )
    assert index.place(one[0]) == Place(3, 152, 100)
    assert index.place(two[0]) == Place(2, 152, 200)
    assert index.place(gone[0]) is None
    assert index.part_place(part.digest) == Place(3, 900, 50)
    assert index.note_place(note.digest) == Place(3, 1300, 50)
    assert [(load.number, load.live) for load in index.loads()] == [
        (1, 0),
        (2, record_size(200)),
        (3, record_size(100) + 2 * record_size(50)),
    ]
    assert index.drop_segment(1)
    assert index.drop_segment(1)
    assert [known.number for known in index.segments()] == [2, 3]
