"""Remember the restores that wait for holders. That may take days, in which backups and keep rules go on."""

from __future__ import annotations

import os
from contextlib import suppress
from pathlib import Path
from typing import Final

import msgspec
from blake3 import blake3
from msgspec import Struct
from msgspec.structs import replace

from capsa.api.snapshots.notes import HomeNotes

_NOTE: Final = "waiting restores"
_LASTS_SECONDS: Final = 30 * 86400
"""After so long without another try, a restore counts as given up."""


class WaitingRestore(Struct, frozen=True, array_like=True):
    """A restore of the `snapshot` with an id, which began at the catalog's time `lamport`; `tried` is a Unix time."""

    snapshot: str
    lamport: int
    tried: float


def read_waiting(root: Path, now: float) -> dict[str, WaitingRestore]:
    """Return the waiting restores of a home, by their `restore_name`."""
    with suppress(msgspec.DecodeError):
        found = msgspec.msgpack.decode(HomeNotes(root).read(_NOTE), type=dict[str, WaitingRestore])
        return {name: one for name, one in found.items() if now - one.tried < _LASTS_SECONDS}
    return {}


def note_waiting(root: Path, name: str, restore: WaitingRestore | None, now: float) -> None:
    """Note that a restore waits, or with None that it has ended. A repeat keeps the time at which it began."""
    found = read_waiting(root, now)
    earlier = found.pop(name, None)
    if restore is not None:
        found[name] = replace(restore, lamport=(earlier or restore).lamport)
    if earlier or restore:
        HomeNotes(root).write(_NOTE, msgspec.msgpack.encode(found))


def restore_name(key: str, path: Path) -> str:
    """Return what tells one restore from others, without revealing its key or path."""
    return blake3(key.encode() + b"\0" + os.fsencode(path.absolute())).hexdigest()[:32]
