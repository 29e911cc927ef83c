"""The state files of scheduled backups and watched folders, which `capsa status` reads from the data directory.

kept.json       the results of the last scheduled backups
settings.json   the backup settings that this computer last stored in the network
backups.json    the backups and targets of the owner's other computers, as last seen with unlocked keys
problems.json   the current problems, and whether `on_problem` was run for them
notified.json   the current problems, and whether they were shown on the desktop
alerted.json    the current problems, and whether they were sent to the ntfy topic
requests/       an empty file for each folder that the owner wants backed up now
watches/        a file for each running `put --watch`, which is locked while the command runs
"""

from __future__ import annotations

import logging
import os
from collections.abc import Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path
from typing import TYPE_CHECKING, Final, Protocol

import msgspec
from blake3 import blake3
from msgspec import Struct
from msgspec.structs import astuple

from capsa.api.home.places import portable
from capsa.api.results import Backup, KeptFolder, OtherTarget, WatchedFolder, moment_if
from capsa.core.backup.history import FolderHistory, history_of
from capsa.core.backup.records import VERSION, AlertUrls, FolderRecord, SettingsRecord
from capsa.core.backup.settings import BackupSettings
from capsa.core.health.alarms import Problem, ProblemHistory
from capsa.core.ids import NodeId
from capsa.core.schedule import next_time
from capsa.core.snapshots.rules import KeepRules
from capsa.errors import CapsaError, from_os_error
from capsa.platform.durable_files import write_at
from capsa.platform.locks import file_locked, lock_file
from capsa.stores.health_records import RecordKind, as_json
from capsa.stores.ownership import make_folder, open_or_create, write_file
from capsa.suppression import log_suppressed

if TYPE_CHECKING:
    from capsa.api.home.settings import HomeSettings


WATCHES_FOLDER: Final = "watches"
_REQUESTS_FOLDER: Final = "requests"
_COMMANDS_MAX: Final = 256
RECORDS_FILE: Final = "kept.json"
TROUBLES_FILE: Final = "problems.json"
_SETTINGS_FILE: Final = "settings.json"
_log = logging.getLogger(__name__)


class KeptRecords(Struct, frozen=True):
    """The saved state of this computer's scheduled backups."""

    folders: Mapping[str, FolderHistory] = {}
    """The results of each folder's last backups, by stored path."""
    slower: Mapping[str, str] = {}
    """Why changes in a watched folder may not be noticed at once, by stored path."""


class KnownBackups(Struct, frozen=True):
    """The cached list of the other computers' backups and targets, which can be read while the keys are locked."""

    folders: tuple[Backup, ...] = ()
    circumstances: str = ""
    """A digest of the inputs from which the list was built, which shows when the cache is outdated."""
    periods: Mapping[str, int] = {}
    """The interval in seconds of each backup that is scheduled elsewhere, indexed by device id plus stored path."""
    targets: tuple[OtherTarget, ...] = ()


RUNS: Final = RecordKind("scheduled backups", RECORDS_FILE, as_json(KeptRecords, "folders"))
OTHER_BACKUPS: Final = RecordKind(
    "the backups of your other computers", "backups.json", as_json(KnownBackups, "folders"), is_cache=True
)


def read_records(root: Path) -> KeptRecords:
    """Read the results of scheduled backups. If the file is missing or damaged, all folders are backed up again."""
    return RUNS.get(root) or KeptRecords()


def write_records(root: Path, records: KeptRecords) -> None:
    """Save the results of scheduled backups. A disk error is only logged, since the node also has them in memory."""
    _put(root, RUNS, records)


def read_troubles(root: Path, name: str = TROUBLES_FILE) -> dict[Problem, ProblemHistory]:
    """Return the saved problems and whether the user was told of each; none if the file is missing or damaged."""
    return _read(root / name, dict[Problem, ProblemHistory]) or {}


def write_troubles(root: Path, troubles: Mapping[Problem, ProblemHistory], name: str = TROUBLES_FILE) -> None:
    """Save the current problems and whether they were reported. A disk error is only logged."""
    _write(root / name, troubles)


def _put[T](root: Path, kind: RecordKind[T], record: T | None) -> None:
    try:
        kind.put(root, record)
    except CapsaError as error:
        _log.warning("%s", error.message)


def _read[T](path: Path, kind: type[T]) -> T | None:
    try:
        return msgspec.json.decode(path.read_bytes(), type=kind)
    except OSError, msgspec.MsgspecError, UnicodeDecodeError:
        return None


def _write(path: Path, value: object) -> None:
    try:
        write_file(path, msgspec.json.encode(value))
    except OSError as error:
        _log.warning("%s cannot be written: %s", path.name, error.strerror)


def job_histories(root: Path, now: float) -> list[tuple[BackupSettings, FolderHistory]]:
    """Return each scheduled backup in `capsa.toml` with the results of its last runs."""
    # This import is deferred because every client loads this module, but few call this function.
    from capsa.api.home.settings import (
        SETTINGS_FILE,
        read_settings,
    )

    try:
        jobs = read_settings(root).scheduled
        written = (root / SETTINGS_FILE).stat().st_mtime
    except FileNotFoundError:
        return []
    except (CapsaError, OSError) as error:
        log_suppressed(error, reason="`capsa up` and `capsa doctor` report unreadable settings.")
        return []
    histories = read_records(root).folders if jobs else {}
    # The node has no record yet of a folder that was just added.
    return [(job, history_of(job, histories, min(written, now))) for job in jobs]


