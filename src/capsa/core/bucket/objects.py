"""The format of a bucket object: a segment of the block store, followed by a summary of its records.

With the summary, the index can be rebuilt with one small request for each object.

The summary repeats the segment's records without the payloads of blocks, and without padding. The segment's secret
stays on the node: in an object it is all zeros. Equal names mean equal bytes, so a write may be repeated.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Sequence
from typing import Final

from blake3 import blake3
from msgspec import Struct

from capsa.core.ids import BlockId, Buffer, ClaimId, NodeId
from capsa.core.store.segments import (
    RECORD_HEADER_SIZE,
    SECRET_SIZE,
    SEGMENT_HEADER_SIZE,
    RecordHeader,
    RecordKind,
    SegmentHeader,
    decode_record_header,
    encode_record_header,
    encode_segment_header,
    padded_size,
    record_size,
)
from capsa.errors import FormatError

OBJECTS: Final = "segments"
"""The folder that contains the segment objects, below the bucket's prefix."""
SEGMENT_SIZE: Final = 16 * 1024 * 1024
SEGMENT_SIZE_MAX: Final = 256 * 1024 * 1024
"""The maximum size of a segment in bytes. It is limited because an object is built in memory."""
_NAME: Final = re.compile(rf"{OBJECTS}/(0\d{{9}})-([0-9a-f]{{16}})-(\d{{2,9}})-(\d{{1,9}})-([0-9a-f]{{32}})", re.ASCII)


class ObjectName(Struct, frozen=True):
    """The parsed name of a bucket object, which tells where the object's summary is and how to verify it."""

    number: int
    node: str
    """The shortened id of the node that wrote the object."""
    segment_size: int
    summary_size: int
    digest: str
    """The hash of the object's summary, in hexadecimal."""

    def __str__(self) -> str:
        return f"{OBJECTS}/{self.number:010}-{self.node}-{self.segment_size}-{self.summary_size}-{self.digest}"

    @property
    def size(self) -> int:
        """Return the size of the whole object in bytes."""
        return self.segment_size + self.summary_size


class Record(Struct, frozen=True):
    """One record in a segment, such as a block or a claim part."""

    offset: int
    """The position of the record's header in the segment."""
    header: RecordHeader
    payload: bytes
    """The record's data. It is empty for a block record that was read from an object's summary."""

    @property
    def start(self) -> int:
        """Return where the payload begins."""
        return self.offset + RECORD_HEADER_SIZE

    @property
    def stop(self) -> int:
        """Return where the payload ends."""
        return self.start + self.header.length

    @property
    def is_block(self) -> bool:
        return self.header.kind is RecordKind.BLOCK

    def matches(self, payload: Buffer) -> bool:
        """Whether these bytes are the record's payload."""
        return blake3(payload).digest() == self.header.id

    def summarised(self) -> Record:
        """Return the record for a bucket object's summary (its table of contents), which omits the data of blocks."""
        return Record(self.offset, self.header, b"") if self.is_block else self


class PendingBlock(Struct, frozen=True):
    """A block that is waiting to be written into a bucket object."""

    id: BlockId
    claim: ClaimId
    """The claim for which the block is kept provisionally, until a signed claim part lists the block."""
    data: bytes


def lay_out(blocks: Iterable[PendingBlock], now: int) -> list[Record]:
    """Return the records, with their offsets, for a new object with these blocks. `now` is their arrival time."""
    records, offset = list[Record](), SEGMENT_HEADER_SIZE
    for block in blocks:
        header = RecordHeader(RecordKind.BLOCK, len(block.data), block.id, block.claim, now)
        records.append(Record(offset, header, block.data))
        offset += record_size(header.length)
    return records


def short_id(node: NodeId) -> str:
    """Return the shortened hexadecimal node id that is used in object names."""
    return node[:8].hex()


def public_header(number: int) -> SegmentHeader:
    """Return the segment header for upload to a bucket, in which the segment's secret is replaced by zeros."""
    return SegmentHeader(number, bytes(SECRET_SIZE))


