"""Read and write the small files in which the owner's computers record what they back up, and to which targets.

These files have the media type of snapshot records, so no command lists or changes them. They are stored outside the
folder in which commands look for snapshots.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping
from contextlib import suppress
from typing import Final

from capsa.client.catalog.contents import CatalogView
from capsa.client.copies.replication import ask_replication
from capsa.client.link import ControlClient
from capsa.client.listings.snapshots import fetch_small
from capsa.client.puts.file_writer import FileWriter
from capsa.client.snapshots.recorder import SnapshotFiles
from capsa.core.backup.records import SettingsRecord
from capsa.core.batches import batched
from capsa.core.encryption import unseal
from capsa.core.files.names import SEPARATOR
from capsa.core.files.pages import INLINE_SIZE_MAX, parse_root
from capsa.core.ids import BlockId, NodeId, format_id
from capsa.core.keys import Label
from capsa.core.messages import LIST_MAX
from capsa.core.targets.record import TargetsRecord
from capsa.errors import FormatError, IntegrityError, RefusedError

_PREFIX: Final = ".capsa-settings" + SEPARATOR
_TARGETS_SUFFIX: Final = ".targets"
"""The suffix of the path of the record that lists a computer's targets.

It is a separate record, so that a computer without a `SettingsRecord` is known to have had no schedules.
"""


async def read_settings_records(
    link: ControlClient, contents: CatalogView, devices: frozenset[NodeId]
) -> dict[NodeId, SettingsRecord]:
    """Return the backup schedules that the devices have stored in the catalog, omitting lost or invalid records.

    An unreachable record is noted as a gap in `contents`, or raises `UnreachableError` if it is this device's.
    """
    return await _read(link, contents, SettingsRecord, {_path_of(device): device for device in devices})


async def read_targets_records(
    link: ControlClient, contents: CatalogView, devices: frozenset[NodeId]
) -> dict[NodeId, TargetsRecord]:
    """Return the lists of targets that the devices have stored in the catalog, omitting lost or invalid records.

    Unreachable records are handled as in `read_settings_records`.
    """
    return await _read(link, contents, TargetsRecord, {_path_of(device, TargetsRecord): device for device in devices})


async def _read[Record: (SettingsRecord, TargetsRecord)](
    link: ControlClient, contents: CatalogView, kind: type[Record], paths: Mapping[str, NodeId]
) -> dict[NodeId, Record]:
    views = await contents.look_up_all(paths)
    records: dict[NodeId, Record] = {}
    for some in batched([view.snapshots[0] for view in views.values() if view.snapshots], LIST_MAX):
        blocks = await fetch_small(link, contents, some)
        for entry in (one for one in some if one.root in blocks):
            with suppress(FormatError, IntegrityError):
                root = parse_root(unseal(entry.root_key, Label.SEAL_PAGE, blocks[BlockId(entry.root)]))
                if (record := kind.parse(root.inline)).device == paths[entry.key]:
                    records[record.device] = record
    return records


async def find_recorded(contents: CatalogView, devices: Collection[NodeId], kind: type = SettingsRecord) -> set[NodeId]:
    """Return the devices whose settings or targets record is in the catalog, whether it is readable or not."""
    views = await contents.look_up_all(_path_of(device, kind) for device in devices)
    return {device for device in devices if views[_path_of(device, kind)].snapshots}


async def is_record_released(
    link: ControlClient, contents: CatalogView, device: NodeId, kind: type = SettingsRecord
) -> bool:
    """Whether a device's stored record of settings or targets is still in the catalog, but was released for deletion.

    That can happen after an old disk image was restored.
    """
    claims = [entry.claim for entry in (await contents.look_up(_path_of(device, kind))).snapshots[:1]]
    return any(one.released for one in (await ask_replication(link, claims)).values())


async def write_settings_record(files: FileWriter, record: SettingsRecord | TargetsRecord) -> None:
    """Store a device's settings or targets in the catalog, replacing its earlier record; `RefusedError` if too long."""
    path, content = _path_of(record.device, type(record)), record.encode()
    if len(content) > INLINE_SIZE_MAX:
        raise RefusedError("capsa.toml is too long to be stored.", "Move patterns of 'exclude' to .capsaignore files.")
    earlier = frozenset(entry.dot for entry in (await (await files.catalog.contents()).look_up(path)).snapshots)
    writer = SnapshotFiles(files.recorder, files.journal)
    await writer.write_files(
        {path: (record.written, content)}, {path: earlier} if earlier else {}, replaces_needed=bool(earlier)
    )


def _path_of(device: NodeId, kind: type = SettingsRecord) -> str:
    return _PREFIX + format_id(device) + (_TARGETS_SUFFIX if kind is TargetsRecord else "")
