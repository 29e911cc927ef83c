"""The arguments of `Client.backup` and `capsa backup`: check them, and turn them into `BackupSettings`."""

from __future__ import annotations

import os
from collections.abc import Mapping, Sequence
from datetime import datetime
from itertools import filterfalse
from pathlib import Path
from typing import Any, Final, Literal, TypedDict

from msgspec.structs import replace

from capsa.advice import at_terminal
from capsa.api.backup.sources import check_not_excluded
from capsa.api.files.put import make_put_options
from capsa.api.home.places import abbreviated, local, without_links
from capsa.client.scan.exclude_files import ExcludeFiles, is_transient
from capsa.client.scan.exclusions import Exclusions, matches_source
from capsa.core.backup.settings import DAY, LOCAL_COPY, BackupSettings, is_tag, parse_every
from capsa.core.files.mirror import NO_MIRROR_LIMIT
from capsa.core.snapshots.moments import parse_instant, parse_time_of_day
from capsa.core.snapshots.rules import USUAL_RULES, KeepRules, default_rules
from capsa.core.text.quantities import parse_duration, parse_size
from capsa.errors import UsageError
from capsa.platform.pipes import STDIN_PATH
from capsa.platform.processes import check_command
from capsa.platform.status import is_regular_file

EXCLUSIONS: Final = ("exclude", "exclude_file", "exclude_if_present")
_CONFLICTS: Final = {
    "stdin_from": (*EXCLUSIONS, "exclude_larger_than", "watch", "dry_run"),
    "time": ("daily", "every", "watch", "retain", "local_copy", "before", "after", "adopt", "dry_run"),
}
"""For each backup option, the options with which it cannot be combined."""


class BackupArguments(TypedDict, total=False):
    """The keyword arguments of a backup. Omitted options are taken from the folder's schedule, if it has one."""

    exclude: Sequence[str]
    """Patterns of files to exclude, in `.gitignore` syntax.

    Like `exclude_file` and `exclude_if_present`, they add to the exclusions of an existing schedule. If the call also
    sets a schedule, they replace those exclusions.
    """
    exclude_file: Sequence[str | os.PathLike[str]]
    """Files that contain exclude patterns in restic's syntax."""
    exclude_if_present: Sequence[str]
    """The names of marker files. If a folder contains a marker, only the marker is stored.

    With `NAME:TEXT`, the marker must also begin with that text.
    """
    exclude_larger_than: int | str
    """Leave out larger files: bytes, or a size such as `2GB`."""
    reread: bool
    """Read all files, also those whose size and times are unchanged."""
    reread_weekly: bool
    """On a file system without change times, read the files that look unchanged only once a week.

    Until then, the backups miss a change that keeps a file's size and modification time.
    """
    verbose: bool
    """Name the new, changed and gone files in the summary's `changes`."""
    stdin_from: str
    """Back up the output of this shell command, as a file with the name that is given in place of a folder."""
    time: str | datetime
    """Import the folder's contents as a snapshot dated at this earlier time. The current stored files do not change."""
    copies: int
    """The number of remote copies to keep of each file."""
    retain: str
    """How long the backed-up files are protected from removal, such as `30d`."""
    one_file_system: bool
    """Do not enter other file systems that are mounted inside the folder."""
    caches: bool
    """Also store folders that have a `CACHEDIR.TAG`."""
    download_cloud_files: bool
    """Download and store the files that are only in the cloud, such as those of OneDrive or iCloud."""
    local_copy: Literal["auto", "yes", "no"]
    """Whether to keep an encrypted local copy. The default, `auto`, does unless it needs over half the free space."""
    before: str
    """A shell command to run before the backup. If it fails, the backup is not made."""
    after: str
    """A shell command to run after the backup. It also runs if the backup or the `before` command failed."""
    keep: KeepRules
    """Which snapshots of the folder to keep."""
    daily: str
    """Schedule a backup every day at this time, such as `03:00`."""
    every: str
    """Schedule a backup at this interval, such as `12h`."""
    watch: bool
    """Have the node watch the folder, and back it up after every change."""
    acknowledge: bool
    """Allow an empty folder, a mass change, or a disk that is no longer mounted inside the folder."""
    adopt: bool
    """Continue an existing backup of the same name from this folder, although it was made from another folder."""
    dry_run: bool
    """Only report what the backup would do."""
    to: str | os.PathLike[str]
    """A target that must get the backup: its name, or a place as for `add_target`. A new one is remembered."""
    endpoint: str
    """The URL of the S3 service, if the target is a bucket. The default is Amazon S3."""
    region: str
    """The S3 region, if the target is a bucket."""
    credentials: str | os.PathLike[str]
    """A file with the S3 access key, if the target is a bucket. The default is the AWS environment variables."""


