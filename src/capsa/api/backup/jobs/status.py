"""The state of scheduled and watched folders, in files of the home that `status` reads.

kept.json       the last runs of the folders that `capsa.toml` names
settings.json   the record of these folders that this computer stored in the network last
backups.json    the folders and targets of the owner's other computers, as they were when the keys were open last
problems.json   what is wrong, and whether `on_problem` was told; notified.json has the same for the desktop,
                and alerted.json for the ntfy topic
requests/       an empty file for each folder that the owner wants backed up now
watches/        a file for each running `put --watch`, locked for as long as it runs
"""

from __future__ import annotations

import logging
import os
from collections.abc import Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path
from typing import TYPE_CHECKING, Final, Protocol, TypeVar

import msgspec
from blake3 import blake3
from msgspec import Struct
from msgspec.structs import astuple

from capsa.api.home.places import portable
from capsa.api.results import Backup, KeptFolder, OtherTarget, WatchedFolder, moment_if
from capsa.core.backup.history import FolderHistory, history_of
from capsa.core.backup.records import VERSION, AlertUrls, FolderRecord, SettingsRecord
from capsa.core.backup.settings import BackupSettings
from capsa.core.health.alarms import Problem, Trouble
from capsa.core.ids import NodeId
from capsa.core.schedule import next_time
from capsa.core.snapshots.rules import KeepRules
from capsa.errors import CapsaError, from_os_error
from capsa.platform.durable_files import write_at
from capsa.platform.locks import lock_file
from capsa.stores.health_records import RecordKind, as_json
from capsa.stores.ownership import make_folder, open_or_create, write_file

if TYPE_CHECKING:
    from capsa.api.home.settings import HomeSettings

T = TypeVar("T")

WATCHES_FOLDER: Final = "watches"
_REQUESTS_FOLDER: Final = "requests"
_COMMANDS_MAX: Final = 256
RECORDS_FILE: Final = "kept.json"
TROUBLES_FILE: Final = "problems.json"
_SETTINGS_FILE: Final = "settings.json"
_log = logging.getLogger(__name__)


class KeptRecords(Struct, frozen=True):
    """By the key of each folder: its history, and why its changes are stored `slower` than at once."""

    folders: Mapping[str, FolderHistory] = {}
    slower: Mapping[str, str] = {}


class KnownBackups(Struct, frozen=True):
    """Some `folders`, and a digest of the `circumstances` in which they were listed.

    `periods` has the seconds between the runs of those that are scheduled elsewhere, by their devices and keys.
    """

    folders: tuple[Backup, ...] = ()
    circumstances: str = ""
    periods: Mapping[str, int] = {}
    targets: tuple[OtherTarget, ...] = ()


RUNS: Final = RecordKind("scheduled backups", RECORDS_FILE, as_json(KeptRecords, "folders"))
OTHER_BACKUPS: Final = RecordKind(
    "the backups of your other computers", "backups.json", as_json(KnownBackups, "folders"), is_cache=True
)


def read_records(root: Path) -> KeptRecords:
    """Return the history of all folders; none if the file is missing or damaged: then they are looked through again."""
    return RUNS.get(root) or KeptRecords()


def write_records(root: Path, records: KeptRecords) -> None:
    """Save the history of all folders. If the disk is full, the node goes on, and remembers it until it ends."""
    _put(root, RUNS, records)


def read_troubles(root: Path, name: str = TROUBLES_FILE) -> dict[Problem, Trouble]:
    """Return the problems that were seen before; none if the file is missing or damaged."""
    return _read(root / name, dict[Problem, Trouble]) or {}


def write_troubles(root: Path, troubles: Mapping[Problem, Trouble], name: str = TROUBLES_FILE) -> None:
    """Save problems, as `write_records`."""
    _write(root / name, troubles)


def _put(root: Path, kind: RecordKind[T], record: T | None) -> None:
    try:
        kind.put(root, record)
    except CapsaError as error:
        _log.warning("%s", error.message)


