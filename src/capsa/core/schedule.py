"""Decide when a folder's backup is due: by its schedule, after changes, and again after a failure."""

from __future__ import annotations

import math
from collections.abc import Mapping
from datetime import UTC, datetime, timedelta, tzinfo
from typing import Final, Literal

from msgspec import Struct
from msgspec.structs import replace

from capsa.advice import Advice
from capsa.core.files.mirror import MirrorLimit
from capsa.core.snapshots.rules import KeepRules
from capsa.core.text.quantities import count_of, parse_duration, show_seconds
from capsa.core.text.times import show_moment, tell_since
from capsa.errors import UsageError

DAY: Final = 86400
FOLDERS_MAX: Final = 100
EVERY_SECONDS: Final = (60, 366 * DAY)
"""The shortest and the longest time between two runs."""
LOCAL_COPY: Final = ("auto", "yes", "no")
PAST_RUNS_MAX: Final = 48
"""How many runs of a folder are remembered: two days of an hourly backup, or seven weeks of a daily one."""
_REASON_LENGTH_MAX: Final = 200

QUIET_S: Final = 5.0
"""How long nothing may have changed before a folder, or a file in it, is read: it may be half written."""
_RESTLESS_S: Final = 600.0
"""A folder that is never quiet is read after this time."""
BUSY_S: Final = 3600.0
"""`put --watch` reads a file that never stops changing, such as a log, as it is after this time."""
LOOK_THROUGH_S: Final = 2700.0
"""A watched folder is looked through this often, whatever its watcher says: no system reports every change. The rest of
the hour is for waiting and storing."""
_WATCHED_S: Final = 3600.0
"""Changes of a watched folder are to be stored within this time."""
_REST_FACTOR: Final = 5
"""After a run, there is none for so many times as long as it took: large folders take long to look through."""
_RETRY_S: Final = 60.0
_RETRY_S_MAX: Final = 3600.0
_SNAPSHOT_S: Final = 3600.0
"""Between snapshots because of changes, there is this time for each folder that is watched: all make one an hour."""


class BackupSettings(Struct, frozen=True):
    """A folder to keep under a key: `every` so many seconds, or `at` so many minutes after local midnight.

    With `watch`, changes are stored soon, and those that were not noticed within the hour. `named` is whether the owner
    chose the key. `exclude` takes patterns of gitignore(5). With `mirror`, what is gone leaves the current view.
    `copies` to `after` are the options of `capsa backup`; `forget` takes the place of the home's rules. The node leaves
    a `stopped` folder alone. What it stores of a `movable` one may be packed anew, as all that `capsa backup` stores.
    """

    folder: str
    key: str
    every: int = DAY
    at: int | None = None
    watch: bool = False
    exclude: tuple[str, ...] = ()
    one_file_system: bool = False
    named: bool = False
    mirror: MirrorLimit | None = None
    copies: int | None = None
    retain: str = ""
    caches: bool = True
    local_copy: str = "yes"
    before: str = ""
    after: str = ""
    forget: KeepRules | None = None
    stopped: bool = False
    movable: bool = False
    exclude_file: tuple[str, ...] = ()
    """The paths of restic's exclude files, which each run reads; `~` is the user's home directory."""
    exclude_if_present: tuple[str, ...] = ()
    exclude_larger_than: int | None = None
    stdin_from: str = ""
    """A command whose output is backed up as if it were the file `folder`. It runs in the folder above that."""
    download_cloud_files: bool = False
    """Whether cloud placeholders are read, which downloads them."""


def is_tag(text: str) -> bool:
    """Whether a text can stand in `exclude_if_present`: a relative path, maybe with a colon and the first bytes."""
    return {"", ".", ".."}.isdisjoint(text.partition(":")[0].split("/")) and "\0" not in text


def parse_every(text: str) -> int:
    """Return the seconds between two runs; `UsageError`."""
    low, high = EVERY_SECONDS
    if not low <= (every := parse_duration(text)) <= high:
        raise UsageError(f"A backup cannot run every {text}.", f"Give {show_seconds(low)} to {show_seconds(high)}.")
    return every


