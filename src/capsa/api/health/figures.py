"""The metrics of a running node, for `capsa top`, `/metrics` and the web UI."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Iterable
from typing import Final

from msgspec import Struct

from capsa.api.health.assessment import assess
from capsa.api.home.connection import CommandContext
from capsa.api.home.node_status import ask_peers, ask_status, ask_transfers, ask_unfinished
from capsa.api.targets.listing import ask_targets
from capsa.core.control.status import (
    DescribeStanding,
    Examine,
    NodeTransfers,
    PeerLine,
    StatusReply,
)
from capsa.core.copies.grades import ShortLine
from capsa.core.health.files import Safety
from capsa.core.health.readiness import EXPELLED
from capsa.core.health.status import HealthStatus
from capsa.core.health.totals import total_short
from capsa.core.ids import format_id
from capsa.core.meters import Meter
from capsa.errors import NoSpaceError
from capsa.platform.space import available_space
from capsa.runtime import Lane

_PATIENCE_SECONDS: Final = 2.0
"""The time limit for reading the catalog to compute the health status in a sample of metrics."""


class NodeFigures(Struct, frozen=True):
    """The metrics of another node, as the local node sees it."""

    node: str
    """The other node's id."""
    name: str
    state: str
    """Whether that node answers: `alive`, `suspect` or `gone`."""
    silent_seconds: float | None
    """The seconds since that node last answered; None if it never did."""
    sent: int
    """The bytes of blocks sent to that node since the local node started."""
    received: int
    """The bytes of blocks received from that node since the local node started."""


class TargetFigures(Struct, frozen=True):
    """The parity (error correction) metrics of a backup target."""

    id: str
    name: str
    corrected_sectors: int
    """The number of bad 4 KiB sectors that this computer has corrected since it added the target."""
    objects_without_parity: int
    """The number of this computer's objects on the target that should have parity, but have none."""


class Figures(Struct, frozen=True):
    """The metrics of this computer's node, for monitoring."""

    health: str
    """The overall health: `ok`, `degraded` or `alone`, as in `Status`."""
    failure: str
    """The error message if the disk or bucket of the node's store has failed; otherwise empty."""
    full: bool
    """Whether the disk is too full to accept new data."""
    blocks: int
    """The number of blocks in this node's store, including other members' blocks."""
    bytes: int
    """The total size of the blocks in this node's store."""
    damaged: int
    """The number of damaged blocks in this node's store. Blocks that nobody has claimed are not counted."""
    missing_copies: int
    """The number of missing copies, summed over the claims (requests to keep blocks) of all your computers.

    A claim can cover many files, or a part of the catalog.
    """
    missing_bytes: int
    """The bytes that this node must still upload to make the missing copies."""
    capacity: int
    """The bytes that this node offers to other members."""
    used: int
    """The bytes that other members use on this node."""
    disk_size: int
    """The size in bytes of the disk that contains the data directory."""
    disk_free: int
    """The free bytes on the disk that contains the data directory."""
    nodes: tuple[NodeFigures, ...]
    """The metrics of each other node."""
    safety: Safety
    """Whether your files are safe, as in `Health`."""
    targets: tuple[TargetFigures, ...] = ()
    """The metrics of each target whose kind supports parity."""


class Flow(Struct, frozen=True):
    """The current rates of file data sent to and received from another node, in bytes per second."""

    node: str
    """The other node's id."""
    sending: int
    receiving: int


class Traffic(Struct, frozen=True):
    """The bytes of blocks exchanged with another node since the local node started, and the current rates.

    The rates are in bytes per second, and are None in the first sample.
    """

    received: int = 0
    sent: int = 0
    receiving: float | None = None
    sending: float | None = None
    copies: int = 0
    """The number of blocks of this computer's files that were replicated to that node."""
    under_way: int = 0
    """The number of blocks that are being transferred to or from that node now."""


class Sample(Struct, frozen=True):
    """One measurement of the local node's status, peers, traffic and disk space."""

    at: float
    """The Unix time of the measurement."""
    node: bytes
    peers: tuple[PeerLine, ...]
    status: StatusReply
    short: tuple[ShortLine, ...]
    """How many claims (requests to keep blocks) lack copies, grouped by actual and wanted copies, worst first."""
    refilling: bool
    """Whether the node is downloading data that its store has lost."""
    traffic: dict[bytes, Traffic]
    disk_free: int
    disk_size: int
    health_status: HealthStatus

    def of(self, node: bytes) -> Traffic:
        """Return the traffic between the local node and the node with the given id."""
        return self.traffic.get(node, Traffic())


