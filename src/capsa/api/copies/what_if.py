"""Predict what becomes of an owner's files when nodes are lost for good."""

from __future__ import annotations

from collections.abc import Iterable

from capsa.api.home.connection import HomeConnection
from capsa.api.home.node_status import ask_peers
from capsa.api.members.roster import find_nodes
from capsa.api.results import Loss, peer_of
from capsa.client.copies.counts import VersionCopies, each_copies
from capsa.core.ids import NodeId
from capsa.errors import UsageError


async def predict(connection: HomeConnection, names: Iterable[str]) -> Loss:
    """Return what would be left without some nodes, given by the names or ids of nodes, owners or zones.

    The home's node knows the copies of the files that it stored. For files of the owner's other devices, the members
    are asked for proof of the first block. Raises `NotFoundError` and `UsageError` as `find_nodes`.
    """
    home, link = connection.home.node, connection.link
    peers = await ask_peers(link)
    lost = {NodeId(peer.node): peer for name in names for peer in find_nodes(name, peers)}
    if not lost:
        raise UsageError("No node was named.", "Name a node, an owner or a zone, as 'capsa peers' lists them.")
    all_answer = all(peer.state == "alive" or peer.node in lost for peer in peers)

    def is_lost(left: VersionCopies) -> bool:
        """Whether no copy is left, rather than one on a node that does not answer."""
        return not left.durable and (all_answer or left.version.dot.device == home)

    files = gone = one_copy = fewer = unknown = 0
    async for left in each_copies(link, await connection.contents(), home=home, without=lost):
        files += 1
        if left.present:
            one_copy += left.durable == 1
            fewer += left.under_replicated
        elif is_lost(left):
            gone += 1
        else:
            unknown += 1
    now = connection.clock.now()
    return Loss(tuple(peer_of(peer, now) for peer in lost.values()), files, gone, one_copy, fewer, unknown)
