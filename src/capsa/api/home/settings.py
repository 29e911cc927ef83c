"""A home's settings, in its `capsa.toml` (docs/settings.md). `up` saves its options there, and people may edit it.

Comments and order stay as people wrote them when a setting changes.
"""

from __future__ import annotations

import difflib
import os
import re
import tomllib
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Final

from msgspec import Struct

from capsa.api.home.addresses import NOWHERE, advertised_addresses, listen_addresses, peer_addresses
from capsa.api.home.http_address import check_hosts, check_http_setting
from capsa.api.home.schedule_settings import parse_command, parse_folders, parse_keep_rules
from capsa.api.home.settings_template import ABOUT, template
from capsa.core.members.statements import check_name
from capsa.core.schedule import FolderRule
from capsa.core.snapshots.rules import KeepRules
from capsa.core.store.owner_limit import parse_limit
from capsa.core.text.charsets import decode_text
from capsa.core.text.quantities import (
    SIZE_MAX,
    check_rate_limit,
    parse_count,
    parse_duration,
    parse_percent,
    parse_rate_limit,
    parse_size,
    show_seconds,
)
from capsa.errors import UsageError, from_os_error
from capsa.net.tls import TlsFiles
from capsa.stores.log import SEGMENT_SIZE
from capsa.stores.ownership import write_file

SETTINGS_FILE: Final = "capsa.toml"
_SIZE_MAX: Final = 64 * 1024
_REMEDY: Final = "Correct the file, or remove it."
_OPTIONS: Final = tuple(name for name in ABOUT if name not in {"keep", "forget"})
"""The settings that are written; people alone write the others."""

_SEGMENT_SIZES: Final = (64 * 1024, 4 * 1024**3)
_CARE_RATES: Final = (64 * 1024, 1024**4)
_SCRUB_SECONDS: Final = (86400, 3650 * 86400)
_RELAY_MAX: Final = 1000
_REPAIR_SECONDS: Final = (1, 3650 * 86400)
_LOG_SIZES: Final = (10_000, 10**9)
_LOG_FILES: Final = (2, 100)
LOG_FORMATS: Final = ("text", "json")

_WORD_QUOTES: Final = " \t\r“”„«»"
"""What may surround a value that was copied from a word processor."""


class HomeSettings(Struct, frozen=True):
    """The settings of a home; None where one was never given.

    Sizes in bytes, `care_rate` and the `limit_`s in bytes a second, `scrub` and `repair_after` in seconds,
    `repair_share` in percent. `log_file` is an absolute path, or empty for none.
    `owner_limit` is a number of bytes, or a text as `parse_limit` returns it.
    """

    listen: tuple[str, ...] | None = None
    peers: tuple[str, ...] | None = None
    advertise: tuple[str, ...] | None = None
    capacity: int | None = None
    zone: str | None = None
    segment_size: int | None = None
    preallocation: int | None = None
    care_rate: int | None = None
    scrub: int | None = None
    repair_after: int | None = None
    repair_share: int | None = None
    owner_limit: int | str | None = None
    relay: int | None = None
    limit_upload: int | None = None
    limit_download: int | None = None
    lan: bool | None = None
    http: str | None = None
    http_hosts: tuple[str, ...] | None = None
    log: str | None = None
    log_file: str | None = None
    log_size: int | None = None
    log_files: int | None = None
    tls_certificate: str | None = None
    tls_key: str | None = None
    tls_authorities: str | None = None
    on_problem: tuple[str, ...] | None = None
    keep: tuple[FolderRule, ...] | None = None
    forget: KeepRules | None = None

    @property
    def tls(self) -> TlsFiles:
        return TlsFiles(self.tls_certificate or "", self.tls_key or "", self.tls_authorities or "")


_NAMES: Final = HomeSettings.__struct_fields__


def read_settings(root: Path) -> HomeSettings:
    """Return the settings in a home's `capsa.toml`, none without one; raises `UsageError` if one is invalid."""
    return _parse(_read(root / SETTINGS_FILE) or "", root / SETTINGS_FILE)


def write_settings(root: Path, settings: HomeSettings) -> None:
    """Write the settings that are not None to a home's `capsa.toml`, durably and at once, unless it has them."""
    path = root / SETTINGS_FILE
    text = _read(path)
    before = HomeSettings() if text is None else _parse(text, path)
    changed = {
        name: value for name in _OPTIONS if (value := getattr(settings, name)) not in {None, getattr(before, name)}
    }
    if changed or text is None:
        try:
            write_file(path.resolve(), _revised(template() if text is None else text, changed).encode())
        except OSError as error:
            raise from_os_error(error, f"{path} cannot be written") from None


