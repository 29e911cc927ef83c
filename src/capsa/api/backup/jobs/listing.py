"""Store this computer's backup settings in the network, and list the backups of all the owner's computers."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Container, Iterator, Mapping, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Final

from blake3 import blake3
from msgspec import Struct
from msgspec.structs import replace

from capsa.advice import Advice, at_terminal
from capsa.api.backup.jobs.restored import find_restored, has_content
from capsa.api.backup.jobs.status import (
    KnownBackups,
    known_backups,
    note_backups,
    note_settings,
    read_records,
    settings_record,
)
from capsa.api.home.connection import CommandContext
from capsa.api.home.folder import DataDirectory
from capsa.api.home.node_status import ask_peers
from capsa.api.home.places import explain_unsafe_path, local
from capsa.api.home.settings import read_settings, settings_or_defaults
from capsa.api.results import Backup, Backups, moment_if
from capsa.api.snapshots.file_warnings import note_warnings_elsewhere
from capsa.api.snapshots.late import find_late_backups
from capsa.api.snapshots.listing import backed_up_by, find_snapshots
from capsa.api.snapshots.notes import named_lock
from capsa.api.targets.records import list_other_targets
from capsa.client.catalog.current import CurrentContents
from capsa.client.listings.snapshots import StoredSnapshot
from capsa.client.snapshots.settings import (
    find_recorded,
    is_record_released,
    read_settings_records,
    write_settings_record,
)
from capsa.core.backup.records import (
    SETTLED_MAX,
    VERSION,
    FolderRecord,
    SettingsRecord,
    advise_restore,
    describe_backup,
    describe_pinned,
    describe_problem,
    describe_schedule,
    is_outdated,
    mark_of,
    restored_mark_of,
)
from capsa.core.files.names import is_valid_path, last_part
from capsa.core.ids import NodeId, format_id
from capsa.core.members.roster import Roster
from capsa.core.snapshots.runs import PINNED, RunRecord
from capsa.core.snapshots.selector import ID_SHOWN
from capsa.core.text.times import show_moment
from capsa.platform.machine.paths import typed_path

RESUME_LOCK: Final = "resume.lock"
"""The lock for changing backup jobs.

It covers the moment in which a job is in `capsa.toml` but still counts as paused.
"""
_SETTINGS_LOCK: Final = "settings.lock"


class FoundBackup(Struct, frozen=True):
    """A folder that one of the owner's computers backs up, with its settings and snapshots."""

    shown: Backup
    """The description of the backup that users and programs see."""
    folder: FolderRecord
    record: SettingsRecord
    """The stored backup settings of the folder's computer."""
    snapshots: Sequence[StoredSnapshot]
    """The snapshots that backups have made of the folder, the newest first."""
    is_unscheduled: bool = False
    """Whether the folder was only backed up manually, so that there is no schedule to take over."""
    pinned: Sequence[tuple[str, str]] = ()
    """The id and the date of each snapshot that a mass change has pinned, the newest first."""
    warning: Advice = Advice()
    """The warning about the pinned snapshots, with its remedies. `shown.warning` is its text."""

    @property
    def has_watch_runs(self) -> bool:
        """Whether the folder was watched for changes, so that files may have been stored after its last snapshot."""
        return self.folder.watch and any(one.run for one in self.snapshots[:1])

    @property
    def may_lack_checkpoints(self) -> bool:
        """Whether runs may have finished without any record, as those of capsa 0.2.0 did."""
        return (self.folder.watch or not self.record.written) and not self.has_watch_runs

    @property
    def time(self) -> float:
        """The Unix time of the folder's last backup; 0 if none has finished."""
        return self.shown.last.timestamp() if self.shown.last else 0.0


async def store_settings(connection: CommandContext, settled: Sequence[bytes] = ()) -> None:
    """Store this computer's backup settings in the network, unless the stored record is up to date.

    `settled` contains markers for other computers' backups that were resumed or dismissed, and should no longer be
    offered.
    """
    root, node = connection.home.root, connection.home.node
    async with named_lock(root, _SETTINGS_LOCK):
        contents = await connection.contents()
        records = await read_settings_records(connection.link, contents, frozenset({node}))
        is_lost = not records and await find_recorded(contents, [node])
        stored = records.get(node, SettingsRecord(VERSION, node))
        marks = tuple(dict.fromkeys((*stored.settled, *settled)))[-SETTLED_MAX:]
        current = replace(settings_record(root, node, read_settings(root), connection.clock.now()), settled=marks)
        if is_lost or is_outdated(stored, current) or await is_record_released(connection.link, contents, node):
            await write_settings_record(connection.files(), stored := current)
        note_settings(root, stored)


async def list_backups(connection: CommandContext) -> Backups:
    """List the backups of all the owner's computers, and the other computers' targets and `on_problem` commands."""
    return (await find_backups(connection))[0]