def next_time(rule: BackupSettings, kept: float, zone: tzinfo | None = None) -> float:
    """Return when a folder that was `kept` at some time is due again (Unix seconds); `zone` is the system's if None."""
    if rule.at is None:
        return kept + rule.every
    local = datetime.fromtimestamp(kept, UTC).astimezone(zone)
    if zone is None:
        local = local.replace(tzinfo=None)  # then the rules of the system's zone hold for other days, too
    then = local.replace(hour=rule.at // 60, minute=rule.at % 60, second=0, microsecond=0, fold=0)
    return (then if then.timestamp() > kept else then + timedelta(days=1)).timestamp()


def is_due(rule: BackupSettings, kept: float, now: float, zone: tzinfo | None = None) -> bool:
    """Whether a folder is to be kept now. `kept` is 0 if it never was; a time to come is that of a wrong clock."""
    return not 0 < kept <= now or now >= next_time(rule, kept, zone)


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
    """What became of a folder: `kept` is when the last run began that stored it, 0 if none did (Unix seconds).

    It had so many `files` then, and so many more `failed`, the first of them by this `failure`. `problem` says why the
    last run stored nothing; `locked`: because the owner's keys were. `since` is when its node first heard of it.

    The last `snapshot` was made by the run that began then, and something may have `changed` since. `kept_back` says
    why there was none, or why what is gone at home is still in the current view.
    """

    since: float = 0.0
    kept: float = 0.0
    files: int = 0
    failed: int = 0
    problem: str = ""
    locked: bool = False
    failure: str = ""
    folder: str = ""
    snapshot: float = 0.0
    changed: bool = False
    kept_back: str = ""
    inherited: float = 0.0
    """Until the first run: when a replaced computer made the backup that the folder was restored from; otherwise 0."""
    size: int | None = None
    """The bytes of the `files`; None until a run has counted them."""
    runs: tuple[PastRun, ...] = ()
    """The last `PAST_RUNS_MAX` runs, in the order in which they were made."""
    advice: Advice = Advice()
    """What to do about the `problem`."""

    @property
    def last_backup(self) -> float:
        """When the folder was last backed up, by this computer or by the one that it replaces; 0 if never."""
        return self.kept or self.inherited


def may_snapshot(
    rule: BackupSettings, history: FolderHistory, now: float, *, watched: int, zone: tzinfo | None = None
) -> bool:
    """Whether a run that begins now may make a snapshot: always, unless its folder is watched.

    Those get one as scheduled, though not often, and all `watched` folders share what there is for changes.
    """
    last = history.snapshot
    if not rule.watch or not 0 < last <= now:
        return True
    if now >= next_time(rule, last, zone) and (rule.at is not None or now >= last + _SNAPSHOT_S):
        return True
    return now >= last + _SNAPSHOT_S * watched


def history_of(rule: BackupSettings, histories: Mapping[str, FolderHistory], now: float) -> FolderHistory:
    """Return what became of a folder; nothing yet if its key was that of another folder before."""
    known = histories.get(rule.key)
    return known if known and known.folder == rule.folder else FolderHistory(now, folder=rule.folder)


def next_run_by(rule: BackupSettings, history: FolderHistory, zone: tzinfo | None = None) -> float:
    """Return by when a folder is to be stored again (Unix seconds)."""
    due = next_time(rule, history.kept, zone) if history.kept else history.since
    return min(due, history.kept + _WATCHED_S) if rule.watch and history.kept else due


def is_overdue(rule: BackupSettings, history: FolderHistory, now: float, zone: tzinfo | None = None) -> bool:
    """Whether a folder should have been stored again, and was not; without a known reason, a day is granted."""
    return now >= next_run_by(rule, history, zone) + (0 if history.problem else DAY)


def describe_gap(rule: BackupSettings, history: FolderHistory, now: float, zone: tzinfo | None = None) -> str:
    """Say since when an overdue folder has not been stored, and why: `Photos not backed up since Tuesday: …`."""
    if not history.last_backup:
        unread = "the backup is still running, or the node has not run since the folder was added"
        return f"{rule.key} was never backed up: {history.problem or unread}"
    why = history.problem or "the node was not running, or the backup is still running"
    day, today = (datetime.fromtimestamp(time, UTC).astimezone(zone) for time in (history.last_backup, now))
    since = tell_since(today, day) if history.last_backup <= now else show_moment(history.last_backup, zone)
    return f"{rule.key} not backed up since {since}: {why}"


def describe_slower(reason: str) -> str:
    """Say what it means that changes of a folder may go unnoticed, and why they may."""
    return f"changes are stored within an hour, not at once: {reason}"


def describe_failures(rule: BackupSettings, history: FolderHistory) -> str:
    """Say how many files of a folder the last run could not store, and why the first; or what else it left undone."""
    if not history.failed:
        return f"{rule.key}: {history.kept_back}" if history.kept_back else ""
    return f"{count_of(history.failed, 'file')} of {rule.key} not backed up: {history.failure}"


class Run(Struct, frozen=True):
    """One look at a folder: as in `FolderHistory`.

    `snapshot` is whether one was made; `changed` is what is so since.
    """

    files: int = 0
    failed: int = 0
    problem: str = ""
    locked: bool = False
    failure: str = ""
    snapshot: bool = False
    changed: bool = False
    kept_back: str = ""
    waited_s: float = 0.0
    """How long it waited for copies. That is no work, so it does not lengthen the pause before the next run."""
    size: int | None = None
    """The bytes of the folder's files; None if the run did not count them."""
    new_bytes: int = 0
    """The bytes that the run added, after deduplication."""
    lacks_targets: bool = False
    """Whether targets take the place of members, and too few of them got this backup."""
    advice: Advice = Advice()
    """What to do about the `problem`."""

    def after(self, history: FolderHistory, began: float) -> FolderHistory:
        """Return the history with this run, which `began` at that time."""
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
        )

    def _as_past_run(self, began: float) -> PastRun:
        reason = "Your keys were locked" if self.locked else self.problem or self.failure or self.kept_back
        if len(reason) > _REASON_LENGTH_MAX:
            reason = f"{reason[: _REASON_LENGTH_MAX - 1]}…"
        if self.problem:
            return PastRun(began, "failed", reason=reason)
        if self.failed or self.kept_back:
            return PastRun(began, "incomplete", self.new_bytes, reason)
        return PastRun(began, "uncopied" if self.lacks_targets else "stored", self.new_bytes)


