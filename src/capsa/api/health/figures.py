"""The figures of a node for programs that watch it, and whether it can serve."""

from __future__ import annotations

import os

from msgspec import Struct

from capsa.api.home import node_status
from capsa.api.home.connection import HomeConnection
from capsa.core.control.status import Examine, Examined
from capsa.core.ids import format_id
from capsa.errors import NoSpaceError
from capsa.runtime import Lane


class NodeFigures(Struct, frozen=True):
    """Another node: since it last answered `silent_seconds` have passed, None if it never did.

    `sent` and `received` are bytes of blocks that went to and came from it since this node started.
    """

    node: str
    name: str
    state: str
    silent_seconds: float | None
    sent: int
    received: int


class Figures(Struct, frozen=True):
    """This computer's node. `failure` says how its disk failed, if it did; `full`: the disk takes nothing new.

    `missing_copies` are those of files that it stored, and `missing_bytes` what is still to be sent for them. Others
    use `used` of the `capacity` bytes that it offers them. The disk has `disk_size` bytes, `disk_free` of them free.
    """

    health: str
    failure: str
    full: bool
    blocks: int
    bytes: int
    damaged: int
    missing_copies: int
    missing_bytes: int
    capacity: int
    used: int
    disk_size: int
    disk_free: int
    nodes: tuple[NodeFigures, ...]


async def ask_figures(connection: HomeConnection) -> Figures:
    """Return the figures of the home's node."""
    link, home = connection.link, connection.home
    status = await node_status.ask_status(link)
    examined = await link.ask(Examine(), Examined)
    short = (await node_status.ask_unfinished(link)).short
    transfers = {line.node: line for line in await node_status.ask_transfers(link)}
    nodes = []
    for peer in await node_status.ask_peers(link):
        if peer.node != home.node:
            line, silent = transfers.get(peer.node), peer.seen_seconds_ago
            sent, received = (0, 0) if line is None else (line.copies_size + line.served_size, _received(line))
            told = (format_id(peer.node), peer.name, peer.state, silent if silent >= 0 else None)
            nodes.append(NodeFigures(*told, sent, received))
    disk = await connection.workers.run(Lane.READ, os.statvfs, home.root)
    return Figures(
        health=node_status.judge_health(status)[0],
        failure=status.failure,
        full=status.full,
        blocks=status.blocks,
        bytes=status.size_bytes,
        damaged=status.damaged,
        missing_copies=sum((line.wanted - line.durable) * line.claims for line in short),
        missing_bytes=status.repair_size,
        capacity=examined.capacity,
        used=examined.used,
        disk_size=disk.f_blocks * disk.f_frsize,
        disk_free=disk.f_bavail * disk.f_frsize,
        nodes=tuple(nodes),
    )


def _received(line: node_status.NodeTransfers) -> int:
    return line.taken_size + line.fetched_size


async def find_failure(connection: HomeConnection) -> str:
    """Return in a sentence why the home's node cannot serve; nothing if it can."""
    return (await node_status.ask_status(connection.link)).failure


async def check_room(connection: HomeConnection, size: int) -> None:
    """Raise `NoSpaceError` if this computer's disk certainly has no room for a new file of so many bytes."""
    status = await node_status.ask_status(connection.link)
    disk = await connection.workers.run(Lane.READ, os.statvfs, connection.home.root)
    if status.full or size > disk.f_bavail * disk.f_frsize:
        raise NoSpaceError("The disk of this computer has no room for this file.", "Free space, then try again.")
