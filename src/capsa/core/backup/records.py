"""The catalog record that tells the owner's other computers what a computer backs up, and messages based on it.

A record is input from outside: a thief of the owner's keys may have written it.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Annotated, Any, Final, TypeAlias

import msgspec
from blake3 import blake3
from msgspec import Meta
from msgspec.structs import asdict, astuple, replace

from capsa.advice import Advice, advise, at_terminal
from capsa.core.backup.history import FolderHistory
from capsa.core.backup.settings import DAY, EVERY_SECONDS, FOLDERS_MAX, BackupSettings
from capsa.core.catalog.entries import Count, Device
from capsa.core.encoding import decode, encode, without_added
from capsa.core.files.names import is_valid_path
from capsa.core.files.pages import INLINE_SIZE_MAX
from capsa.core.ids import Buffer
from capsa.core.text.quantities import count_of
from capsa.errors import FormatError

VERSION: Final = 1
SETTLED_MAX: Final = 500
_EARLIER_FOLDER_LENGTHS: Final = (21, 20, 16)
"""How many fields a `FolderRecord` had in earlier versions. In release 0.3.0, it had 16."""
_MARK_SIZE: Final = 8
_FAILURE_LAG_S: Final = 3600
_RUN_LAG_S: Final = 6 * 3600
"""The longest delay before a new run is written to the record of backups. Each write makes the catalog grow."""
_PINNED_IN_WEB_UI: Final = "You can restore the pinned snapshot under Earlier days."
_NIGHT: Final = 6 * 60
_UNITS: Final = ((DAY, "day"), (3600, "hour"), (60, "minute"), (1, "second"))
_SYSTEM: Final = frozenset(
    "applications bin boot dev etc lib lib32 lib64 library opt private proc root run sbin system sys usr var".split()  # noqa: SIM905
)
_WINDOWS_SYSTEM: Final = frozenset({"program files", "program files (x86)", "programdata", "users", "windows"})

Numbers: TypeAlias = Annotated[tuple[Count, ...], Meta(min_length=7, max_length=7)]
Mark: TypeAlias = Annotated[bytes, Meta(min_length=_MARK_SIZE, max_length=_MARK_SIZE)]


class FolderRecord(msgspec.Struct, frozen=True, array_like=True):
    """One backup job, as it is stored for the owner's other computers.

    The undocumented fields are those of `BackupSettings`. Fields are encoded by position, so add new ones at the end.
    """

    folder: Annotated[str, Meta(max_length=4096)]
    """The path, with `~` for the home directory. Windows paths look like `/D:/Photos`, which release 0.3.0 accepts."""
    key: str
    every: Annotated[int, Meta(ge=EVERY_SECONDS[0], le=EVERY_SECONDS[1])] = DAY
    at: Annotated[int, Meta(ge=0, lt=24 * 60)] | None = None
    watch: bool = False
    exclude: tuple[str, ...] = ()
    one_file_system: bool = False
    mirror_max: Annotated[str, Meta(max_length=20)] = ""
    """The limit on the deletions that a run mirrors, as a count or a percentage; empty if none are mirrored."""
    kept: Count = 0
    """When the last run began that stored the folder, in Unix seconds; 0 if there was none."""
    failed: bool = False
    """Whether the last run failed, or left out files."""
    copies: Annotated[int, Meta(ge=0, le=255)] | None = None
    retain: Annotated[str, Meta(max_length=64)] = ""
    caches: bool = True
    local_copy: Annotated[str, Meta(max_length=20)] = "yes"
    forget: Numbers | None = None
    """The fields of the job's own `KeepRules`, if it has any."""
    commands: bool = False
    """Whether the job has hooks. They are not stored: they may hold passwords, and no other computer may run them."""
    exclude_file: tuple[str, ...] = ()
    exclude_if_present: tuple[str, ...] = ()
    exclude_larger_than: Count | None = None
    is_output: bool = False
    """Whether the output of a command is backed up."""
    download_cloud_files: bool = False
    reread_weekly: bool = False

    @classmethod
    def of(cls, settings: BackupSettings, path: str = "", history: FolderHistory | None = None) -> FolderRecord:
        """Build the record of a backup job and its last run. `path` is the folder's path in its portable form."""
        limit = settings.mirror
        copied = {name: value for name, value in asdict(settings).items() if name in cls.__struct_fields__}
        converted: dict[str, Any] = {
            "folder": path,
            "mirror_max": "" if limit is None else f"{limit.percent}%" if limit.count is None else str(limit.count),
            "kept": int(history.kept) if history else 0,
            "failed": bool(history and (history.problem or history.failed)),
            "forget": astuple(settings.forget) if settings.forget else None,
            "commands": bool(settings.before or settings.after),
            "is_output": bool(settings.stdin_from),
        }
        return cls(**(copied | converted))

    @property
    def is_certainly_of_backup(self) -> bool:
        """Whether `capsa backup` has certainly created this job, and not `put` with a `[[keep]]` table of 0.2.0.

        The record does not say so, but such a table had neither of these settings.
        """
        return not self.caches or self.local_copy != "yes"

    @property
    def period(self) -> int:
        """Return the seconds from one run to the next."""
        return self.every if self.at is None else DAY