_CONVERTED: Final = {*EXCLUSIONS, "exclude_larger_than", "every", "watch"}
_AS_GIVEN: Final = (BackupArguments.__annotations__.keys() & BackupSettings.__struct_fields__) - _CONVERTED
"""The arguments that are copied unchanged to the field of the same name in `BackupSettings`."""


def check_conflicts(options: BackupArguments) -> None:
    if (command := options.get("stdin_from")) is not None and not command.strip():
        raise UsageError(
            "The command of --stdin-from is empty.", "If it comes from a variable, check that this is set."
        )
    if "time" in options and options.get("keep"):
        raise UsageError(
            "--time cannot be combined with keep rules, because an import forgets no snapshots.",
            at_terminal("Import without the rules, and give them to `capsa forget --prefix FOLDER` afterwards."),
        )
    for name, others in _CONFLICTS.items():
        for other in filter(options.get, others if name in options else ()):
            raise UsageError(f"--{name} cannot be combined with --{other}.".replace("_", "-"), "Leave out one of them.")


def parse_past_time(time: str | datetime, now: float) -> int:
    """Return the Unix time at which a given day, minute or second begins; `UsageError` unless it has passed."""
    try:
        seconds = time.timestamp() if isinstance(time, datetime) else parse_instant(time, now)
    except ValueError, OverflowError, OSError:  # the system cannot convert a local time that is so far away
        seconds = -1
    if not 0 <= seconds <= now:
        raise UsageError(f"--time {time} is not between 1970 and now.", "Give the time of the state that you import.")
    return int(seconds)


def default_settings(path: Path, stored_path: str) -> BackupSettings:
    """Return the settings of a folder that is backed up for the first time."""
    return BackupSettings(str(path), stored_path, named=True, mirror=NO_MIRROR_LIMIT, caches=False, local_copy="auto")


def apply_arguments(
    saved: BackupSettings | None,
    path: Path,
    stored_path: str,
    options: BackupArguments,
    now: float,
    *,
    is_scheduled: bool,
) -> BackupSettings:
    """Merge a backup's arguments into the folder's saved or default settings.

    Raises `UsageError` for an invalid value.
    """
    given: dict[str, Any] = {name: value for name, value in options.items() if name in _AS_GIVEN}
    settings = saved or default_settings(path, stored_path)
    given = {"stdin_from": settings.stdin_from if settings.folder == str(path) else ""} | given
    for name, values in _exclusions(path, options).items():
        given[name] = (*(one for one in getattr(settings, name) if not is_scheduled and one not in values), *values)
    if "exclude_larger_than" in options:
        given["exclude_larger_than"] = parse_size(size) if (size := str(options["exclude_larger_than"])) else None
    settings = replace(settings, folder=str(path), forget=options.get("keep") or settings.forget, **given)
    make_put_options(now, {"retain": settings.retain or None, "copies": settings.copies or 0})
    for command in (settings.before, settings.after, settings.stdin_from):
        check_command(command)
    if settings.local_copy not in LOCAL_COPY:
        raise UsageError(f"{settings.local_copy!r} does not say whether to keep a local copy.", "Give auto, yes or no.")
    if not is_scheduled:
        return settings
    if "daily" in options and "every" in options:
        raise UsageError("--daily and --every cannot be combined.", "Leave out one of them.")
    if options.get("watch") and (settings.stdin_from or is_regular_file(path)):
        raise UsageError("--watch is for folders.", at_terminal("Give --every for a single file."))
    _check_exclusions(settings)
    if settings.retain:
        # A schedule needs a duration, because a fixed date would eventually be in the past.
        parse_duration(settings.retain)
    at = parse_time_of_day(options["daily"]) if "daily" in options else None
    every = parse_every(options["every"]) if "every" in options else DAY
    has_default_rules = not options.get("keep") and (saved is None or saved.forget == USUAL_RULES)
    forget = default_rules(every) if has_default_rules else settings.forget
    return replace(settings, at=at, every=every, watch=options.get("watch", False), forget=forget, stopped=False)


