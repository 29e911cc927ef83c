"""Caps: a root block id and the key that opens it. Anyone who has a cap can read that one file."""

from __future__ import annotations

from typing import Final

from msgspec import Struct

from capsa.core.encryption import KEY_SIZE
from capsa.core.ids import ID_SIZE, BlockId, format_block_id
from capsa.core.text.armour import SCHEME_CAP, armour, has_scheme, unarmour
from capsa.errors import UsageError

CAP_VERSION: Final = 1
_PACKED_VERSION: Final = 2
_PLACE: Final = 1 + ID_SIZE + KEY_SIZE
_NUMBER_SIZE: Final = 4
_SIZES: Final = {CAP_VERSION: _PLACE, _PACKED_VERSION: _PLACE + 2 * _NUMBER_SIZE}
_READ_SIZE_MAX: Final = 1024
"""The maximum decoded size in bytes of a cap (a token for reading one file) that the parser accepts.

It exceeds the current size, to tell a newer format from a typing error.
"""


class Cap(Struct, frozen=True, gc=False):
    """A read capability for one file: the id of its root block, and the decryption key, which `repr` hides."""

    root: BlockId
    key: bytes
    offset: int = 0
    """The byte offset of the file's Merkle tree root within its block, if that block is a pack of many files."""
    stored: int = 0
    """The length in bytes of the file's Merkle tree root within its pack; 0 if the file is not packed."""

    def __repr__(self) -> str:
        return f"Cap(root={format_block_id(self.root)})"


def format_cap(cap: Cap) -> str:
    """Encode a cap (a token for reading one file) as text. Keep this secret out of argv, request lines and logs."""
    assert len(cap.root) == ID_SIZE and len(cap.key) == KEY_SIZE
    if not cap.stored:
        return armour(SCHEME_CAP, bytes((CAP_VERSION,)) + cap.root + cap.key)
    place = cap.offset.to_bytes(_NUMBER_SIZE, "big") + cap.stored.to_bytes(_NUMBER_SIZE, "big")
    return armour(SCHEME_CAP, bytes((_PACKED_VERSION,)) + cap.root + cap.key + place)


def looks_like_cap(text: str) -> bool:
    """Whether a text has the prefix of a cap (a token for reading one file), and so is not a stored path."""
    return has_scheme(SCHEME_CAP, text)


def parse_cap(text: str) -> Cap:
    """Find and decode a cap (a token for reading one file) in a text, which may have other text around it.

    Raises `UsageError` unless there is exactly one, complete and of a known version.
    """
    data = unarmour(SCHEME_CAP, text, size_max=_READ_SIZE_MAX)
    if not data or data[0] not in _SIZES:
        raise UsageError("This cap is of an unknown version.", "It needs a newer capsa: update this one.")
    offset, stored = (int.from_bytes(data[at : at + _NUMBER_SIZE], "big") for at in (_PLACE, _PLACE + _NUMBER_SIZE))
    if len(data) != _SIZES[data[0]] or (data[0] == _PACKED_VERSION and not stored):
        raise UsageError("This cap has the wrong length.", "Copy all of it again.")
    return Cap(BlockId(data[1 : 1 + ID_SIZE]), data[1 + ID_SIZE : _PLACE], offset, stored)
