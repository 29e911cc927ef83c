"""The process in which the web UI joins a friend. It outlasts the node's restart; see `capsa.api.desktop.joining`.

Its argument is the data directory, and it reads the invite from stdin. It borrows the unlocked keys from the node.
"""

from __future__ import annotations

import asyncio
import logging
import sys
from pathlib import Path

from msgspec.structs import replace

from capsa.api.desktop.joining import PROCESS_LOCK, read_record, write_record
from capsa.api.home.connection import connect_home
from capsa.api.home.create import read_invite
from capsa.api.keystore.unlock import only_unlocked, unlock_with
from capsa.api.network_change.change import change_network, prepare_change
from capsa.api.network_change.joining import admission_by
from capsa.api.snapshots.notes import named_lock
from capsa.core.members.cards import Invite
from capsa.errors import CapsaError, from_os_error
from capsa.suppression import suppress_and_log


async def _run(root: Path, invite_text: str) -> None:
    async with named_lock(root, PROCESS_LOCK):
        # This line tells the server that the lock is held.
        print(flush=True)  # noqa: T201
        try:
            await _join(root, read_invite(invite_text))
        except CapsaError as error:
            _record_failure(root, error)
        except OSError as error:
            _record_failure(root, from_os_error(error, "This computer cannot change networks"))


async def _join(root: Path, invite: Invite) -> None:
    async with connect_home(root, unlock=unlock_with(only_unlocked)) as connection:
        change = await prepare_change(connection)
    await change_network(change, admission_by(invite, change.keys))


def _record_failure(root: Path, error: CapsaError) -> None:
    if (record := read_record(root)) is not None:
        with suppress_and_log(OSError, reason="The web UI says that joining was interrupted."):
            write_record(root, replace(record, problem=error.message, advice=error.advice))


if __name__ == "__main__":
    # As in a command, the log of the node that runs inside this process is discarded.
    logging.getLogger("capsa").addHandler(logging.NullHandler())
    asyncio.run(_run(Path(sys.argv[1]), sys.stdin.buffer.read().decode()))
