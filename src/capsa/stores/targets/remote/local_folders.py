"""Find out whether a remote location is really a folder of this computer, and so may share a disk with its files.

Only the configuration of ssh or rclone is read, and no server is asked. So a server on this computer stays undetected
if it cannot be told from a tunnel to another computer. Callers limit the time.
"""

from __future__ import annotations

import asyncio
import os
import re
import socket
from collections.abc import Mapping, Sequence
from pathlib import Path, PurePath
from typing import Final

import msgspec

from capsa.core.targets.rclone_location import RcloneLocation
from capsa.core.targets.sftp_location import SftpLocation
from capsa.errors import UsageError
from capsa.stores.targets.remote.child import Child
from capsa.stores.targets.remote.rclone_process import rclone_environment
from capsa.stores.targets.remote.sftp.ssh import ssh_command

_OUTPUT_SIZE_MAX: Final = 4 * 1024 * 1024
_LOOPBACK: Final = re.compile(r"localhost\.?|127(\.\d+){3}|::1")
_SSH_PORT: Final = "22"
_WRAPPERS: Final = ("alias", "cache", "chunker", "compress", "crypt", "hasher")
"""The backends of rclone that store their files at the location in their option `remote`."""
_WRAPPERS_MAX: Final = 16
_NAMED_LOCATION: Final = re.compile(r"(:?[^/\\:,]+)(?:,[^:]*)?:(.*)")
"""A location of rclone that is no local path. The groups are a remote's name or `:BACKEND`, and the path."""


class _Section(msgspec.Struct):
    """One remote in rclone's configuration. Its other options can be secrets, and are not decoded."""

    type: str = ""
    remote: str = ""


async def find_sftp_folder(location: SftpLocation) -> Path | None:
    """Return the folder of a location if ssh would connect directly to port 22 of this computer. Raises `OSError`."""
    program, *arguments = ssh_command(location)
    lines = os.fsdecode(await _read_output([program, "-G", *arguments])).splitlines()
    settings = {name: value for name, _, value in (line.partition(" ") for line in lines)}
    host = settings.get("hostname", "").lower()
    is_direct = settings.get("port") == _SSH_PORT and settings.keys().isdisjoint(("proxyjump", "proxycommand"))
    if not (is_direct and (_LOOPBACK.fullmatch(host) or host == socket.gethostname().lower())):
        return None
    if PurePath(location.path[1:]).drive:  # a server on Windows writes /D:/backups
        return Path(location.path[1:])
    return Path(await asyncio.to_thread(os.path.expanduser, f"~{settings.get('user', '')}"), location.path)


async def find_rclone_folder(location: RcloneLocation) -> Path | None:
    """Return the folder of a location if its remote is of the type `local`, or wraps a local folder.

    Raises `UsageError` if the remote keeps its files only in memory, and `OSError` if rclone cannot be started.
    """
    output = await _read_output(["rclone", "config", "dump", "--ask-password=false"], rclone_environment())
    try:
        sections = msgspec.json.decode(output, type=dict[str, _Section])
    except (ValueError, RecursionError):
        return None  # the first request explains what is wrong with the configuration
    name, path = location.remote, location.path
    for _ in range(_WRAPPERS_MAX):
        section = _Section(name[1:]) if name.startswith(":") else sections.get(name, _Section())
        backend = os.environ.get(f"RCLONE_CONFIG_{name.upper()}_TYPE", section.type)
        wrapped = os.environ.get(f"RCLONE_CONFIG_{name.upper()}_REMOTE", section.remote)
        if backend == "memory":
            raise UsageError(
                "This remote keeps its files only in memory, so they would be lost when rclone exits.",
                "Choose another remote.",
            )
        if backend not in _WRAPPERS:
            return Path(path) if backend == "local" else None
        named = None if PurePath(wrapped).drive else _NAMED_LOCATION.fullmatch(wrapped)
        name, outer = named.groups() if named else (":local", wrapped)
        path = f"{outer}/{path}" if outer else path
    return None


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
