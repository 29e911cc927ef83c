"""The status of this computer's node: for programs, for `capsa status`, and as events while it changes."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator
from datetime import datetime

from msgspec import Struct
from msgspec.structs import asdict, replace

from capsa.api.backup.jobs.status import kept_folders, known_backups, watched_folders
from capsa.api.health.assessment import Assessment, assess
from capsa.api.health.backups import targets_left_behind
from capsa.api.home.adjustments import paused_until
from capsa.api.home.connection import CommandContext
from capsa.api.home.folder import DataDirectory
from capsa.api.home.node_status import ask_maintenance
from capsa.api.home.router import Router, ask_router
from capsa.api.members.network import ask_peers
from capsa.api.members.standalone import is_standalone
from capsa.api.results import (
    Backup,
    Event,
    KeptFolder,
    KeysState,
    NamedNode,
    NodeOffline,
    OtherTarget,
    WatchedFolder,
    moment_if,
    named_nodes_of,
    offline_of,
)
from capsa.api.targets.listing import Target
from capsa.api.web.endpoint import saved_address
from capsa.client.catalog.current import ask_heads
from capsa.core.control.status import BucketLine, MaintenanceStatusReply
from capsa.core.health.files import Safety
from capsa.core.health.status import Notice
from capsa.core.ids import format_id
from capsa.core.members.named_nodes import AwayLine
from capsa.core.pause import PauseReason
from capsa.core.text.times import moment


class PeerCounts(Struct, frozen=True):
    """The numbers of other nodes that are online (alive), recently silent (suspect), and long silent (gone)."""

    alive: int
    suspect: int
    gone: int


class RepairWork(Struct, frozen=True):
    """The bytes of missing copies that the node has yet to send, and the estimated seconds for that, if known."""

    bytes: int
    seconds: int | None


class SlowedMember(Struct, frozen=True):
    """A member whom this computer rate-limits for making too many requests."""

    owner: str
    """The member's id."""
    name: str
    work: tuple[str, ...]
    """The kinds of work for which the member exceeded the limit."""


class JoinedCopies(Struct, frozen=True):
    """The state of merging the catalogs of a data directory that was cloned, for example by a disk image."""

    joining: bool
    """Whether the next change to the catalog will merge in what a clone of this data directory has written."""
    joined: datetime | None
    """When the catalog of a clone of this data directory was last merged into this one's; None for never."""


class BucketUsage(Struct, frozen=True):
    """The node's requests and traffic to its storage bucket in one month, including retries."""

    month: str
    """The month in UTC, as YYYY-MM."""
    puts: int
    gets: int
    lists: int
    deletes: int
    uploaded_bytes: int
    downloaded_bytes: int
    upkeep_requests: int
    """The number of requests that scrubbing and compaction made."""
    upkeep_bytes: int
    """The bytes that scrubbing and compaction transferred."""
    budget_requests: int
    """The monthly limit on requests for scrubbing and compaction."""
    budget_bytes: int
    """The monthly limit on bytes for scrubbing and compaction."""
    spool_bytes: int
    """The bytes that are waiting to be uploaded."""
    bytes: int
    """The approximate size of the bucket's data, including deleted blocks whose space is not freed yet."""