class AlertUrls(msgspec.Struct, frozen=True, array_like=True):
    """The secret settings `ntfy_url` and `healthcheck_url`; each is empty if it is not set."""

    ntfy: Annotated[str, Meta(max_length=2000)] = ""
    healthcheck: Annotated[str, Meta(max_length=2000)] = ""

    def __repr__(self) -> str:
        return "AlertUrls()"


class SettingsRecord(msgspec.Struct, frozen=True, array_like=True):
    """One computer's backup jobs and related settings, stored for the owner's other computers.

    Later releases may append fields.
    """

    version: Annotated[int, Meta(ge=VERSION, le=VERSION)]
    device: Device
    written: Count = 0
    """The Unix time at which the record was written."""
    folders: Annotated[tuple[FolderRecord, ...], Meta(max_length=FOLDERS_MAX)] = ()
    forget: Numbers = (0,) * 7
    """The fields of the computer's default `KeepRules`."""
    on_problem: Annotated[tuple[str, ...], Meta(max_length=64)] = ()
    settled: Annotated[tuple[Mark, ...], Meta(max_length=SETTLED_MAX)] = ()
    """Short hashes of other computers' backups that this computer resumed or dismissed (see `mark_of`)."""
    alerts: AlertUrls | None = None
    """The URLs to which alerts are sent; None if none is set. capsa 0.3.0 does not have this field."""

    @classmethod
    def parse(cls, content: Buffer) -> SettingsRecord:
        """Decode and validate a stored record of backup settings. Raises `FormatError`."""
        record = decode(cls, content, size_max=INLINE_SIZE_MAX, grows=True, grown=True)
        for one in record.folders:
            if not is_valid_path(one.key) or "\0" in one.folder or not f"{one.folder}/".startswith(("/", "~/")):
                raise FormatError("A stored schedule has an invalid name or path.")
        return record

    def encode(self) -> bytes:
        added = [len(FolderRecord.__struct_fields__) - length for length in _EARLIER_FOLDER_LENGTHS]
        folders = [min((without_added(one, count) for count in added), key=len) for one in self.folders]
        return encode(without_added(replace(self, folders=folders), 1))


def mark_of(device: bytes, path: str) -> bytes:
    """Return a short hash that identifies one computer's backup or target, to record it as resumed or dismissed."""
    return blake3(device + path.encode()).digest(_MARK_SIZE)


def restored_mark_of(device: bytes, path: str) -> bytes:
    """Return a short hash by which a computer records that it took over an unscheduled backup from `device`.

    Until that computer backs up the folder, nothing else tells its replacement that the folder is to be restored.
    """
    return mark_of(device + b"\0", path)


