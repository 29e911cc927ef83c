"""Query the state of a local cluster's nodes, and wait until they are connected to each other."""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from contextlib import AsyncExitStack
from pathlib import Path
from typing import Final, Literal

from msgspec import Struct

from capsa.advice import advise
from capsa.api.cluster.layout import open_home
from capsa.api.copies.holders import Holders, find_holders
from capsa.api.home.connection import CommandContext, connect_home, connect_running_node
from capsa.api.home.node_status import ask_peers, ask_status, ask_unfinished
from capsa.api.home.running_node import attempts
from capsa.api.keystore.unlock import only_unlocked, unlock_with
from capsa.core.control.catalog import SyncWithMembers
from capsa.core.ids import format_id
from capsa.errors import CapsaError, NotFoundError, RefusedError, UnreachableError
from capsa.suppression import log_suppressed

_ANSWER_SECONDS: Final = 10.0
_MEETING_SECONDS: Final = 60.0
_POLL_SECONDS_MAX: Final = 0.5


class ClusterNode(Struct, frozen=True):
    """One node of a local cluster. The fields after `pid` are None or empty unless it is running."""

    name: str
    home: str
    """The path of the node's data directory."""
    state: Literal["running", "stopped", "unresponsive", "missing"]
    """A node is missing if its data directory was deleted, damaged or replaced."""
    node: str | None = None
    """The node's id."""
    pid: int | None = None
    listen: tuple[str, ...] = ()
    peers: int | None = None
    """The number of other nodes that this node considers online."""
    size: int | None = None
    """The size of the node's block store in bytes."""


async def inspect_node(root: Path) -> ClusterNode:
    """Return the state of a node, as its control socket tells it: a recorded process id may have been reused."""
    if (home := open_home(root)) is None:
        return ClusterNode(root.name, str(root), "missing")
    node = format_id(home.node)
    try:
        async with asyncio.timeout(_ANSWER_SECONDS), connect_running_node(root) as connection:
            status = await ask_status(connection.link)
    except RefusedError:
        return ClusterNode(root.name, str(root), "stopped", node)
    except (CapsaError, TimeoutError) as error:
        log_suppressed(error, reason="The node is shown as unresponsive or stopped.")
        if home.is_held():
            return ClusterNode(root.name, str(root), "unresponsive", node, home.holder)
        return ClusterNode(root.name, str(root), "stopped", node)
    return ClusterNode(
        root.name, str(root), "running", node, home.holder, status.listening, status.alive, status.size_bytes
    )


async def locate_blocks(nodes: Sequence[ClusterNode], path: str) -> Holders:
    """Return which nodes prove that they hold blocks of a file; `UnreachableError` if no node is running."""
    failure: CapsaError = UnreachableError("No node of the cluster is running.", advise("Run `capsa cluster start`."))
    for node in nodes:
        if node.state == "running":
            try:
                async with connect_home(Path(node.home), unlock=unlock_with(only_unlocked)) as connection:
                    return await find_holders(connection, path, None)
            except NotFoundError as error:
                # Another node may know the file, because each node of the demo's cluster has its own owner.
                failure = error
    raise failure


async def wait_until_connected(nodes: Sequence[ClusterNode]) -> None:
    """Wait until each of these running nodes reaches all others, and knows what they stored; or `UnreachableError`."""
    async with AsyncExitStack() as stack:
        connections = [await stack.enter_async_context(connect_running_node(Path(node.home))) for node in nodes]
        async for is_last in attempts(_MEETING_SECONDS, pause_max=_POLL_SECONDS_MAX):
            late = [one.home.root.name for one in connections if not await _is_connected(one, nodes)]
            # Make the nodes gossip now instead of at their next interval. The round after the last connection spreads
            # the catalogs.
            for connection in connections:
                await connection.link.ask(SyncWithMembers())
            if not late:
                return
            if is_last:
                raise UnreachableError(
                    f"These nodes have not reached all others within {_MEETING_SECONDS:g} seconds: {', '.join(late)}.",
                    f"See the logs in {connections[0].home.root.parent}.",
                )


async def _is_connected(connection: CommandContext, nodes: Sequence[ClusterNode]) -> bool:
    peers = await ask_peers(connection.link)
    alive = {format_id(peer.node) for peer in peers if peer.state == "alive" and peer.seen_seconds_ago >= 0}
    alive.add(format_id(connection.home.node))
    return all(node.node in alive for node in nodes) and not (await ask_unfinished(connection.link)).catching_up
