"""Predict what becomes of an owner's files when nodes are lost for good."""

from __future__ import annotations

from collections.abc import Iterable

from capsa.advice import advise
from capsa.api.home.connection import CommandContext
from capsa.api.home.node_status import ask_peers
from capsa.api.members.loss import predict_loss
from capsa.api.members.roster import find_nodes
from capsa.api.results import Loss
from capsa.client.members import read_roster
from capsa.core.ids import NodeId
from capsa.core.members.member_list import list_members
from capsa.errors import UsageError


async def predict(connection: CommandContext, names: Iterable[str]) -> Loss:
    """Predict the data loss if some nodes failed. They are given by the names or ids of nodes, owners or zones.

    Raises `NotFoundError` and `UsageError` as `find_nodes`.
    """
    peers, roster = await ask_peers(connection.link), await read_roster(connection.link, connection.home.network)
    lost = {NodeId(peer.node) for name in names for peer in find_nodes(name, peers, list_members(roster))}
    if not lost:
        raise UsageError("No node was named.", advise("Name a node, an owner or a zone, as `capsa peers` lists them."))
    return await predict_loss(connection, lost)
