"""Remember that the owner has forgotten the only snapshots of some files, so that no backup makes another one for them.

Before a deleted file leaves the catalog, a backup ensures that a snapshot shows it. An owner who deletes a large file
and forgets its snapshots wants the space back instead.
"""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path
from typing import Final

from blake3 import blake3

from capsa.api.snapshots.notes import StateFiles
from capsa.core.catalog.entries import VersionEntry
from capsa.core.files.names import folders_of, is_under
from capsa.errors import CapsaError

_NOTES: Final = "given up "
_SIZE: Final = 8


def note_given_up(root: Path, folder: str, versions: Sequence[VersionEntry]) -> None:
    """Record that the owner has deliberately forgotten the only snapshots that contained certain file versions.

    One Lamport time stands for all of them, so the note does not grow: an older version that is still current was
    current when those snapshots were made.
    """
    newest = max((one.lamport for one in versions if not folder or is_under(one.key, folder)), default=0)
    if newest > given_up_until(root, folder):
        with suppress(CapsaError):  # a full disk must not keep the owner from forgetting
            StateFiles(root).write_durably(_name_of(folder), newest.to_bytes(_SIZE, "big"))


def given_up_until(root: Path, folder: str) -> int:
    """Return the Lamport time up to which the owner has deliberately forgotten a folder's file versions, or 0.

    A backup need not preserve these versions in a snapshot before it removes them.
    """
    notes = (StateFiles(root).read(_name_of(one)) for one in ("", *folders_of(folder), folder))
    return max((int.from_bytes(note, "big") for note in notes if len(note) == _SIZE), default=0)


def _name_of(folder: str) -> str:
    return _NOTES + blake3(folder.encode()).hexdigest(16)
