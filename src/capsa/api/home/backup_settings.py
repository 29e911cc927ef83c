"""Read and write the settings in `capsa.toml` that concern backups: `[[keep]]`, `[forget]` and `on_problem`.

`KEEP_SETTINGS` declares the settings of a `[[keep]]` table.
"""

from __future__ import annotations

import difflib
from collections.abc import Callable, Collection, Iterable, Mapping
from datetime import time
from itertools import pairwise
from pathlib import Path
from typing import Any, Final

from msgspec import Struct
from msgspec.structs import asdict

from capsa.client.files.disk_paths import part_of
from capsa.core.backup.records import FolderRecord
from capsa.core.backup.settings import DAY, EVERY_SECONDS, FOLDERS_MAX, LOCAL_COPY, BackupSettings, is_tag
from capsa.core.claims import COPIES_MAX
from capsa.core.files.mirror import parse_mirror_limit
from capsa.core.files.names import typed_new_path
from capsa.core.snapshots.moments import parse_time_of_day
from capsa.core.snapshots.rules import KEEP_ALL, KeepRules, parse_keep_count, parse_keep_within
from capsa.core.text.quantities import parse_duration, parse_size, show_seconds
from capsa.errors import UsageError
from capsa.platform.machine.paths import is_full_path, native_path

_WORDS_MAX: Final = 64
_MIRROR_MAX: Final = "10%"
_KEEP_RULES: Final = tuple(f"keep_{name}" for name in KeepRules.__struct_fields__)
_DEFAULTS: Final = asdict(BackupSettings("", ""))


class KeepSetting(Struct, frozen=True):
    """How one setting is written in a `[[keep]]` table."""

    example: str
    """A valid value in TOML, which the error for an invalid value suggests."""
    is_valid: Callable[[object], bool] | None = None
    """The check for a value that is copied unchanged to and from the field of the same name in `BackupSettings`.

    It is None for a setting that `_parse_table` and `folder_table` have to convert.
    """
    about: str = ""
    """The setting's description in the manual; empty if the docstring of its field in `BackupSettings` is shown."""


def _is_flag(value: object) -> bool:
    return isinstance(value, bool)


def _is_text(value: object) -> bool:
    return isinstance(value, str) and "\0" not in value


def _is_duration(value: object) -> bool:
    try:
        parse_duration(str(value))
    except UsageError:
        return False
    return _is_text(value)


def _list_of(is_valid: Callable[[str], bool]) -> Callable[[object], bool]:
    return lambda value: (texts := _texts(value)) is not None and all(map(is_valid, texts))


KEEP_SETTINGS: Final = {
    "folder": KeepSetting(
        '"~/Photos"', about="The absolute path to back up, which may begin with `~`. Default: required."
    ),
    "key": KeepSetting('"photos"', about="The stored path of the folder. Default: the folder's name."),
    "every": KeepSetting('"1d"', about='The interval between backups, from a minute to a year. Default: `"1d"`.'),
    "at": KeepSetting('"03:00"', about="The local time of a daily backup, instead of `every`. Default: none."),
    "watch": KeepSetting("true", _is_flag),
    "exclude": KeepSetting('["*.tmp"]', _list_of(_is_text)),
    "exclude_file": KeepSetting('["~/excludes.txt"]', _list_of(lambda file: file != "~" and is_full_path(file))),
    "exclude_if_present": KeepSetting('[".nobackup"]', _list_of(is_tag)),
    "exclude_larger_than": KeepSetting('"2GB"', about="The size above which a file is excluded. Default: none."),
    "one_file_system": KeepSetting("true", _is_flag),
    "download_cloud_files": KeepSetting("true", _is_flag),
    "reread_weekly": KeepSetting("true", _is_flag),
    "mirror": KeepSetting(
        "true", about="Whether a snapshot removes the stored files that you have deleted. Default: `false`."
    ),
    "mirror_max": KeepSetting(
        '"30%"', about=f'The share or number of files that `mirror` may remove in one run. Default: `"{_MIRROR_MAX}"`.'
    ),
    "retain": KeepSetting('"30d"', _is_duration),
    "local_copy": KeepSetting('"auto"', lambda value: value in LOCAL_COPY),
    "before": KeepSetting('"pg_dump shop > ~/shop/db.sql"', _is_text),
    "after": KeepSetting('"curl -s https://ping.example.net/$CAPSA_EXIT"', _is_text),
    "stdin_from": KeepSetting('"pg_dump shop"', _is_text),
    "stopped": KeepSetting("true", _is_flag),
    "movable": KeepSetting("true", _is_flag),
    "forget": KeepSetting("{ keep_daily = 30 }", about="Keep rules that replace `[forget]` here. Default: none."),
    "caches": KeepSetting("false", _is_flag),
    "copies": KeepSetting("3", lambda value: type(value) is int and 0 <= value <= COPIES_MAX),
}
"""The settings of a `[[keep]]` table, in the order in which capsa writes them."""


