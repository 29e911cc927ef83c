"""How this computer's node is, as programs see it."""

from __future__ import annotations

from collections.abc import Iterable
from datetime import datetime

from msgspec import Struct

from capsa.api.catalog.gaps import find_gaps
from capsa.api.home import node_status
from capsa.api.home.connection import HomeConnection
from capsa.api.results import KeptFolder, NodeOffline, WatchedFolder, moment, offline_of
from capsa.api.schedule.status import describe_unstored, kept_folders, watched_folders, with_overdue
from capsa.core.catalog.gaps import tell_gaps
from capsa.core.ids import format_id


class PeerCounts(Struct, frozen=True):
    """How many other nodes answer, have been silent for a while, and for long."""

    alive: int
    suspect: int
    gone: int


class RepairWork(Struct, frozen=True):
    """Bytes of missing copies that the node has still to send, and the time that takes, if it can be told."""

    bytes: int
    seconds: int | None


class NamedNode(Struct, frozen=True):
    """A node, its owner, and its name."""

    node: str
    owner: str
    name: str


class SlowedMember(Struct, frozen=True):
    """A member who asked more of this computer than members may, and kinds of that `work`."""

    owner: str
    name: str
    work: tuple[str, ...]


class JoinedCopies(Struct, frozen=True):
    """Whether two copies of this home are still being joined, and when such were joined last."""

    joining: bool
    joined: datetime | None


class Status(Struct, frozen=True):
    """This computer's node: `health` is ok, degraded or alone, and `reasons` say why it is not ok.

    `reachable` from outside is yes, no or unknown. Copies on `distrusted` nodes do not count, `refusing` ones have no
    more space, and older ones that it `waits_for` keep newer formats from being used. This computer may have `left` the
    network.
    """

    node: str
    owner: str
    network: str
    running: bool
    admitted: bool
    health: str
    reasons: tuple[str, ...]
    blocks: int
    bytes: int
    underreplicated: int
    offline: tuple[NodeOffline, ...]
    alive: int
    suspect: int
    gone: int
    kept: tuple[KeptFolder, ...]
    peers: PeerCounts
    listening: tuple[str, ...]
    reachable: str
    repair: RepairWork
    distrusted: tuple[NamedNode, ...]
    refusing: tuple[NamedNode, ...]
    waits_for: tuple[NamedNode, ...]
    missed: int
    damaged: int
    disk_failure: str | None
    version: str | None
    as_of: datetime
    left: bool
    copied: JoinedCopies
    slowed: tuple[SlowedMember, ...]
    watched: tuple[WatchedFolder, ...]


async def ask_status(connection: HomeConnection) -> Status:
    """Return the health and the figures of this computer's node."""
    told = await node_status.ask_status(connection.link)
    now, home = connection.clock.now(), connection.home
    kept, overdue = kept_folders(home.root, now)
    watched = watched_folders(home.root)
    overdue = [*tell_gaps(await find_gaps(connection)), *overdue, *describe_unstored(watched)]
    health, reasons = with_overdue(*node_status.judge_health(told), overdue)
    return Status(
        node=format_id(home.node),
        owner=format_id(home.owner),
        network=format_id(home.network),
        running=told.serving,
        admitted=told.admitted,
        health=health,
        reasons=tuple(reasons),
        blocks=told.blocks,
        bytes=told.size_bytes,
        underreplicated=told.underreplicated,
        offline=tuple(offline_of(line, format_id(line.node), now) for line in told.away),
        alive=told.alive,
        suspect=told.suspect,
        gone=told.gone,
        kept=tuple(kept),
        peers=PeerCounts(told.alive, told.suspect, told.gone),
        listening=told.listening,
        reachable=told.reachable,
        repair=RepairWork(told.repair_size, told.repair_seconds or None),
        distrusted=_named(told.distrusted),
        refusing=_named(told.refusing),
        waits_for=_named(told.outdated),
        missed=told.missed,
        damaged=told.damaged,
        disk_failure=told.failure or None,
        version=connection.facts.version or None,
        as_of=moment(now),
        left=told.left,
        copied=JoinedCopies(told.joining, moment(told.joined) if told.joined else None),
        slowed=tuple(SlowedMember(format_id(one.owner), one.name, one.work) for one in told.slowed),
        watched=tuple(watched),
    )


def _named(nodes: Iterable[node_status.NamedNode]) -> tuple[NamedNode, ...]:
    return tuple(NamedNode(format_id(one.node), format_id(one.owner), one.name) for one in nodes)
