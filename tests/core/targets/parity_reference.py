"""Sample objects, with sidecars computed from docs/specifications/format.md without capsa's parity code."""

from __future__ import annotations

from zlib import crc32

from blake3 import blake3

from capsa.core.bucket.objects import PendingBlock, encode_object, lay_out
from capsa.core.ids import block_id

PREFIX = "0123456789abcdef"


def sample_object(size, number=1, block_size=30_000):
    """Return the name and the pieces of an object whose blocks have `size` pseudorandom bytes together."""
    content = blake3(str(number).encode()).digest(size)
    blocks = [content[at : at + block_size] for at in range(0, size, block_size)]
    return encode_object(number, PREFIX, lay_out((PendingBlock(block_id(one), bytes(16), one) for one in blocks), 0))


def reference_sidecar(name, data):
    shards = [data[at : at + 4096] for at in range(0, len(data), 4096)]
    columns = max(1, len(shards) // 45)
    parities = [bytearray(4096) for _ in range(2 * columns)]
    products = list(range(256))
    for first in range(0, len(shards), columns):
        for column, shard in enumerate(shards[first : first + columns]):
            for at, byte in enumerate(shard):
                parities[column][at] ^= byte
                parities[columns + column][at] ^= products[byte]
        products = [2 * one if one < 128 else 2 * one ^ 0x11D for one in products]
    index = b"capsapar\1\0\0\0" + blake3(str(name).encode()).digest(16)
    index += b"".join(crc32(one).to_bytes(4, "little") for one in shards + parities)
    index += bytes(-(len(index) + 4) % 4096)
    index += crc32(index).to_bytes(4, "little")
    return index + b"".join(parities) + index
