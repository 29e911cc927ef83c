"""The results of the runs of a scheduled backup, and the sentences that report a failed or missed run."""

from __future__ import annotations

from collections.abc import Mapping
from datetime import UTC, datetime, tzinfo
from typing import Final, Literal

from msgspec import Struct
from msgspec.structs import replace

from capsa.advice import Advice
from capsa.core.backup.settings import BackupSettings
from capsa.core.text.quantities import count_of
from capsa.core.text.times import show_moment, tell_since

PAST_RUNS_MAX: Final = 48
"""How many runs of a folder are remembered: two days of an hourly backup, or seven weeks of a daily one."""
_REASON_LENGTH_MAX: Final = 200


class PastRun(Struct, frozen=True, omit_defaults=True):
    """One run in the history of a scheduled backup."""

    began: float
    """When the run began, in Unix seconds."""
    outcome: Literal["stored", "uncopied", "incomplete", "failed"]
    """An `uncopied` run stored all files, but reached too few targets. An `incomplete` one left out files or steps."""
    new_bytes: int = 0
    """The data that the run added, after deduplication."""
    reason: str = ""
    """Why the run failed or was incomplete; a long text is cut off."""


class FolderHistory(Struct, frozen=True):
    """The results of the runs of one scheduled backup. All times are Unix seconds."""

    since: float = 0.0
    """When the node first saw this backup in its settings."""
    kept: float = 0.0
    """When the last run began that stored the folder; 0 if none did."""
    files: int = 0
    """The number of files that the last completed run backed up."""
    failed: int = 0
    """The number of files that the last completed run could not store."""
    problem: str = ""
    """Why the latest run stored nothing; empty if it succeeded."""
    locked: bool = False
    """Whether the `problem` is that the owner's keys were locked."""
    failure: str = ""
    """Why the first of the `failed` files could not be stored."""
    folder: str = ""
    """The path of the folder. The history begins again if another folder takes over its stored path."""
    snapshot: float = 0.0
    """When the last run began that made a snapshot."""
    changed: bool = False
    """Whether files have been stored since the folder's last snapshot."""
    kept_back: str = ""
    """Why the last run made no snapshot, or left deleted files in the catalog."""
    inherited: float = 0.0
    """Until the first run: when a replaced computer made the backup that the folder was restored from; otherwise 0."""
    size: int | None = None
    """The bytes of the `files`; None until a run has counted them."""
    runs: tuple[PastRun, ...] = ()
    """The last `PAST_RUNS_MAX` runs, in the order in which they were made."""
    advice: Advice = Advice()
    """What to do about the `problem`."""
    reread: float = 0.0
    """When the last run ended that read files because they have no change time; 0 if a later snapshot needed none."""

    @property
    def last_backup(self) -> float:
        """When the folder was last backed up, by this computer or by the one that it replaces; 0 if never."""
        return self.kept or self.inherited


def history_of(settings: BackupSettings, histories: Mapping[str, FolderHistory], now: float) -> FolderHistory:
    """Return a backup job's history, or an empty history if it has none or its source folder has changed."""
    known = histories.get(settings.key)
    return known if known and known.folder == settings.folder else FolderHistory(now, folder=settings.folder)


def describe_gap(settings: BackupSettings, history: FolderHistory, now: float, zone: tzinfo | None = None) -> str:
    """Say since when an overdue folder has not been stored, and why: `Photos not backed up since Tuesday: …`."""
    if not history.last_backup:
        unread = "the backup is still running, or the node has not run since the folder was added"
        return f"{settings.key} was never backed up: {history.problem or unread}"
    why = history.problem or "the node was not running, or the backup is still running"
    day, today = (datetime.fromtimestamp(time, UTC).astimezone(zone) for time in (history.last_backup, now))
    since = tell_since(today, day) if history.last_backup <= now else show_moment(history.last_backup, zone)
    return f"{settings.key} not backed up since {since}: {why}"


def describe_failures(settings: BackupSettings, history: FolderHistory) -> str:
    """Report how many files the last backup could not store and why, or what else it left undone; or return ""."""
    if not history.failed:
        return f"{settings.key}: {history.kept_back}" if history.kept_back else ""
    return f"{count_of(history.failed, 'file')} of {settings.key} not backed up: {history.failure}"


class Run(Struct, frozen=True):
    """The result of one run of a scheduled backup. Undocumented fields are as in `FolderHistory`."""

    files: int = 0
    failed: int = 0
    problem: str = ""
    locked: bool = False
    failure: str = ""
    snapshot: bool = False
    """Whether the run made a snapshot."""
    changed: bool = False
    """Whether files have been stored since the last snapshot."""
    kept_back: str = ""
    waited_s: float = 0.0
    """The seconds that the run waited for copies. They are not work, and so do not lengthen the next pause."""
    size: int | None = None
    """The bytes of the folder's files; None if the run did not count them."""
    new_bytes: int = 0
    """The bytes that the run added, after deduplication."""
    lacks_targets: bool = False
    """Whether the run reached too few backup targets, on a computer that has no other nodes to hold its copies."""
    advice: Advice = Advice()
    """What to do about the `problem`."""
    reread: float = 0.0
    """When the run ended, if it read files because they have no change time; otherwise 0."""
    dropped: str = ""
    """Which attributes the run could not store; empty if there are none, or the owner has accepted that."""

    def after(self, history: FolderHistory, began: float) -> FolderHistory:
        """Return a backup's history with this run added. `began` is the Unix time at which the run started."""
        runs = (*history.runs, self._as_past_run(began))[-PAST_RUNS_MAX:]
        if self.problem:
            return replace(history, problem=self.problem, locked=self.locked, advice=self.advice, runs=runs)
        return FolderHistory(
            history.since,
            began,
            self.files,
            self.failed,
            failure=self.failure,
            folder=history.folder,
            snapshot=began if self.snapshot else history.snapshot,
            changed=self.changed,
            kept_back=self.kept_back,
            size=self.size,
            runs=runs,
            reread=self.reread or (0.0 if self.snapshot else history.reread),
        )

    def _as_past_run(self, began: float) -> PastRun:
        reason = "Your keys were locked" if self.locked else self.problem or self.failure or self.kept_back
        reason = reason or self.dropped
        if len(reason) > _REASON_LENGTH_MAX:
            reason = f"{reason[: _REASON_LENGTH_MAX - 1]}…"
        if self.problem:
            return PastRun(began, "failed", reason=reason)
        if self.failed or self.kept_back or self.dropped:
            return PastRun(began, "incomplete", self.new_bytes, reason)
        return PastRun(began, "uncopied" if self.lacks_targets else "stored", self.new_bytes)
