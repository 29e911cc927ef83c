"""Evict owners from this computer: it stores nothing more for them, and moves their blocks to other nodes."""

from __future__ import annotations

from collections.abc import Sequence

from capsa.api.home.connection import CommandContext
from capsa.api.home.node_status import ask_peers
from capsa.api.members.loss import find_last_copies
from capsa.api.members.roster import find_nodes
from capsa.api.results import EvictedOwner
from capsa.client.members import read_roster
from capsa.core.control.copies import Evict, Evicted
from capsa.core.ids import OwnerId, format_id, parse_id


async def evict(connection: CommandContext, names: Sequence[str], *, undo: bool = False) -> list[EvictedOwner]:
    """Stop storing data for the named owners, or resume if `undo` is set. Return all evicted owners, sorted by name.

    A name is that of a node or an owner, or an id, as `capsa members` shows them. Raises as `find_nodes`.
    """
    peers, roster = await ask_peers(connection.link), await read_roster(connection.link, connection.home.network)
    owners = {peer.owner for name in names for peer in find_nodes(name, peers, roster.name_of)}
    reply = await connection.link.ask(Evict(tuple(sorted(owners)), undo), Evicted)
    left = [one.owner for one in reply.owners if one.size_bytes]
    found, _ = await find_last_copies(connection.link, {connection.home.node}, left) if left else ((), True)
    last = {parse_id(one.owner): one.size for one in found}
    lines = [
        EvictedOwner(
            format_id(one.owner),
            roster.name_of(OwnerId(one.owner)),
            one.size_bytes,
            last.get(one.owner, 0),
            one.owner in reply.stuck,
        )
        for one in reply.owners
    ]
    return sorted(lines, key=lambda line: (line.name, line.owner))
