"""Decode segment records for the index."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from itertools import groupby
from typing import TypeAlias

from capsa.core.claims import ClaimPart, ReleaseNote, parse_stored_part
from capsa.core.ids import ID_SIZE, BlockId, NetworkId
from capsa.core.signatures import decode_signed
from capsa.core.store.segments import RecordHeader, RecordKind
from capsa.errors import FormatError
from capsa.stores.tables.queries import Place

DecodedPayload: TypeAlias = ClaimPart | ReleaseNote | tuple[BlockId, ...] | None
"""The parsed content of a record in the block store's log.

It is a claim part (pin), a release (unpin), the ids of blocks that were reused, deleted or binned, or None for a block.
"""

DecodedRecord: TypeAlias = tuple[RecordHeader, Place, DecodedPayload]
"""A log record in the form that `Index.commit` takes: its header, its location and its decoded payload."""


def decode_payload(header: RecordHeader, payload: bytes) -> DecodedPayload:
    """Decode an intact record's payload according to its kind. Raises `IntegrityError` if the payload is invalid."""
    match header.kind:
        case RecordKind.BLOCK:
            return None
        case RecordKind.CLAIM:
            return parse_stored_part(payload)
        case RecordKind.RELEASE:
            return ReleaseNote.parse(payload, _network_of(payload))
        case RecordKind.HOLD | RecordKind.DISCARD | RecordKind.BIN:
            if len(payload) % ID_SIZE:
                raise FormatError("A stored list of block ids ends with an incomplete id.")
            return tuple(BlockId(payload[at : at + ID_SIZE]) for at in range(0, len(payload), ID_SIZE))


def _network_of(signed: bytes) -> NetworkId:
    """Return the network id in a signed value. A store accepts its own records, whichever network they belong to."""
    return NetworkId(decode_signed(signed).network)


def runs_of_blocks(records: Sequence[DecodedRecord]) -> Iterator[Sequence[DecodedRecord]]:
    """Yield the records in order and in groups: consecutive blocks together, and every other record alone."""
    for is_block, run in groupby(records, lambda record: record[0].kind is RecordKind.BLOCK):
        if is_block:
            yield list(run)
        else:
            yield from ([record] for record in run)
