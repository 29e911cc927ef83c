"""Records that are read together come out as if each were read by itself."""

from __future__ import annotations

import pytest

from capsa.core.store.segments import RECORD_HEADER_SIZE
from capsa.stores.reader import SegmentReader, read_records
from capsa.stores.tables.queries import Place
from capsa.testing.world.faults import Operation
from tests.stores.rigs import sim_disk
from tests.stores.segment_names import SEGMENTS, segment

CONTENT = bytes(range(251)) * 20_000


@pytest.mark.parametrize(
    "offsets",
    [
        [100, 300, 5000],
        [100, 300, 3_000_000, 3_000_200],
        [3_000_000, 100, 300],
        [300, 301],
        [*range(100, 4_000_000, 10_000)],
        [10],
        [100, len(CONTENT) - 20],
        [-5, 100, 2**62, 2**63 - 1],
    ],
)
def test_each_is_what_lies_at_its_place(offsets: list[int]) -> None:
    disk = sim_disk()
    disk.make_folder(SEGMENTS)
    disk.open(segment(1), create=True).write(0, [CONTENT])
    reader = SegmentReader(disk, SEGMENTS, disk.database("index.db", durable=False))
    places = [Place(1, offset, 64) for offset in offsets]
    expected = [
        (CONTENT[at - RECORD_HEADER_SIZE : at], CONTENT[at : at + 64]) if 88 <= at < 2**62 else (b"", b"")
        for at in offsets
    ]
    assert list(read_records(reader, places)) == expected


def test_what_the_disk_refuses_is_empty_and_the_next_stretch_is_read() -> None:
    disk = sim_disk()
    disk.make_folder(SEGMENTS)
    disk.open(segment(1), create=True).write(0, [CONTENT])
    reader = SegmentReader(disk, SEGMENTS, disk.database("index.db", durable=False))
    disk.faults.fail(Operation.READ, segment(1))
    places = [Place(1, offset, 64) for offset in (100, 300, 2_000_000)]
    assert [len(payload) for _, payload in read_records(reader, places)] == [0, 0, 64]
