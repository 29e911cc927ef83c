"""Carry out a change of networks on a data directory: pause its node, convert its state, and update its targets."""

from __future__ import annotations

from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import AsyncExitStack, asynccontextmanager, closing, suppress
from pathlib import Path
from typing import Final, TypeAlias

from capsa.api.home.connection import CommandContext
from capsa.api.home.folder import DataDirectory
from capsa.api.home.node_factory import make_temporary_node
from capsa.api.home.running_node import END_SECONDS, attempts, has_node, request_restart, wait_for_node
from capsa.api.network_change.conversion import Conversion, Destination
from capsa.api.runtime import SystemClock, SystemEntropy, ThreadWorkers
from capsa.api.snapshots.notes import is_lock_held, named_lock
from capsa.api.targets.outcomes import TargetUpdate
from capsa.api.targets.tasks import update_targets
from capsa.client.copies.replication import ask_summary
from capsa.client.needs.count import count_files
from capsa.client.scan.jobs import Progress, ignore_progress
from capsa.core.control.catalog import MembersSynced, SyncWithMembers
from capsa.core.keys import OwnerKeys
from capsa.core.members.roster import Roster
from capsa.errors import CapsaError, HomeInUseError, from_os_error
from capsa.node.context import NodeContext
from capsa.suppression import suppress_and_log

_LOCK: Final = "network.lock"
"""The lock that makes a starting node wait until a change of networks has ended."""

FindDestination: TypeAlias = Callable[[DataDirectory, Roster], Awaitable[Destination]]
"""A function that joins or founds the new network, given the data directory and the roster of its present network."""


async def merge_catalogs(connection: CommandContext) -> None:
    """Copy the catalogs of the owner's revoked computers into this computer's, the only one that comes along."""
    with suppress_and_log(CapsaError, reason="The change of networks is refused if a catalog remains unmerged."):
        await connection.files().recorder.merge_inactive()


async def change_network(root: Path, keys: OwnerKeys, find_destination: FindDestination) -> None:
    """Move a data directory to another network. A running node is stopped meanwhile, and then runs again.

    Call `merge_catalogs` before, and `settle_in` afterwards. No connection of the caller may be open.
    """
    async with _node_paused(root) as home:
        await change_network_of_locked(home, keys, find_destination)


async def change_network_of_locked(home: DataDirectory, keys: OwnerKeys, find_destination: FindDestination) -> None:
    """Move a data directory whose lock this process holds, and whose node is not running, to another network.

    Raises `RefusedError` if data would stay behind, and the errors of `find_destination`. Nothing has changed then.
    """
    with closing(ThreadWorkers()) as workers:
        node = make_temporary_node(home, workers, read_only=False)
        async with node.open_storage() as storage:
            conversion = Conversion(NodeContext(node.config, storage, workers, SystemClock(), SystemEntropy()), keys)
            destination = await find_destination(home, await conversion.check())
            try:
                home.begin_network_change()
            except OSError as error:
                raise from_os_error(error, f"The data directory {home.root} cannot be changed") from None
            await conversion.commit(destination)
    home.finish_network_change()


async def settle_in(connection: CommandContext, progress: Progress = ignore_progress) -> list[TargetUpdate]:
    """After a change of networks, tell the members about this computer, and update the targets that are connected."""
    await connection.link.ask(SyncWithMembers(), MembersSynced)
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