class Status(Struct, frozen=True):
    """The status of this computer's node, as `capsa status` shows it."""

    node: str
    """The id of this computer's node."""
    owner: str
    """Your id as a member of the network."""
    network: str
    """The network's id."""
    running: bool
    """Whether a long-running node (`capsa up`) answered. False if a command or a client is acting as the node."""
    admitted: bool
    """Whether you are a member of the network, as far as this node knows. False while a join is pending."""
    health: str
    """The overall health: `ok`, `degraded` if any check has found a problem, or `alone` if no other node answers.

    A computer that has targets, and is the only node of its network, does not count as `alone`.
    """
    reasons: tuple[str, ...]
    """The reasons why the health is not `ok`."""
    blocks: int
    """The number of blocks in this node's store, including other members' blocks."""
    bytes: int
    """The total size of the blocks in this node's store."""
    underreplicated: int
    """The number of claims (requests to keep blocks) of all your computers that have too few copies.

    A claim can cover many files, or a part of the catalog, so this is not a number of files.
    """
    offline: tuple[NodeOffline, ...]
    """The offline nodes whose copies of your files still count, the longest offline first."""
    alive: int
    """The number of other nodes that are online."""
    suspect: int
    """The number of other nodes that have recently stopped answering."""
    gone: int
    """The number of other nodes that have not answered for longer, and are considered offline."""
    kept: tuple[KeptFolder, ...]
    """This computer's scheduled backups."""
    peers: PeerCounts
    """The numbers of other nodes by state. It repeats the fields `alive`, `suspect` and `gone`."""
    listening: tuple[str, ...]
    """The addresses on which the node accepts connections from other nodes."""
    reachable: str
    """Whether other nodes can connect to this node: `yes`, `no` or `unknown`."""
    repair: RepairWork
    """The data that this node must still upload to make the missing copies."""
    distrusted: tuple[NamedNode, ...]
    """The nodes whose copies are not counted, because they keep losing blocks."""
    refusing: tuple[NamedNode, ...]
    """The nodes that refuse new copies for lack of space."""
    waits_for: tuple[NamedNode, ...]
    """The computers that count as offline until their capsa is upgraded."""
    missed: int
    """The number of blocks that another node had stored on this node, and has reported as missing."""
    damaged: int
    """The number of damaged blocks in this node's store. Blocks that nobody has claimed are not counted."""
    disk_failure: str | None
    """The error message if the disk or bucket of the node's store has failed; otherwise None."""
    version: str | None
    """The capsa version and build of the running node; None if no node runs, or it does not report one."""
    as_of: datetime
    """The time at which this status was determined."""
    left: bool
    """Whether this computer has left the network."""
    copied: JoinedCopies
    """Whether a clone of this data directory has forked the catalog, and when such a fork was last merged."""
    slowed: tuple[SlowedMember, ...]
    """The members whom this node has rate-limited within the last day."""
    watched: tuple[WatchedFolder, ...]
    """The folders that running `capsa put --watch` commands are watching."""
    safety: Safety
    """Whether your files are safe, as in `Health`."""
    sentence: str
    """The reason for the health status, as in `Health`."""
    advice: str
    """What to do about a problem, as in `Health`."""
    backups: tuple[Backup, ...] = ()
    """The backed-up folders of your other computers, as of the last time that the keys were unlocked."""
    drilled: datetime | None = None
    """The time of the last successful drill (test restore); None if there was none."""
    bin_days: int | None = None
    """For how many days this computer keeps your removed files."""
    shortest_bin_days: int | None = None
    """The shortest time, in days, for which any other computer with your copies keeps removed files."""
    router: Router | None = None
    """The state of port forwarding on the router."""
    paused_until: datetime | None = None
    """When the pause of copying that you requested ends; None if there is no such pause."""
    bucket: BucketUsage | None = None
    """The usage of the node's storage bucket; None if the node stores its blocks on the local disk."""
    s3: str | None = None
    """The URL at which the running node answers S3 requests; None if it does not."""
    dav: str | None = None
    """The URL at which the running node answers WebDAV requests; None if it does not."""
    targets: tuple[Target, ...] = ()
    """This computer's backup targets: disks, shares and buckets."""
    pause_reason: PauseReason | None = None
    """Why the node has paused by itself: `metered` or `battery`."""
    targets_left_behind: tuple[OtherTarget, ...] = ()
    """The targets of the owner's revoked computers that are no longer updated."""
    stalled: tuple[NamedNode, ...] = ()
    """The nodes that answer, but whose disks hang or are very slow. Writes pass them over."""


class StatusReport(Struct, frozen=True):
    """The node's status, with the extra details that `capsa status` prints."""

    status: Status
    keys: KeysState | None
    """The lock state of the owner's keys; None if the keystore cannot be read."""
    care: MaintenanceStatusReply
    """The state of the block store's maintenance, such as scrubbing and garbage collection."""
    away: tuple[AwayLine, ...]
    """The nodes of `Status.offline`, with their blocks and the absence that they announced."""
    notices: tuple[Notice, ...]
    """The messages of the health status, worst first, each with its own advice."""
    is_standalone: bool = False
    """Whether this computer is used without a network, so that peers and addresses do not matter."""
    holders_without_bin: tuple[str, ...] = ()
    """The names of your other computers that hold this computer's files, and whose `bin_days` is 0."""
    shortest_bin_days: int = 0
    """The shortest bin period among the remaining holders; 0 if there are none."""


async def read_status(connection: CommandContext) -> Status:
    """Return the health and the figures of this computer's node."""
    return await _ask_status(connection, await assess(connection))


