"""Decode segment records for the index."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from itertools import groupby
from typing import TypeAlias

from capsa.core.claims import ClaimPart, ReleaseNote
from capsa.core.ids import ID_SIZE, BlockId, NetworkId
from capsa.core.signatures import decode_signed
from capsa.core.store.segments import RecordHeader, RecordKind
from capsa.errors import FormatError
from capsa.stores.tables.queries import Place

Value: TypeAlias = ClaimPart | ReleaseNote | tuple[BlockId, ...] | None
"""What a record's payload means: nothing more for a block, ids for a hold, a discard or the bin."""

Applied: TypeAlias = tuple[RecordHeader, Place, Value]


def value_of(header: RecordHeader, payload: bytes) -> Value:
    """What an intact record's payload means; `IntegrityError` if it is nothing that we would have stored."""
    match header.kind:
        case RecordKind.BLOCK:
            return None
        case RecordKind.CLAIM:
            return ClaimPart.parse(payload, _network_of(payload))
        case RecordKind.RELEASE:
            return ReleaseNote.parse(payload, _network_of(payload))
        case RecordKind.HOLD | RecordKind.DISCARD | RecordKind.BIN:
            if len(payload) % ID_SIZE:
                raise FormatError("A stored list of block ids ends with an incomplete id.")
            return tuple(BlockId(payload[at : at + ID_SIZE]) for at in range(0, len(payload), ID_SIZE))


def _network_of(signed: bytes) -> NetworkId:
    """A store trusts what it has stored: of whatever network it is, only that it is undamaged matters here."""
    return NetworkId(decode_signed(signed).network)


def runs_of_blocks(records: Sequence[Applied]) -> Iterator[Sequence[Applied]]:
    """The records in order, neighbouring blocks together and every other one by itself."""
    for is_block, run in groupby(records, lambda record: record[0].kind is RecordKind.BLOCK):
        if is_block:
            yield list(run)
        else:
            yield from ([record] for record in run)
