"""Ask the home's node how it and its network are, and judge its health."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Sequence
from typing import Final, TypeAlias

from capsa.client.link import HomeLink
from capsa.core.control import status as q
from capsa.core.control.commands import BinEmptied, EmptyBin
from capsa.core.text.quantities import count_of

NodeStatus: TypeAlias = q.StatusReply
NodeCare: TypeAlias = q.CareReply
UnfinishedWork: TypeAlias = q.UnfinishedReply
EmptiedTrash: TypeAlias = BinEmptied
PeerLine: TypeAlias = q.PeerLine
AwayLine: TypeAlias = q.AwayLine
ShortLine: TypeAlias = q.ShortLine
NodeTransfers: TypeAlias = q.NodeTransfers
NamedNode: TypeAlias = q.NamedNode
SlowedOwner: TypeAlias = q.SlowedOwner


_LOOK_SECONDS: Final = 0.2
_LOOK_SECONDS_MAX: Final = 5.0
_LOOK_GROWTH: Final = 1.5


async def ask_status(link: HomeLink) -> NodeStatus:
    """Return the node's health, and figures of its store and network."""
    return await link.ask(q.Status(), q.StatusReply)


async def ask_care(link: HomeLink) -> NodeCare:
    """Return what the node does for the blocks that it stores."""
    return await link.ask(q.Care(), q.CareReply)


async def ask_peers(link: HomeLink) -> Sequence[PeerLine]:
    """Return the nodes that it knows: itself first if it listens, the others by name."""
    reply = await link.ask(q.Peers(), q.PeersReply)
    nodes = [*reply.nodes]
    while reply.more and reply.nodes:
        reply = await link.ask(q.Peers(after=nodes[-1].node), q.PeersReply)
        nodes += reply.nodes
    return (*nodes[:1], *sorted(nodes[1:], key=lambda line: (line.name.casefold(), line.node)))


async def ask_transfers(link: HomeLink) -> Sequence[NodeTransfers]:
    """Return what went to and came from each node since this one started."""
    return (await link.ask(q.Transfers(), q.TransfersReply)).nodes


async def ask_unfinished(link: HomeLink) -> UnfinishedWork:
    """Return what it has still to do."""
    return await link.ask(q.Unfinished(), q.UnfinishedReply)


async def empty_trash(link: HomeLink) -> EmptiedTrash:
    """Empty this computer's trash, and return what went."""
    return await link.ask(EmptyBin(), BinEmptied)


async def looks(timeout: float | None) -> AsyncIterator[bool]:
    """Yield whenever it is time to ask again, ever less often; true comes with the last one, when the time is up."""
    loop = asyncio.get_running_loop()
    end = float("inf") if timeout is None else loop.time() + timeout
    pause = _LOOK_SECONDS
    while loop.time() < end:
        yield False
        await asyncio.sleep(min(pause, max(0.0, end - loop.time())))
        pause = min(pause * _LOOK_GROWTH, _LOOK_SECONDS_MAX)
    yield True


def find_troubles(told: NodeStatus) -> list[str]:
    """Return what keeps this computer from storing anything new, in words."""
    reasons = []
    if told.duplicate:
        reasons.append("another process uses a copy of this home: neither stores anything new (see 'capsa doctor')")
    if told.left:
        reasons.append("this computer has left the network: nothing new is stored from it")
    if not told.admitted:
        reasons.append("not admitted to the network yet")
    if has_misplaced_files(told):
        reasons.append("files of this home were deleted, moved or replaced, so nothing new is stored: restart the node")
    elif told.failure:
        reasons.append("the disk failed, so nothing new is stored: check it, restart the node")
    if told.full:
        reasons.append("the disk is full: nothing new is stored on it")
    return reasons


def has_misplaced_files(told: NodeStatus) -> bool:
    """Whether files of the home were deleted, moved or replaced while its node ran."""
    return q.MISPLACED in told.failure


def judge_health(told: NodeStatus) -> tuple[str, list[str]]:
    """Return `ok`, `degraded` or `alone`, and the reasons in words."""
    reasons = find_troubles(told)
    if told.underreplicated:
        reasons.append("some data lacks copies")
        if told.refusing:
            reasons.append(f"{count_of(len(told.refusing), 'node has', 'nodes have')} no more space for your files")
    if told.distrusted:
        nodes = count_of(len(told.distrusted), "node")
        reasons.append(f"copies on {nodes} do not count, because blocks keep getting lost there")
    if told.missed:
        blocks = count_of(told.missed, "block that was", "blocks that were")
        reasons.append(f"another node misses {blocks} stored here: check the disk")
    if told.damaged:
        reasons.append(f"data on this disk is damaged ({count_of(told.damaged, 'block')})")
    if told.alarms:
        reasons.append(
            f"{count_of(told.alarms, 'invite was', 'invites were')} used by several people (see 'capsa doctor')"
        )
    if told.flooding:
        reasons.append(f"{count_of(len(told.flooding), 'member')} may be flooding the network (see 'capsa doctor')")
    if told.slowed:
        members = count_of(len(told.slowed), "member asks", "members ask")
        reasons.append(f"{members} too much of this computer (see 'capsa doctor')")
    own_fork = bool(told.forks and told.joining)
    if own_fork:
        reasons.append("two copies of this home were in use: the next 'capsa put' joins what both stored")
    if told.forks > own_fork:
        devices = count_of(told.forks - own_fork, "device")
        reasons.append(f"the keys of {devices} may be in use in two places (see 'capsa doctor')")
    if not told.alive:
        return "alone", [*reasons, "no other node answers: new files are stored on this computer only"]
    if told.vanished:
        others = told.alive + told.suspect + told.gone
        reasons.append(f"{told.vanished} of {others} other nodes went off at once, or this computer is cut off")
    elif (missed := told.suspect + told.gone - told.announced) > 0:
        silent = count_of(missed, "other node does", "other nodes do")
        reasons.append(f"{silent} not answer")
    return ("degraded" if reasons else "ok"), reasons