def parse_name(text: str) -> ObjectName | None:
    """Parse the name of a segment object. Return None if capsa would not have written that name."""
    if not (match := _NAME.fullmatch(text)):
        return None
    name = ObjectName(int(match[1]), match[2], int(match[3]), int(match[4]), match[5])
    fits = name.summary_size + SEGMENT_HEADER_SIZE <= name.segment_size <= SEGMENT_SIZE_MAX
    return name if fits and str(name) == text else None


def encode_object(number: int, node: str, records: Sequence[Record]) -> tuple[ObjectName, list[bytes]]:
    """Return an object's name, and its bytes in pieces. The records follow each other without gaps."""
    segment = public_header(number)
    pieces, summary = [encode_segment_header(segment)], bytearray()
    for record in records:
        header, length = encode_record_header(segment, record.offset, record.header), record.header.length
        pieces += filter(None, (header, record.payload, bytes(padded_size(length) - length)))
        summary += header + record.summarised().payload
    name = ObjectName(number, node, sum(map(len, pieces)), len(summary), _digest(summary))
    return name, [*pieces, bytes(summary)]


def decode_summary(name: ObjectName, summary: bytes) -> list[Record]:
    """Return the records of an object; `FormatError` unless this is the summary that its name describes."""
    segment, records = public_header(name.number), list[Record]()
    at, offset = 0, SEGMENT_HEADER_SIZE
    while header := decode_record_header(segment, offset, summary[at : at + RECORD_HEADER_SIZE]):
        start = at + RECORD_HEADER_SIZE
        at = start if header.kind is RecordKind.BLOCK else start + header.length
        records.append(Record(offset, header, summary[start:at]))
        offset += record_size(header.length)
    if (at, offset) != (len(summary), name.segment_size) or not is_summary(name, summary):
        raise FormatError("The summary of an object is damaged.")
    return records


def is_intact_object(name: ObjectName, data: bytes) -> bool:
    """Whether every byte of an object is right, by the summary's hash in its name and the ids of its records."""
    try:
        summary = decode_summary(name, data[name.segment_size :])
    except FormatError:
        return False
    records = [Record(one.offset, one.header, data[one.start : one.stop]) for one in summary]
    if not all(one.matches(one.payload) for one in records):
        return False
    return b"".join(encode_object(name.number, name.node, records)[1]) == data


def salvage_records(name: ObjectName, data: bytes) -> tuple[list[Record], int]:
    """Recover the leading records of a damaged object. Return them without block data, and their end offset.

    Each header, and each payload except a block's, is stored twice: in the segment and in the summary. One intact copy
    is enough. The walk ends at a header that is damaged in both places. The payloads of blocks are not checked.
    """
    segment, records = public_header(name.number), list[Record]()
    offset, at = SEGMENT_HEADER_SIZE, name.segment_size
    while offset < name.segment_size:
        copies = (decode_record_header(segment, offset, data[one : one + RECORD_HEADER_SIZE]) for one in (offset, at))
        if (header := next(filter(None, copies), None)) is None:
            break
        record, at = Record(offset, header, b""), at + RECORD_HEADER_SIZE
        if record.stop > name.segment_size:
            break
        if record.is_block:
            records.append(record)
        else:
            payloads = filter(record.matches, (data[record.start : record.stop], data[at : at + header.length]))
            records += [Record(offset, header, payload) for payload in payloads][:1]
            at += header.length
        offset += record_size(header.length)
    return records, offset


def are_all_records(name: ObjectName, records: Iterable[Record]) -> bool:
    """Whether the given records are all that a bucket object contains, judging by the size in the object's name."""
    return SEGMENT_HEADER_SIZE + sum(record_size(one.header.length) for one in records) >= name.segment_size


def record_cuts(records: Iterable[Record], start: int, stop: int) -> list[int]:
    """Return the ascending offsets that divide a range of an object so that the payload of each record is one piece."""
    edges = (edge for record in records for edge in (record.start, record.stop) if start < edge < stop)
    return sorted({start, stop, *edges})


def is_summary(name: ObjectName, data: Buffer) -> bool:
    """Whether the data is the object's intact summary, according to the hash in the object's name."""
    return _digest(data) == name.digest


def _digest(summary: Buffer) -> str:
    return blake3(summary).hexdigest(16)