def _read(path: Path, kind: type[T]) -> T | None:
    try:
        return msgspec.json.decode(path.read_bytes(), type=kind)
    except (OSError, msgspec.MsgspecError, UnicodeDecodeError):
        return None


def _write(path: Path, value: object) -> None:
    try:
        write_file(path, msgspec.json.encode(value))
    except OSError as error:
        _log.warning("%s cannot be written: %s", path.name, error.strerror)


def kept_histories(root: Path, now: float) -> list[tuple[BackupSettings, FolderHistory]]:
    """Return the folders that `capsa.toml` names, and what became of each."""
    from capsa.api.home.settings import (  # here: all clients load this module, few ask for it
        SETTINGS_FILE,
        read_settings,
    )

    try:
        jobs = read_settings(root).scheduled
        written = (root / SETTINGS_FILE).stat().st_mtime
    except (CapsaError, OSError):  # `up` and `doctor` report it
        return []
    histories = read_records(root).folders if jobs else {}
    # The node has no record yet of a folder that was just added.
    return [(job, history_of(job, histories, min(written, now))) for job in jobs]


def kept_folders(root: Path, now: float) -> list[KeptFolder]:
    """Return the same as programs see it."""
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
        for job, history in kept_histories(root, now)
    ]


def request_run(root: Path, stored_path: str) -> None:
    """Ask the node to back up a folder now, whatever its schedule says."""
    try:
        make_folder(root / _REQUESTS_FOLDER)
        write_file(_request_of(root, stored_path), b"")
    except OSError as error:
        raise from_os_error(error, "The backup cannot be started") from None


def is_requested(root: Path, stored_path: str) -> bool:
    """Whether `request_run` was called, and no run has begun since."""
    return os.path.lexists(_request_of(root, stored_path))


def take_request(root: Path, stored_path: str) -> bool:
    """Remove the request for a folder; return whether there was one."""
    with suppress(OSError):
        _request_of(root, stored_path).unlink()
        return True
    return False


def _request_of(root: Path, stored_path: str) -> Path:
    return root / _REQUESTS_FOLDER / blake3(stored_path.encode()).hexdigest()[:16]


class WatchNote(Protocol):
    """Notes of a folder why it is stored `slower`, or the `problem` that keeps it from being stored; empty: no more."""

    def __call__(self, folder: str, slower: str | None = None, *, problem: str | None = None) -> None: ...


@contextmanager
def announce_watch(root: Path, folders: Sequence[str]) -> Iterator[WatchNote]:
    """Show these folders in `status`, with what is noted of them. If the disk is full, it does not."""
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
    """Lock the first file that no command has, so that those of commands that ended are used again."""
    make_folder(folder)
    for number in range(_COMMANDS_MAX):
        descriptor = open_or_create(folder / f"{number}.json")
        held.callback(os.close, descriptor)
        with suppress(BlockingIOError):
            lock_file(descriptor)
            return descriptor
    return None


def as_note(message: str) -> str:
    """Return a message as the files of this module hold it: without its full stop."""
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
    """Return the record that this computer stored last; an empty one if it is not known."""
    return _read(root / _SETTINGS_FILE, SettingsRecord) or SettingsRecord(VERSION, node)


def note_settings(root: Path, record: SettingsRecord) -> None:
    """Save the record that the network has, as `write_records`."""
    if record != noted_settings(root, record.device):
        _write(root / _SETTINGS_FILE, record)


def known_backups(root: Path) -> KnownBackups:
    """Return the kept folders of the owner's other computers, as they were last seen with open keys."""
    return OTHER_BACKUPS.get(root) or KnownBackups()


def note_backups(root: Path, backups: KnownBackups) -> None:
    """Save what `known_backups` returns, as `write_records`."""
    _put(root, OTHER_BACKUPS, None if backups == KnownBackups() else backups)