class RunOrder(Struct, frozen=True):
    """What a run is to do for a home: it waits a little for `quiet_s` seconds without a change.

    It may make a `snapshot`, and have the current view follow the folder. Then those snapshots of the folder are
    forgotten that no rule in `forget` keeps.
    """

    home: str
    rule: BackupSettings
    history: FolderHistory
    quiet_s: float
    snapshot: bool = False
    forget: KeepRules = KeepRules()


class Pace(Struct, frozen=True):
    """What a folder waits for. All times are of a clock that never jumps."""

    first_change: float | None = None
    last_change: float | None = None
    """The changes that no run has seen."""
    busy_since: float | None = None
    """Since when each run had to leave out a file that was changing."""
    rest_until: float = 0.0
    failures: int = 0
    look_at: float = math.inf
    """When a watched folder is looked through even if no change was noticed."""

    def changed(self, now: float) -> Pace:
        """Note a change."""
        return replace(self, first_change=now if self.first_change is None else self.first_change, last_change=now)

    def returned(self, now: float) -> Pace:
        """Note that the folder is watched anew: if runs failed, it may have been away, and is tried at once."""
        return (replace(self, rest_until=now) if self.failures else self).changed(now)

    def begun(self) -> Pace:
        """Note that a run begins, which sees all changes so far."""
        return replace(self, first_change=None, last_change=None)

    def ended(self, began: float, now: float, *, busy: bool) -> Pace:
        """Note that a run ended; `busy` files changed just then, and are still to be read."""
        rest = min(max(QUIET_S, _REST_FACTOR * (now - began)), _RESTLESS_S)
        since = (now if self.busy_since is None else self.busy_since) if busy else None
        look_at = max(began + LOOK_THROUGH_S, now + rest)
        after = replace(self, busy_since=since, rest_until=now + rest, failures=0, look_at=look_at)
        return after.changed(now) if busy else after

    def failed(self, now: float) -> Pace:
        """Note that a run stored nothing, or not all; it is tried again, ever less often."""
        rest = min(_RETRY_S * 2 ** min(self.failures, 10), _RETRY_S_MAX)
        return replace(
            self.changed(now), rest_until=now + rest, failures=self.failures + 1, look_at=now + LOOK_THROUGH_S
        )

    def next_run(self) -> float | None:
        """Return when the folder is to be read because of changes; None if there were none."""
        if self.first_change is None or self.last_change is None:
            return None
        return max(self.rest_until, min(self.last_change + QUIET_S, self.first_change + _RESTLESS_S))

    def next_look(self) -> float:
        """Return when a watched folder is to be read: because of changes, or because some may not have been noticed."""
        changed = self.next_run()
        return self.look_at if changed is None else min(changed, self.look_at)

    def quiet_s(self, now: float) -> float:
        """Return how long a file must not have changed to be read now."""
        return 0.0 if self.busy_since is not None and now - self.busy_since >= BUSY_S else QUIET_S
