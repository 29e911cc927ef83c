"""Caps: a root block id and the key that opens it. Anyone who has a cap can read that one file."""

from __future__ import annotations

from typing import Final

from msgspec import Struct

from capsa.core.encryption import KEY_SIZE
from capsa.core.ids import ID_SIZE, BlockId, format_block_id
from capsa.core.text.armour import SCHEME_CAP, armour, has_scheme, unarmour
from capsa.errors import UsageError

CAP_VERSION: Final = 1
_CAP_SIZE: Final = 1 + ID_SIZE + KEY_SIZE
_READ_SIZE_MAX: Final = 1024
"""Bytes of a cap that are decoded: more than ours has, to tell a later version's from a mistyped one."""


class Cap(Struct, frozen=True, gc=False):
    """The right to read one file; its representation shows the public half only."""

    root: BlockId
    key: bytes

    def __repr__(self) -> str:
        return f"Cap(root={format_block_id(self.root)})"


def format_cap(cap: Cap) -> str:
    """Return the text of a cap. It is a secret: keep it out of argv, request lines and logs."""
    assert len(cap.root) == ID_SIZE and len(cap.key) == KEY_SIZE
    return armour(SCHEME_CAP, bytes((CAP_VERSION,)) + cap.root + cap.key)


def looks_like_cap(text: str) -> bool:
    """Whether the text is meant as a cap rather than as the key of a file."""
    return has_scheme(SCHEME_CAP, text)


def parse_cap(text: str) -> Cap:
    """Return the cap in a text, which may have other text around it.

    Raises `UsageError` unless there is exactly one, complete and of this version.
    """
    data = unarmour(SCHEME_CAP, text, size_max=_READ_SIZE_MAX)
    if data[:1] != bytes((CAP_VERSION,)):
        raise UsageError("This cap is of an unknown version.", "It needs a newer capsa: update this one.")
    if len(data) != _CAP_SIZE:
        raise UsageError("This cap has the wrong length.", "Copy all of it again.")
    return Cap(root=BlockId(data[1 : 1 + ID_SIZE]), key=data[1 + ID_SIZE :])
