"""What a backup is asked to do, and what it reports. `capsa.api.backup.run` carries it out."""

from __future__ import annotations

from collections.abc import Callable
from enum import Enum, auto
from typing import Final, Literal, TypeAlias

from msgspec import Struct, field

from capsa.advice import Advice
from capsa.api.files.put_run import PutResult
from capsa.api.results import Copies
from capsa.api.snapshots.listing import Snapshot
from capsa.api.targets.outcomes import TargetUpdate
from capsa.client.scan.exclude_files import ExcludeFiles
from capsa.client.scan.jobs import Progress, ignore_progress
from capsa.core.backup.settings import BackupSettings

Stage: TypeAlias = Literal["preparing", "storing", "copying", "finishing", "targets"]
"""What a backup does: scan the folder, store files, wait for remote copies, make the snapshot, or update targets."""


def ignore_stage(stage: Stage, total: int | None) -> None:
    """Ignore the stages of a run whose progress is not shown."""


class SnapshotRule(Enum):
    """When a run makes a snapshot."""

    ALWAYS = auto()
    IF_CHANGED = auto()
    INTERIM = auto()
    """Make a snapshot only if a restore could not add the run's files to the last snapshot.

    Hooks and keep rules do not apply to such a run.
    """


class RunPolicy(Struct, frozen=True):
    """The behaviour that differs between manual backups, scheduled backups and the runs of a watched folder."""

    snapshot: SnapshotRule
    waits_for_each_file: bool = False
    """Whether the backup waits for each file's remote copies, instead of waiting once at the end for a limited time."""
    is_limited_by_schedule: bool = True
    """Whether the schedule decides if packs may be used, and how many deleted files may leave the catalog."""
    defers_errors: bool = True
    """Whether an error after the files are stored is noted in the summary and left to a later run, or else raised."""
    repairs_old_snapshots: bool = False
    """Whether a backup compares every file to store lost data again, even if only earlier snapshots are damaged."""


MANUAL: Final = RunPolicy(
    SnapshotRule.ALWAYS,
    waits_for_each_file=True,
    is_limited_by_schedule=False,
    defers_errors=False,
    repairs_old_snapshots=True,
)
SCHEDULED: Final = RunPolicy(SnapshotRule.IF_CHANGED)
WATCHED: Final = RunPolicy(SnapshotRule.INTERIM)
"""The policy for the backups that changes in a watched folder trigger between its regular snapshots."""


class BackupRequest(Struct, frozen=True):
    """The settings, options and callbacks for one run of a backup."""

    settings: BackupSettings
    policy: RunPolicy = MANUAL
    quiet_s: float = 0.0
    """The seconds without a change that the run waits for before it reads the folder."""
    had: int = 0
    """The folder's number of files at the last run. If it had files and is empty now, the backup is refused.

    This check works even if the folder has no snapshot.
    """
    acknowledged: bool = False
    """Whether to allow an empty folder or a mass change, without pinning the last snapshot."""
    dry_run: bool = False
    reread: bool = False
    verbose: bool = False
    report: Callable[[PutResult], None] = lambda result: None
    """A callback that receives the result for each file that the backup examines."""
    progress: Progress = ignore_progress
    begin: Callable[[str], None] = lambda key: None
    """A callback that receives the stored path of each file that is read."""
    on_wait: Callable[[float], None] = lambda seconds: None
    """A callback that receives the elapsed seconds once a minute while a before or after command runs."""
    on_waited: Callable[[float], None] = lambda seconds: None
    """A callback that receives the seconds for which a scheduled backup has waited for its remote copies."""
    target: str = ""
    """The id of a target that must be updated for the backup to succeed; empty if there is none."""
    on_copying: Progress = ignore_progress
    """A callback that receives each further number of bytes copied to targets."""
    on_stage: Callable[[Stage, int | None], None] = ignore_stage
    """Is called when a stage begins, with the bytes that it will report as progress, if these are known."""
    exclude_files: ExcludeFiles = field(default_factory=ExcludeFiles)
    """The exclude files that have been read, for all passes of this backup and for the command's other sources."""
    reread_between_snapshots: bool = False
    """Whether even an interim run of a watched folder reads the files that have no change time."""
    on_notice: Callable[[Advice], None] = lambda notice: None
    """A callback that receives the reason why the backup will take longer. The summary's warnings repeat it."""

    @property
    def is_interim(self) -> bool:
        return self.policy.snapshot is SnapshotRule.INTERIM