def _read(path: Path) -> str | None:
    try:
        # Without O_NONBLOCK, opening a FIFO would wait for a writer.
        with open(path, "rb", opener=lambda name, flags: os.open(name, flags | os.O_NONBLOCK)) as file:
            data = file.read(_SIZE_MAX + 1)
    except FileNotFoundError:
        return None
    except OSError as error:
        raise from_os_error(error, f"{path} cannot be read") from None
    if len(data) > _SIZE_MAX:
        raise UsageError(f"{path} is too long.", _REMEDY)
    return decode_text(data, str(path))


def _revised(text: str, changed: Mapping[str, object]) -> str:
    """Return the text with these settings changed, each in place of its old value or of our example."""
    import tomlkit  # takes 12 ms, and is needed only when an option changes

    for name in changed.keys() - tomllib.loads(text).keys():
        example = f"{name} = {ABOUT[name][1]}\n"
        revised = text.replace(f"\n# {example}", f"\n{example}", 1)
        text = revised if name in tomllib.loads(revised) else text  # else it would belong to a folder that is kept
    document = tomlkit.parse(text)
    document.update(changed)
    return document.as_string()


def _parse(text: str, path: Path) -> HomeSettings:
    try:
        values = tomllib.loads(text)
    except tomllib.TOMLDecodeError as error:
        raise UsageError(f"{path} is not valid TOML: {error}.", _hint_on(text, str(error)) or _REMEDY) from None
    for name in values:
        if name not in _NAMES:
            near = difflib.get_close_matches(name, _NAMES, 1)
            hint = f"Did you mean {near[0]!r}?" if near else f"The settings are {', '.join(_NAMES)}."
            raise UsageError(f"{path} has the unknown setting {name!r}.", hint)
    segment_size = _size(values, "segment_size", path, _SEGMENT_SIZES)
    return HomeSettings(
        listen=_addresses(values, "listen", path, listen_addresses),
        peers=_addresses(values, "peers", path, peer_addresses),
        advertise=_addresses(values, "advertise", path, advertised_addresses),
        capacity=_size(values, "capacity", path),
        zone=_zone(values, path),
        segment_size=segment_size,
        preallocation=_size(values, "preallocation", path, (0, segment_size or SEGMENT_SIZE)),
        care_rate=_size(values, "care_rate", path, _CARE_RATES),
        scrub=_duration(values, "scrub", path, _SCRUB_SECONDS),
        repair_after=_duration(values, "repair_after", path, _REPAIR_SECONDS),
        repair_share=_percent(values, "repair_share", path),
        owner_limit=_owner_limit(values, path),
        relay=_relay(values, path),
        limit_upload=_rate_limit(values, "limit_upload", path),
        limit_download=_rate_limit(values, "limit_download", path),
        lan=_switch(values, "lan", path),
        http=check_http_setting(values.get("http"), path),
        http_hosts=check_hosts(values.get("http_hosts"), path),
        log=_log_format(values, path),
        log_file="" if values.get("log_file") in (NOWHERE, "") else _file(values, "log_file", path),
        log_size=_size(values, "log_size", path, _LOG_SIZES),
        log_files=_log_files(values, path),
        tls_certificate=_file(values, "tls_certificate", path),
        tls_key=_file(values, "tls_key", path),
        tls_authorities=_file(values, "tls_authorities", path),
        on_problem=parse_command(values.get("on_problem"), path),
        keep=parse_folders(values.get("keep"), path),
        forget=parse_keep_rules(values.get("forget"), path),
    )


def _hint_on(text: str, error: str) -> str:
    """Return how to correct the line that an error names, if it was copied from a word processor or a web page."""
    place = re.search(r"at line (\d+)", error)
    line = text.split("\n")[int(place[1]) - 1] if place else ""
    if "\u00a0" in line:
        return "This line has a non-breaking space: replace it with a normal one."
    name, _, value = line.partition("#")[0].partition("=")
    value = value.strip(_WORD_QUOTES)
    if not value or value[0] in "\"'[{":
        return ""
    return f'Write text and sizes in straight quotes: {name.strip()} = "{value}".'


def _addresses(
    values: Mapping[str, object], name: str, path: Path, check: Callable[[list[str], str], tuple[str, ...]]
) -> tuple[str, ...] | None:
    value = values.get(name)
    if value is None:
        return None
    if value == NOWHERE:
        value = [value]
    if not isinstance(value, list) or not all(isinstance(each, str) for each in value):
        raise UsageError(f"{name} in {path} is not a list of addresses.", _example(name))
    try:
        return check(value, name)
    except UsageError as error:
        raise UsageError(f"{path}: {error.message}", error.hint) from None


