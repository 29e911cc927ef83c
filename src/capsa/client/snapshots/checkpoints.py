"""Checkpoints record up to which point in the catalog's history the backup runs of a watched folder have finished.

Most of these runs make no snapshot. A restore adds their files to the last snapshot, but must leave out those of a run
that was interrupted: it may have stored a database without its journal. A checkpoint is a single note in the catalog.
"""

from __future__ import annotations

from contextlib import suppress
from typing import Final

from blake3 import blake3

from capsa.client.catalog.contents import CatalogView
from capsa.client.commit.recorder import CatalogTransaction, Recorder
from capsa.core.catalog.entries import VersionEntry
from capsa.core.catalog.notes import make_note
from capsa.core.catalog.removals import removed_by
from capsa.core.catalog.view import PathView
from capsa.core.ids import NodeId

_LAMPORT_MAX: Final = 2**63 - 1
_MARK: Final = b"done"


async def read_checkpoint(contents: CatalogView, device: NodeId, folder: str) -> int | None:
    """Return the catalog's Lamport time up to which a device's backups of a watched folder have finished.

    Returns None if no such checkpoint was recorded.
    """
    async for view in contents.scan_all(prefix := _prefix_of(device, folder)):
        with suppress(ValueError):
            return _LAMPORT_MAX - int(view.path.removeprefix(prefix), 16)
    return None


async def write_checkpoint(recorder: Recorder, folder: str) -> None:
    """Record in the catalog that everything this device has stored in a folder so far belongs to finished backups."""

    async def add(transaction: CatalogTransaction) -> None:
        # The number counts down, so that the newest checkpoint sorts first.
        countdown = _LAMPORT_MAX - transaction.lamport
        path = f"{_prefix_of(recorder.owner.device, folder)}{countdown:016x}"
        transaction.entries.append(make_note(path, _MARK, b"", transaction.next_dot, transaction.lamport))
        await transaction.publish()

    await recorder.transact(add)


def current_at(view: PathView, device: NodeId, checkpoint: int) -> list[VersionEntry]:
    """Return a path's version and folder metadata that were current at a device's checkpoint, a Lamport time."""
    later = (one for one in view.removals if one.lamport > checkpoint and one.dot.device == device)
    removed_since = removed_by(later)
    found: list[VersionEntry] = []
    for live, removed in (
        (view.versions if view.current else (), view.removed),
        (view.metadata, view.removed_metadata),
    ):
        # Live versions come first, so that one which compaction has moved is taken at its new place.
        candidates = (*live, *(one for one in removed if one.dot in removed_since))
        if earlier := [one for one in candidates if one.lamport <= checkpoint]:
            found.append(max(earlier, key=lambda one: one.lamport))
    return found


def _prefix_of(device: NodeId, folder: str) -> str:
    return f".capsa-checkpoints/{blake3(device + folder.encode()).hexdigest(8)}/"
