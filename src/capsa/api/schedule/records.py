"""What a node remembers of folders that it keeps, and of what it told its owner: `kept.json` and `problems.json`."""

from __future__ import annotations

import logging
from collections.abc import Mapping
from pathlib import Path
from typing import Final

import msgspec
from msgspec import Struct

from capsa.core.health.alarms import Problem, Trouble
from capsa.core.schedule import FolderHistory
from capsa.stores.ownership import write_file

RECORDS_FILE: Final = "kept.json"
TROUBLES_FILE: Final = "problems.json"
_log = logging.getLogger(__name__)


class KeptRecords(Struct, frozen=True):
    """By the key of each folder: its history, and why its changes are stored `slower` than at once."""

    folders: Mapping[str, FolderHistory] = {}
    slower: Mapping[str, str] = {}


def read_records(root: Path) -> KeptRecords:
    """Return what is remembered; nothing if the file is missing or damaged: then folders are looked through again."""
    try:
        return msgspec.json.decode((root / RECORDS_FILE).read_bytes(), type=KeptRecords)
    except (OSError, msgspec.MsgspecError, UnicodeDecodeError):
        return KeptRecords()


def write_records(root: Path, records: KeptRecords) -> None:
    """Remember this. If the disk is full, the node goes on, and remembers it until it ends."""
    _write(root / RECORDS_FILE, records)


def read_troubles(root: Path) -> dict[Problem, Trouble]:
    """Return the problems that were seen before; none if the file is missing or damaged."""
    try:
        return msgspec.json.decode((root / TROUBLES_FILE).read_bytes(), type=dict[Problem, Trouble])
    except (OSError, msgspec.MsgspecError, UnicodeDecodeError):
        return {}


def write_troubles(root: Path, troubles: Mapping[Problem, Trouble]) -> None:
    """Remember problems, as `write_records`."""
    _write(root / TROUBLES_FILE, troubles)


def _write(path: Path, value: object) -> None:
    try:
        write_file(path, msgspec.json.encode(value))
    except OSError as error:
        _log.warning("%s cannot be written: %s", path.name, error.strerror)
