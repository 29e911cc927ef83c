"""Store in `state.db` which catalogs of the owner's other devices are merged into this home's catalog."""

from __future__ import annotations

from typing import Final

import msgspec

from capsa.core.catalog.folds import Fold, Folds
from capsa.core.encoding import decode, encode
from capsa.errors import FormatError
from capsa.node.state.claims import NEWEST
from capsa.node.state.tables import State

FOLDS: Final = "folds"
_SIZE_MAX: Final = 16 * 1024 * 1024


class _Kept(msgspec.Struct, frozen=True, array_like=True):
    folds: tuple[Fold, ...]


def recall(state: State) -> Folds:
    """Return what is known of the head that this home published last; nothing where that cannot be read."""
    try:
        kept = decode(_Kept, state.value(FOLDS) or b"", size_max=_SIZE_MAX)
    except FormatError:
        return Folds()
    return Folds(state.value(NEWEST) or b"", {fold.head: fold.entries for fold in kept.folds})


def to_keep(folds: Folds) -> bytes:
    """Return the value that `recall` reads."""
    return encode(_Kept(tuple(Fold(head, folds.taken[head]) for head in sorted(folds.taken))))
