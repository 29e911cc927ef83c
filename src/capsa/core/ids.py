"""Ids of blocks, owners, nodes, networks and claims, and how they are printed.

A block id is printed as a CIDv1 (raw codec, blake3 multihash, base32), so that common
content-addressing tools can name and verify the block. Other ids are printed in plain base32.
"""

from __future__ import annotations

import base64
import binascii
from functools import cache
from typing import Final, NewType, TypeAlias

from blake3 import blake3

from capsa.errors import UsageError

Buffer: TypeAlias = bytes | bytearray | memoryview

BlockId = NewType("BlockId", bytes)
"""BLAKE3-256 of a block's bytes: 32 bytes."""
OwnerId = NewType("OwnerId", bytes)
"""An owner's Ed25519 public key: 32 bytes."""
NodeId = NewType("NodeId", bytes)
"""A device's Ed25519 public key: 32 bytes."""
NetworkId = NewType("NetworkId", bytes)
"""The id of a network: the 32-byte BLAKE3 hash of the signed record with which it was founded."""
ClaimId = NewType("ClaimId", bytes)
"""The id of a claim: 16 random bytes. Each stored version gets its own, which is never reused."""

ID_SIZE = 32
CLAIM_ID_SIZE = 16
_SPREAD_SIZE_MAX: Final = 80
_BASE32: Final = b"abcdefghijklmnopqrstuvwxyz234567".ljust(256, b"?")
_CID_PREFIX = bytes((0x01, 0x55, 0x1E, 0x20))  # version 1, raw codec, blake3 multihash, 32 bytes


@cache
def _spreading(digits: int) -> list[tuple[int, int]]:
    """Return the (mask, shift) steps that spread an integer's 5-bit base32 digits out to one byte each."""
    steps = []
    half = 1 << (digits - 1).bit_length() >> 1
    while half:
        right = (1 << 5 * half) - 1
        steps.append((sum(right << start for start in range(0, 8 * digits, 16 * half)), 3 * half))
        half //= 2
    return steps


def block_id(block: Buffer) -> BlockId:
    """Return BLAKE3-256 of a block's bytes."""
    return BlockId(blake3(block).digest())


def to_base32(data: bytes) -> str:
    """Return lower-case base32 (RFC 4648) without padding.

    A listing prints a cap for each file, so this is fast: it spreads one large number until each digit of five bits has
    a byte of its own, by halves, quarters and so on of all digits at once. The standard library goes byte by byte and
    takes four times as long.
    """
    if len(data) > _SPREAD_SIZE_MAX:
        return base64.b32encode(data).decode("ascii").rstrip("=").lower()
    digits = (8 * len(data) + 4) // 5
    number = int.from_bytes(data) << 5 * digits - 8 * len(data)
    for lower, shift in _spreading(digits):
        right = number & lower
        number = (number ^ right) << shift | right
    return number.to_bytes(digits).translate(_BASE32).decode()


def from_base32(text: str) -> bytes:
    """Return the bytes that `to_base32` printed; `ValueError` on any text that it would not have printed."""
    try:
        data = base64.b32decode(text.upper() + "=" * (-len(text) % 8))
    except binascii.Error as error:
        raise ValueError("not base32") from error
    if to_base32(data) != text:
        raise ValueError("not canonical base32")
    return data


def format_block_id(block: BlockId) -> str:
    """Return the CIDv1 text of a block id, 59 characters."""
    return "b" + to_base32(_CID_PREFIX + block)


def format_id(identifier: bytes) -> str:
    """Return the base32 text of an owner, node, network or claim id."""
    return to_base32(identifier)


def parse_id(text: str, size: int = ID_SIZE) -> bytes:
    """Return the id of `size` bytes that `format_id` printed; `UsageError` on other text."""
    try:
        data = from_base32(text)
    except ValueError:
        data = b""
    if len(data) != size:
        raise UsageError("This is not an id.", f"An id here is {size} bytes in base32.")
    return data