def kept_folders(root: Path, now: float) -> list[KeptFolder]:
    """Return the public status of each scheduled backup: its last and next run, and any problems."""
    slower = read_records(root).slower
    return [
        KeptFolder(
            job.folder,
            job.key,
            moment_if(history.last_backup),
            moment_if(next_time(job, history.kept) if history.kept else 0),
            history.failed,
            as_note(f"{history.problem}. {history.advice}") if history.advice else history.problem,
            slower.get(job.key, "") if job.watch else "",
        )
        for job, history in job_histories(root, now)
    ]


def request_run(root: Path, stored_path: str) -> None:
    """Ask the node to back up a folder now, whatever its schedule says."""
    try:
        make_folder(root / _REQUESTS_FOLDER)
        write_file(_request_of(root, stored_path), b"")
    except OSError as error:
        raise from_os_error(error, "The backup cannot be started") from None


def is_requested(root: Path, stored_path: str) -> bool:
    """Whether an immediate backup of a folder was requested with `request_run`, and has not begun yet."""
    return os.path.lexists(_request_of(root, stored_path))


def take_request(root: Path, stored_path: str) -> bool:
    """Remove a pending request to back up a folder now, and return whether there was such a request."""
    with suppress(OSError):
        _request_of(root, stored_path).unlink()
        return True
    return False


def _request_of(root: Path, stored_path: str) -> Path:
    return root / _REQUESTS_FOLDER / blake3(stored_path.encode()).hexdigest()[:16]


class WatchNote(Protocol):
    """A callback that updates a watched folder's entry in `capsa status`.

    `slower` says why changes may be noticed late, and `problem` why the folder cannot be stored. An empty string clears
    the message, and None leaves it unchanged.
    """

    def __call__(self, folder: str, slower: str | None = None, *, problem: str | None = None) -> None: ...


@contextmanager
def announce_watch(root: Path, folders: Sequence[str]) -> Iterator[WatchNote]:
    """List watched folders in `capsa status` during the context, and yield a callback that updates their messages.

    If the disk is full, the folders are not listed.
    """
    watched = {folder: WatchedFolder(escaped(str(Path(folder).absolute())), "") for folder in folders}
    descriptor: int | None = None

    def write() -> None:
        data = msgspec.json.encode(list(watched.values()))
        if descriptor is not None:
            with suppress(OSError):
                write_at(descriptor, 0, [data])
                os.ftruncate(descriptor, len(data))

    def note(folder: str, slower: str | None = None, *, problem: str | None = None) -> None:
        before = watched[folder]
        watched[folder] = WatchedFolder(
            before.folder,
            before.slower if slower is None else slower,
            before.problem if problem is None else as_note(problem),
        )
        if watched[folder] != before:
            write()

    with ExitStack() as held:
        with suppress(OSError):
            descriptor = _take_file(root / WATCHES_FOLDER, held)
        write()
        yield note


def _take_file(folder: Path, held: ExitStack) -> int | None:
    """Lock a free status file in which this command can list its watched folders, and return its descriptor.

    Files of finished commands are reused. Returns None if all files are in use.
    """
    make_folder(folder)
    for number in range(_COMMANDS_MAX):
        descriptor = open_or_create(folder / f"{number}.json")
        held.callback(os.close, descriptor)
        with suppress(BlockingIOError):
            held.enter_context(file_locked(descriptor))
            return descriptor
    return None


def as_note(message: str) -> str:
    """Prepare a message for a JSON state file: remove its final full stop, and escape invalid bytes."""
    return escaped(message.rstrip("."))


def escaped(text: str) -> str:
    """Escape the bytes of a name that JSON cannot carry."""
    return text.encode("utf-8", "surrogateescape").decode("utf-8", "backslashreplace")


def watched_folders(root: Path) -> list[WatchedFolder]:
    """Return the folders that running commands watch."""
    folders: list[WatchedFolder] = []
    for path in sorted((root / WATCHES_FOLDER).glob("*.json")):
        with suppress(OSError, msgspec.MsgspecError, UnicodeDecodeError), path.open("rb") as file:
            try:
                lock_file(file.fileno(), shared=True)
            except BlockingIOError:
                folders += msgspec.json.decode(file.read(), type=list[WatchedFolder])
    return folders


def settings_record(root: Path, node: NodeId, settings: HomeSettings, now: float) -> SettingsRecord:
    """Return the record of what this computer backs up, and of its last runs."""
    histories = read_records(root).folders if settings.scheduled else {}
    folders = [
        FolderRecord.of(job, os.fsdecode(portable(job.folder)), history_of(job, histories, now))
        for job in settings.scheduled
    ]
    forget = astuple(settings.forget or KeepRules())
    urls = settings.ntfy_url or "", settings.healthcheck_url or ""
    alerts = AlertUrls(*urls) if any(urls) else None
    return SettingsRecord(VERSION, node, int(now), tuple(folders), forget, settings.on_problem or (), alerts=alerts)


def noted_settings(root: Path, node: NodeId) -> SettingsRecord:
    """Return the local copy of the backup settings that were last stored in the network; an empty record if unknown."""
    return _read(root / _SETTINGS_FILE, SettingsRecord) or SettingsRecord(VERSION, node)


def note_settings(root: Path, record: SettingsRecord) -> None:
    """Save a local copy of the backup settings that are stored in the network. A disk error is only logged."""
    if record != noted_settings(root, record.device):
        _write(root / _SETTINGS_FILE, record)


def known_backups(root: Path) -> KnownBackups:
    """Return the cached backups of the owner's other computers, as last seen with unlocked keys."""
    return OTHER_BACKUPS.get(root) or KnownBackups()


def note_backups(root: Path, backups: KnownBackups) -> None:
    """Cache the list of the other computers' backups in the data directory. A disk error is only logged."""
    _put(root, OTHER_BACKUPS, None if backups == KnownBackups() else backups)