class Sampler:
    """Samples the local node's metrics, and computes transfer rates from successive samples."""

    def __init__(self, connection: CommandContext) -> None:
        self._connection = connection
        self._meters: dict[bytes, tuple[Meter, Meter]] = {}
        self._asked = False

    async def take(self) -> Sample:
        """Query the node, and return a new sample of its metrics."""
        connection, link = self._connection, self._connection.link
        assessment = await assess(connection, _PATIENCE_SECONDS)
        peers, unfinished = await ask_peers(link), await ask_unfinished(link)
        traffic = await self.measure(line.node for line in peers)
        disk = await connection.workers.run(Lane.READ, available_space, connection.home.root)
        return Sample(
            at=connection.clock.now(),
            node=connection.home.node,
            peers=tuple(peers),
            status=assessment.facts.status,
            short=total_short(unfinished.short, assessment.facts.summary),
            refilling=unfinished.refilling,
            traffic=traffic,
            disk_free=disk.free,
            disk_size=disk.size,
            health_status=assessment.health_status,
        )

    async def measure(self, nodes: Iterable[bytes] = ()) -> dict[bytes, Traffic]:
        """Return the traffic by node id. The given nodes are included even if they had no traffic."""
        lines = {node: NodeTransfers(node, 0, 0, 0, 0, 0, 0, 0, 0) for node in nodes}
        lines |= {line.node: line for line in await ask_transfers(self._connection.link)}
        now = asyncio.get_running_loop().time()
        traffic = {node: self._note(now, line) for node, line in lines.items()}
        self._asked = True
        return traffic

    def _note(self, now: float, line: NodeTransfers) -> Traffic:
        received, sent = line.taken_size + line.fetched_size, line.copies_size + line.served_size
        if line.node == self._connection.home.node:
            # The copies that the local node stores for itself cause no network traffic.
            received = sent = 0
        # In the first sample, the totals so far are the baseline. A node that appears later starts from zero.
        if line.node not in self._meters:
            self._meters[line.node] = (Meter(), Meter()) if self._asked else (Meter(received), Meter(sent))
        inward, outward = self._meters[line.node]
        inward.note(now, received)
        outward.note(now, sent)
        receiving, sending = (inward.rate, outward.rate) if self._asked else (None, None)
        return Traffic(received, sent, receiving, sending, line.copies, line.under_way)


async def ask_figures(connection: CommandContext) -> Figures:
    """Return the local node's current metrics."""
    sample = await Sampler(connection).take()
    status, examined = sample.status, await connection.link.ask(Examine())
    return Figures(
        health=sample.health_status.health,
        failure=status.failure,
        full=status.full,
        blocks=status.blocks,
        bytes=status.size_bytes,
        damaged=status.damaged,
        missing_copies=sum((line.wanted - line.durable) * line.claims for line in sample.short),
        missing_bytes=status.repair_size,
        capacity=examined.capacity,
        used=examined.used,
        disk_size=sample.disk_size,
        disk_free=sample.disk_free,
        nodes=tuple(_figures_of(peer, sample.of(peer.node)) for peer in sample.peers if peer.node != sample.node),
        safety=sample.health_status.safety,
        targets=tuple(
            TargetFigures(line.id, line.name, line.parity.corrected, line.parity.unprotected)
            for line in await ask_targets(connection)
            if line.address.kind.has_parity
        ),
    )


def _figures_of(peer: PeerLine, traffic: Traffic) -> NodeFigures:
    silent = peer.seen_seconds_ago if peer.seen_seconds_ago >= 0 else None
    return NodeFigures(format_id(peer.node), peer.name, peer.state, silent, traffic.sent, traffic.received)


async def watch_traffic(connection: CommandContext, interval: float) -> AsyncIterator[tuple[Flow, ...]]:
    """Yield the transfer rates whenever they change, polling every `interval` seconds.

    The result is empty at first, and whenever all transfers have ended.
    """
    sampler, before = Sampler(connection), None
    while True:
        flows = tuple(
            Flow(format_id(node), round(traffic.sending or 0), round(traffic.receiving or 0))
            for node, traffic in sorted((await sampler.measure()).items())
            if traffic.sending or traffic.receiving
        )
        if flows != before:
            before = flows
            yield flows
        await asyncio.sleep(interval)


async def find_failure(connection: CommandContext) -> str:
    """Return a sentence that says why the local node cannot serve requests, or an empty string if it can."""
    if (await connection.link.ask(DescribeStanding())).is_expelled:
        return EXPELLED
    return (await ask_status(connection.link)).failure


async def check_room(connection: CommandContext, size: int) -> None:
    """Raise `NoSpaceError` if a new file of `size` bytes certainly does not fit on this computer's disk."""
    status = await ask_status(connection.link)
    disk = await connection.workers.run(Lane.READ, available_space, connection.home.root)
    if status.full or size > disk.free:
        raise NoSpaceError(
            "This computer does not have enough disk space for this file.", "Free space, then try again."
        )
