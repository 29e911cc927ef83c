"""Where the copies of a file are: on whose computers, how much of it, and how fresh that knowledge is."""

from __future__ import annotations

from datetime import datetime

from msgspec import Struct

from capsa.api.catalog.lookup import find_version
from capsa.api.home.connection import HomeConnection
from capsa.api.home.node_status import ask_peers
from capsa.api.results import moment, moment_if
from capsa.client.copies.counts import ask_copies
from capsa.client.copies.proofs import find_holdings
from capsa.core.files.names import spellings
from capsa.core.ids import NodeId, format_id


class Holder(Struct, frozen=True):
    """A node that has blocks of a file: it proved `blocks` of them at the time `known`.

    `blocks` is None for a node that does not answer, but had a copy when it was last seen, at `known`. `here`: it is
    this computer's.
    """

    node: str
    name: str
    zone: str
    here: bool
    blocks: int | None
    known: datetime | None


class Holders(Struct, frozen=True):
    """A file of some `blocks`, and the nodes that have it: this computer's first, then those with most of it."""

    key: str
    blocks: int
    holders: tuple[Holder, ...]


async def find_holders(connection: HomeConnection, key: str, version: str | None) -> Holders:
    """Ask all members to prove now what they have of a file; name those, too, that do not answer but had a copy."""
    link, home = connection.link, connection.home
    found = await find_version(connection, spellings(key), version)
    proven = await find_holdings(link, found.cap)
    [copies] = await ask_copies(link, [found], home=home.node, prove=False)
    now, lines = connection.clock.now(), {NodeId(line.node): line for line in await ask_peers(link)}

    def holder(node: NodeId, name: str, blocks: int | None, known: datetime | None) -> Holder:
        line, here = lines.get(node), node == home.node
        return Holder(
            format_id(node), name or (line.name if line else ""), line.zone if line else "", here, blocks, known
        )

    answering = [
        holder(node, home.name if node == home.node else "", blocks, moment(now))
        for node, blocks in proven.holders.items()
    ]
    silent = [
        holder(NodeId(line.node), line.name, None, moment_if(max(0.0, now - line.seconds) if line.seconds >= 0 else 0))
        for line in copies.away
        if line.node not in proven.holders
    ]
    answering.sort(key=lambda one: (not one.here, -(one.blocks or 0), one.name))
    return Holders(found.key, proven.blocks, (*answering, *silent))