def _file(values: Mapping[str, object], name: str, path: Path) -> str | None:
    """Return the path of a file; a relative one is meant from the home."""
    value = values.get(name)
    if value is None:
        return None
    if not isinstance(value, str) or not value or "\0" in value:
        raise UsageError(f"{name} in {path} is not the path of a file.", _example(name))
    return str(path.parent / Path(value).expanduser())


def _zone(values: Mapping[str, object], path: Path) -> str | None:
    value = values.get("zone")
    if value is None:
        return None
    if not isinstance(value, str):
        raise UsageError(f"zone in {path} is not text.", _example("zone"))
    try:
        return check_name(value)
    except UsageError as error:
        raise UsageError(f"zone in {path} cannot be used.", error.hint) from None


def _size(values: Mapping[str, object], name: str, path: Path, bounds: tuple[int, int] = (0, SIZE_MAX)) -> int | None:
    value = _number(values, name, path, parse_size, "a size")
    if value is not None and not bounds[0] <= value <= bounds[1]:
        hint = f"Give {bounds[0]:,} to {bounds[1]:,} bytes."
        raise UsageError(f"{name} in {path} is out of range.", hint if bounds[1] < SIZE_MAX else _example(name))
    return value


def _duration(values: Mapping[str, object], name: str, path: Path, bounds: tuple[int, int]) -> int | None:
    """Return seconds, from a number or a text such as `30d`."""
    value = _number(values, name, path, parse_duration, "a duration")
    if value is not None and not bounds[0] <= value <= bounds[1]:
        hint = f"Give {show_seconds(bounds[0])} to {show_seconds(bounds[1])}."
        raise UsageError(f"{name} in {path} is out of range.", hint)
    return value


def _percent(values: Mapping[str, object], name: str, path: Path) -> int | None:
    value = _number(values, name, path, parse_percent, "a percentage")
    if value is not None and not 1 <= value <= 100:
        raise UsageError(f"{name} in {path} is out of range.", "Give 1 to 100 %.")
    return value


def _owner_limit(values: Mapping[str, object], path: Path) -> int | str | None:
    value = values.get("owner_limit")
    if not isinstance(value, str):
        return _size(values, "owner_limit", path)
    try:
        return parse_limit(value)
    except UsageError as error:
        raise UsageError(f"owner_limit in {path} cannot be used: {error.message}", error.hint) from None


def _relay(values: Mapping[str, object], path: Path) -> int | None:
    value = _number(values, "relay", path, parse_count, "a whole number")
    try:
        return None if value is None else check_relay(value)
    except UsageError as error:
        raise UsageError(f"relay in {path} is out of range.", error.hint) from None


def check_relay(connections: int) -> int:
    """Return how many connections a node passes on at once; raises `UsageError` if it is out of range."""
    if not 0 <= connections <= _RELAY_MAX:
        raise UsageError(f"A node cannot pass on {connections} connections.", f"Give 0 to {_RELAY_MAX:,}.")
    return connections


def _switch(values: Mapping[str, object], name: str, path: Path) -> bool | None:
    value = values.get(name)
    if value is not None and not isinstance(value, bool):
        raise UsageError(f"{name} in {path} is neither true nor false.", _example(name))
    return value


def _log_format(values: Mapping[str, object], path: Path) -> str | None:
    value = values.get("log")
    if value is not None and value not in LOG_FORMATS:
        raise UsageError(f"log in {path} is neither {' nor '.join(LOG_FORMATS)}.", _example("log"))
    return None if value is None else str(value)


def _log_files(values: Mapping[str, object], path: Path) -> int | None:
    value = _number(values, "log_files", path, parse_count, "a whole number")
    if value is not None and not _LOG_FILES[0] <= value <= _LOG_FILES[1]:
        raise UsageError(f"log_files in {path} is out of range.", f"Give {_LOG_FILES[0]} to {_LOG_FILES[1]}.")
    return value


def _rate_limit(values: Mapping[str, object], name: str, path: Path) -> int | None:
    value = _number(values, name, path, parse_rate_limit, "a rate")
    try:
        return None if value is None else check_rate_limit(value)
    except UsageError as error:
        raise UsageError(f"{name} in {path} is out of range.", error.hint) from None


def _number(values: Mapping[str, object], name: str, path: Path, parse: Callable[[str], int], what: str) -> int | None:
    value = values.get(name)
    if isinstance(value, str):
        try:
            return parse(value)
        except UsageError as error:
            raise UsageError(f"{name} in {path} cannot be used: {error.message}", _example(name)) from None
    if value is not None and (not isinstance(value, int) or isinstance(value, bool)):
        raise UsageError(f"{name} in {path} is not {what}.", _example(name))
    return value


def _example(name: str) -> str:
    return f"Write it like {name} = {ABOUT[name][1]}."
