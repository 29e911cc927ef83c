"""Decide whether an owner can change networks without leaving data behind, and say what to do if not."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from msgspec import Struct

from capsa.advice import advise
from capsa.core.control.targets import DeviceMark
from capsa.core.ids import NetworkId, NodeId, OwnerId, format_id
from capsa.core.members.former import last_sequences
from capsa.core.members.roster import Roster
from capsa.core.members.statements import CHAIN_NAME, FORMER_DEVICES_MAX
from capsa.core.text.quantities import join
from capsa.errors import RefusedError

_INVITE_INSTEAD = "If you are joining a friend, invite that friend instead: the friend's backups come along, too."


class NodeFacts(Struct, frozen=True):
    """What only the state of a stopped node tells about the obstacles to a change of networks."""

    owner: OwnerId
    node: NodeId
    is_in_bucket: bool
    has_open_fork: bool
    unmerged: Sequence[NodeId]
    """The other devices whose catalogs have entries that this computer's catalog lacks."""
    sequences: Mapping[NodeId, int]
    """The highest known number of each device's catalog heads."""
    on_targets: Mapping[str, Sequence[DeviceMark]]
    """The newest heads that each target was last seen to have, by the target's name."""


def check_only_computer(roster: Roster, owner: OwnerId, node: NodeId) -> None:
    """Raise `RefusedError` if the owner has another computer in the network, or has had very many."""
    if others := [one for one, its_owner in roster.nodes.items() if its_owner == owner and one != node]:
        names = join(sorted(map(roster.device_name, others)))
        raise RefusedError(
            f"You cannot change networks while you have another computer in this one: {names}.",
            advise(
                "Run `capsa revoke NAME` for a computer that is lost, and `capsa leave` on one that you still use.",
                web="Remove your other computers under Network first.",
            )
            + _INVITE_INSTEAD,
        )
    if len(roster.devices_added(owner)) > FORMER_DEVICES_MAX:
        raise RefusedError(
            f"You cannot change networks, because you have had more than {FORMER_DEVICES_MAX} computers.",
            _INVITE_INSTEAD,
        )


def check_store(*, is_in_bucket: bool) -> None:
    if is_in_bucket:
        raise RefusedError("A node that stores its blocks in a bucket cannot change networks.", _INVITE_INSTEAD)


def check_may_join(roster: Roster, owner: OwnerId, node: NodeId, network: NetworkId) -> None:
    """Raise `RefusedError` unless this computer is alone in its network, and has never been in `network`."""
    if network == roster.network:
        raise RefusedError(
            "You have joined this network already.",
            advise(
                "If you have just joined, make a new recovery kit with `capsa kit`, and see `capsa status`. If the "
                "members refuse this computer, give the invite to `capsa join --again`.",
                web="",
            ),
        )
    if any(former.network == network for former in roster.former_networks(owner)):
        raise RefusedError(
            "You have left this network, and cannot bring your backups into it again.",
            advise(
                "Invite its members instead. Each of them runs `capsa leave --alone`, and then joins you.",
                web="Invite its members instead. Each of them leaves that network first, and then joins you.",
            ),
        )
    if others := roster.members - {owner}:
        names = join(sorted(map(roster.name_of, others)))
        raise RefusedError(
            f"You can be in only one network, and yours has other members: {names}.",
            advise(
                "Invite the other person instead. To give up your present network, run `capsa leave --alone` first.",
                web="Invite the other person instead.",
            ),
        )
    check_only_computer(roster, owner, node)


def check_is_newcomer(arriving: Roster, owner: OwnerId, node: NodeId) -> None:
    """Raise `RefusedError` if the owner already has, or had, another computer in the network that it wants to join.

    That computer may need claims which this one has released.
    """
    if set(arriving.devices_added(owner)) - {node} or arriving.former_networks(owner):
        raise RefusedError(
            "Your 24 words belong to a member of that network already, whose backups cannot be merged with these.",
            advise(
                "To get that member's backups, give the invite to `capsa recover --home DIR`, with a new DIR.",
                web="To get that member's backups, recover with your words in a new data directory.",
            ),
        )


def check_node(facts: NodeFacts, roster: Roster) -> None:
    """Raise `RefusedError` if the node has data, or knows of data, that would not come along into another network."""
    check_only_computer(roster, facts.owner, facts.node)
    check_store(is_in_bucket=facts.is_in_bucket)
    if facts.has_open_fork:
        raise RefusedError(
            "Two copies of this data directory have changed your catalog, and their changes are not merged yet.",
            "Stop using the other copy. Make a backup while a member or a target is connected, and try again.",
        )
    if facts.unmerged:
        names = join(sorted(_name(roster, device) for device in facts.unmerged))
        raise RefusedError(
            f"This computer cannot take over the whole catalog of {names}, so files would stay behind.",
            advise(
                "Connect the members and targets that may have it, and try again. If the status says that the catalog "
                "is lost, accept that with `capsa acknowledge`.",
                web="Connect the members and disks that may have it, and try again.",
            ),
        )
    _check_targets(facts, roster)


def _check_targets(facts: NodeFacts, roster: Roster) -> None:
    """Refuse if a target has a catalog that this computer lacks. Only the target may show a computer that shares it."""
    # A target that was not updated since an earlier change of networks has the heads of a former network.
    former = last_sequences(roster.former_networks(facts.owner))
    for name, marks in sorted(facts.on_targets.items()):
        unknown = (mark for mark in marks if mark.sequence > facts.sequences.get(NodeId(mark.device), 0))
        if any(mark.sequence > former.get(mark.device, 0) for mark in unknown):
            raise RefusedError(
                f"{name} has backups from another computer of yours, which would stay behind.",
                advise(
                    "Take them over with `capsa recover --from DISK`, and stop using that computer.",
                    web="Remove that disk under Backups first, or stop using that computer and recover its backups.",
                )
                + _INVITE_INSTEAD,
            )


def lost_claims_error() -> RefusedError:
    """Return the error for a store that has lost claim parts, which therefore cannot be signed again."""
    return RefusedError(
        "This computer's store has lost some of the lists of your blocks, so you cannot change networks now.",
        advise("Fetch them from a target with `capsa recover --from DISK`, or from the members with `capsa repair`."),
    )


def _name(roster: Roster, device: NodeId) -> str:
    name = roster.device_name(device)
    return name if name not in ("", CHAIN_NAME) else f"computer {format_id(device)[:8]}"
