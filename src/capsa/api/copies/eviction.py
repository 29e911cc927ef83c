"""Evict owners from this computer: it stores nothing more for them, and moves their blocks to other nodes."""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress

from capsa.advice import Advice, advise
from capsa.api.home.connection import CommandContext
from capsa.api.home.node_status import PeerLine, ask_peers
from capsa.api.members.loss import find_last_copies
from capsa.api.members.network import ask_balance
from capsa.api.members.roster import find_nodes, find_subjects
from capsa.api.results import EvictedOwner
from capsa.client.members import read_roster
from capsa.core.control.copies import Evict
from capsa.core.ids import OwnerId, format_id, parse_id
from capsa.core.members.member_list import list_members
from capsa.core.members.names import ID_SHOWN, Named, check_one_member, find_named
from capsa.core.members.revocation import may_revoke, owner_of
from capsa.core.members.roster import Roster
from capsa.errors import NotFoundError


async def evict(connection: CommandContext, names: Sequence[str], *, undo: bool = False) -> list[EvictedOwner]:
    """Stop storing data for the named owners, or resume if `undo` is set. Return all evicted owners, sorted by name.

    A name is that of a zone, a node or an owner, or an id, as `capsa members --all` shows them. Raises `NotFoundError`
    for an unknown name, and `UsageError` for an ambiguous one.
    """
    peers, roster = await ask_peers(connection.link), await read_roster(connection.link, connection.home.network)
    held = [parse_id(one.owner) for one in (await ask_balance(connection)).owners if one.kept_for] if names else []
    owners = {owner for name in names for owner in _find_owners(name, peers, roster, held)}
    reply = await connection.link.ask(Evict(tuple(sorted(owners)), undo))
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


async def advise_deletion(connection: CommandContext, evicted: Sequence[EvictedOwner]) -> dict[str, Advice]:
    """Say how to delete the data of those evicted members who have left, by their ids.

    An eviction never deletes last copies, and such a member has no computer that could remove the files.
    """
    if not any(one.last or one.stuck for one in evicted):
        return {}
    roster, me = await connection.roster(), connection.home.owner
    departed = {format_id(one.owner): one.owner for one in list_members(roster) if one.left is not None}
    advice = {}
    for one in (one for one in evicted if one.owner in departed and (one.last or one.stuck)):
        if may_revoke(roster, me, departed[one.owner]):
            advice[one.owner] = advise(
                "This member has left. To have the data deleted after 30 days, run `capsa revoke {id}`.",
                id=one.owner[:ID_SHOWN],
            )
        elif roster.nodes.keys() == {connection.home.node}:
            advice[one.owner] = advise(
                "This member has left, and you cannot revoke them. To have the data deleted after 30 days, go on in a "
                "network of your own: `capsa leave --alone`"
            )
    return advice


def _find_owners(name: str, peers: Sequence[PeerLine], roster: Roster, held: Sequence[bytes]) -> set[bytes]:
    """Return the owners that a name stands for. Members and computers without a current node are tried last.

    `held` has the owners whose data this node holds. Those from a former network are known only by their ids.
    """
    with suppress(NotFoundError):
        return {peer.owner for peer in find_nodes(name, peers, list_members(roster))}
    found = find_named(name, [Named(owner, "", owner) for owner in held])
    check_one_member(name, found)
    subjects = [one.id for one in found] or find_subjects(name, list_members(roster, revoked=True), {})
    return {owner_of(roster, subject) or subject for subject in subjects}