def check_names(names: Iterable[str], known: Collection[str], problem: str, listing: str, more: str = "") -> None:
    """Raise `UsageError` for the first unknown setting name.

    The hint suggests a similar known name, or else lists all known names. `problem` begins the message, `listing`
    introduces that list, and `more` is appended to the hint.
    """
    for name in names:
        if name not in known:
            near = difflib.get_close_matches(name, known, 1)
            hint = f"Did you mean {near[0]!r}?" if near else f"{listing} {', '.join(known)}."
            raise UsageError(f"{problem} {name!r}.", hint + more)


def parse_command(value: object, path: Path) -> tuple[str, ...]:
    """Parse the `on_problem` setting into a program and its arguments. Raises `UsageError`."""
    if isinstance(value, list) and not value:
        return ()
    words = _texts(value)
    if words is None or not words[0] or len(words) > _WORDS_MAX:
        raise UsageError(
            f"on_problem in {path} is not a command.",
            'Write it as a list of words: on_problem = ["/home/ann/bin/tell-me", "backup"].',
        )
    return words


def parse_folders(value: object, path: Path) -> tuple[BackupSettings, ...]:
    """Parse the `[[keep]]` tables into backup jobs; `UsageError` if a table is invalid or stored paths overlap."""
    if not isinstance(value, list) or not all(isinstance(table, dict) for table in value):
        raise UsageError(
            f"keep in {path} is not a list of folders.", 'Write [[keep]], and below it folder = "~/Photos".'
        )
    if len(value) > FOLDERS_MAX:
        raise UsageError(f"{path} has more than {FOLDERS_MAX} scheduled backups.", "Back up a parent folder instead.")
    jobs = tuple(_parse_table(table, path) for table in value)
    for one, next_one in pairwise(sorted(f"{job.key}/" for job in jobs)):
        if next_one.startswith(one):
            raise UsageError(
                f"{path} backs up two folders under the name {one[:-1]!r}.", "Give each folder its own name: key = …"
            )
    return jobs


def parse_keep_rules(value: object, path: Path) -> KeepRules:
    """Return which snapshots the `[forget]` table keeps; `UsageError` if it cannot be understood."""
    if not isinstance(value, dict):
        raise UsageError(f"forget in {path} is not a table.", "Write [forget], and below it keep_daily = 30.")
    check_names(value, _KEEP_RULES, f"[forget] in {path} has the unknown rule", "It has")
    rules = {}
    for name, number in value.items():
        parse = parse_keep_within if name == "keep_within" else parse_keep_count
        example = '"30d"' if name == "keep_within" else "30"
        if isinstance(number, bool) or not isinstance(number, int | str):
            raise UsageError(f"{name} in {path} cannot be used.", f"Write it like {name} = {example}.")
        try:
            rules[name.removeprefix("keep_")] = parse(str(number))
        except UsageError as error:
            hint = error.advice or f"Write it like {name} = {example}."
            raise UsageError(f"{name} in {path} cannot be used: {error.message}", hint) from None
    return KeepRules(**rules)


def folder_table(folder: FolderRecord, more: Mapping[str, object] | None = None) -> dict[str, object]:
    """Return the `[[keep]]` table of a backup job, without the settings that have their default.

    `more` has the settings that a `FolderRecord` lacks because they stay on this computer, such as commands.
    """
    converted = {
        "every": _duration(folder.every) if folder.at is None else "",
        "at": "" if folder.at is None else f"{folder.at // 60:02}:{folder.at % 60:02}",
        "exclude_larger_than": "" if folder.exclude_larger_than is None else str(folder.exclude_larger_than),
        "mirror": True if folder.mirror_max else "",
        "mirror_max": "" if folder.mirror_max == _MIRROR_MAX else folder.mirror_max,
        "forget": forget_table(KeepRules(*folder.forget or ())) or "",
    }
    values = {**asdict(folder), **converted, **(more or {})}
    return {
        name: list(value) if isinstance(value, tuple) else value
        for name in KEEP_SETTINGS
        if (value := values.get(name, "")) not in ("", _DEFAULTS.get(name))
    }


