"""The format of the sidecar that has an object's parity (docs/specifications/format.md, "Parity").

An object is cut into shards of one sector, which are dealt out to columns in turn. Each column has the two parity
shards of `raid6`. A CRC-32 for each shard tells which shards are damaged. Shards have one numbering: first come those
of the object, then all P shards, then all Q shards.

A sidecar is not authenticated. Only the object's own hashes decide whether its bytes are right.
"""

from __future__ import annotations

import struct
import zlib
from collections.abc import Callable, Iterator, Mapping, Sequence
from functools import cache
from typing import Final

from blake3 import blake3
from msgspec import Struct

from capsa.core.bucket.objects import ObjectName, is_intact_object, salvage_records
from capsa.core.ids import Buffer
from capsa.core.targets.raid6 import compute_parities, recover_rows
from capsa.errors import FormatError

SHARD_SIZE: Final = 4096
PARITIES: Final = 2
"""The number of parity shards in each RAID 6 stripe, and so the number of lost shards that a stripe can recover."""
_ROWS: Final = 45
"""The usual number of data shards in a RAID 6 stripe. With it, the parity file takes 4.7 % of a full object."""
_MAGIC: Final = b"capsapar"
_VERSION: Final = 1
_HEADER: Final = struct.Struct("<8sI16s")
_CRC: Final = struct.Struct("<I")