class BackupSummary(Struct):
    """The result of backing up one folder, or the predicted result of a dry run."""

    key: str
    """The stored path of the folder."""
    folder: str
    """The local path that was backed up."""
    new: int = 0
    """The number of files that were added since the previous snapshot."""
    changed: int = 0
    """The number of files that have changed since the previous snapshot."""
    gone: int = 0
    """The number of files that the previous snapshot had, and that this backup no longer has."""
    files: int = 0
    """The number of files in the backup, including unchanged files."""
    stored: int = 0
    """The number of files for which a new version was stored."""
    sent: int = 0
    """The bytes of new data that the backup stored."""
    remote: int = 0
    """The total size in bytes of the files that have no local copy."""
    failed: int = 0
    """The number of files that could not be stored. It is at least 1 if the snapshot is damaged."""
    failure: str = ""
    """The error message of the first file that could not be stored."""
    busy: int = 0
    """How many files changed while they were read."""
    copies: Copies | None = None
    """The copies of the least replicated file, including the local copy."""
    holders: tuple[str, ...] = ()
    """The names of the other members, and of your other computers, that store copies of this computer's data."""
    away: tuple[str, ...] = ()
    """The disks in the folder that are not mounted. Their files are kept."""
    unmatched: tuple[str, ...] = ()
    """The patterns to exclude that matched nothing."""
    pinned: Snapshot | None = None
    """The previous snapshot, if this backup pinned it because of a mass change."""
    forgotten: int = 0
    """How many older snapshots the keep rules removed."""
    left_undone: str = ""
    """The error of a step after the files were stored, such as removing deleted files from the catalog; or empty."""
    schedule: str = ""
    """A description of the schedule that this call saved; empty if it saved none."""
    snapshot: Snapshot | None = None
    """The snapshot that the backup made; None if it made none, as in a dry run."""
    full: tuple[str, ...] = ()
    """The computers that have no space for the missing copies."""
    repaired: bool = False
    """Whether the run repaired earlier snapshots, or renewed claims (pins), after stored data was lost."""
    late: Snapshot | None = None
    """A backup by the computer that this one replaces, which is later than the one that was restored."""
    changing: tuple[str, ...] = ()
    """The files that changed while they were read. They are stored as they were read, which may be inconsistent."""
    warnings: tuple[str, ...] = ()
    """Warnings for the user, such as a failed `after` command, a pattern that cannot match or an unfinished restore."""
    changes: dict[str, str] = {}
    """Whether each file is `new`, `changed` or `gone`, by stored path. Only a verbose backup fills this in."""
    targets: tuple[TargetUpdate, ...] = ()
    """The result of updating each of this computer's targets."""
    target: str = ""
    """The id of the target that the `to` option named; empty without that option."""
    alone: bool = False
    """Whether the network has no other node."""
    remote_copies: Copies | None = None
    """The copies of the least replicated file, not counting the local copy."""
    placeholders: int = 0
    """How many files and folders are only in the cloud, and were not downloaded. They keep their stored versions."""
    not_backed_up: tuple[str, ...] = ()
    """The cloud-only files that have no stored version or an outdated version, and all cloud-only folders."""
    unacknowledged: int = 0
    """The number of cloud-only files that are not backed up, and were not accepted with `capsa acknowledge`.

    Any such file makes the exit status 1.
    """
    has_enough_targets: bool | None = None
    """Whether enough targets have the backup; None unless this computer relies on targets instead of members."""
    local_copy: bool = True
    """Whether the backup is meant to keep a local copy."""
    local_copy_waits: bool = False
    """Whether an unwanted local copy of some files stays until their other copies are verified."""
    has_leftovers: bool = False
    """Whether files that are no longer in the snapshot may still be current in the catalog, as excluded files are."""
    size: int = 0
    """The total size of the backup's files in bytes, before compression and deduplication."""
    would_forget: tuple[str, ...] = ()
    """After a dry run, the short ids of the older snapshots that the keep rules would remove."""
    reread: tuple[str, ...] = ()
    """A stored path on each file system whose files were all read, because it has no change times."""
    dropped_attributes: dict[str, tuple[str, ...]] = {}
    """The names of the extended attributes that were too large or unreadable, by the stored path of their file.

    Those that were accepted with `capsa acknowledge --attributes` are left out. Any other makes the exit status 1.
    """

    @property
    def exit_code(self) -> int:
        """Return 0 if all is stored with all copies, 4 if copies are still to come, else 1."""
        if self.failed or self.unacknowledged or self.dropped_attributes:
            return 1
        if any(one.id == self.target and one.state != "current" for one in self.targets):
            return 1
        if self.has_enough_targets is not None:
            return 0 if self.has_enough_targets else 4
        is_short = (self.copies and not self.copies.complete) or (self.snapshot and self.snapshot.lacking)
        return 4 if is_short else 0
