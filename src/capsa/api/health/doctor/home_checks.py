"""The doctor's checks that need no node: the data directory's files and databases, and the computer."""

from __future__ import annotations

import asyncio
import os
import platform
import time
from collections.abc import Iterable, Iterator
from contextlib import suppress
from pathlib import Path
from typing import Final

import apsw

from capsa.advice import advise
from capsa.api.home.builds import this_build
from capsa.api.home.folder import DataDirectory
from capsa.api.home.settings import read_settings
from capsa.core.health.diagnosis import home as judge
from capsa.core.health.diagnosis import machine, network
from capsa.core.health.diagnosis.findings import Finding, Level
from capsa.core.keystore.key_file import SealedKeystore
from capsa.errors import CapsaError, HomeError, RefusedError, UsageError
from capsa.net.tls import TlsFiles
from capsa.net.transports.table import find_unusable, try_listening
from capsa.net.transports.tcp import socket_error_reason
from capsa.node.state.tables import VERSION as STATE_VERSION
from capsa.platform.folders import open_files_max
from capsa.platform.machine.mounts import read_mounts
from capsa.platform.privacy import (
    USES_ACLS,
    current_user,
    is_private,
    is_root,
    keeps_permissions,
    may_use,
    owner_of,
    user_name,
)
from capsa.platform.space import SpaceMeter, disk_space
from capsa.platform.status import path_exists
from capsa.stores.disk import check_shared_memory

DATABASE_SECONDS: Final = 3.0
"""The time limit for a database's integrity check. A database that takes longer is assumed to be intact."""
_DATABASE_STEPS: Final = 100_000
_NEEDED: Final = ("home.json", "keys/device", "keys/network", "keys/owner.json", "papers", "store")
_SECRET: Final = ("", "keys", "keys/device", "keys/network", "keys/owner.json")
_STATE: Final = "state.db"
_INDEX: Final = "store/index.db"
_OF_BUCKET: Final = ("store/bucket/index.db", "store/bucket/objects.db")


def look_at_files(root: Path) -> judge.HomeFiles:
    """Find the files that are missing, cannot be read, or are open to others."""
    there = [name for name in _NEEDED if not _is_missing(root / name)]
    readable = [name for name in there if may_use(root / name)]
    owners = {name: owner_of(root / name) for name in ("", *readable)}
    user = current_user()
    return judge.HomeFiles(
        folder=str(root),
        missing=[name for name in _NEEDED if name not in there],
        unreadable=[name for name in there if name not in readable],
        user=user_name(user),
        foreign=[name or str(root) for name, owner in owners.items() if owner != user and not is_root()],
        open_to_others=[name or str(root) for name in _SECRET if _is_open(root / name)],
        keeps_permissions="home.json" not in readable or keeps_permissions(root / "home.json"),
        uses_acls=USES_ACLS,
    )


def _is_missing(path: Path) -> bool:
    try:
        path.lstat()
    except FileNotFoundError, NotADirectoryError:
        return True
    except OSError:
        # The file may exist but be inaccessible, which is reported separately.
        return False
    return False


def _is_open(path: Path) -> bool:
    try:
        return not is_private(path)
    except OSError:
        return False


def check_identity(root: Path) -> Finding:
    """Check that the device key, network secret and certificates are readable, and that the key is this node's."""
    home = DataDirectory.open(root)
    home.secret()
    home.credentials()
    if home.device().node != home.node:
        raise HomeError(
            "The device key in this data directory belongs to another data directory.",
            advise("Restore keys/device, or create a new data directory with `capsa recover`."),
        )
    return Finding("identity", Level.OK, "The device key and the membership certificates can be read.")


def check_keys(root: Path) -> Finding:
    """Check that the keystore is readable, without decrypting it."""
    try:
        sealed = isinstance(DataDirectory.open(root).keystore(), SealedKeystore)
    except CapsaError as error:
        return judge.check_keys(problem=error.message, remedy=error.advice, sealed=False)
    return judge.check_keys(problem="", remedy="", sealed=sealed)


def check_settings(root: Path) -> Finding:
    """Check that the saved settings are valid."""
    try:
        read_settings(root)
    except CapsaError as error:
        return judge.check_settings(problem=error.message, remedy=error.advice)
    return judge.check_settings(problem="", remedy="")


