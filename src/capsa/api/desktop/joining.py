"""Join a friend from the web UI, with all backups: start the change of networks, and tell how far it has got.

The node restarts during a change of networks, and the web UI's server with it. So a process of its own, `join_process`,
does what `capsa join` does at a terminal. It holds a lock while it runs, and leaves its outcome in the file
`joining.json`, which contains no secret. The file stays until the user has seen the outcome.
"""

from __future__ import annotations

import asyncio
from contextlib import suppress
from pathlib import Path
from subprocess import PIPE
from typing import Final, Literal

import msgspec
from msgspec import Struct

from capsa.advice import Advice
from capsa.api.home.connection import CommandContext
from capsa.api.home.create import read_invite
from capsa.api.home.folder import DataDirectory, read_note
from capsa.api.home.running_node import attempts, has_node
from capsa.api.members.choices import CopyPolicy
from capsa.api.network_change.change import finish_change
from capsa.api.network_change.joining import check_can_join, find_feasible_copies
from capsa.api.snapshots.notes import is_lock_held, named_lock
from capsa.api.targets.outcomes import TargetUpdate
from capsa.errors import BusyError, CapsaError, RefusedError, from_os_error
from capsa.platform.processes import start_detached
from capsa.platform.programs import python_command
from capsa.stores.ownership import write_file
from capsa.suppression import suppress_and_log

PROCESS_LOCK: Final = "joining.lock"
"""The lock that the joining process holds until it has recorded its outcome."""
_RECORD_LOCK: Final = "joining-record.lock"
"""The lock that keeps a request from taking a process that is still starting for one that has ended."""
_RECORD_FILE: Final = "joining.json"
_POLL_SECONDS: Final = 1.0


class JoinRecord(Struct, frozen=True):
    """The saved record of an attempt to join. Only the data directory's network says whether it has succeeded."""

    former: bytes
    """The id of the network in which the attempt began."""
    destination: bytes
    """The id of the invite's network."""
    founder: str
    problem: str = "Joining was interrupted, and this computer is still in its former network."
    """Why the attempt has failed. The default stays if the process is killed."""
    advice: Advice = Advice.of("Try again with the same invite.")


class JoinStatus(Struct, frozen=True):
    """How far the last attempt to join a friend has got."""

    state: Literal["none", "running", "failed", "joined"]
    """It is `none` if there was no attempt, or if its outcome has been dealt with."""
    founder: str = ""
    """The name of the founder of the invite's network; empty if it has none."""
    problem: str = ""
    """Why the attempt has failed. The computer is then still in its former network."""
    hint: str = ""
    """What to do about the failure, in the web UI's wording."""
    offer: CopyPolicy | None = None
    """After joining, the number of copies with a `suggested` one that the network can give; null if it is feasible."""


async def begin_joining(connection: CommandContext, invite_text: str) -> JoinStatus:
    """Start the process that moves this computer into an invite's network. The node must keep the keys unlocked.

    Raises the errors of `check_can_join`, and `BusyError` if an attempt is running. The node is not stopped then.
    """
    home, invite = connection.home, read_invite(invite_text)
    await check_can_join(connection, invite)
    record = JoinRecord(home.network, invite.network, invite.card.founding.name)
    async with named_lock(home.root, _RECORD_LOCK):
        _check_is_idle(home.root)
        try:
            await asyncio.to_thread(write_record, home.root, record)
            await asyncio.to_thread(_start_process, home.root, invite_text)
        except OSError as error:
            _remove_record(home.root)
            raise from_os_error(error, "Joining cannot be started") from None
    return JoinStatus("running", record.founder)


def _start_process(root: Path, invite_text: str) -> None:
    """Start the joining process, and wait until it holds its lock or has ended. The invite goes through a pipe."""
    process = start_detached(python_command("capsa.api.desktop.join_process", str(root)), stdin=PIPE, stdout=PIPE)
    assert process.stdin is not None
    assert process.stdout is not None
    with process.stdout:
        with process.stdin:
            process.stdin.write(invite_text.encode())
        process.stdout.readline()


async def read_join_status(connection: CommandContext) -> JoinStatus:
    """Return how far the last attempt to join has got. The keys may be locked."""
    root = connection.home.root
    # Without a record, no lock is taken, so that this also works on a disk that cannot be written.
    if read_record(root) is None:
        return JoinStatus("none")
    async with named_lock(root, _RECORD_LOCK):
        is_running = is_lock_held(root, PROCESS_LOCK)
        record, network = read_record(root), DataDirectory.open(root).network
    if record is None or network not in (record.former, record.destination):
        return JoinStatus("none")
    # A server that runs apart from the node has yet to open the data directory again.
    if is_running or network != connection.home.network:
        return JoinStatus("running", record.founder)
    if network == record.destination:
        return JoinStatus("joined", record.founder, offer=await find_feasible_copies(connection))
    return JoinStatus("failed", record.founder, record.problem, record.advice.web)


async def finish_joining(connection: CommandContext) -> list[TargetUpdate]:
    """Call `finish_change`, and forget the attempt. Raises `RefusedError` unless this computer has just joined."""
    if (await read_join_status(connection)).state != "joined":
        raise RefusedError("This computer has not just joined a network.", "Reload this page.")
    updates = await finish_change(connection)
    await forget_attempt(connection.home.root)
    return updates


async def forget_attempt(root: Path) -> None:
    """Forget the outcome of the last attempt to join. Raises `BusyError` if it is still running."""
    async with named_lock(root, _RECORD_LOCK):
        _check_is_idle(root)
        _remove_record(root)


async def wait_for_other_network(home: DataDirectory) -> None:
    """Wait until a node runs in the data directory, and in another network than when `home` was opened."""
    async for _ in attempts(None, _POLL_SECONDS):
        with suppress_and_log(CapsaError, reason="The data directory is looked at again."):
            now = DataDirectory.open(home.root)
            if now.network != home.network and await has_node(now):
                return


def _check_is_idle(root: Path) -> None:
    if is_lock_held(root, PROCESS_LOCK):
        raise BusyError("This computer is joining a network just now.", "Wait until that has ended.")


def read_record(root: Path) -> JoinRecord | None:
    """Return the record of the last attempt to join; None if there is none, or if it is damaged."""
    with suppress(msgspec.DecodeError, UnicodeDecodeError):
        return msgspec.json.decode(read_note(root, _RECORD_FILE), type=JoinRecord)
    return None


def write_record(root: Path, record: JoinRecord) -> None:
    write_file(root / _RECORD_FILE, msgspec.json.encode(record))


def _remove_record(root: Path) -> None:
    # If the disk refuses, the web UI merely shows the outcome once more.
    with suppress(OSError):
        (root / _RECORD_FILE).unlink()