def is_outdated(stored: SettingsRecord, current: SettingsRecord) -> bool:
    """Whether the stored record of backups must be rewritten: at once for new settings, but seldom for new runs."""

    def settings(record: SettingsRecord) -> SettingsRecord:
        return replace(record, written=0, folders=tuple(replace(one, kept=0, failed=False) for one in record.folders))

    if settings(stored) != settings(current):
        return True
    for old, new in zip(stored.folders, current.folders, strict=True):
        if old.kept < new.kept and describe_overdue(
            old.key, "", old.period, old.kept or stored.written, current.written
        ):
            # The stored record would make the other computers report this backup as overdue, although it has run since.
            return True
    same_failures = [one.failed for one in stored.folders] == [one.failed for one in current.folders]
    lag = _RUN_LAG_S if same_failures else _FAILURE_LAG_S
    return stored.folders != current.folders and not 0 <= current.written - stored.written < lag


class Candidate(msgspec.Struct, frozen=True):
    """A backed-up folder of another computer of the owner, which a recovered computer could restore."""

    path: str
    is_paused: bool
    """Whether the folder's backup waits to be resumed here, because this computer replaces the one that made it."""
    is_online: bool
    """Whether the folder's computer answers."""
    time: float
    """The Unix time of the folder's last backup."""


def choose_for_restore(candidates: Sequence[Candidate], *, has_replaced: bool) -> list[int]:
    """Return the indexes of the backups to restore if the user names none, at most one for each stored path.

    If this computer `has_replaced` another, the owner has said which computer was lost. Otherwise those count as lost
    that do not answer, or all of them if all answer. The newest backup comes first: a restore overwrites nothing, so
    the newer files win where one folder is inside another.
    """
    indices = range(len(candidates))
    if has_replaced:
        lost = [index for index in indices if candidates[index].is_paused]
    else:
        lost = [index for index in indices if not candidates[index].is_online] or list(indices)
        lost.sort(key=lambda index: -candidates[index].time)
    first_of_path = {candidates[index].path: index for index in reversed(lost)}
    return sorted(first_of_path.values(), key=lambda index: (-candidates[index].time, index))


def describe_schedule(folder: FolderRecord) -> str:
    """Say when a folder is backed up: `every night at 03:00`, `every 12 hours`."""
    if folder.watch:
        return "after every change"
    if folder.at is not None:
        return f"every {'night' if folder.at < _NIGHT else 'day'} at {folder.at // 60:02}:{folder.at % 60:02}"
    size, unit = next(pair for pair in _UNITS if folder.every % pair[0] == 0)
    return f"every {unit if folder.every == size else count_of(folder.every // size, unit)}"


def describe_backup(
    folder: FolderRecord,
    computer: str,
    state: str,
    *,
    known: bool,
    successor: str = "",
    is_unscheduled: bool = False,
    is_restored: bool = False,
    place: str = "",
    warning: str = "",
) -> str:
    """Return a sentence on how and where a folder is or was backed up, and how to continue if that has stopped.

    `state` is `here`, `elsewhere`, `paused` or `stopped`, as in `capsa.api.Backup`. `known` is false if no schedule and
    path were recorded. `successor` names another computer that has replaced `computer`. `place` is the argument of
    `--folder`, if the command that resumes the backup needs one, and `warning` is put before that command.
    `is_restored` says that the folder is on this computer already.
    """
    source = "the output of a command" if folder.is_output else folder.folder
    how = f"backed up {describe_schedule(folder)} from {source}" if known else "in snapshots made"
    how = "backed up without a schedule" if is_unscheduled else how
    if state in ("here", "elsewhere"):
        return f"{folder.key} is {how} on {'this computer' if state == 'here' else computer}"
    if state == "paused" and folder.is_output:
        then = advise(
            "to continue: `capsa backup --as={path} --daily HH:MM --stdin-from COMMAND`", path=folder.key
        ).text
    elif state == "paused":
        if is_restored:
            then = advise("it is restored, so take it over: `capsa resume {path}`", path=folder.key).text
        else:
            then = f"restore it{'' if is_unscheduled else ', then resume'}: {advise_restore(folder.key, place)}"
        then = f"{warning} If the change was intended, {then}" if warning else then
    elif successor:
        then = f"it is paused on {successor}"
    else:
        then = advise("to continue: `capsa recover --replaces={computer}`", computer=computer).text
    verb = "was" if known or is_unscheduled else "is"
    return f"{folder.key} {verb} {how} on {computer}{'.' if warning else ';'} {then}"


