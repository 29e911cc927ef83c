"""The folders that a node keeps by itself, and what it runs when something is wrong, as `capsa.toml` has them."""

from __future__ import annotations

import difflib
from collections.abc import Callable, Collection, Iterable, Mapping
from datetime import time
from itertools import pairwise
from pathlib import Path
from typing import Any, Final, TypeVar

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

T = TypeVar("T")
_WORDS_MAX: Final = 64
_MIRROR_MAX: Final = "10%"
_EXAMPLES: Final = {
    "folder": '"~/Photos"',
    "key": '"photos"',
    "every": '"1d"',
    "at": '"03:00"',
    "watch": "true",
    "exclude": '["*.tmp"]',
    "exclude_file": '["~/excludes.txt"]',
    "exclude_if_present": '[".nobackup"]',
    "exclude_larger_than": '"2GB"',
    "stdin_from": '"pg_dump shop"',
    "one_file_system": "true",
    "mirror": "true",
    "mirror_max": '"30%"',
    "copies": "3",
    "retain": '"30d"',
    "caches": "false",
    "download_cloud_files": "true",
    "local_copy": '"auto"',
    "before": '"pg_dump shop > ~/shop/db.sql"',
    "after": '"curl -s https://ping.example.net/$CAPSA_EXIT"',
    "forget": "{ keep_daily = 30 }",
    "stopped": "true",
    "movable": "true",
}
TABLE_NAMES: Final = tuple(_EXAMPLES)
_KEEP_RULES: Final = tuple(f"keep_{name}" for name in KeepRules.__struct_fields__)


def check_names(names: Iterable[str], known: Collection[str], problem: str, listing: str, more: str = "") -> None:
    """Raise `UsageError` for the first unknown name; the hint is a known one that is near, else a `listing` of all."""
    for name in names:
        if name not in known:
            near = difflib.get_close_matches(name, known, 1)
            hint = f"Did you mean {near[0]!r}?" if near else f"{listing} {', '.join(known)}."
            raise UsageError(f"{problem} {name!r}.", hint + more)


def parse_command(value: object, path: Path) -> tuple[str, ...]:
    """Return the words of `on_problem`; `UsageError` if it is no list of words."""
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
    """Return the folders of the `[[keep]]` tables; `UsageError` if one is invalid, or two keys overlap."""
    if not isinstance(value, list) or not all(isinstance(table, dict) for table in value):
        raise UsageError(
            f"keep in {path} is not a list of folders.", 'Write [[keep]], and below it folder = "~/Photos".'
        )
    if len(value) > FOLDERS_MAX:
        raise UsageError(f"{path} has more than {FOLDERS_MAX} scheduled backups.", "Back up a parent folder instead.")
    rules = tuple(_rule(table, path) for table in value)
    for one, next_one in pairwise(sorted(f"{rule.key}/" for rule in rules)):
        if next_one.startswith(one):
            raise UsageError(
                f"{path} backs up two folders under the name {one[:-1]!r}.", "Give each folder its own name: key = …"
            )
    return rules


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
    """Return the `[[keep]]` table of a folder with `more` settings, without those that have their default."""
    table: dict[str, object] = {
        "folder": folder.folder,
        "key": folder.key,
        "every": _duration(folder.every) if folder.at is None else "",
        "at": "" if folder.at is None else f"{folder.at // 60:02}:{folder.at % 60:02}",
        "watch": folder.watch,
        "exclude": list(folder.exclude),
        "exclude_file": list(folder.exclude_file),
        "exclude_if_present": list(folder.exclude_if_present),
        "exclude_larger_than": "" if folder.exclude_larger_than is None else str(folder.exclude_larger_than),
        "one_file_system": folder.one_file_system,
        "download_cloud_files": folder.download_cloud_files,
        "mirror": bool(folder.mirror_max),
        "mirror_max": "" if folder.mirror_max == _MIRROR_MAX else folder.mirror_max,
        "retain": folder.retain,
        "local_copy": "" if folder.local_copy == "yes" else folder.local_copy,
        **(more or {}),
        "forget": folder.forget and forget_table(KeepRules(*folder.forget)),
    }
    table = {name: value for name, value in table.items() if value}
    return (
        table
        | ({} if folder.caches else {"caches": False})
        | ({} if folder.copies is None else {"copies": folder.copies})
    )


def forget_table(rules: KeepRules) -> dict[str, object]:
    """Return the `[forget]` table of some rules."""
    numbers = {name: "unlimited" if number == KEEP_ALL else number for name, number in asdict(rules).items() if number}
    return {f"keep_{name}": _duration(rules.within) if name == "within" else one for name, one in numbers.items()}