async def read_report(connection: CommandContext) -> StatusReport:
    """Return the node's status, together with the state of the keys and of the block store."""
    found = await assess(connection)
    status = await _ask_status(connection, found)
    care = await ask_maintenance(connection.link)
    reply = found.facts.status
    return StatusReport(
        status,
        found.keys,
        care,
        reply.away,
        found.health_status.notices,
        await is_standalone(connection),
        holders_without_bin=tuple(one.called for one in reply.holders_without_bin),
        shortest_bin_days=reply.shortest_bin,
    )


async def _ask_status(connection: CommandContext, found: Assessment) -> Status:
    status = status_of(found, connection.home, connection.clock.now(), connection.facts.version)
    return replace(status, router=await ask_router(connection), paused_until=await paused_until(connection))


def status_of(assessment: Assessment, home: DataDirectory, now: float, version: str = "") -> Status:
    """Convert a health assessment to the public `Status`."""
    health_status, reply = assessment.health_status, assessment.facts.status
    s3, dav = ((reply.serving and saved_address(home.root, name)) or None for name in ("s3", "dav"))
    return Status(
        node=format_id(home.node),
        owner=format_id(home.owner),
        network=format_id(home.network),
        running=reply.serving,
        admitted=reply.admitted,
        health=health_status.health,
        reasons=health_status.reasons,
        blocks=reply.blocks,
        bytes=reply.size_bytes,
        underreplicated=reply.underreplicated,
        offline=tuple(offline_of(line, now) for line in reply.away),
        alive=reply.alive,
        suspect=reply.suspect,
        gone=reply.gone,
        kept=tuple(kept_folders(home.root, now)),
        peers=PeerCounts(reply.alive, reply.suspect, reply.gone),
        listening=reply.listening,
        reachable=reply.reachable,
        repair=RepairWork(reply.repair_size, reply.repair_seconds or None),
        distrusted=named_nodes_of(reply.distrusted),
        stalled=named_nodes_of(reply.stalled),
        refusing=named_nodes_of(reply.refusing),
        waits_for=named_nodes_of(reply.outdated),
        missed=reply.missed,
        damaged=reply.damaged,
        bucket=None if reply.bucket is None else _usage_of(reply.bucket),
        disk_failure=reply.failure or None,
        version=version or None,
        as_of=moment(now),
        left=reply.left,
        copied=JoinedCopies(reply.joining, moment_if(reply.joined)),
        slowed=tuple(SlowedMember(format_id(one.owner), one.name, one.work) for one in reply.slowed),
        watched=tuple(watched_folders(home.root)),
        safety=health_status.safety,
        sentence=health_status.sentence,
        advice=health_status.advice,
        backups=known_backups(home.root).folders,
        drilled=assessment.drilled,
        bin_days=(reply.bin_days or None) if reply.has_own_bin else 0,
        shortest_bin_days=0 if reply.holders_without_bin else reply.shortest_bin or None,
        s3=s3,
        dav=dav,
        targets=assessment.targets,
        pause_reason=assessment.facts.pause_reason,
        targets_left_behind=targets_left_behind(home.root, assessment.facts.targets),
    )


async def watch_events(connection: CommandContext, interval: float, *, begin: bool) -> AsyncIterator[Event]:
    """Poll the node, and yield an event when files, peers, missing copies or the health status change.

    If `begin` is set, the first event has the kind `status`, and reports the current health.
    """
    states = {peer.node: peer.state for peer in await ask_peers(connection)}
    before, heads = await read_status(connection), await ask_heads(connection.link, may_be_stale=True)
    if begin:
        yield Event("status", moment(connection.clock.now()), state=before.health)
    while True:
        await asyncio.sleep(interval)
        at = moment(connection.clock.now())
        if (found := await ask_heads(connection.link, may_be_stale=True)) != heads:
            heads = found
            yield Event("files", at)
        for peer in await ask_peers(connection):
            if states.get(peer.node) != peer.state:
                states[peer.node] = peer.state
                yield Event("node", at, peer.name or peer.node, peer.state)
        now = await read_status(connection)
        if now.underreplicated != before.underreplicated:
            yield Event("copies", at, missing=now.underreplicated)
        if (now.health, now.safety) != (before.health, before.safety):
            yield Event("health", at, state=now.health)
        before = now


def _usage_of(line: BucketLine) -> BucketUsage:
    return BucketUsage(
        **asdict(line.usage),
        budget_requests=line.budget.requests,
        budget_bytes=line.budget.size,
        spool_bytes=line.spool_size,
        bytes=line.size,
    )
