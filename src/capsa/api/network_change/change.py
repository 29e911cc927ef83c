"""Carry out a change of networks on a data directory: pause its node, convert its state, and update its targets."""

from __future__ import annotations

from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import AsyncExitStack, asynccontextmanager, closing, suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Final, TypeAlias

from capsa.api.home.connection import CommandContext, connect_running_node
from capsa.api.home.folder import DataDirectory
from capsa.api.home.node_factory import make_temporary_node
from capsa.api.home.running_node import END_SECONDS, attempts, has_node, request_restart, wait_for_node
from capsa.api.keystore.unlock import ask_unlocked_seconds, only_unlocked, unlock_with
from capsa.api.network_change.conversion import Conversion, Destination, LocalData
from capsa.api.runtime import SystemClock, SystemEntropy, ThreadWorkers
from capsa.api.snapshots.notes import is_lock_held, named_lock
from capsa.api.targets.outcomes import TargetUpdate
from capsa.api.targets.tasks import update_targets
from capsa.client.copies.replication import ask_summary
from capsa.client.needs.count import count_files
from capsa.client.scan.jobs import Progress, ignore_progress
from capsa.core.control.catalog import SyncWithMembers
from capsa.core.control.commands import KeepKeys
from capsa.core.keys import OwnerKeys
from capsa.core.members.roster import Roster
from capsa.errors import CapsaError, ChangedError, HomeInUseError, LockedError, from_os_error
from capsa.node.context import NodeContext
from capsa.suppression import suppress_and_log

_LOCK: Final = "network.lock"
"""The lock that makes a starting node wait until a change of networks has ended."""

FindDestination: TypeAlias = Callable[[DataDirectory, Roster], Awaitable[Destination]]
"""A function that joins or founds the new network, given the data directory and the roster of its present network."""


@dataclass(frozen=True, slots=True, repr=False)
class PreparedChange:
    """What a change of networks needs from the time before the node stops."""

    root: Path
    keys: OwnerKeys
    unlocked_secret: bytes
    """The owner's master secret if the node keeps it unlocked, as it is to do again after its restart; else empty."""
    unlocked_until: float


async def prepare_change(connection: CommandContext, progress: Progress = ignore_progress) -> PreparedChange:
    """Do what needs the present network. Close the connection before calling `change_network`.

    The targets are updated first, because they may show backups of other computers.
    """
    # The node is stopped for the change, and could not start again with invalid settings.
    connection.link.changes.check_settings()
    await update_targets(connection, progress=progress)
    await merge_catalogs(connection)
    home, link, secret = connection.home, connection.link, b""
    if seconds := await ask_unlocked_seconds(link):
        with suppress(LockedError):
            secret = await unlock_with(only_unlocked).reveal(home, link)
    return PreparedChange(home.root, connection.keys, secret, connection.clock.now() + seconds)


async def merge_catalogs(connection: CommandContext) -> None:
    """Copy the catalogs of the owner's revoked computers into this computer's, the only one that comes along."""
    with suppress_and_log(CapsaError, reason="The change of networks is refused if a catalog remains unmerged."):
        await connection.files().recorder.merge_inactive()


async def change_network(
    change: PreparedChange, find_destination: FindDestination, *, checked: LocalData | None = None
) -> None:
    """Move a data directory to another network. A running node is stopped meanwhile, and then runs again.

    Raises `RefusedError` if data would stay behind, the errors of `find_destination`, and `ChangedError` if the owner's
    data is no longer as it was `checked`. The data directory has not changed then. Call `finish_change` afterwards.
    """
    try:
        async with _node_paused(change.root) as home:
            await _convert(home, change.keys, find_destination, checked)
    finally:
        with suppress_and_log(CapsaError, reason="The health status says that the keys are locked."):
            await _unlock_again(change)


async def _convert(
    home: DataDirectory, keys: OwnerKeys, find_destination: FindDestination, checked: LocalData | None
) -> None:
    with closing(ThreadWorkers()) as workers:
        node = make_temporary_node(home, workers, read_only=False)
        async with node.open_storage() as storage:
            conversion = Conversion(NodeContext(node.config, storage, workers, SystemClock(), SystemEntropy()), keys)
            roster = await conversion.check()
            if checked is not None and checked != await conversion.read_local_data():
                raise ChangedError(
                    "Your backups have changed since they were checked, so this computer stays in the network.",
                    "Wait until no backup is running, and try again.",
                )
            destination = await find_destination(home, roster)
            try:
                home.begin_network_change()
            except OSError as error:
                raise from_os_error(error, f"The data directory {home.root} cannot be changed") from None
            await conversion.commit(destination)
    home.finish_network_change()


async def _unlock_again(change: PreparedChange) -> None:
    """Have the restarted node keep the keys for the rest of their unlocked time, so that scheduled backups go on."""
    if change.unlocked_secret and (seconds := int(change.unlocked_until - SystemClock().now())) > 0:
        async with connect_running_node(change.root) as connection:
            await connection.link.ask(KeepKeys(change.unlocked_secret, seconds))


async def finish_change(connection: CommandContext, progress: Progress = ignore_progress) -> list[TargetUpdate]:
    """After a change of networks, tell the members about this computer, and update the targets that are connected."""
    await connection.link.ask(SyncWithMembers())
    updates = await update_targets(connection, progress=progress)
    # Without a count, the health status cannot be green while the keys are locked.
    with suppress_and_log(CapsaError, reason="The health status asks for the count if it is missing."):
        summary = await ask_summary(connection.link)
        await count_files(connection.link, await connection.contents(), summary, connection.clock.now())
    return updates


async def wait_for_network_change(root: Path) -> None:
    """Wait until no command is changing the network of a data directory."""
    async for _ in attempts(None):
        if not is_lock_held(root, _LOCK):
            return


@asynccontextmanager
async def _node_paused(root: Path) -> AsyncIterator[DataDirectory]:
    """Hold the data directory's lock. A running node is asked to restart, and waits for the end of the context."""
    was_running = False
    try:
        async with AsyncExitStack() as held:
            await held.enter_async_context(named_lock(root, _LOCK))
            async for is_last in attempts(END_SECONDS):
                with suppress(HomeInUseError):
                    held.enter_context(DataDirectory.open(root).locked())
                    break
                if is_last:
                    raise HomeInUseError(
                        f"Another program is using the data directory {root}.",
                        "Wait until it has ended, or stop it. Then try again.",
                    )
                # A command's temporary node is not asked, because it stops by itself.
                if await has_node(DataDirectory.open(root)):
                    was_running |= await request_restart(root)
            yield DataDirectory.open(root)
    finally:
        if was_running:
            with suppress_and_log(CapsaError, reason="The status says so if the node is not running."):
                await wait_for_node(root)
