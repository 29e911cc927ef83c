"""Find out which computers store a file, and how many of its blocks each has."""

from __future__ import annotations

from collections import Counter
from datetime import datetime

from msgspec import Struct
from msgspec.structs import replace

from capsa.api.catalog.lookup import find_history
from capsa.api.home.connection import CommandContext
from capsa.api.home.node_status import ask_peers
from capsa.api.results import File, VersionCopies, file_of, moment_if
from capsa.api.targets.listing import ask_targets
from capsa.client.catalog.versions import pick
from capsa.client.copies.counts import ask_copies, with_conflicts
from capsa.client.copies.replication import locate_versions
from capsa.client.copies.verification import count_holdings, find_copies, find_holdings
from capsa.core.catalog.entries import VersionEntry
from capsa.core.files.names import Spellings, spellings
from capsa.core.ids import NodeId, format_id
from capsa.core.text.times import moment


class Holder(Struct, frozen=True):
    """A node that stores blocks of a file."""

    node: str
    """The node's id."""
    name: str
    """The name of the node's computer."""
    zone: str
    """The node's zone (failure domain); empty if none is known."""
    here: bool
    """Whether this is the local node."""
    blocks: int | None
    """The number of blocks that the node proved it has; None if it is offline, but had a copy when last seen."""
    known: datetime | None
    """The time of the proof, or the time when an offline node was last seen."""


class Holders(Struct, frozen=True):
    """The nodes and targets that store a file."""

    key: str
    """The file's stored path."""
    blocks: int
    """The total number of the file's blocks."""
    holders: tuple[Holder, ...]
    """The nodes with blocks of the file: the local node first, then by falling number of blocks."""
    unchecked: tuple[str, ...] = ()
    """The names of the nodes that did not answer, if fewer copies were proven than are wanted."""
    targets: tuple[str, ...] = ()
    """The names of the targets that have the file, by this computer's records."""
    only_on_targets: int = 0
    """How many of the file's blocks are on targets in place of a local copy."""


class FileProof(Struct, frozen=True):
    """The result of asking all members to prove which blocks of a file they store."""

    copies: VersionCopies
    blocks: int
    least: int
    """The smallest number of proven copies of any of the file's blocks."""
    proven: tuple[Holder, ...]
    """The holders that answered with a proof."""
    silent: tuple[Holder, ...]
    """The holders that did not answer, but had a copy earlier."""
    targets: tuple[str, ...] = ()
    """The names of the backup targets that count as having the file."""
    only_on_targets: int = 0
    """The number of blocks that are on a target instead of the local disk. `copies` counts them as local."""
    unchecked: tuple[str, ...] = ()
    """The names of the nodes that did not answer, if fewer copies were proven than are wanted."""


async def describe(connection: CommandContext, path: str) -> File:
    """Return a file's metadata and copy counts. Holders are asked only if the node has no record of the copies."""
    view = await find_history(connection, spellings(path))
    version = pick(view, None)
    [copies] = with_conflicts(await find_copies(connection.link, [version], home=connection.home.node), [view])
    return file_of(version, copies)


async def prove_file(connection: CommandContext, path: Spellings, version: str | None = None) -> FileProof:
    """Ask all members to prove now what they have of a file."""
    link, home = connection.link, connection.home.node
    view = await find_history(connection, path)
    found = pick(view, version)
    holdings, own = await find_holdings(link, found), found.dot.device == home
    [recorded] = await ask_copies(link, [found], home=home, prove=own, watched=True)
    now, peers = connection.clock.now(), {line.node: line for line in await ask_peers(link)}
    # The roster supplies the local node's name, because a node that does not listen is not in its own peer list.
    roster = await connection.roster()

    def holder(node: bytes, name: str, blocks: int | None, known: datetime | None) -> Holder:
        peer = peers.get(node)
        name, zone = (name or peer.name, peer.zone) if peer else (name or roster.device_name(NodeId(node)), "")
        return Holder(format_id(node), name, zone, node == home, blocks, known)

    held = holdings.holders - Counter({home: holdings.on_targets})
    proven = tuple(holder(node, "", blocks, moment(now)) for node, blocks in held.items())
    silent = tuple(
        holder(line.node, line.name, None, moment_if(max(0.0, now - line.seconds) if line.seconds >= 0 else 0))
        for line in recorded.away
        if line.node not in holdings.holders
    )
    copies = recorded if own or recorded.counted else await count_holdings(link, found, holdings, home=home)
    targets, has_enough = await _find_targets(connection, found)
    [copies] = with_conflicts([replace(copies, is_safe_on_targets=has_enough and copies.durable > 0)], [view])
    unchecked = tuple(holdings.silent.values()) if holdings.least < copies.wanted else ()
    return FileProof(copies, holdings.blocks, holdings.least, proven, silent, targets, holdings.on_targets, unchecked)


async def _find_targets(connection: CommandContext, version: VersionEntry) -> tuple[tuple[str, ...], bool]:
    """Return the names of the targets that have a version, and whether they suffice without copies on members."""
    if not (lines := await ask_targets(connection)):
        return (), False
    [found] = await locate_versions(connection.link, [version], home=connection.home.node)
    return tuple(line.name for line in lines if line.id in found.targets), bool(found.has_enough_targets)


async def find_holders(connection: CommandContext, path: str, version: str | None) -> Holders:
    """Ask all members to prove their copies of a file, and return the nodes that store it."""
    proof = await prove_file(connection, spellings(path), version)
    proven = sorted(proof.proven, key=lambda one: (not one.here, -(one.blocks or 0), one.name))
    path, holders = proof.copies.version.key, (*proven, *proof.silent)
    return Holders(path, proof.blocks, holders, proof.unchecked, proof.targets, proof.only_on_targets)
