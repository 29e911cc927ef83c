"""Report the extended attributes and ACLs that a backup could not store, until the owner accepts their loss."""

from __future__ import annotations

from collections.abc import Mapping
from pathlib import Path
from typing import Final, TypeAlias

from msgspec import Struct
from msgspec.structs import replace

from capsa.advice import Advice, advise
from capsa.client.scan.attributes import describe_dropped
from capsa.core.health.diagnosis.findings import Finding, Level
from capsa.core.text.quantities import count_of
from capsa.errors import CapsaError
from capsa.stores.health_records import RecordKind, as_msgpack, name_for
from capsa.suppression import log_suppressed

NamesByPath: TypeAlias = dict[str, tuple[str, ...]]
"""The names of the attributes that were not stored, by the stored path of their file or folder."""
_NAMED_MAX: Final = 10


class DroppedAttributes(Struct, frozen=True, array_like=True):
    """The attributes that the last backup of a folder could not store."""

    key: str
    """The folder's stored path."""
    dropped: NamesByPath = {}
    acknowledged: NamesByPath = {}
    """The attributes whose loss the owner has accepted."""

    @property
    def unacknowledged(self) -> NamesByPath:
        """Return the files that lack an attribute whose loss the owner has not accepted."""
        accepted = self.acknowledged
        return {path: names for path, names in self.dropped.items() if not {*names} <= {*accepted.get(path, ())}}

    def accepted(self) -> DroppedAttributes:
        """Return a copy in which all current losses are acknowledged. Other files and attributes are still reported."""
        return replace(self, acknowledged=self.acknowledged | self.dropped)

    def findings(self) -> list[Finding]:
        """Return an error finding if any loss is not acknowledged."""
        files = self.unacknowledged
        return [Finding("backup", Level.ERROR, summarize_dropped(files), advise_on_dropped(self.key))] if files else []


DROPPED_ATTRIBUTES: Final = RecordKind(
    "the attributes that a backup could not store", "snapshots/attributes-*", as_msgpack(DroppedAttributes)
)


def summarize_dropped(files: Mapping[str, tuple[str, ...]]) -> str:
    """Say what the first of some files lacks, and how many others lack attributes; nothing if there is no file."""
    if not files:
        return ""
    others = f" {count_of(len(files) - 1, 'more file lacks', 'more files lack')} attributes." * (len(files) > 1)
    return describe_dropped(first := min(files), files[first]) + others


def list_dropped(files: Mapping[str, tuple[str, ...]], *, verbose: bool) -> tuple[str, ...]:
    """Return a warning for each file that lacks attributes. Unless `verbose` is set, only the first ones are named."""
    named = sorted(files)[: None if verbose else _NAMED_MAX]
    warnings = [describe_dropped(path, files[path]) for path in named]
    if more := len(files) - len(named):
        warnings.append(f"{count_of(more, 'more file lacks', 'more files lack')} attributes; --verbose lists them all.")
    return tuple(warnings)


def advise_on_dropped(stored_path: str) -> Advice:
    """Say how to end the error of a folder's backups about dropped attributes."""
    return advise(
        "Remove those attributes, or exclude their files. To do without them in the backup, run: "
        "`capsa acknowledge --attributes {path}`",
        web="Remove those attributes, or exclude their files. To do without them in the backup, acknowledge this.",
        path=stored_path,
    )


def read_dropped(root: Path, stored_path: str) -> DroppedAttributes:
    """Return the record of a folder's last backup; it is empty if no attribute was ever dropped."""
    return DROPPED_ATTRIBUTES.get(root, name_for(stored_path)) or DroppedAttributes(stored_path)


def note_dropped(root: Path, stored_path: str, dropped: NamesByPath) -> None:
    """Record which attributes this computer's last backup of a folder could not store."""

    def update(before: DroppedAttributes | None) -> DroppedAttributes | None:
        acknowledged = before.acknowledged if before else {}
        return DroppedAttributes(stored_path, dropped, acknowledged) if dropped or acknowledged else None

    try:
        DROPPED_ATTRIBUTES.update(root, update, name_for(stored_path))
    except CapsaError as error:
        log_suppressed(error, reason="The backup's summary still names the files.")
        if replace(read_dropped(root, stored_path), dropped=dropped).unacknowledged:
            DROPPED_ATTRIBUTES.note_unsaved(root, name_for(stored_path))