def forget_table(rules: KeepRules) -> dict[str, object]:
    """Convert keep rules to the `[forget]` table of `capsa.toml`."""
    numbers = {name: "unlimited" if number == KEEP_ALL else number for name, number in asdict(rules).items() if number}
    return {f"keep_{name}": _duration(rules.within) if name == "within" else one for name, one in numbers.items()}


def _duration(seconds: int) -> str:
    units = ((DAY, "d"), (3600, "h"), (60, "min"), (1, "s"))
    return next(f"{seconds // size}{unit}" for size, unit in units if seconds % size == 0)


def _parse_table(table: Mapping[str, object], path: Path) -> BackupSettings:
    check_names(
        table,
        KEEP_SETTINGS,
        f"[[keep]] in {path} has the unknown setting",
        "A folder has",
        " Other settings belong above the first [[keep]].",
    )
    folder = table.get("folder")
    if not isinstance(folder, str) or "\0" in folder or not (folder.startswith("~") or is_full_path(folder)):
        raise _error("folder", path)
    copied: dict[str, Any] = {}
    for name, value in table.items():
        if is_valid := KEEP_SETTINGS[name].is_valid:
            if not is_valid(value):
                raise _error(name, path)
            copied[name] = tuple(value) if isinstance(value, list) else value
    if not _is_flag(mirror := table.get("mirror", False)):
        raise _error("mirror", path)
    if "every" in table and "at" in table:
        raise UsageError(f"{folder} in {path} has both 'every' and 'at'.", "Leave out one of them.")
    where = _expanded(folder, path)
    return BackupSettings(
        folder=str(where),
        key=_stored_path(table, where, path),
        named="key" in table,
        every=_every(table, path),
        at=_at(table, path),
        mirror=_parse(parse_mirror_limit, "mirror_max", {"mirror_max": _MIRROR_MAX, **table}, path) if mirror else None,
        forget=parse_keep_rules(table["forget"], path) if "forget" in table else None,
        exclude_larger_than=_parse(parse_size, "exclude_larger_than", table, path),
        **copied,
    )


def _expanded(folder: str, path: Path) -> Path:
    try:
        return native_path(folder).expanduser()
    except RuntimeError:
        # The path begins with `~NAME`, and there is no user of that name.
        raise _error("folder", path) from None


def _stored_path(table: Mapping[str, object], folder: Path, path: Path) -> str:
    stored_path = table.get("key", part_of(folder.name))
    if not isinstance(stored_path, str) or not stored_path:
        raise _error("key", path)
    try:
        return typed_new_path(stored_path, folder=True)
    except UsageError as error:
        raise UsageError(f"key in {path} cannot be used: {error.message}", error.advice) from None


def _every(table: Mapping[str, object], path: Path) -> int:
    every = table.get("every", DAY)
    if isinstance(every, str):
        every = _parse(parse_duration, "every", table, path)
    if not isinstance(every, int) or isinstance(every, bool):
        raise _error("every", path)
    if not EVERY_SECONDS[0] <= every <= EVERY_SECONDS[1]:
        low, high = map(show_seconds, EVERY_SECONDS)
        raise UsageError(f"every in {path} is out of range.", f"Give {low} to {high}.")
    return every


def _at(table: Mapping[str, object], path: Path) -> int | None:
    """Parse the time of a daily backup into minutes after midnight; None if the table sets no time."""
    at = table.get("at")
    # TOML parses a time without quotes as a `datetime.time`.
    if isinstance(at, time):
        return at.hour * 60 + at.minute
    return _parse(parse_time_of_day, "at", table, path)


def _parse[T](parse: Callable[[str], T], name: str, table: Mapping[str, object], path: Path) -> T | None:
    """Return a setting as parsed from its text; None if the table does not have it."""
    try:
        return parse(str(table[name])) if name in table else None
    except UsageError:
        raise _error(name, path) from None


def _texts(value: object) -> tuple[str, ...] | None:
    """Convert a list of strings without NUL characters to a tuple; return None for any other value."""
    if not isinstance(value, list):
        return None
    texts = tuple(text for text in value if isinstance(text, str) and "\0" not in text)
    return texts if len(texts) == len(value) else None


def _error(name: str, path: Path) -> UsageError:
    return UsageError(
        f"{name} of a [[keep]] in {path} cannot be used.", f"Write it like {name} = {KEEP_SETTINGS[name].example}."
    )
