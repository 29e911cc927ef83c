"""List the network's members and devices, and resolve typed names to members, devices, nodes or zones."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from datetime import datetime
from difflib import get_close_matches
from typing import Final

from msgspec import Struct
from msgspec.structs import replace

from capsa.advice import at_terminal
from capsa.api.home.connection import CommandContext
from capsa.api.home.node_status import PeerLine, ask_peers
from capsa.api.results import Peer
from capsa.client.catalog.current import ask_heads
from capsa.client.members import read_roster
from capsa.core.catalog.heads import Head
from capsa.core.ids import NodeId, format_id
from capsa.core.members.member_list import DeviceEntry, MemberEntry, list_members
from capsa.core.members.names import Named, ambiguous_name, check_one_computer, check_one_member, find_named
from capsa.core.members.roster import Roster
from capsa.core.text.times import moment, show_day
from capsa.errors import NotFoundError

_SUGGESTIONS_MAX: Final = 3
"""The maximum number of similar names to suggest for an unknown name."""


class MemberDevice(Struct, frozen=True):
    """One of a member's computers."""

    node: str
    """The device's id."""
    name: str
    since: datetime
    """When the device was added to the network."""
    seen: datetime | None
    """When the device's node last answered; None if it never did. For your own computers, storing a file counts too."""
    state: str
    """The device's state: `alive`, `suspect`, `gone`, `revoked`, or `unknown` if its node never announced itself."""
    successor: str | None = None
    """The id of the computer that has replaced this device, if any."""


class Member(Struct, frozen=True):
    """A member of the network, with their devices."""

    owner: str
    """The member's id."""
    name: str
    inviter: str | None
    """The id of the member who invited this member; None for the founder."""
    since: datetime
    """When the member joined the network."""
    revoked: bool
    devices: tuple[MemberDevice, ...]
    leads: bool = False
    """Whether the member is the network's leader, who can revoke any other member."""
    left: datetime | None = None
    """When the member's last computer left the network; None while the member has a computer."""


async def ask_members(connection: CommandContext, *, revoked: bool = False) -> list[Member]:
    """Return the members, each listed after their inviter. `revoked` includes former members and devices."""
    roster = await read_roster(connection.link, connection.home.network)
    peers = {peer.node: peer for peer in await ask_peers(connection.link)}
    now, stored = connection.clock.now(), await ask_last_stored(connection)
    members = [member_of(entry, peers, now, roster) for entry in list_members(roster, revoked=revoked)]
    return [replace(one, devices=tuple(last_seen(device, stored) for device in one.devices)) for one in members]


async def has_other_nodes(connection: CommandContext) -> bool:
    """Whether the network has any computer besides this one, even one that has never answered."""
    return any(node != connection.home.node for node in (await connection.roster()).nodes)


async def ask_last_stored(connection: CommandContext) -> dict[str, datetime]:
    """Return when each computer of the owner last stored something, by its id."""
    now = connection.clock.now()
    heads = [Head.parse(head, connection.home.network) for head in await ask_heads(connection.link, may_be_stale=True)]
    return {format_id(head.device): moment(min(head.created, now)) for head in heads if head.created}


def last_seen[Seen: (MemberDevice, Peer)](computer: Seen, stored: Mapping[str, datetime]) -> Seen:
    """Return a computer with its last-seen time raised to the time when it last stored a file.

    This matters after a recovery, because the new node has never been connected to the lost computer.
    """
    return replace(computer, seen=max(filter(None, (computer.seen, stored.get(computer.node))), default=None))


def find_subjects(word: str, entries: Sequence[MemberEntry], peers: Mapping[bytes, PeerLine]) -> list[bytes]:
    """Return the ids of the member and the devices that match a name or id, ignoring case. All have one owner.

    Revoked members and devices are returned only if no current one matches. Raises `NotFoundError` if nothing matches,
    and `UsageError` if the word fits several members or their devices.
    """
    known = list_named(entries, peers)
    if not (found := find_named(word, known)):
        wanted, names = word.strip().casefold(), {one.name.casefold(): one.name for one in known if one.name}
        near = [name for name in names if wanted and wanted in name.split()] or get_close_matches(wanted, names)
        hint = " or ".join(f"'{names[name]}'" for name in near[:_SUGGESTIONS_MAX])
        raise NotFoundError(
            f"No member or device is called {word!r}.",
            f"Did you mean {hint}?" if hint else at_terminal("`capsa members` lists them."),
        )
    revoked: set[bytes] = {entry.owner for entry in entries if entry.revoked}
    revoked |= {device.node for entry in entries for device in entry.devices if device.revoked}
    found = [one for one in found if one.id not in revoked] or found
    check_one_member(word, found)
    return [one.id for one in found]


