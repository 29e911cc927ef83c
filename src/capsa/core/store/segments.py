"""The format of the block store's append-only segment files: the file header, and the header of each record.

A segment has a header of 64 bytes, followed by records. Each record has a header of 88 bytes, a payload, and zeros up
to the next multiple of eight. A record's id is the BLAKE3-256 of its payload, whatever its kind.

Each record header has a MAC over the segment's number, the offset and all fields, keyed with the segment's own random
secret. So a scan for the next header after damage never mistakes a block's content for a record: senders of blocks
never see the secret, and a header copied from elsewhere does not fit its new offset. The secret is stored unencrypted
in the segment's header and in the index. It defends only against those who can choose the bytes of blocks, not against
those who can read the disk.
"""

from __future__ import annotations

import hmac
import struct
from dataclasses import dataclass, field
from enum import IntEnum
from typing import Final

from blake3 import blake3
from msgspec import Struct

from capsa.core.encryption import BLOCK_SIZE_MAX
from capsa.core.ids import CLAIM_ID_SIZE, Buffer
from capsa.core.keys import Label
from capsa.errors import FormatError, HomeError

VERSION: Final = 1
SECRET_SIZE: Final = 32
SEGMENT_HEADER_SIZE: Final = 64
RECORD_HEADER_SIZE: Final = 88
ALIGNMENT: Final = 8
RECORD_MAGIC: Final = b"cRec"
PAYLOAD_SIZE_MAX: Final = BLOCK_SIZE_MAX
NO_CLAIM: Final = bytes(CLAIM_ID_SIZE)

_SEGMENT_MAGIC: Final = b"capsaseg"
_SEGMENT: Final = struct.Struct("<8sI4xQ32s")
_SEGMENT_CHECK_SIZE: Final = 8
_RECORD: Final = struct.Struct("<4sB3xI4xQ32s16s")
_RECORD_TAG_SIZE: Final = 16
_PLACE: Final = struct.Struct("<QQ")
_LABEL: Final = Label.RECORD_HEADER.encode()


class RecordKind(IntEnum):
    """The type of a record's payload."""

    BLOCK = 1
    """A block; the header names the claim it came under."""
    CLAIM = 2
    """A record with a verbatim claim part: an owner's signed list of blocks to keep."""
    RELEASE = 3
    """A record with a verbatim release: an owner's signed request to end claims, which unpins their blocks."""
    HOLD = 4
    """A record with the ids of already stored blocks that a new upload reuses.

    They are kept provisionally until the claim (pin) that the record's header names arrives.
    """
    DISCARD = 5
    """Packed ids of deleted blocks: their records before this one no longer count."""
    BIN = 6
    """A record with the ids of unclaimed blocks that were moved to the bin (trash), at the time in its header."""


_KINDS: Final = {int(kind): kind for kind in RecordKind}


@dataclass(frozen=True, slots=True)
class SegmentHeader:
    """The number of a segment, and the secret of its record headers."""

    number: int
    secret: bytes = field(repr=False)


class RecordHeader(Struct, frozen=True):
    """The header of one record in a segment file."""

    kind: RecordKind
    length: int
    """The size of the payload in bytes."""
    id: bytes
    claim: bytes
    """The claim under which the record was stored, or `NO_CLAIM`."""
    came: int
    """The Unix time at which the record arrived."""


def padded_size(size: int) -> int:
    """Round `size` up to the alignment of records."""
    return -(-size // ALIGNMENT) * ALIGNMENT


def record_size(length: int) -> int:
    """Return the bytes that a record with a payload of `length` bytes takes in a segment."""
    return RECORD_HEADER_SIZE + padded_size(length)


def encode_segment_header(header: SegmentHeader) -> bytes:
    """Return the first 64 bytes of a segment file."""
    assert len(header.secret) == SECRET_SIZE
    fields = _SEGMENT.pack(_SEGMENT_MAGIC, VERSION, header.number, header.secret)
    return fields + blake3(fields).digest(length=_SEGMENT_CHECK_SIZE)


def decode_segment_header(data: Buffer) -> SegmentHeader:
    """Parse a segment's header; `HomeError` if a newer capsa wrote it, `FormatError` if it is damaged."""
    if len(data) != SEGMENT_HEADER_SIZE:
        raise FormatError("A segment's header is cut short.")
    fields = bytes(data[: _SEGMENT.size])
    magic, version, number, secret = _SEGMENT.unpack(fields)
    if magic != _SEGMENT_MAGIC or blake3(fields).digest(length=_SEGMENT_CHECK_SIZE) != data[_SEGMENT.size :]:
        raise FormatError("A segment's header is damaged.")
    if version > VERSION:
        raise HomeError("This store was written by a newer capsa.", "Update capsa on this computer.")
    if version != VERSION or fields != _SEGMENT.pack(magic, version, number, secret):
        raise FormatError("A segment's header is not in its canonical form.")
    return SegmentHeader(number, secret)


def encode_record_header(segment: SegmentHeader, offset: int, header: RecordHeader) -> bytes:
    """Return the 88 bytes in front of a payload, for the record that begins at `offset` of `segment`."""
    fields = _RECORD.pack(RECORD_MAGIC, header.kind, header.length, header.came, header.id, header.claim)
    return fields + _tag(segment, offset, fields)


def decode_record_header(segment: SegmentHeader, offset: int, data: Buffer) -> RecordHeader | None:
    """Return the header at `offset` of `segment`, or None if these 88 bytes do not belong exactly there."""
    if len(data) != RECORD_HEADER_SIZE or data[: len(RECORD_MAGIC)] != RECORD_MAGIC:
        return None
    fields = bytes(data[: _RECORD.size])
    if not hmac.compare_digest(_tag(segment, offset, fields), data[_RECORD.size :]):
        return None
    _, kind, length, came, identifier, claim = _RECORD.unpack(fields)
    if length > PAYLOAD_SIZE_MAX or kind not in _KINDS:
        return None
    return RecordHeader(_KINDS[kind], length, identifier, claim, came)


def _tag(segment: SegmentHeader, offset: int, fields: bytes) -> bytes:
    message = _LABEL + _PLACE.pack(segment.number, offset) + fields
    return blake3(message, key=segment.secret).digest(length=_RECORD_TAG_SIZE)