def _exclusions(path: Path, options: Mapping[str, Any]) -> dict[str, list[str]]:
    """Return the exclusion options in a form that does not depend on the working directory.

    The node, which runs the scheduled backups, has another working directory.
    """
    found = {name: _as_list(value) for name, value in options.items() if name in EXCLUSIONS}
    if "exclude" in found:
        found["exclude"] = _anchored(found["exclude"], path.parent if os.path.isfile(path) else path)
    if "exclude_file" in found:
        found["exclude_file"] = [*map(_exclude_file_path, found["exclude_file"])]
    for tag in filterfalse(is_tag, found.get("exclude_if_present", ())):
        raise UsageError(f"--exclude-if-present {tag!r} is not a file within a folder.", "Write it like .nobackup.")
    return found


def _exclude_file_path(typed: str) -> str:
    """Return the path of an exclude file, independent of the working directory. `-` means stdin, unless it exists."""
    if typed != "-" or os.path.lexists(typed):
        return abbreviated(str(local(typed)))
    if STDIN_PATH is None:
        raise UsageError("An exclude file cannot be read from stdin on Windows.", "Save the patterns in a file.")
    return STDIN_PATH


def _as_list(value: str | os.PathLike[str] | Sequence[str | os.PathLike[str]]) -> list[str]:
    """Return the values of an option that can be repeated, without empty ones."""
    return [os.fsdecode(one) for one in ([value] if isinstance(value, str | os.PathLike) else value) if one]


def _anchored(patterns: Sequence[str], folder: Path) -> list[str]:
    """Rewrite exclude patterns that are relative to the working directory, so that they are relative to a folder."""
    # The system reports the working directory with its symbolic links resolved, so try both spellings.
    spellings = (folder, without_links(folder.parent) / folder.name)
    typed = next((os.path.relpath(one) for one in spellings if one.is_relative_to(Path.cwd())), str(folder))
    return Exclusions(patterns, [typed]).resolved_patterns(typed)


def warn_if_source_is_excluded(path: Path, options: BackupArguments) -> list[str]:
    """Return a warning if `exclude` matches the source folder itself, as when the shell has expanded `*` to it."""
    patterns = [one for one in _as_list(options.get("exclude", ())) if one.strip("/*")]
    if patterns and matches_source(_anchored(patterns, path.parent), path):
        return [f"--exclude matches {path} itself, which is backed up all the same because it was named."]
    return []


def _check_exclusions(settings: BackupSettings) -> None:
    """Raise `CapsaError` if the exclusions of a new schedule would keep it from running."""
    paths = [str(local(one)) for one in settings.exclude_file]
    for path in filter(is_transient, paths):
        raise UsageError(f"The exclude file {path} is not a regular file.", "A schedule reads it again for each run.")
    # A `before` command may create the source or the exclude files, so they cannot be checked yet.
    if not settings.before:
        check_not_excluded(settings)
        ExcludeFiles().patterns_for(paths, settings.folder, lambda warning: None, for_node=True)
