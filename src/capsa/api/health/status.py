"""The status of this computer's node: for programs, for `capsa status`, and as events while it changes."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Sequence
from contextlib import suppress
from datetime import datetime

from msgspec import Struct
from msgspec.structs import replace

from capsa.api.catalog.gaps import find_gaps
from capsa.api.health.verdict import FileCounter, Health, ask_health
from capsa.api.home.connection import HomeConnection
from capsa.api.home.folder import Home
from capsa.api.home.node_status import ask_care, ask_status
from capsa.api.keystore.unlock import look_at_keys
from capsa.api.members.network import ask_peers
from capsa.api.results import (
    Event,
    KeptFolder,
    KeysState,
    NamedNode,
    NodeOffline,
    WatchedFolder,
    moment_if,
    named_nodes_of,
    offline_of,
)
from capsa.api.schedule.status import kept_folders, watched_folders
from capsa.client.catalog.current import ask_heads
from capsa.core.catalog.gaps import Gap, tell_gaps
from capsa.core.control.status import AwayLine, CareReply, StatusReply
from capsa.core.health.status import judge_health
from capsa.core.ids import format_id
from capsa.core.text.quantities import count_of
from capsa.core.text.times import moment
from capsa.errors import HomeError, LockedError


class PeerCounts(Struct, frozen=True):
    """How many other nodes answer, have been silent for a while, and for long."""

    alive: int
    suspect: int
    gone: int


class RepairWork(Struct, frozen=True):
    """Bytes of missing copies that the node has still to send, and the time that takes, if it can be told."""

    bytes: int
    seconds: int | None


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


class StatusReport(Struct, frozen=True):
    """A status with what takes longer to find out. `keys` is None if the keystore cannot be read."""

    status: Status
    files: Health
    keys: KeysState | None
    care: CareReply
    away: tuple[AwayLine, ...]
    """The nodes of `Status.offline`, with their blocks and the absence that they announced."""


async def read_status(connection: HomeConnection) -> Status:
    """Return the health and the figures of this computer's node."""
    return _complete(connection, await ask_status(connection.link), await find_gaps(connection))


async def read_report(connection: HomeConnection) -> StatusReport:
    """Return the status, and how the files, the keys and the store are."""
    link = connection.link
    reply, care, keys = await ask_status(link), await ask_care(link), None
    with suppress(HomeError, LockedError):
        keys = await look_at_keys(connection)
    files = await ask_health(connection, FileCounter())  # which looks for gaps, too
    return StatusReport(_complete(connection, reply, link.gaps.since(), report=True), files, keys, care, reply.away)


def _complete(connection: HomeConnection, reply: StatusReply, gaps: Sequence[Gap], *, report: bool = False) -> Status:
    """Add to a node's reply what only the home's folder knows: its scheduled and watched folders."""
    now, home = connection.clock.now(), connection.home
    (kept, overdue), watched = kept_folders(home.root, now), watched_folders(home.root)
    if report and kept and not reply.serving:
        overdue.insert(0, f"no node runs, so {count_of(len(kept), 'folder is', 'folders are')} not kept")
    unstored = [f"{one.folder} is not being stored: {one.problem}" for one in watched if one.problem]
    status = status_of(reply, home, now, [*tell_gaps(gaps), *overdue, *unstored])
    return replace(status, kept=tuple(kept), watched=tuple(watched), version=connection.facts.version or None)


def status_of(reply: StatusReply, home: Home, now: float, problems: Sequence[str] = ()) -> Status:
    """Return a node's reply as programs see it; `problems` that the node does not know count for its health."""
    health, reasons = judge_health(reply, problems)
    return Status(
        node=format_id(home.node),
        owner=format_id(home.owner),
        network=format_id(home.network),
        running=reply.serving,
        admitted=reply.admitted,
        health=health,
        reasons=tuple(reasons),
        blocks=reply.blocks,
        bytes=reply.size_bytes,
        underreplicated=reply.underreplicated,
        offline=tuple(offline_of(line, now) for line in reply.away),
        alive=reply.alive,
        suspect=reply.suspect,
        gone=reply.gone,
        kept=(),
        peers=PeerCounts(reply.alive, reply.suspect, reply.gone),
        listening=reply.listening,
        reachable=reply.reachable,
        repair=RepairWork(reply.repair_size, reply.repair_seconds or None),
        distrusted=named_nodes_of(reply.distrusted),
        refusing=named_nodes_of(reply.refusing),
        waits_for=named_nodes_of(reply.outdated),
        missed=reply.missed,
        damaged=reply.damaged,
        disk_failure=reply.failure or None,
        version=None,
        as_of=moment(now),
        left=reply.left,
        copied=JoinedCopies(reply.joining, moment_if(reply.joined)),
        slowed=tuple(SlowedMember(format_id(one.owner), one.name, one.work) for one in reply.slowed),
        watched=(),
    )


async def watch_events(connection: HomeConnection, interval: float, *, begin: bool) -> AsyncIterator[Event]:
    """Report what changes from now on: files, nodes that come and go, missing copies, the health of this node.

    To `begin`, the first event is `status`, with the health as it is.
    """
    states = {peer.node: peer.state for peer in await ask_peers(connection)}
    before, heads = await read_status(connection), await ask_heads(connection.link)
    if begin:
        yield Event("status", moment(connection.clock.now()), state=before.health)
    while True:
        await asyncio.sleep(interval)
        at = moment(connection.clock.now())
        if (found := await ask_heads(connection.link)) != heads:
            heads = found
            yield Event("files", at)
        for peer in await ask_peers(connection):
            if states.get(peer.node) != peer.state:
                states[peer.node] = peer.state
                yield Event("node", at, peer.name or peer.node, peer.state)
        now = await read_status(connection)
        if now.underreplicated != before.underreplicated:
            yield Event("copies", at, missing=now.underreplicated)
        if now.health != before.health:
            yield Event("health", at, state=now.health)
        before = now
