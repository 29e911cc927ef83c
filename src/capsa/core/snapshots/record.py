"""The small file that stands for a snapshot in its owner's catalog."""

from __future__ import annotations

from collections.abc import Container, Sequence
from enum import IntEnum
from typing import Annotated, Final

import msgspec
from msgspec import Meta

from capsa.core.catalog.entries import Count, Device, RemovalEntry
from capsa.core.catalog.pages import PageRef
from capsa.core.encoding import decode, encode, without_added
from capsa.core.files.names import PATH_SIZE_MAX
from capsa.core.files.pages import INLINE_SIZE_MAX
from capsa.core.ids import Buffer, NodeId
from capsa.core.members.statements import NAME_LENGTH_MAX
from capsa.core.snapshots.runs import RunRecord
from capsa.errors import FormatError

VERSION: Final = 1
BATCH_SIZE: Final = 8
_ADDED_TO_RUNS: Final = (1, 2, 6)
"""How many of the last fields of a `RunRecord` earlier versions lack; capsa 0.3.0 lacks six."""
SHARED: Final = "shared"
"""The name of a snapshot that is made to share a folder. The cap ends when its file is written anew."""


class SnapshotState(IntEnum):
    """How far a snapshot has come."""

    BEGUN = 1
    """It is being made, or its maker died."""
    WHOLE = 2
    ENDING = 3
    """It is being forgotten."""
    RELEASED = 4
    """No snapshot: another device took this one for gone, and released claims of its snapshots."""


class SnapshotRecord(msgspec.Struct, frozen=True, array_like=True):
    """What was in a folder, or in everything, at one time. Grows.

    `created` in Unix seconds by the clock of the `device` that made it; its snapshots of one `prefix` are counted by
    `number`, whatever the clock did. `listing` is where its listing begins; `files` and `size` are sums over it, and
    `lacking` counts versions that had too few copies when it was made. `batch` begins the ids of its new claims.
    """

    version: Annotated[int, Meta(ge=VERSION, le=VERSION)]
    state: SnapshotState
    device: Device
    number: Count
    created: Count
    name: Annotated[str, Meta(max_length=NAME_LENGTH_MAX)]
    prefix: Annotated[str, Meta(max_length=PATH_SIZE_MAX)]
    batch: Annotated[bytes, Meta(min_length=BATCH_SIZE, max_length=BATCH_SIZE)]
    listing: PageRef | None = None
    files: Count = 0
    size: Count = 0
    lacking: Count = 0

    @classmethod
    def parse(cls, content: Buffer) -> SnapshotRecord:
        """Read the content of such a file; raises `FormatError`."""
        for kind in (RepackedRecord, FolderSnapshotRecord, InheritedRecord):
            try:
                return decode(kind, content, size_max=INLINE_SIZE_MAX, grows=True, grown=True)
            except FormatError:
                continue
        return decode(cls, content, size_max=INLINE_SIZE_MAX, grows=True)

    def made_by(self, maker: NodeId, run: RunRecord | None) -> SnapshotRecord:
        """Return a record that has none of the later fields with those that it needs."""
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
    """A snapshot of a revoked computer, its `maker`, that `device` has written anew, and whose claims that one has."""

    maker: Device


class FolderSnapshotRecord(InheritedRecord, frozen=True, array_like=True, kw_only=True):
    """A snapshot that shows what a `run` over a folder found. Its `maker` may be `device` itself."""

    run: RunRecord


class RepackedRecord(InheritedRecord, frozen=True, array_like=True, kw_only=True):
    """A snapshot that was written anew, since its files moved to other packs. Its id is still its `first` batch."""

    run: RunRecord | None
    first: Annotated[bytes, Meta(min_length=BATCH_SIZE, max_length=BATCH_SIZE)]


def was_forgotten(maker: bytes, removals: Sequence[RemovalEntry], devices: Container[bytes]) -> bool:
    """Whether another of the owner's `devices` forgot a snapshot, by the removals of the snapshot's file.

    A maker that was cut off may have written the file anew meanwhile, and that version outlives the others' removals.
    Removing the first version is no forgetting: it only ends a snapshot that seemed to be abandoned half made. Removals
    that the joining of a fork made up are by no device.
    """
    rewrites = {one.dot.sequence for one in removals if one.dot.device == maker}
    return any(
        dot.device == maker and dot.sequence in rewrites
        for one in removals
        if one.dot.device != maker and one.dot.device in devices
        for dot in one.removes
    )
