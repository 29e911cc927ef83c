"""Remember that the owner has forgotten the only snapshots of some files, so that no backup makes another one for them.

Before a deleted file leaves the catalog, a backup ensures that a snapshot shows it. An owner who deletes a large file
and forgets its snapshots wants the space back instead.
"""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path
from typing import Final

from capsa.core.catalog.entries import VersionEntry
from capsa.core.files.names import folders_of, is_under
from capsa.errors import CapsaError
from capsa.stores.health_records import Codec, RecordKind, name_for
from capsa.suppression import suppress_and_log

_SIZE: Final = 8


def _encode(lamport: int) -> bytes:
    return lamport.to_bytes(_SIZE, "big")


def _decode(data: bytes) -> int | None:
    return int.from_bytes(data, "big") if len(data) == _SIZE else None


GIVEN_UP: Final = RecordKind(
    "the files whose snapshots you have forgotten",
    "snapshots/given up *",
    Codec(_encode, _decode),
    "A backup may make an extra snapshot for them.",
    holds_warnings=False,
)
"""For each stored folder, the Lamport time up to which its file versions need no snapshot."""


def note_given_up(root: Path, folder: str, versions: Sequence[VersionEntry]) -> None:
    """Record that the owner has deliberately forgotten the only snapshots that contained certain file versions.

    One Lamport time stands for all of them, so the note does not grow: an older version that is still current was
    current when those snapshots were made.
    """
    newest = max((one.lamport for one in versions if not folder or is_under(one.key, folder)), default=0)
    if newest > given_up_until(root, folder):
        with suppress_and_log(CapsaError, reason="A full disk must not keep the owner from forgetting snapshots."):
            GIVEN_UP.put(root, newest, name_for(folder))


def given_up_until(root: Path, folder: str) -> int:
    """Return the Lamport time up to which the owner has deliberately forgotten a folder's file versions, or 0.

    A backup need not preserve these versions in a snapshot before it removes them. An unreadable record gives up no
    version.
    """
    return max(GIVEN_UP.get(root, name_for(one)) or 0 for one in ("", *folders_of(folder), folder))
