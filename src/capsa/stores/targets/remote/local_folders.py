"""Find out whether a remote location is really a folder of this computer, and so may share a disk with its files.

This reads the configuration of ssh or rclone, and asks no server. An SSH server may be this computer under any name
and port. It is then recognised by the target, which appears here under the same path. Callers limit the time.
"""

from __future__ import annotations

import asyncio
import csv
import os
import re
import socket
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from functools import partial
from pathlib import Path, PurePath
from typing import Final

import msgspec

from capsa.core.targets.layout import DESCRIPTOR, DESCRIPTOR_SIZE_MAX, Descriptor
from capsa.core.targets.rclone_location import RcloneLocation
from capsa.core.targets.sftp_location import SftpLocation
from capsa.errors import CapsaError, UsageError
from capsa.stores.targets.directory import DirectoryBucket, in_own_thread
from capsa.stores.targets.remote.child import Child
from capsa.stores.targets.remote.rclone_process import rclone_environment
from capsa.stores.targets.remote.sftp.ssh import ssh_command
from capsa.suppression import suppress_and_log

_OUTPUT_SIZE_MAX: Final = 4 * 1024 * 1024
_LOOPBACK: Final = re.compile(r"localhost\.?|127(\.\d+){3}|::1")
_SSH_PORT: Final = "22"
_WRAPPERS: Final = ("alias", "cache", "chunker", "compress", "crypt", "hasher")
"""The backends of rclone that store their files at the location in their option `remote`."""
_STEPS_MAX: Final = 256
"""The most locations that are followed for one remote. Remotes can refer to each other in a circle."""
_UNION_POLICY: Final = re.compile(r":(nc|writeback)$")
_NAMED_LOCATION: Final = re.compile(r"(:?[^/\\:,]+)(?:,[^:]*)?:(.*)")
"""A location of rclone that is no local path. The groups are a remote's name or `:BACKEND`, and the path."""


class _Section(msgspec.Struct):
    """One remote in rclone's configuration. Its other options can be secrets, and are not decoded."""

    type: str = ""
    remote: str = ""
    upstreams: str = ""


async def find_sftp_folders(location: SftpLocation, target_id: str) -> list[Path]:
    """Return the folder of a location if its server is this computer, and otherwise an empty list. Raises `OSError`."""
    program, *arguments = ssh_command(location)
    lines = os.fsdecode(await _read_output([program, "-G", *arguments])).splitlines()
    settings = {name: value for name, _, value in (line.partition(" ") for line in lines)}
    host = settings.get("hostname", "").lower()
    is_direct = settings.get("port") == _SSH_PORT and settings.keys().isdisjoint(("proxyjump", "proxycommand"))
    is_this_host = _LOOPBACK.fullmatch(host) or host == socket.gethostname().lower()
    folder = await in_own_thread(partial(_local_path, settings.get("user", ""), location.path))
    return [folder] if (is_direct and is_this_host) or await _has_target(folder, target_id) else []


def _local_path(user: str, path: str) -> Path:
    """Return the folder that an SFTP server on this computer would use for a user's path."""
    # A server on Windows puts a slash before the drive letter, as in /D:/backups.
    if PurePath(path[1:]).drive:
        return Path(path[1:])
    return Path(os.path.expanduser(f"~{user}"), path)  # noqa: PTH111 - `Path` raises for an unknown user


async def _has_target(folder: Path, target_id: str) -> bool:
    with suppress_and_log(CapsaError, reason="A local folder without a readable descriptor is not the target."):
        if target_id and (found := await DirectoryBucket(folder, "").get(DESCRIPTOR, 0, DESCRIPTOR_SIZE_MAX)):
            return Descriptor.parse(found[0]).id == target_id
    return False


async def find_rclone_folders(location: RcloneLocation, target_id: str) -> list[Path]:
    """Return the folders of this computer in which rclone may store the files of a location.

    Raises `UsageError` if the remote keeps its files only in memory, and `OSError` if rclone cannot be started.
    """
    output = await _read_output(["rclone", "config", "dump", "--ask-password=false"], rclone_environment())
    try:
        sections = msgspec.json.decode(output, type=dict[str, _Section])
    except ValueError, RecursionError:
        # The first request to the target will report what is wrong with the configuration.
        return []
    folders, pending = list[Path](), [(location.remote, location.path)]
    for _ in range(_STEPS_MAX):
        if not pending:
            break
        name, path = pending.pop(0)
        section = _section_of(name, sections)
        if section.type == "memory":
            raise UsageError(
                "This remote keeps its files only in memory, so they would be lost when rclone exits.",
                "Choose another remote.",
            )
        if section.type == "local":
            folders.append(Path(path))
        elif section.type == "sftp" and await _has_target(folder := _local_path("", path), target_id):
            folders.append(folder)
        pending += _underlying_locations(section, path)
    return folders


def _section_of(name: str, sections: Mapping[str, _Section]) -> _Section:
    """Return the options of a remote. As in rclone, environment variables take precedence over the file."""
    section = _Section(name[1:]) if name.startswith(":") else sections.get(name, _Section())
    options = msgspec.structs.asdict(section).items()
    return _Section(*(os.environ.get(f"RCLONE_CONFIG_{name}_{option}".upper(), value) for option, value in options))


def _underlying_locations(section: _Section, path: str) -> Iterator[tuple[str, str]]:
    """Yield the remote's name and the path of each location to which a virtual backend passes the writes to `path`."""
    if section.type in _WRAPPERS:
        yield _join(section.remote, path)
    top_folder, _, below = path.lstrip("/").partition("/")
    # A malformed list can be ignored, because rclone refuses it, too.
    with suppress(csv.Error):
        for upstream in filter(None, next(csv.reader([section.upstreams], delimiter=" "), [])):
            if section.type == "union" and not upstream.endswith(":ro"):
                yield _join(_UNION_POLICY.sub("", upstream), path)
            elif section.type == "combine" and upstream.startswith(f"{top_folder}="):
                yield _join(upstream.partition("=")[2], below)


def _join(location: str, path: str) -> tuple[str, str]:
    """Append a path to a location in rclone's notation; return the remote's name and the whole path."""
    named = None if PurePath(location).drive else _NAMED_LOCATION.fullmatch(location)
    name, outer = named.groups() if named else (":local", location)
    return name, f"{outer}/{path}" if outer else path


async def _read_output(words: Sequence[str], environment: Mapping[str, str | None] | None = None) -> bytes:
    """Run a program without input, and return up to `_OUTPUT_SIZE_MAX` bytes of its stdout."""
    child = await Child.start(words, environment)
    try:
        child.stdin.close()
        return await child.stdout.readexactly(_OUTPUT_SIZE_MAX)
    except asyncio.IncompleteReadError as ended:
        return ended.partial
    finally:
        await child.close()
