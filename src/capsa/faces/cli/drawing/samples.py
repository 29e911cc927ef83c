"""Snapshots of a running node and its network, as `top` shows them."""

from __future__ import annotations

import asyncio
import os
from collections.abc import Callable
from pathlib import Path
from typing import Final

from msgspec import Struct

from capsa.api.home.node_status import (
    NodeStatus,
    NodeTransfers,
    PeerLine,
    ShortLine,
    ask_peers,
    ask_status,
    ask_transfers,
    ask_unfinished,
    judge_health,
)
from capsa.client.link import HomeLink
from capsa.core.ids import NodeId, format_id
from capsa.core.meters import Meter
from capsa.core.text.times import rfc3339
from capsa.errors import DeadlineError
from capsa.faces.cli.output import Json
from capsa.faces.cli.versions import away_as_json

_PATIENCE_SECONDS: Final = 5.0
"""A node that takes longer counts as one that does not answer."""


class Traffic(Struct, frozen=True):
    """Bytes of blocks that were received from a node and sent to it since our node started.

    The rates, in bytes a second, are None in the first snapshot.
    """

    received: int = 0
    sent: int = 0
    receiving: float | None = None
    sending: float | None = None
    copies: int = 0
    """Blocks of files stored from this home that were sent to it."""
    under_way: int = 0


class Sample(Struct, frozen=True):
    """This node and its network at one moment."""

    at: float
    node: bytes
    peers: tuple[PeerLine, ...]
    status: NodeStatus
    short: tuple[ShortLine, ...]
    refilling: bool
    traffic: dict[NodeId, Traffic]
    disk_free: int
    disk_size: int

    @property
    def health(self) -> tuple[str, list[str]]:
        """Return `ok`, `degraded` or `alone`, and the reasons."""
        return judge_health(self.status)

    def of(self, node: bytes) -> Traffic:
        """Return what was exchanged with one node."""
        return self.traffic.get(NodeId(node), Traffic())


class SnapshotSource:
    """Takes snapshots of a home's node; `clock` returns the time of day, `steady` seconds that never go back."""

    def __init__(
        self, link: HomeLink, node: bytes, root: Path, *, clock: Callable[[], float], steady: Callable[[], float]
    ) -> None:
        self._link = link
        self._node = node
        self._root = root
        self._clock = clock
        self._steady = steady
        self._meters: dict[NodeId, tuple[Meter, Meter]] = {}
        self._asked = False

    async def take(self) -> Sample:
        """Ask the node; raises `UnreachableError` if it does not answer in time."""
        try:
            async with asyncio.timeout(_PATIENCE_SECONDS):
                status = await ask_status(self._link)
                peers = await ask_peers(self._link)
                unfinished = await ask_unfinished(self._link)
                transfers = await ask_transfers(self._link)
        except TimeoutError:
            raise DeadlineError("The home's node does not answer.") from None
        now = self._steady()
        known = {line.node: line for line in transfers}
        traffic = {NodeId(line.node): self._traffic(now, known.get(line.node) or _nothing(line.node)) for line in peers}
        self._asked = True
        disk = os.statvfs(self._root)
        return Sample(
            at=self._clock(),
            node=self._node,
            peers=tuple(peers),
            status=status,
            short=unfinished.short,
            refilling=unfinished.refilling,
            traffic=traffic,
            disk_free=disk.f_bavail * disk.f_frsize,
            disk_size=disk.f_blocks * disk.f_frsize,
        )

    def _traffic(self, now: float, line: NodeTransfers) -> Traffic:
        node = NodeId(line.node)
        received, sent = line.taken_size + line.fetched_size, line.copies_size + line.served_size
        if node == self._node:
            received = sent = 0  # its own copies are not sent
        if node not in self._meters:
            first = (0, 0) if self._asked else (received, sent)  # a node that was not known then began with nothing
            self._meters[node] = (Meter(first[0]), Meter(first[1]))
        receiving, sending = self._meters[node]
        receiving.note(now, received)
        sending.note(now, sent)
        return Traffic(
            received,
            sent,
            receiving.rate if self._asked else None,
            sending.rate if self._asked else None,
            line.copies,
            line.under_way,
        )


def _nothing(node: bytes) -> NodeTransfers:
    """Return the figures of a node with which nothing was exchanged."""
    return NodeTransfers(node, 0, 0, 0, 0, 0, 0, 0, 0)


def snapshot_as_json(snapshot: Sample) -> Json:
    """Return a snapshot as `top --json` prints it."""
    health, reasons = snapshot.health
    status = snapshot.status
    return {
        "as_of": rfc3339(snapshot.at),
        "running": True,
        "node": format_id(snapshot.node),
        "health": health,
        "reasons": reasons,
        "blocks": status.blocks,
        "bytes": status.size_bytes,
        "disk": {"free": snapshot.disk_free, "size": snapshot.disk_size},
        "underreplicated": status.underreplicated,
        "offline": [away_as_json(line, snapshot.at) for line in status.away],
        "short": [{"durable": line.durable, "wanted": line.wanted, "claims": line.claims} for line in snapshot.short],
        "refilling": snapshot.refilling,
        "nodes": [_node_as_json(snapshot, line) for line in snapshot.peers],
    }


def _node_as_json(snapshot: Sample, line: PeerLine) -> Json:
    traffic = snapshot.of(line.node)
    return {
        "node": format_id(line.node),
        "name": line.name,
        "zone": line.zone,
        "state": line.state,
        "seen": rfc3339(snapshot.at - line.seen_seconds_ago) if line.seen_seconds_ago >= 0 else None,
        "free": line.free,
        "capacity": line.capacity,
        "received": traffic.received,
        "sent": traffic.sent,
        "receiving_per_second": None if traffic.receiving is None else round(traffic.receiving),
        "sending_per_second": None if traffic.sending is None else round(traffic.sending),
        "copies": traffic.copies,
        "under_way": traffic.under_way,
    }