def check_databases(root: Path) -> Iterator[Finding]:
    """Check the integrity of the SQLite databases. The data directory must not be in use."""
    if not path_exists(root / _STATE) and any((root / "store").iterdir()):
        yield judge.check_database(_STATE, problem="the file is missing", precious=True)
    # SQLite cannot open the databases on a read-only disk, which does not mean that they are damaged.
    if look_at_disk(root).read_only:
        return
    for name, precious in ((_STATE, True), (_INDEX, False), *((name, False) for name in _OF_BUCKET)):
        if path_exists(root / name):
            yield judge.check_database(
                name, problem=_database_problem(root / name, STATE_VERSION if precious else None), precious=precious
            )


def _database_problem(path: Path, version_max: int | None) -> str:
    """Return what is wrong with a database; empty if it is sound, or too large to tell."""
    give_up = time.monotonic() + DATABASE_SECONDS
    try:
        # In a folder that is not writable, SQLite opens a database only as immutable (sqlite.org/uri.html).
        name = str(path) if may_use(path.parent, write=True) else f"{path.as_uri()}?immutable=1"
        database = apsw.Connection(name, flags=apsw.SQLITE_OPEN_READONLY | apsw.SQLITE_OPEN_URI)
        try:
            database.set_progress_handler(lambda: time.monotonic() > give_up, _DATABASE_STEPS)
            version = database.pragma("user_version")
            if version_max is not None and version > version_max:
                return "a newer capsa wrote it: update capsa on this computer"
            if version_max is not None and not version:
                return "it is empty"
            result = str(next(iter(database.execute("PRAGMA quick_check(1)")))[0])
            return "" if result == "ok" else result
        finally:
            database.close()
    except apsw.InterruptError, apsw.BusyError:
        return ""
    except apsw.Error as error:
        check_shared_memory(error)
        return str(error)


def look_at_disk(root: Path) -> machine.DiskFacts:
    """Return the free space, inodes and type of the file system that contains the data directory."""
    facts, (free, total) = disk_space(root), SpaceMeter(root).read()
    return machine.DiskFacts(
        free=free,
        total=total,
        read_only=facts.read_only,
        inodes_free=facts.inodes_free,
        inodes=facts.inodes,
        file_system=_file_system(root),
    )


def _file_system(root: Path) -> str:
    """Return the type of a folder's file system, such as `ext4`; empty if it is unknown."""
    above = [mount for mount in read_mounts() if root.resolve().is_relative_to(mount.point)]
    return max(above, key=lambda mount: len(mount.point)).kind if above else ""


def kept_size(root: Path) -> int:
    """Return the total size of the block store's segment files, an upper bound for the data stored for others."""
    size = 0
    with suppress(FileNotFoundError):
        for entry in os.scandir(root / "store" / "segments"):
            with suppress(FileNotFoundError):
                size += entry.stat().st_size
    return size


def newest_file(root: Path) -> float:
    """Return the latest modification time of the data directory's settings and databases, in Unix seconds."""
    times = [0.0]
    for name in ("home.json", "capsa.toml", _STATE, f"{_STATE}-wal", _INDEX, f"{_INDEX}-wal"):
        with suppress(OSError):
            times.append((root / name).stat().st_mtime)
    return max(times)


def check_limits() -> Finding:
    """Check how many files a process may have open."""
    limit = open_files_max()
    return machine.check_limits(limit if limit >= 0 else None)


def check_versions() -> Finding:
    """Report the versions of capsa, Python and SQLite."""
    return machine.check_versions(
        capsa=str(this_build()), python=platform.python_version(), sqlite=apsw.sqlite_lib_version()
    )


async def check_plugins(addresses: Iterable[str]) -> list[Finding]:
    """Report the addresses that a running node has skipped, because their plug-in is missing or broken."""
    errors = await asyncio.to_thread(find_unusable, addresses)
    return [Finding("port", Level.ERROR, error.message, error.advice) for error in errors]


async def check_port(address: str, tls: TlsFiles) -> Finding:
    """Check that a node could listen on an address, by listening on it briefly."""
    try:
        await try_listening(address, tls)
    except RefusedError as error:
        return network.check_port(address, problem=socket_error_reason(error.__cause__ or error))
    except UsageError as error:
        return Finding("port", Level.ERROR, error.message, error.advice)
    return network.check_port(address, problem="")
