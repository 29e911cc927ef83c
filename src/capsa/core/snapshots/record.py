"""The small file that stands for a snapshot in its owner's catalog."""

from __future__ import annotations

from collections.abc import Container, Sequence
from enum import IntEnum
from typing import Annotated, Final

import msgspec
from msgspec import Meta

from capsa.core.catalog.entries import Count, Device
from capsa.core.catalog.pages import PageRef
from capsa.core.catalog.removals import Tombstone
from capsa.core.encoding import decode, encode, without_added
from capsa.core.files.names import PATH_SIZE_MAX
from capsa.core.files.pages import INLINE_SIZE_MAX
from capsa.core.ids import Buffer, NodeId
from capsa.core.members.statements import NAME_LENGTH_MAX
from capsa.core.snapshots.runs import RunRecord
from capsa.errors import FormatError

VERSION: Final = 1
BATCH_SIZE: Final = 8
_ADDED_TO_RUNS: Final = (1, 2, 3, 7)
"""How many of the last fields of a `RunRecord` earlier versions lack; capsa 0.3.0 lacks seven."""
SHARED: Final = "shared"
"""The name of a snapshot that is made to share a folder. Rewriting its record invalidates the shared cap."""


class SnapshotState(IntEnum):
    """The stage of a snapshot's life cycle."""

    BEGUN = 1
    """The snapshot is being made, or the process that made it has died."""
    WHOLE = 2
    ENDING = 3
    """The snapshot is being deleted."""
    RELEASED = 4
    """The record is no snapshot, but a notice to a device that its snapshots no longer protect their data.

    Another of the owner's devices presumed it lost, and released the snapshots' claims (pins).
    """


class SnapshotRecord(msgspec.Struct, frozen=True, array_like=True):
    """The metadata of a snapshot, which is stored as a small file in the catalog. Later releases may add fields."""

    version: Annotated[int, Meta(ge=VERSION, le=VERSION)]
    state: SnapshotState
    device: Device
    number: Count
    """The snapshot's sequence number among its device's snapshots of the same folder, independent of the clock."""
    created: Count
    """The Unix time of the snapshot, by the clock of the device that made it."""
    name: Annotated[str, Meta(max_length=NAME_LENGTH_MAX)]
    prefix: Annotated[str, Meta(max_length=PATH_SIZE_MAX)]
    """The stored folder that the snapshot covers; empty for all files."""
    batch: Annotated[bytes, Meta(min_length=BATCH_SIZE, max_length=BATCH_SIZE)]
    """The common prefix of the ids of the claims that were created for this snapshot."""
    listing: PageRef | None = None
    """The root page of the tree that lists the snapshot's files."""
    files: Count = 0
    size: Count = 0
    lacking: Count = 0
    """The number of versions that had too few copies when the snapshot was made."""

    @classmethod
    def parse(cls, content: Buffer) -> SnapshotRecord:
        """Decode a snapshot's record as the most specific subclass that fits. Raises `FormatError`."""
        for kind in (RepackedRecord, FolderSnapshotRecord, InheritedRecord):
            try:
                return decode(kind, content, size_max=INLINE_SIZE_MAX, grows=True, grown=True)
            except FormatError:
                continue
        return decode(cls, content, size_max=INLINE_SIZE_MAX, grows=True)

    def made_by(self, maker: NodeId, run: RunRecord | None) -> SnapshotRecord:
        """Extend a basic record with the computer that made the snapshot and with its backup run, where needed."""
        if run is not None:
            return FolderSnapshotRecord(**msgspec.structs.asdict(self), maker=maker, run=run)
        return self if maker == self.device else InheritedRecord(**msgspec.structs.asdict(self), maker=maker)

    def encode(self) -> bytes:
        run = self.run if isinstance(self, FolderSnapshotRecord | RepackedRecord) else None
        if run is None:
            return encode(self)
        fields = min((without_added(run, count) for count in _ADDED_TO_RUNS), key=len)
        return encode(msgspec.structs.replace(self, run=fields))


class InheritedRecord(SnapshotRecord, frozen=True, array_like=True, kw_only=True):
    """The record of a snapshot that `device` has taken over, with its claims, from a revoked computer."""

    maker: Device
    """The computer that originally made the snapshot."""


class FolderSnapshotRecord(InheritedRecord, frozen=True, array_like=True, kw_only=True):
    """The metadata of a snapshot that was made by backing up a folder on the disk, with the details of that run.

    Despite the base class, the snapshot need not have been taken over from another computer.
    """

    run: RunRecord


class RepackedRecord(InheritedRecord, frozen=True, array_like=True, kw_only=True):
    """The record of a snapshot that was rewritten because compaction moved its files to other packs."""

    run: RunRecord | None
    first: Annotated[bytes, Meta(min_length=BATCH_SIZE, max_length=BATCH_SIZE)]
    """The snapshot's original claim prefix (`batch`), which remains its id."""


def was_forgotten(maker: bytes, removals: Sequence[Tombstone], devices: Container[bytes]) -> bool:
    """Whether another of the owner's devices has deleted a snapshot, judged by the removals of its record.

    A disconnected maker may have rewritten the record meanwhile, and that version survives the others' removals.
    Removing the record's first version does not count, since that only cleans up a snapshot that seemed abandoned. Nor
    do the removals that merging a fork has generated, which belong to no device.
    """
    rewrites = {one.dot.sequence for one in removals if one.dot.device == maker}
    return any(
        dot.device == maker and dot.sequence in rewrites
        for one in removals
        if one.dot.device != maker and one.dot.device in devices
        for dot in one.removed
    )