def _duration(seconds: int) -> str:
    units = ((DAY, "d"), (3600, "h"), (60, "min"), (1, "s"))
    return next(f"{seconds // size}{unit}" for size, unit in units if seconds % size == 0)


def _rule(table: Mapping[str, object], path: Path) -> BackupSettings:
    check_names(
        table,
        _EXAMPLES,
        f"[[keep]] in {path} has the unknown setting",
        "A folder has",
        " Other settings belong above the first [[keep]].",
    )
    folder, exclude = table.get("folder"), table.get("exclude", [])
    if not isinstance(folder, str) or "\0" in folder or not (folder.startswith("~") or is_full_path(folder)):
        raise _error("folder", path)
    patterns = _texts(exclude)
    if patterns is None:
        raise _error("exclude", path)
    flags = {
        name: table.get(name, name == "caches")
        for name in ("watch", "one_file_system", "mirror", "caches", "download_cloud_files", "stopped", "movable")
    }
    for name, flag in flags.items():
        if not isinstance(flag, bool):
            raise _error(name, path)
    if "every" in table and "at" in table:
        raise UsageError(f"{folder} in {path} has both 'every' and 'at'.", "Leave out one of them.")
    where = _expanded(folder, path)
    return BackupSettings(
        str(where),
        _stored_path(table, where, path),
        _every(table, path),
        _at(table, path),
        flags["watch"] is True,
        patterns,
        flags["one_file_system"] is True,
        "key" in table,
        _parse(parse_mirror_limit, "mirror_max", {"mirror_max": _MIRROR_MAX, **table}, path)
        if flags["mirror"]
        else None,
        caches=flags["caches"] is True,
        download_cloud_files=flags["download_cloud_files"] is True,
        forget=parse_keep_rules(table["forget"], path) if "forget" in table else None,
        stopped=flags["stopped"] is True,
        movable=flags["movable"] is True,
        **_options(table, path),
        **_filters(table, path),
    )


def _filters(table: Mapping[str, object], path: Path) -> dict[str, Any]:
    """Return what a backup leaves out besides the patterns of `exclude`."""
    files, tags = _texts(table.get("exclude_file", [])), _texts(table.get("exclude_if_present", []))
    if files is None or not all(one != "~" and is_full_path(one) for one in files):
        raise _error("exclude_file", path)
    if tags is None or not all(map(is_tag, tags)):
        raise _error("exclude_if_present", path)
    size = _parse(parse_size, "exclude_larger_than", table, path)
    return {"exclude_file": files, "exclude_if_present": tags, "exclude_larger_than": size}


def _options(table: Mapping[str, object], path: Path) -> dict[str, Any]:
    """Return how a folder is stored, and the commands around that."""
    options = {
        name: table[name]
        for name in ("copies", "retain", "local_copy", "before", "after", "stdin_from")
        if name in table
    }
    for name, value in options.items():
        if name == "copies":
            is_valid = type(value) is int and 0 <= value <= COPIES_MAX
        else:
            is_valid = isinstance(value, str) and "\0" not in value and (name != "local_copy" or value in LOCAL_COPY)
        if not is_valid:
            raise _error(name, path)
    _parse(parse_duration, "retain", table, path)
    return options


def _expanded(folder: str, path: Path) -> Path:
    try:
        return native_path(folder).expanduser()
    except RuntimeError:  # no such user
        raise _error("folder", path) from None


def _stored_path(table: Mapping[str, object], folder: Path, path: Path) -> str:
    key = table.get("key", part_of(folder.name))
    if not isinstance(key, str) or not key:
        raise _error("key", path)
    try:
        return typed_new_path(key, folder=True)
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
    """Return minutes after midnight."""
    at = table.get("at")
    if isinstance(at, time):  # written without quotes
        return at.hour * 60 + at.minute
    return _parse(parse_time_of_day, "at", table, path)


def _parse(parse: Callable[[str], T], name: str, table: Mapping[str, object], path: Path) -> T | None:
    """Return a setting as parsed from its text; None if the table does not have it."""
    try:
        return parse(str(table[name])) if name in table else None
    except UsageError:
        raise _error(name, path) from None


def _texts(value: object) -> tuple[str, ...] | None:
    """Return a list of texts, which may be passed to a program; None if it is none."""
    if not isinstance(value, list):
        return None
    texts = tuple(text for text in value if isinstance(text, str) and "\0" not in text)
    return texts if len(texts) == len(value) else None


def _error(name: str, path: Path) -> UsageError:
    return UsageError(f"{name} of a [[keep]] in {path} cannot be used.", f"Write it like {name} = {_EXAMPLES[name]}.")