class Geometry(Struct, frozen=True):
    """The layout of an object's shards and of its parity file (sidecar), which depends only on the object's size."""

    data_shards: int
    """The number of 4 KiB shards into which the object is cut for its parity. The last shard may be short."""
    columns: int
    index_size: int
    """The size in bytes of one copy of a parity file's table of shard checksums, with its padding."""

    @staticmethod
    def of(name: ObjectName) -> Geometry:
        shards = len(shards_in(0, name.size))
        columns = max(1, shards // _ROWS)
        unpadded = _HEADER.size + _CRC.size * (shards + PARITIES * columns + 1)
        return Geometry(shards, columns, len(shards_in(0, unpadded)) * SHARD_SIZE)

    @property
    def parity_shards(self) -> range:
        """Return the numbers of the shards in the parity file, which follow the numbers of the object's data shards."""
        return range(self.data_shards, self.data_shards + PARITIES * self.columns)

    @property
    def sidecar_size(self) -> int:
        return 2 * self.index_size + len(self.parity_shards) * SHARD_SIZE

    @property
    def index_offsets(self) -> tuple[int, int]:
        """Return the offsets in a parity file of the two copies of its table of shard checksums."""
        return 0, self.sidecar_size - self.index_size

    def offset_of(self, shard: int) -> int:
        """Return where a shard begins in the object, or a parity shard in the sidecar."""
        is_data = shard < self.data_shards
        return shard * SHARD_SIZE if is_data else self.index_size + (shard - self.data_shards) * SHARD_SIZE

    def shards_of(self, column: int) -> list[int]:
        """Return the shard numbers of one RAID 6 stripe (column): its data shards, and then its parities P and Q."""
        return [*range(column, self.data_shards, self.columns), *self.parity_shards[column :: self.columns]]


class ShardIndex(Struct, frozen=True):
    """The checksums of all shards of an object and its sidecar."""

    checksums: bytes
    """The CRC-32 of each shard, packed as in the sidecar."""

    @staticmethod
    def parse(name: ObjectName, data: bytes) -> ShardIndex:
        """Parse one copy of the table of shard checksums in an object's parity file.

        Raises `FormatError` if the table is damaged, belongs to another object, or has another format version.
        """
        size = _CRC.size * Geometry.of(name).parity_shards.stop
        index = ShardIndex(data[_HEADER.size : _HEADER.size + size])
        if index.encode(name) != data:
            raise FormatError("The index of a parity file is damaged.")
        return index

    def encode(self, name: ObjectName) -> bytes:
        header = _HEADER.pack(_MAGIC, _VERSION, blake3(str(name).encode()).digest(16))
        padded = (header + self.checksums).ljust(Geometry.of(name).index_size - _CRC.size, b"\0")
        return padded + _CRC.pack(zlib.crc32(padded))

    def mismatches(self, shards: range, data: Buffer) -> list[int]:
        """Return the shards of a range that fail their checksums or are missing. `data` starts at the first shard."""
        step = _CRC.size
        expected, found = self.checksums[shards.start * step : shards.stop * step], _checksums(data)
        places = zip(shards, range(0, len(expected), step), strict=True) if found != expected else ()
        return [shard for shard, at in places if found[at : at + step] != expected[at : at + step]]


def shards_in(start: int, stop: int) -> range:
    """Return the numbers of the 4 KiB shards (the units of parity protection) that a byte range overlaps."""
    return range(start // SHARD_SIZE, -(-stop // SHARD_SIZE))


def encode_sidecar(name: ObjectName, pieces: Sequence[bytes]) -> list[bytes]:
    """Compute the parity file (sidecar) for an object. Both are lists of consecutive byte strings."""
    assert sum(map(len, pieces)) == name.size
    row_size, checksums = Geometry.of(name).columns * SHARD_SIZE, list[bytes]()

    def last_row_first() -> Iterator[Buffer]:
        # One row at a time stays in the processor's cache for both checksums and parities. Most rows need no copy.
        for parts in reversed(_cut_into_rows(pieces, row_size)):
            row = parts[0] if len(parts) == 1 else b"".join(parts)
            checksums.append(_checksums(row))
            yield row

    p, q = compute_parities(last_row_first(), row_size)
    index = ShardIndex(b"".join([*reversed(checksums), _checksums(p), _checksums(q)])).encode(name)
    return [index, p, q, index]


def is_intact_sidecar(name: ObjectName, data: bytes) -> bool:
    """Whether a sidecar agrees with its own checksums. The object is not needed for that."""
    geometry = Geometry.of(name)
    start, stop = geometry.index_size, geometry.index_offsets[1]
    try:
        index = ShardIndex.parse(name, data[:start])
    except FormatError:
        return False
    return data[:start] == data[stop:] and not index.mismatches(geometry.parity_shards, data[start:stop])


class Decoded(Struct, frozen=True):
    """The result of repairing a damaged object with its parity."""

    patches: Mapping[int, bytes]
    """The right bytes of the damaged shards that were recovered, by their numbers."""
    data: bytes | None
    """The whole object after its repair with parity; None if the result does not match the object's own hashes."""


def decode_object(name: ObjectName, intact: Mapping[int, bytes], wrong: Mapping[int, bytes]) -> Decoded:
    """Recover the damaged shards of an object, in each column that has lost at most two shards.

    `intact` has the shards that match their checksums, and `wrong` those that were read and do not. Whatever the
    sidecar says, the patches never change a record that was right as it was read.
    """
    geometry, patches, as_read = Geometry.of(name), dict[int, bytes](), {**intact, **wrong}
    for numbers in map(geometry.shards_of, range(geometry.columns)):
        *rows, p, q = column = [intact.get(number) for number in numbers]
        if column.count(None) <= PARITIES:
            for row, shard in recover_rows(rows, p, q, SHARD_SIZE).items():
                patches[numbers[row]] = shard[: name.size - numbers[row] * SHARD_SIZE]
    patches = {number: shard for number, shard in patches.items() if shard != as_read.get(number)}
    if is_intact_object(name, patched := _join(name, as_read | patches)):
        return Decoded(patches, patched)
    if is_intact_object(name, unpatched := _join(name, as_read)):
        return Decoded({}, unpatched)
    return Decoded(patches if _intact_records(name, unpatched) <= _intact_records(name, patched) else {}, None)


def _intact_records(name: ObjectName, data: bytes) -> set[int]:
    """Return the offsets of the records that a damaged object still yields."""
    records, _ = salvage_records(name, data)
    return {one.offset for one in records if not one.is_block or one.matches(data[one.start : one.stop])}


def _join(name: ObjectName, shards: Mapping[int, bytes]) -> bytes:
    """Reassemble an object from its numbered shards, with zeros in place of missing shards."""
    sizes = (min(SHARD_SIZE, name.size - at) for at in range(0, name.size, SHARD_SIZE))
    return b"".join(shards.get(number, b"").ljust(size, b"\0") for number, size in enumerate(sizes))


def _checksums(data: Buffer) -> bytes:
    view, crc32 = memoryview(data), _fastest_crc32()
    sums = [crc32(view[at : at + SHARD_SIZE]) for at in range(0, len(view), SHARD_SIZE)]
    return struct.pack(f"<{len(sums)}I", *sums)


@cache
def _fastest_crc32() -> Callable[[Buffer], int]:
    """Return zlib-ng's CRC-32, which is six times as fast as zlib's, or zlib's on a platform without that package."""
    try:
        from zlib_ng import zlib_ng
    except ImportError:
        return zlib.crc32
    crc32: Callable[[Buffer], int] = zlib_ng.crc32
    return crc32


def _cut_into_rows(pieces: Sequence[bytes], row_size: int) -> list[list[memoryview]]:
    """Regroup consecutive byte strings into rows of `row_size` bytes, each a list of slices, without copying."""
    rows, free = list[list[memoryview]](), 0
    for piece in pieces:
        rest = memoryview(piece)
        while rest:
            if not free:
                rows.append([])
                free = row_size
            rows[-1].append(taken := rest[:free])
            rest, free = rest[free:], free - len(taken)
    return rows
