"""Query the local node for its status, peers and transfers. `capsa.api.health` turns the replies into results."""

from __future__ import annotations

from collections.abc import AsyncIterator, Sequence
from typing import Final, TypeAlias

from msgspec.structs import replace

from capsa.api.home.running_node import attempts
from capsa.client.link import ControlClient
from capsa.core.control import status as q
from capsa.core.control.claims import DescribeBin
from capsa.core.members import named_nodes

NodeStatus: TypeAlias = q.StatusReply
NodeMaintenance: TypeAlias = q.MaintenanceStatusReply
UnfinishedWork: TypeAlias = q.UnfinishedReply
PeerLine: TypeAlias = q.PeerLine
AwayLine: TypeAlias = named_nodes.AwayLine
NodeTransfers: TypeAlias = q.NodeTransfers


_LOOK_SECONDS: Final = 0.2
_LOOK_SECONDS_MAX: Final = 5.0


async def ask_status(link: ControlClient) -> NodeStatus:
    """Return the node's health, and figures of its store and network."""
    return await link.ask(q.Status())


async def ask_maintenance(link: ControlClient) -> NodeMaintenance:
    """Return the status of the node's maintenance of its block store, such as scrubbing and garbage collection.

    The size of the bin includes released blocks that garbage collection has yet to move there: emptying frees those.
    """
    care = await link.ask(q.MaintenanceStatus())
    shares = (await link.ask(DescribeBin())).owners
    return replace(care, binned_size=max(care.binned_size, sum(share.size for share in shares)))


async def ask_peers(link: ControlClient) -> Sequence[PeerLine]:
    """List the nodes that the local node knows: itself first if it listens, then the others sorted by name."""
    reply = await link.ask(q.Peers())
    nodes = [*reply.nodes]
    while reply.more and reply.nodes:
        reply = await link.ask(q.Peers(after=nodes[-1].node))
        nodes += reply.nodes
    return (*nodes[:1], *sorted(nodes[1:], key=lambda line: (line.name.casefold(), line.node)))


def have_one_owner(peers: Sequence[PeerLine], owner: bytes) -> bool:
    """Whether nodes are listed, and all of them belong to `owner`, as the hosts of a cluster do."""
    return {line.owner for line in peers} == {owner}


async def ask_transfers(link: ControlClient) -> Sequence[NodeTransfers]:
    """Return the traffic exchanged with each peer since the local node started."""
    return (await link.ask(q.Transfers())).nodes


async def ask_unfinished(link: ControlClient) -> UnfinishedWork:
    """Return the local node's pending work."""
    return await link.ask(q.Unfinished())


def status_polls(timeout: float | None) -> AsyncIterator[bool]:
    """Pace a loop that polls the node, with growing intervals. Yields True for the last poll, at the timeout."""
    return attempts(timeout, _LOOK_SECONDS, _LOOK_SECONDS_MAX)
