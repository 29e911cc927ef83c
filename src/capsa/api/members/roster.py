"""List the network's members and devices, and resolve typed names to members, devices, nodes or zones."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Mapping, Sequence
from datetime import datetime
from difflib import get_close_matches
from typing import Final, TypeVar

from msgspec import Struct
from msgspec.structs import replace

from capsa.advice import at_terminal
from capsa.api.home.connection import CommandContext
from capsa.api.home.node_status import PeerLine, ask_peers
from capsa.api.results import Peer
from capsa.client.catalog.current import ask_heads
from capsa.client.members import read_roster
from capsa.core.catalog.heads import Head
from capsa.core.ids import OwnerId, format_id
from capsa.core.members.member_list import DeviceEntry, MemberEntry, list_members
from capsa.core.members.roster import Roster
from capsa.core.text.times import moment
from capsa.errors import NotFoundError, UsageError

_SUGGESTIONS_MAX: Final = 3
"""The maximum number of similar names to suggest for an unknown name."""
ID_SHOWN: Final = 12
"""The length of an abbreviated id, as `capsa peers` prints it and as commands accept it."""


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


_Seen = TypeVar("_Seen", MemberDevice, Peer)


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


def last_seen(computer: _Seen, stored: Mapping[str, datetime]) -> _Seen:
    """Return a computer with its last-seen time raised to the time when it last stored a file.

    This matters after a recovery, because the new node has never been connected to the lost computer.
    """
    return replace(computer, seen=max(filter(None, (computer.seen, stored.get(computer.node))), default=None))


def find_subjects(word: str, entries: Sequence[MemberEntry], peers: Mapping[bytes, PeerLine]) -> list[bytes]:
    """Return the ids of the members and devices that match a name or id, ignoring case.

    Revoked members and devices are returned only if no current one matches. Raises `NotFoundError` if nothing matches.
    """
    wanted = word.strip().casefold()
    for subject in (one for entry in entries for one in (entry.owner, *(device.node for device in entry.devices))):
        # A full id takes precedence, even if somebody else has chosen that id as their name.
        if format_id(subject) == wanted:
            return [subject]
    present, past = list[bytes](), list[bytes]()
    for entry in entries if wanted else ():
        if matches_name_or_id(wanted, entry.owner, entry.name):
            (past if entry.revoked else present).append(entry.owner)
        for device in entry.devices:
            name = device.name or (peers[device.node].name if device.node in peers else "")
            if matches_name_or_id(wanted, device.node, name):
                (past if device.revoked else present).append(device.node)
    if not present and not past:
        called = [name for each in entries for name in (each.name, *(device.name for device in each.devices))]
        names = {name.casefold(): name for name in called if name}
        near = [name for name in names if wanted and wanted in name.split()] or get_close_matches(wanted, names)
        hint = " or ".join(f"'{names[name]}'" for name in near[:_SUGGESTIONS_MAX])
        raise NotFoundError(
            f"No member or device is called {word!r}.",
            f"Did you mean {hint}?" if hint else at_terminal("`capsa members` lists them."),
        )
    return present or past


def matches_name_or_id(wanted: str, identifier: bytes, name: str) -> bool:
    """Whether a word in lower case is this name, or the beginning of this id."""
    by_id = len(wanted) >= ID_SHOWN and format_id(identifier).startswith(wanted)
    return by_id or name.casefold() == wanted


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


def find_nodes(
    word: str, peers: Sequence[PeerLine], name_of: Callable[[OwnerId], str] = lambda _: ""
) -> list[PeerLine]:
    """Return the nodes that match the name or id of a node, a zone or an owner, ignoring case.

    `name_of` gives an owner's name, which is tried only if no node or zone has that name. Raises `NotFoundError` if
    nothing matches, and `UsageError` if the name is ambiguous.
    """
    wanted = word.strip().casefold()
    meanings: defaultdict[tuple[str, bytes], set[bytes]] = defaultdict(set)
    owners = {peer.node: name_of(OwnerId(peer.owner)) for peer in peers}
    is_taken = any(wanted in (peer.name.casefold(), peer.zone.casefold()) for peer in peers)
    for peer in peers if wanted else ():
        if (peer.name if is_taken else owners[peer.node]).casefold() == wanted:
            meanings["name", peer.owner].add(peer.node)
        if peer.zone.casefold() == wanted:
            meanings["zone", b""].add(peer.node)
        for kind, identifier in (("node", peer.node), ("owner", peer.owner)):
            if len(wanted) >= ID_SHOWN and format_id(identifier).startswith(wanted):
                meanings[kind, identifier].add(peer.node)
    different = {frozenset(nodes) for nodes in meanings.values()}
    if not different:
        known = {name.casefold(): name for peer in peers for name in (peer.name, peer.zone, owners[peer.node]) if name}
        near = " or ".join(f"'{known[name]}'" for name in get_close_matches(wanted, known))
        hint = f"Did you mean {near}?" if near else at_terminal("`capsa peers` lists them.")
        raise NotFoundError(f"No node, owner or zone is called {word!r}.", hint)
    nodes = [peer for peer in peers if any(peer.node in meaning for meaning in different)]
    if len(different) > 1:
        ids = ", ".join(f"{format_id(peer.node)[:ID_SHOWN]} ({peer.name})" for peer in nodes)
        raise UsageError(f"{word!r} could mean different nodes.", f"Give the ids of those that you mean: {ids}.")
    return nodes
