"""Health checks for scheduled backups, based on the records in the data directory."""

from __future__ import annotations

import math
import threading
from collections.abc import Iterable, Sequence
from pathlib import Path
from typing import Final

from capsa.advice import advise
from capsa.api.backup.jobs.status import job_histories, known_backups, read_records, watched_folders
from capsa.api.home.folder import DataDirectory
from capsa.api.home.places import local
from capsa.api.results import Backup, KeysState, OtherTarget
from capsa.api.web.endpoint import saved_address
from capsa.client.files.disk_paths import status_of
from capsa.core.backup.records import describe_overdue
from capsa.core.catalog.heads import Head
from capsa.core.control.targets import TargetLine
from capsa.core.health.backups import check_backup
from capsa.core.health.diagnosis.findings import Finding, Level
from capsa.core.ids import format_id
from capsa.core.pause import PauseReason
from capsa.core.schedule import next_run_by
from capsa.core.text.quantities import count_of
from capsa.errors import CapsaError

_DISK_TIMEOUT_SECONDS: Final = 0.2
_GATEWAYS: Final = {"s3": "S3", "dav": "WebDAV"}
_LOOK_THERE: Final = advise("Run `capsa status` there.", web="Open capsa on that computer.")
_LOOK_THERE_OR_UNLOCK: Final = advise(
    "Run `capsa status` there, or here after `capsa unlock`: it may be over.", web="Open capsa on that computer."
)


def check_backups(
    home: DataDirectory, keys: KeysState | None, now: float, *, serving: bool, pause: PauseReason | None = None
) -> list[Finding]:
    """Check this computer's scheduled backups. This blocks, but does not wait for a hung disk."""
    known, records, findings = job_histories(home.root, now), read_records(home.root), []
    if known and not serving:
        message = f"No node is running, so {count_of(len(known), 'folder is', 'folders are')} not being backed up."
        start = advise(
            "Run `capsa service install`, so that the node always runs in the background. If this computer has no "
            "service manager, run `capsa up`, and leave it running."
        )
        findings.append(Finding("backup", Level.ERROR, message, start))
    if not known and records.folders:
        findings += _check_settings(home)
    until, needed = math.inf, [next_run_by(*one) for one in known]
    if gateways := " and ".join(title for name, title in _GATEWAYS.items() if saved_address(home.root, name)):
        needed.append(now)
    if needed and keys is not None and keys.passphrase:
        # These imports are deferred because they are rarely needed.
        from capsa.api.keystore.keychain import recall_keys
        from capsa.api.keystore.unattended import has_passphrase_source

        until = keys.until.timestamp() if keys.until else 0.0
        if has_passphrase_source(home) or (until <= max(now, *needed) and recall_keys(home)):
            until = math.inf
    if gateways and until <= now:
        remedy = advise(
            "Run `capsa unlock`, or see `capsa help unlock` for permanent options.",
            web="Under Settings, let capsa unlock your keys.",
        )
        findings.append(
            Finding("backup", Level.ERROR, f"Programs are refused by {gateways}: the keys are locked.", remedy)
        )
    for job, history in known:
        # The command of `before` may mount the folder.
        unreadable = (
            "" if job.before or job.stdin_from else _find_read_problem(job.folder, history.files, job.exclude_file)
        )
        findings.append(check_backup(job, history, now, unreadable=unreadable, open_until=until, pause=pause))
    for one in watched_folders(home.root):
        if one.problem:
            findings.append(Finding("backup", Level.ERROR, f"{one.folder} is not being stored: {one.problem}."))
    return findings


def check_other_backups(root: Path, heads: Iterable[Head], now: float, *, locked: bool) -> list[Finding]:
    """Check the backups of the owner's other computers, using the state cached when the keys were last unlocked.

    Even with locked keys, the age of a catalog head shows that backups have stopped, because each backup updates the
    catalog.
    """
    known, written, findings = known_backups(root), {format_id(head.device): head.created for head in heads}, []
    remedy = _LOOK_THERE_OR_UNLOCK if locked else _LOOK_THERE
    for other in known.folders:
        period, since = known.periods.get(other.device + other.key, 0), written.get(other.device, 0)
        problem = other.problem or describe_overdue(other.key, other.computer, period, since, now)
        if other.restored and other.state == "elsewhere" and other.schedule:
            findings.append(_report_not_taken_over(other, problem))
        elif problem:
            findings.append(Finding("backup", Level.WARNING, f"{problem}.", remedy))
        elif other.state == "paused" or (other.state == "stopped" and other.schedule):
            message = f"The backup of {other.key} from {other.computer} is {other.state}."
            findings.append(
                Finding(
                    "backup",
                    Level.WARNING,
                    message,
                    advise("Run `capsa resume` to see how to continue.", web="Restore the folder to continue."),
                )
            )
    return findings


def _report_not_taken_over(backup: Backup, problem: str) -> Finding:
    """Report a folder that was restored here, while its schedule is still that of a computer which may be lost."""
    message = f"{backup.key} is restored, but this computer does not back it up."
    advice = advise(
        "If {computer} is lost, take over its backups: `capsa recover --replaces={computer}`",
        web="If {computer} is lost, replace it.",
        computer=backup.computer,
    )
    return Finding("backup", Level.WARNING, f"{problem}. {message}" if problem else message, advice)


def targets_left_behind(root: Path, own: Sequence[TargetLine]) -> tuple[OtherTarget, ...]:
    """Return the targets of revoked computers that this computer has not taken over.

    The list was cached when the keys were last unlocked.
    """
    used = {line.id for line in own}
    return tuple(one for one in known_backups(root).targets if one.is_left_behind and one.id not in used)


def _check_settings(home: DataDirectory) -> list[Finding]:
    """Return an error finding if the settings cannot be read, which would hide the scheduled backups."""
    # This import is deferred because every client loads this module, but few call this function.
    from capsa.api.home.settings import read_settings

    try:
        read_settings(home.root)
    except CapsaError as error:
        return [Finding("backup", Level.ERROR, f"Backups cannot be checked: {error.message}", error.advice)]
    return []


def _find_read_problem(folder: str, files: int, exclude_files: Iterable[str] = ()) -> str:
    """Return why a backup could not read a folder now; "" if it could, or if the disk does not answer in time.

    A hung disk blocks one daemon thread. The next backup reports the hang.
    """
    # This import is deferred because every client loads this module, but few call this function.
    from capsa.api.backup.settled import check_folder

    name, reasons = f"capsa-look {folder}", [""]

    def look() -> None:
        try:
            check_folder(folder, files)
            reasons.extend(f"Its exclude file {one} is missing." for one in exclude_files if not status_of(local(one)))
        except CapsaError as error:
            reasons.append(error.message)

    if all(thread.name != name for thread in threading.enumerate()):
        thread = threading.Thread(target=look, name=name, daemon=True)
        thread.start()
        thread.join(_DISK_TIMEOUT_SECONDS)
    return reasons[-1]