def advise_restore(path: str, place: str = "") -> Advice:
    """Return the command that restores one folder of another computer: to a `place`, or else to its recorded path."""
    return at_terminal("`capsa resume {path} --restore --folder={place}`", path=path, place=place or None)


def describe_pinned(path: str, pinned: Sequence[tuple[str, str]], empty_place: str = "") -> Advice:
    """Warn that a folder's newest backup follows a mass change, and say how to restore the state before it.

    `pinned` has the id and the date of each pinned snapshot, the newest first; without any, there is no warning.
    `empty_place` is where a paused folder belongs, if no files are there. Without it, the advice is to restore into
    another folder, because a restore refuses to overwrite files.
    """
    if not pinned:
        return Advice()
    snapshot, date = pinned[0]
    warning = Advice.of(
        f"Many files were removed or changed after the pinned snapshot of {date} ({snapshot}), so the newest backup "
        "may be damaged, for example by ransomware."
    )
    if pinned[1:]:
        warning += at_terminal("Earlier snapshots are pinned, too: `capsa snapshots {path}` lists them.", path=path)
    if not empty_place:
        return warning + advise(
            "To restore the pinned snapshot, run `capsa restore {key} --at={snapshot} -o DIR`.",
            web=_PINNED_IN_WEB_UI,
            key=path,
            snapshot=snapshot,
        )
    return warning + advise(
        "To restore the pinned snapshot, run `capsa restore {key} --at={snapshot} --into={place}`. Check the files, "
        "and then run `capsa resume {key} --anyway --folder={place}`.",
        web=_PINNED_IN_WEB_UI,
        key=path,
        snapshot=snapshot,
        place=empty_place,
    )


def describe_problem(folder: FolderRecord, written: int, computer: str, now: float) -> str:
    """Return a message if another computer's record shows a backup as failed or a day overdue; otherwise ""."""
    if folder.failed:
        return f"The backup of {folder.key} failed on {computer}"
    return describe_overdue(folder.key, computer, folder.period, folder.kept or written, now)


def describe_overdue(path: str, computer: str, period: int, since: int, now: float) -> str:
    """Return a message if another computer's backup is at least a day overdue; otherwise "".

    `since` is the Unix time of its last run, and `period` its interval in seconds. If either is 0, it is never overdue.
    """
    if since and period and now >= since + period + DAY:
        return f"{computer} has not backed up {path} for {count_of(int(now - since) // DAY, 'day')}"
    return ""


def is_sensitive_path(path: str, home: str, own: str) -> bool:
    """Whether a path is too sensitive to restore to just because a stored record says so, as a system folder is.

    Files there may be executed or trusted, or may be secrets. `home` is the user's home directory, and `own` is capsa's
    data directory. All paths are absolute, without links, and written as in a record: `/C:/Users` on Windows. Case is
    ignored.
    """
    there, users, capsas = (f"{one.casefold().rstrip('/')}/" for one in (path, home, own))
    if users.startswith(there) or capsas.startswith(there) or there.startswith(capsas):
        return True
    is_users = users != "/" and there.startswith(users)
    parts = there.removeprefix(users if is_users else "/").split("/")
    if is_users:
        is_system = parts[0] in ("appdata", "bin", "library")
    else:
        is_system = parts[1] in _WINDOWS_SYSTEM if parts[0].endswith(":") else parts[0] in _SYSTEM
    return is_system or any(part.startswith(".") for part in parts)
