"""The record in which a computer tells its owner's other computers which targets it uses, and advice based on it.

A record is input from outside: a thief of the owner's keys may have written it. So it is only shown to the owner, and
no computer writes to a place because a record names it.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Iterable, Iterator, Mapping
from typing import Annotated, Final

from msgspec import Meta, Struct
from msgspec.structs import replace

from capsa.advice import Advice, advise
from capsa.core.backup.records import SETTLED_MAX, Mark, mark_of
from capsa.core.catalog.entries import Count, Device
from capsa.core.control.targets import TARGETS_MAX, TargetLine
from capsa.core.encoding import decode, encode
from capsa.core.files.pages import INLINE_SIZE_MAX
from capsa.core.ids import Buffer, NodeId
from capsa.core.target_kinds import ORIGINAL_KINDS, UNKNOWN_KIND, TargetKind, kind_of
from capsa.errors import FormatError

VERSION: Final = 1
ID_SHOWN: Final = 8
_Text = Annotated[str, Meta(max_length=4096)]
_WINDOWS_PATH: Final = re.compile(r"[A-Za-z]:[\\/]|\\\\")
_RECORDED_WINDOWS_PATH: Final = re.compile(r"/([A-Za-z]:/.*)|(//.*)")


class RecordedTarget(Struct, frozen=True, array_like=True):
    """A target as it is recorded for the owner's other computers, without its credentials or their file's path."""

    id: Annotated[str, Meta(pattern=r"\A[0-9a-f]{8,64}\Z")]
    name: _Text
    location: _Text
    """A location with the prefix of its kind, or a folder's absolute path, which begins with a slash on all systems.

    `E:\\` is written as `/E:/`, and a share as `//nas/share`, because capsa 0.4.0 rejects the whole record otherwise.
    That release itself recorded the paths of Windows as they are typed.
    """
    endpoint: _Text = ""
    region: _Text = ""

    @classmethod
    def of(cls, line: TargetLine) -> RecordedTarget:
        address = line.address
        location = address.location.decode(errors="replace")
        if _WINDOWS_PATH.match(location):
            path = location.replace("\\", "/")
            location = path if path.startswith("/") else f"/{path}"
        texts = (line.name, location, address.endpoint, address.region)
        return cls(line.id, *("".join(one if one.isprintable() else "?" for one in text) for text in texts))

    @property
    def kind(self) -> TargetKind:
        return kind_of(self.location)

    @property
    def typed_location(self) -> str:
        """Return the location as it is typed on the system that it is from."""
        match = _RECORDED_WINDOWS_PATH.fullmatch(self.location)
        return (match[1] or match[2]).replace("/", "\\") if match else self.location


class TargetsRecord(Struct, frozen=True, array_like=True):
    """The targets of one computer. Later versions may add fields."""

    version: Annotated[int, Meta(ge=VERSION, le=VERSION)]
    device: Device
    written: Count = 0
    """The Unix time at which the record was written."""
    targets: Annotated[tuple[RecordedTarget, ...], Meta(max_length=TARGETS_MAX)] = ()
    forgotten: Annotated[tuple[Mark, ...], Meta(max_length=SETTLED_MAX)] = ()
    """Short hashes (`mark_of`) of the revoked computers' targets that the owner has dismissed on this computer."""

    @classmethod
    def parse(cls, content: Buffer) -> TargetsRecord:
        """Decode and validate a stored list of targets, allowing unknown kinds. Raises `FormatError`."""
        record = decode(cls, content, size_max=INLINE_SIZE_MAX, grows=True)
        further = decode(_ExtendedRecord, content, size_max=INLINE_SIZE_MAX, grows=True, grown=True).further_targets
        record = replace(record, targets=in_recorded_order((*record.targets, *further)))
        if len(record.targets) > TARGETS_MAX:
            raise FormatError("A stored list of targets is too long.")
        for one in record.targets:
            is_printable = (one.name + one.location + one.endpoint + one.region).isprintable()
            is_absolute = one.location.startswith("/") or _WINDOWS_PATH.match(one.location)
            if not is_printable or (one.kind.is_path and not is_absolute):
                raise FormatError("A stored list of targets has an invalid name or location.")
        return record

    def encode(self) -> bytes:
        original = tuple(one for one in self.targets if one.kind in ORIGINAL_KINDS)
        if not (further := tuple(one for one in self.targets if one.kind not in ORIGINAL_KINDS)):
            return encode(self)
        return encode(_ExtendedRecord(self.version, self.device, self.written, original, self.forgotten, further))


class _ExtendedRecord(TargetsRecord, frozen=True, array_like=True):
    """The stored form of a record that has targets of kinds which release 0.4.0 does not know."""

    further_targets: Annotated[tuple[RecordedTarget, ...], Meta(max_length=TARGETS_MAX)] = ()
    """The targets of newer kinds. Release 0.4.0 skips this field, but would reject them in `targets`."""


def in_recorded_order(targets: Iterable[RecordedTarget]) -> tuple[RecordedTarget, ...]:
    """Return targets in the order in which a parsed record has them, so that they can be compared with it."""
    return tuple(sorted(targets, key=lambda one: one.kind not in ORIGINAL_KINDS))


def find_other_targets(
    records: Mapping[NodeId, TargetsRecord],
    here: NodeId,
    own: Collection[str],
    living: Collection[NodeId],
    successors: Mapping[NodeId, NodeId],
) -> Iterator[tuple[RecordedTarget, NodeId, str]]:
    """Yield the backup targets that only the owner's other computers have used, each with its computer and state.

    The state is `elsewhere` if that computer is still in use (`living`), `paused` if this computer has replaced it, and
    otherwise `stopped`.

    `own` has the ids of this computer's targets. `successors` has the last replacement of each recorded computer, or
    that computer itself.
    """

    def ids_of(devices: Iterable[NodeId]) -> set[str]:
        return {one.id for device in devices if device in records for one in records[device].targets}

    forgotten = {mark for record in records.values() for mark in record.forgotten}
    seen, updated = {*own, *ids_of([here])}, ids_of(living)
    for device in sorted(records, key=lambda device: (device in living, -records[device].written, device)):
        state = "elsewhere" if device in living else "paused" if successors[device] == here else "stopped"
        for one in records[device].targets:
            # A target that another computer updates gets none of this computer's files, so it stays paused.
            is_for_another = state == "stopped" and (successors[device] in living or one.id in updated)
            if not (one.id in seen or is_for_another or mark_of(device, one.id) in forgotten):
                seen.add(one.id)
                yield one, device, state


def advise_on_target(target: RecordedTarget) -> Advice:
    """Say which command continues with a revoked computer's target, and which one forgets it."""
    first = "plug it in and run" if target.kind.is_removable else "run"
    if target.kind is UNKNOWN_KIND:
        first = "upgrade capsa and run"
    return advise(
        "To continue with it, {first} "
        "`capsa target add {location} --endpoint={endpoint} --region={region} --credentials={credentials}`. "
        "If it is permanently gone, run `capsa target remove {id}`.",
        web="Add it again or forget it under Backups.",
        first=first,
        location=target.typed_location,
        endpoint=target.endpoint or None,
        region=target.region or None,
        credentials="FILE" if target.kind.needs_credentials else None,
        # The id is given instead of the name, because a new disk of this computer may have the same name.
        id=target.id[:ID_SHOWN],
    )
