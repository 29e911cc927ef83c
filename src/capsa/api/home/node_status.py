"""Ask the home's node how it and its network are. `capsa.api.health` makes results of the replies."""

from __future__ import annotations

from collections.abc import AsyncIterator, Sequence
from contextlib import suppress
from typing import Final, TypeAlias

from msgspec.structs import replace

from capsa.api.home.running_node import attempts
from capsa.client.link import ControlClient
from capsa.core.control import status as q
from capsa.core.control.claims import BinShares, DescribeBin
from capsa.core.members import named_nodes
from capsa.errors import UnknownKindError

NodeStatus: TypeAlias = q.StatusReply
NodeCare: TypeAlias = q.CareReply
UnfinishedWork: TypeAlias = q.UnfinishedReply
PeerLine: TypeAlias = q.PeerLine
AwayLine: TypeAlias = named_nodes.AwayLine
NodeTransfers: TypeAlias = q.NodeTransfers


_LOOK_SECONDS: Final = 0.2
_LOOK_SECONDS_MAX: Final = 5.0


async def ask_status(link: ControlClient) -> NodeStatus:
    """Return the node's health, and figures of its store and network."""
    return await link.ask(q.Status(), q.StatusReply)


async def ask_care(link: ControlClient) -> NodeCare:
    """Return what the node does for the blocks that it stores.

    The size of the bin includes released blocks that garbage collection has yet to move there: emptying frees those.
    """
    care = await link.ask(q.MaintenanceStatus(), q.CareReply)
    with suppress(UnknownKindError):
        shares = (await link.ask(DescribeBin(), BinShares)).owners
        return replace(care, binned_size=max(care.binned_size, sum(share.size for share in shares)))
    return care


async def ask_peers(link: ControlClient) -> Sequence[PeerLine]:
    """Return the nodes that it knows: itself first if it listens, the others by name."""
    reply = await link.ask(q.Peers(), q.PeersReply)
    nodes = [*reply.nodes]
    while reply.more and reply.nodes:
        reply = await link.ask(q.Peers(after=nodes[-1].node), q.PeersReply)
        nodes += reply.nodes
    return (*nodes[:1], *sorted(nodes[1:], key=lambda line: (line.name.casefold(), line.node)))


async def ask_transfers(link: ControlClient) -> Sequence[NodeTransfers]:
    """Return what went to and came from each node since this one started."""
    return (await link.ask(q.Transfers(), q.TransfersReply)).nodes


async def ask_unfinished(link: ControlClient) -> UnfinishedWork:
    """Return what it has still to do."""
    return await link.ask(q.Unfinished(), q.UnfinishedReply)


def looks(timeout: float | None) -> AsyncIterator[bool]:
    """Yield whenever it is time to ask again, ever less often, as `attempts` does."""
    return attempts(timeout, _LOOK_SECONDS, _LOOK_SECONDS_MAX)