async def refresh_backups(connection: CommandContext, contents: CurrentContents) -> None:
    """Refresh the cached list of other computers' backups if it may be outdated. This is cheap to call often.

    The list is rebuilt every hour, when another computer has changed the catalog, when the set of nodes has changed,
    and when this computer has begun to back up another folder.
    """
    root, node = connection.home.root, connection.home.node
    heads = sorted(head.digest for head in contents.newest.values() if head.device != node)
    nodes = sorted(line.node for line in await ask_peers(connection.link))
    kept = sorted(stored_path for stored_path, history in read_records(root).folders.items() if history.kept)
    circumstances = blake3(ascii((heads, nodes, kept, connection.clock.now() // 3600)).encode()).hexdigest()
    if circumstances != known_backups(root).circumstances:
        await find_backups(connection, circumstances)


async def find_backups(connection: CommandContext, circumstances: str = "") -> tuple[Backups, list[FoundBackup]]:
    """List the backups of all the owner's computers, both as a public result and with their internal records.

    The result is also cached for `known_backups`, together with `circumstances`: a hash of the list's inputs, which
    later shows whether the cache is outdated.
    """
    gaps, before = connection.link.gaps, connection.link.gaps.mark
    home, contents, now = connection.home, await connection.contents(), connection.clock.now()
    roster = await connection.roster()
    devices = roster.revoked_devices(home.owner) | {node for node, owner in roster.nodes.items() if owner == home.owner}
    records = await read_settings_records(connection.link, contents, devices)
    settled = {mark for record in records.values() for mark in record.settled}
    records[home.node] = settings_record(home.root, home.node, settings_or_defaults(home.root), now)
    await find_late_backups(connection, snapshots := await find_snapshots(connection))
    note_warnings_elsewhere(home.root, snapshots, home.node)
    snapshots = [
        one for one in snapshots if one.name in ("", PINNED) and not one.imported and is_valid_path(one.prefix)
    ]
    lost = await find_recorded(contents, roster.revoked_devices(home.owner) - records.keys())
    records |= {device: SettingsRecord(VERSION, device) for device in devices - records.keys()}
    computers = _Computers(home, roster, records, snapshots, now, lost)
    newest_first = sorted(records.values(), key=lambda record: (-record.written, record.device))
    found = [
        one
        for record in newest_first
        for one in computers.backups_of(record)
        if mark_of(record.device, one.shown.key) not in settled
    ]
    found.sort(key=lambda one: (one.shown.key, one.is_unscheduled))
    targets = await list_other_targets(connection, devices)
    if not gaps.since(before):
        folders = tuple(one.shown for one in found if one.shown.state != "here")
        scheduled = [one for one in found if one.shown.state == "elsewhere" and one.shown.schedule]
        periods = {one.shown.device + one.shown.key: one.folder.period for one in scheduled}
        note_backups(home.root, KnownBackups(folders, circumstances, periods, targets))
    others = [record for record in reversed(newest_first) if record.on_problem and record.device != home.node]
    commands = {computers.name_of(record.device): record.on_problem for record in others}
    return Backups(tuple(one.shown for one in found), commands, targets), found


class _Computers(Struct, frozen=True):
    """The backup settings and snapshots of all the owner's computers, from which the list of backups is built."""

    home: DataDirectory
    roster: Roster
    records: Mapping[NodeId, SettingsRecord]
    snapshots: Sequence[StoredSnapshot]
    now: float
    lost: Container[NodeId]
    """The revoked computers whose records cannot be read: any of their folders may have had a schedule."""

    def name_of(self, device: NodeId) -> str:
        return self.roster.device_name(device) or format_id(device)[:12]

    def backups_of(self, record: SettingsRecord) -> Iterator[FoundBackup]:
        """Yield one computer's backups.

        For a revoked computer, omit stopped backups that another computer continues.
        """
        device, here, living = record.device, self.home.node, self.roster.nodes
        successor = self.roster.successor_of(device)
        state = "here" if device == here else "elsewhere" if device in living else "stopped"
        state = "paused" if state == "stopped" and successor == here else state
        remaining_computers = [node for node in self.records if node in living] if state == "stopped" else []
        continued = {one.key for node in remaining_computers for one in self.records[node].folders if one.kept}
        series = defaultdict[str, list[StoredSnapshot]](list)
        for snapshot in self._snapshots_of(device):
            series[snapshot.prefix].append(snapshot)
        unrecorded = () if state == "here" else self._unrecorded_folders(record, series)
        for folder in (*record.folders, *unrecorded):
            if folder.key not in continued:
                yield self._describe(record, folder, state, series[folder.key])

    def _unrecorded_folders(
        self, record: SettingsRecord, series: Mapping[str, Sequence[StoredSnapshot]]
    ) -> list[FolderRecord]:
        """Return the folders of which a computer has made snapshots, but which are missing from its stored settings.

        `series` contains the snapshots of each folder. Such a folder had no schedule. But if no settings were ever
        found, its schedule is unknown: the record may be lost, and capsa 0.2.0 stores none.
        """
        device = record.device
        successors = {node for node in self.records if device in self.roster.predecessors(node)}
        continued = backed_up_by(one for one in self.snapshots if one.maker in successors)
        backed_up = backed_up_by(one for one in self.snapshots if one.maker == device)
        if record.written:
            stored_paths = {
                stored_path for stored_path in series if restored_mark_of(device, stored_path) in record.settled
            } | backed_up
            stored_paths -= continued | {one.key for one in record.folders}
        else:
            stored_paths = {one.prefix for one in self.snapshots if one.maker == device}
            # Every capsa version that records its runs also stores its schedules, so these folders had none.
            if device not in self.lost:
                stored_paths -= continued & backed_up
        return [FolderRecord(f"~/{last_part(stored_path)}", stored_path) for stored_path in sorted(stored_paths)]

    def _describe(
        self, record: SettingsRecord, recorded: FolderRecord, state: str, made: Sequence[StoredSnapshot]
    ) -> FoundBackup:
        """Build the description of one backup from its computer's stored settings and the folder's snapshots."""
        device, stored_path, root, living = record.device, recorded.key, self.home.root, self.roster.nodes
        computer, successor, known = self.name_of(device), self.roster.successor_of(device), recorded in record.folders
        # The releases that record runs also store schedules; capsa 0.2.0 did neither.
        run = made[0].run if made and not known and device not in self.lost else None
        path = _place_of(run) or recorded.folder
        folder, last = replace(recorded, folder=typed_path(path)), made[0].record if made else None

        own_path = next((one.folder for one in self.records[self.home.node].folders if one.key == stored_path), "")
        restored = find_restored(root, record, stored_path, made[0].id) if made and not own_path else None
        target = restored or local(own_path or path)
        doubt = explain_unsafe_path(target, root) if state == "paused" and not restored else ""
        other_place = _suggest_place(stored_path, root) if doubt or not (known or _place_of(run)) else ""

        pinned = [(one.id[:ID_SHOWN], show_moment(one.created)) for one in made if one.name == PINNED]
        warning = Advice()
        if pinned and state == "paused" and not folder.is_output:
            place = other_place or str(target)
            warning = describe_pinned(stored_path, pinned, "" if restored or has_content(Path(place)) else place)
        shown = Backup(
            key=stored_path,
            computer=computer,
            device=format_id(device),
            folder=folder.folder,
            schedule=describe_schedule(folder) if known else "unknown" if device in self.lost else "",
            state=state,
            last=moment_if(max(folder.kept if device in living else 0, last.created if last else 0)),
            files=last.files if last else 0,
            size=last.size if last else 0,
            target=str(target),
            refusal=doubt and f"{doubt}. {advise_naming_place(stored_path)}",
            problem=describe_problem(folder, record.written, computer, self.now)
            if known and state == "elsewhere"
            else "",
            sentence=describe_backup(
                folder,
                computer,
                state,
                known=known,
                successor=self.name_of(successor) if successor in living else "",
                is_unscheduled=bool(run),
                is_restored=bool(restored),
                place=other_place,
                warning=warning.text,
            ),
            warning=warning.text,
            doubt=doubt and f"{doubt}.",
            restored=bool(restored),
            web_warning=warning.web,
        )
        return FoundBackup(shown, folder, record, made, bool(run), pinned, warning)

    def _snapshots_of(self, device: NodeId) -> list[StoredSnapshot]:
        """Return a computer's snapshots, newest first regardless of its clock, and then its predecessors'.

        They are selected by their original maker, since `bin restore --at` or compaction may have rewritten them
        elsewhere.
        """
        before = self.roster.predecessors(device)
        own = (one for one in self.snapshots if one.maker == device)
        in_order = sorted(own, key=lambda one: (one.run.lamport if one.run else -1, one.number))
        return [*(one for one in self.snapshots if one.maker in before), *in_order][::-1]


def _place_of(run: RunRecord | None) -> str:
    """Return a backup run's source folder; an empty string if it is unknown, or invalid for a `FolderRecord`."""
    with suppress(UnicodeError):
        if run and b"\0" not in run.folder and run.folder.startswith((b"/", b"~/")):
            return run.folder.decode()
    return ""


def _suggest_place(stored_path: str, root: Path) -> str:
    """Suggest a safe restore destination for a folder whose original path is unsafe or unknown.

    Returns the placeholder `PATH` if there is no safe suggestion.
    """
    place = local(f"~/{last_part(stored_path)}")
    return "PATH" if explain_unsafe_path(place, root) else str(place)


def advise_naming_place(stored_path: str) -> Advice:
    """Tell the user to name a restore's destination explicitly, because the recorded path is not used automatically."""
    return at_terminal("Name the place:") + advise_restore(stored_path, "PATH")