def list_named(entries: Sequence[MemberEntry], peers: Mapping[bytes, PeerLine]) -> list[Named]:
    """Return members and their devices in the form in which typed names are looked up."""
    names, known = {entry.owner: entry.name for entry in entries}, list[Named]()
    for entry in entries:
        inviter = entry.inviter and names.get(entry.inviter)
        detail = f"{f'invited by {inviter}' if inviter else 'joined'} on {show_day(entry.since)}"
        known.append(Named(entry.owner, entry.name, entry.owner, detail))
        for device in entry.devices:
            name = device.name or (peers[device.node].name if device.node in peers else "")
            detail = f"added by {entry.name or 'its owner'} on {show_day(device.since)}"
            known.append(Named(device.node, name, entry.owner, detail))
    return known


def member_of(entry: MemberEntry, peers: Mapping[bytes, PeerLine], now: float, roster: Roster) -> Member:
    """Convert an entry of the membership list to the public `Member`."""
    return Member(
        format_id(entry.owner),
        entry.name,
        None if entry.inviter is None else format_id(entry.inviter),
        moment(entry.since),
        entry.revoked,
        tuple(device_of(device, peers, now) for device in entry.devices),
        entry.owner == roster.leader,
        None if entry.left is None else moment(entry.left),
    )


def device_of(device: DeviceEntry, peers: Mapping[bytes, PeerLine], now: float) -> MemberDevice:
    """Convert a device entry to the public `MemberDevice`. A device without a name gets its owner's name."""
    peer = peers.get(device.node)
    seen = moment(now - peer.seen_seconds_ago) if peer is not None and peer.seen_seconds_ago >= 0 else None
    state = "revoked" if device.revoked else peer.state if peer is not None else "unknown"
    name, successor = (
        device.name or (peer.name if peer else ""),
        format_id(device.successor) if device.successor else None,
    )
    return MemberDevice(format_id(device.node), name, moment(device.since), seen, state, successor)


def find_nodes(word: str, peers: Sequence[PeerLine], entries: Sequence[MemberEntry] = ()) -> list[PeerLine]:
    """Return the nodes that match the name or id of a node, a zone or an owner, ignoring case.

    `entries` has the current members. A member's name means all their nodes, unless some of these have that name too.
    Raises `NotFoundError` if no node matches, and `UsageError` if the word is ambiguous.
    """
    known = {peer.owner: Named(peer.owner, "", peer.owner) for peer in peers}
    known |= {one.id: one for one in list_named(entries, {})}
    for peer in peers:
        detail = known[peer.node].detail if peer.node in known else ""
        known[peer.node] = Named(peer.node, peer.name, peer.owner, detail)
    found, wanted = find_named(word, list(known.values())), word.strip().casefold()
    check_one_member(word, found)
    ids = {one.id for one in found}
    named = [peer for peer in peers if peer.node in ids] or [peer for peer in peers if peer.owner in ids]
    in_zone = [peer for peer in peers if wanted and peer.zone.casefold() == wanted]
    if found and in_zone and named != in_zone:
        raise ambiguous_name(word, dict.fromkeys((*found, *(known[peer.node] for peer in in_zone))))
    if not named and not in_zone:
        called = (name for peer in peers for name in (peer.name, peer.zone, known[peer.owner].name))
        names = {name.casefold(): name for name in called if name}
        near = " or ".join(f"'{names[name]}'" for name in get_close_matches(wanted, names))
        hint = f"Did you mean {near}?" if near else at_terminal("`capsa peers` lists them.")
        raise NotFoundError(f"No node, owner or zone is called {word!r}.", hint)
    return named or in_zone


async def find_computer(connection: CommandContext, word: str) -> NodeId:
    """Return the one node with this name or id. Raises `NotFoundError`, and `UsageError` if several match."""
    peers = {peer.node: peer for peer in await ask_peers(connection.link)}
    # `capsa peers` shows the name that a node announces, and `capsa members` the one that its owner has signed.
    known = [Named(peer.node, peer.name, peer.owner) for peer in peers.values()]
    known += [one for one in list_named(list_members(await connection.roster()), peers) if one.id in peers]
    found = list({one.id: one for one in find_named(word, known)}.values())
    if not found:
        raise NotFoundError(f"No computer is called {word!r}.", at_terminal("`capsa peers` lists them."))
    check_one_computer(word, found)
    return NodeId(found[0].id)
