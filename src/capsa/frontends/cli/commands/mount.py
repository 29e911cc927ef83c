"""`capsa mount`: mount all stored files and snapshots as a read-only FUSE file system.

The command exits with status 0 on Ctrl-C or SIGTERM, or when the folder is unmounted. It exits with status 2 if FUSE is
not available, as on Windows.

JSON, in the first line: `event` (`ready`), `folder, pid`
"""

from __future__ import annotations

import asyncio
import os
import shlex
from argparse import ArgumentParser, Namespace
from collections import deque
from contextlib import suppress
from pathlib import Path
from typing import Final

from capsa.api.home.folder import DataDirectory
from capsa.api.mount.mount_point import mount_point
from capsa.api.mount.volume import NOW, SNAPSHOTS, open_volume
from capsa.errors import CapsaError, UsageError
from capsa.frontends.cli.homes import home_root
from capsa.frontends.cli.options import add_passphrase_options, expanded
from capsa.frontends.cli.output import Screen, path_as_text
from capsa.frontends.cli.start import connect_command
from capsa.frontends.mount.session import serve
from capsa.platform.machine.fuse import load_fuse, unmount_command

EXPLANATION: Final = (
    "In the mounted folder, now/ contains your current files. snapshots/ contains a folder for each snapshot, named "
    "after its time, a link for each named snapshot, and latest/ with the newest snapshot of each folder. The mount "
    "is read-only, and only you can access it.\n\n"
    "Data is fetched on demand. If no reachable node has the data, the read fails within seconds, and this command "
    "prints the reason.\n\n"
    "The command runs until you press Ctrl-C or unmount the folder. It needs the package fuse3 on Linux, and macFUSE "
    "on macOS. On Windows there is no mount; use WebDAV instead."
)
EXAMPLES: Final = (
    ("capsa mount ~/capsa", "mount all files and snapshots on this folder until you press Ctrl-C"),
    ("capsa mount --json ~/capsa", "mount from a script, which waits for the first line of output"),
)

_RECENT_ERRORS_MAX: Final = 16


def add_options(parser: ArgumentParser) -> None:
    parser.add_argument("folder", metavar="DIR", help="an empty folder, or a new folder in an existing one")
    add_passphrase_options(parser)


async def main(options: Namespace, screen: Screen) -> None:
    """Mount the stored files, and serve them until the folder is unmounted or a signal arrives. Both exit normally."""
    if not options.folder:
        raise UsageError("The name of the folder is empty.", "Name one, such as ~/capsa.")
    home, fuse = DataDirectory.open(home_root(options)), load_fuse()
    said: deque[tuple[str, str]] = deque(maxlen=_RECENT_ERRORS_MAX)

    def complain(path: str, error: CapsaError) -> None:
        if (path, error.message) not in said:
            said.append((path, error.message))
            screen.complain(error, f"{path_as_text(path[1:])}:")

    def ready() -> None:
        screen.document({"event": "ready", "folder": path_as_text(folder), "pid": os.getpid()})
        screen.say(f"Your files are in {folder / NOW}, their snapshots in {folder / SNAPSHOTS}.")
        screen.say(f"To unmount, press Ctrl-C or run: {shlex.join(unmount_command(folder))}")
        screen.flush()
        if not connection.facts.serving:
            screen.note(
                "The node is not running, so this command is using the data directory. Unmount before you run 'capsa "
                "up'."
            )

    with mount_point(Path(expanded(options.folder)), home.root) as folder:
        async with connect_command(options, keys=True, members=True) as connection, open_volume(connection) as volume:
            with suppress(asyncio.CancelledError):
                await serve(fuse, volume, folder, ready, complain)
