"""Lists of the network's nodes, for screens, invites and contact cards."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import Final

import msgspec

from capsa.core.control.status import ContactLine, PeerLine, PeersReply, SlowedOwner
from capsa.core.gossip.values import Record
from capsa.core.ids import NodeId, OwnerId
from capsa.core.members.named_nodes import NamedNode
from capsa.core.messages import BODY_SIZE_MAX, LIST_MAX
from capsa.core.peers.failure_detector import NodeState, NodeView
from capsa.node.members.membership import Members
from capsa.runtime import loop_time

_CONTACTS_MAX: Final = 16
_PAGE_SIZE_MAX: Final = BODY_SIZE_MAX // 2


def name_nodes(members: Members, nodes: Iterable[NodeId], *, people: bool = False) -> tuple[NamedNode, ...]:
    """Return the owners and display names of up to `LIST_MAX` nodes, sorted by id. Non-members are omitted.

    If `people` is true, the owner's name is preferred to the computer's name.
    """
    owners, name_of = members.roster.nodes, members.roster.name_of
    some = sorted(owners.keys() & set(nodes))[:LIST_MAX]
    named = []
    for node in some:
        record, person = members.record(node), name_of(owners[node])
        own = (record.name if record else "") or members.roster.device_name(node)
        named.append(NamedNode(node, owners[node], (person or own) if people else (own or person)))
    return tuple(named)


def name_silent(members: Members, answered: Iterable[NodeId]) -> tuple[NamedNode, ...]:
    """Return the other members' nodes that have not answered a request, whether or not they could be asked."""
    return name_nodes(members, set(members.others()).difference(answered))


def name_slowed(members: Members) -> tuple[SlowedOwner, ...]:
    """Return up to `LIST_MAX` members who are being rate-limited, with the kinds of requests concerned."""
    slowed = [(owner, work) for owner, work in members.floods.slowed().items() if members.roster.is_member(owner)]
    return tuple(SlowedOwner(owner, members.roster.name_of(owner), tuple(work)) for owner, work in slowed[:LIST_MAX])


def contacts(members: Members, here: NodeId) -> list[ContactLine]:
    """Return the nodes and addresses for a contact card: the local node `here` first, then online nodes."""
    views = _views(members)
    listed = [record for record in members.gossip.records() if record.values.addresses]

    def away(record: Record) -> tuple[bool, bool]:
        view = views.get(record.node)
        return record.node != here, view is not None and view.state is not NodeState.ALIVE

    some = sorted(listed, key=away)[:_CONTACTS_MAX]
    return [ContactLine(record.node, OwnerId(record.values.owner), record.values.addresses) for record in some]


def peer_lines(members: Members, here: NodeId) -> list[PeerLine]:
    """Return a status row for every node: the local node `here` first, and then the others by id."""
    views, lines = _views(members), []
    for record in sorted(members.gossip.records(), key=lambda record: record.node != here):
        view, values, owner = views.get(record.node), record.values, OwnerId(record.values.owner)
        age = 0.0 if record.node == here else view.seen_age_s if view and view.seen_age_s is not None else -1.0
        state = NodeState.ALIVE if record.node == here else view.state if view else NodeState.SUSPECT
        lines.append(
            PeerLine(
                record.node,
                owner,
                values.name or members.roster.device_name(record.node),
                values.zone,
                str(state),
                values.addresses,
                values.free,
                values.capacity,
                age,
                members.away_until(record.node),
            )
        )
    return lines


def other_lines(members: Members, here: NodeId) -> list[PeerLine]:
    """Return a status row for every node except the local node `here`."""
    return [line for line in peer_lines(members, here) if line.node != here]


def page_of(lines: Sequence[PeerLine], after: bytes) -> PeersReply:
    """Return the page of node status rows that follows the node id `after`, or the first page if that is empty.

    If that node is no longer a member, the page begins with the next id.
    """
    here, others = lines[:1], lines[1:]
    if after and not (here and here[0].node == after):
        here, others = (), [line for line in others if line.node > after]
    elif after:
        here = ()
    rest = (*here, *others)
    size, count = 0, 0
    for line in rest[:LIST_MAX]:
        size += len(msgspec.msgpack.encode(line))
        if count and size > _PAGE_SIZE_MAX:
            break
        count += 1
    return PeersReply(rest[:count], count < len(rest))


def _views(members: Members) -> dict[NodeId, NodeView]:
    return {view.node: view for view in members.table.view(loop_time())}
