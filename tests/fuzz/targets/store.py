"""What a store reads: headers, segments, signed payloads, the rows and the file of its index, recovery."""

from __future__ import annotations

import asyncio
import struct
from contextlib import suppress
from functools import cache
from typing import Final

import apsw
from blake3 import blake3

from capsa.core.store.segments import (
    PAYLOAD_SIZE_MAX,
    SEGMENT_HEADER_SIZE,
    RecordHeader,
    RecordKind,
    SegmentHeader,
    decode_record_header,
    decode_segment_header,
    encode_record_header,
    record_size,
)
from capsa.errors import CapsaError
from capsa.stores.scan import scan
from capsa.stores.tables.records import decode_payload
from capsa.stores.wrappers.verify import VerifyingStore
from capsa.testing.store_cast import START, claim_id, claim_part, ids_of, make_blocks, release_of, running
from capsa.testing.world.disk import SimDisk
from tests.fuzz.target import Target
from tests.stores.contents import INDEX, remove_index
from tests.stores.rigs import InlineWorkers, SegmentRig, sim_disk

SEGMENTS: Final = "store/segments"
FIRST: Final = f"{SEGMENTS}/0000000001.segment"
SECRET: Final = SegmentHeader(1, bytes(range(32)))
BLOCKS: Final = make_blocks(10, 100, 1_000)
PART: Final = claim_part(claim_id(1), BLOCKS)
NOTE: Final = release_of(claim_id(1))
_STRANGE: Final = ("words", 0.5)
"""What damage may make of a number, besides bytes, which an index holds in other columns."""
_PLACE: Final = struct.Struct("<qqq")
_ROUNDS_OF_STORES: Final = 60
"""Where a whole store is opened for each input."""


def _record_header(data: bytes) -> None:
    header = decode_record_header(SECRET, SEGMENT_HEADER_SIZE, data)
    assert header is None or header.length <= PAYLOAD_SIZE_MAX


def _record_headers() -> list[bytes]:
    return [
        encode_record_header(SECRET, SEGMENT_HEADER_SIZE, RecordHeader(kind, 10, bytes(32), claim_id(1), int(START)))
        for kind in RecordKind
    ]


def _segment(data: bytes) -> None:
    """A segment's header, and the whole file behind it."""
    file = sim_disk().open("segment", create=True)
    file.write(0, [data])
    header = decode_segment_header(data[:SEGMENT_HEADER_SIZE])
    end = SEGMENT_HEADER_SIZE
    for found in scan(file, header, SEGMENT_HEADER_SIZE):
        assert found.offset >= end
        end = found.offset + record_size(found.header.length)
        if found.intact:
            assert blake3(found.payload).digest() == found.header.id


def _segments() -> list[bytes]:
    return [lived().content(FIRST)]


def _payload(data: bytes) -> None:
    """A kind and a payload that are what a genuine record holds: a signed claim part, a release, packed ids."""
    kind = RecordKind(data[0] % len(RecordKind) + 1) if data else RecordKind.CLAIM
    payload = data[1:]
    decode_payload(RecordHeader(kind, len(payload), blake3(payload).digest(), bytes(16), 0), payload)


def _payloads() -> list[bytes]:
    ids = b"".join(ids_of(BLOCKS))
    signed = {RecordKind.CLAIM: PART.signed, RecordKind.RELEASE: NOTE.signed}
    return [bytes([kind - 1]) + signed.get(kind, ids) for kind in RecordKind]


def _index_row(data: bytes) -> None:
    """Where the index says that a block and a part lie."""
    place: list[apsw.SQLiteValue] = list(_PLACE.unpack(data.ljust(_PLACE.size, b"\0")[: _PLACE.size]))
    if len(data) > _PLACE.size:
        place[data[_PLACE.size] % len(place)] = _STRANGE[data[-1] % len(_STRANGE)]
    disk = lived().crash()
    connection = disk.database(INDEX, durable=False)
    for table, column, row in (("blocks", "id", BLOCKS[0][0]), ("parts", "digest", PART.digest)):
        statement = f"UPDATE {table} SET segment = ?, offset = ?, length = ? WHERE {column} = ?"
        connection.execute(statement, (*place, row))
    connection.close()
    asyncio.run(_look_at(disk))


def _index_rows() -> list[bytes]:
    places = [(1, 152, 10), (1, 160, 2**40), (2**40, 0, 0), (1, -1, 10), (1, 152, -1), (1, 152, 2**63 - 1)]
    strange = [bytes([column, kind]) for column in range(3) for kind in range(len(_STRANGE))]
    return [_PLACE.pack(*place) for place in places] + [_PLACE.pack(*places[0]) + what for what in strange]


def _index_file(data: bytes) -> None:
    """The index's file."""
    disk = lived().crash()
    remove_index(disk)
    disk.open(INDEX, create=True).write(0, [data])
    asyncio.run(_look_at(disk))


def _index_files() -> list[bytes]:
    return [lived().content(INDEX)]


def _recovery(data: bytes) -> None:
    """Segments without an index: the bytes of the first, with another beside it."""
    disk = lived().crash()
    remove_index(disk)
    disk.remove(FIRST)
    disk.open(FIRST, create=True).write(0, [data])
    asyncio.run(_look_at(disk))


async def _look_at(disk: SimDisk) -> None:
    """Whatever is wrong with the disk: what is served is right, and the store can be written to, or says why not."""
    with suppress(CapsaError):
        async with running(VerifyingStore(SegmentRig(disk, InlineWorkers()).make())) as store:
            for block, data in BLOCKS:
                with suppress(CapsaError):
                    assert await store.get(block) == data
            with suppress(CapsaError):
                assert await store.part(PART.digest) == PART.signed
            for call in (
                store.collectable(START * 2),
                store.stats(),
                store.damaged(),
                store.put(claim_id(2), BLOCKS),
                store.claim(claim_part(claim_id(2), BLOCKS)),
                store.scrub(0, 2**20),
                store.compact(),
            ):
                with suppress(CapsaError):
                    await call


@cache
def lived() -> SimDisk:
    """A disk with a store of two segments, records of every kind in the first."""

    async def live() -> SimDisk:
        disk = sim_disk()
        async with running(SegmentRig(disk, InlineWorkers()).make()) as store:
            await store.put(claim_id(1), BLOCKS)
            await store.claim(PART)
            await store.put(claim_id(2), BLOCKS[:1])
            gone = make_blocks(20, 30, seed=1)
            await store.put(claim_id(3), gone)
            await store.release(release_of(claim_id(4)))
            await store.discard(ids_of(gone[:1]), START * 2)
            await store.bin(ids_of(gone[1:]), START * 2)
            await store.put(claim_id(5), make_blocks(15_000, seed=2))
        return disk

    return asyncio.run(live())


TARGETS: Final = [
    Target("record header", _record_header, _record_headers, 4_000),
    Target("segment", _segment, _segments, 1_000),
    Target("payload", _payload, _payloads, 2_000),
    Target("index row", _index_row, _index_rows, _ROUNDS_OF_STORES),
    Target("index file", _index_file, _index_files, _ROUNDS_OF_STORES),
    Target("recovery", _recovery, _segments, _ROUNDS_OF_STORES),
]
