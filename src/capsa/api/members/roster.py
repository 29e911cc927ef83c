"""The members of the network, and ending the membership of owners and devices."""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from datetime import datetime
from difflib import get_close_matches
from typing import Final

from msgspec import Struct
from msgspec.structs import replace

from capsa.api.home.connection import HomeConnection
from capsa.api.home.node_status import PeerLine, ask_peers
from capsa.api.members.network import ask_balance
from capsa.api.members.node_names import ID_SHOWN
from capsa.api.members.rotation import Rotation
from capsa.api.results import moment
from capsa.client.members import publish, read_roster
from capsa.core.catalog.chains import ChainReply, TellChain
from capsa.core.control.members import PUBLISHED_MAX
from capsa.core.ids import format_id
from capsa.core.members.member_list import DeviceEntry, MemberEntry, list_members
from capsa.core.members.revocation import RevocationPlan, check_revoker, plan_revocation
from capsa.core.members.roster import Roster
from capsa.core.members.statements import CHAIN_NAME
from capsa.errors import NotFoundError, RefusedError, UsageError

_NEAR_MAX: Final = 3
"""Names that are suggested in place of an unknown one."""


class MemberDevice(Struct, frozen=True):
    """A device of a member, and since when it is one; `seen` is when its node last answered, None if it never did.

    `state` is alive, suspect or gone, revoked, or unknown for a node that never told others of itself.
    """

    node: str
    name: str
    since: datetime
    seen: datetime | None
    state: str


class Member(Struct, frozen=True):
    """An owner, who invited it (an owner's id; None for the founder), since when it is a member, and its devices.

    The one who `leads` can revoke every other member.
    """

    owner: str
    name: str
    inviter: str | None
    since: datetime
    revoked: bool
    devices: tuple[MemberDevice, ...]
    leads: bool = False


class Revocation(Struct, frozen=True):
    """What revoking an owner, or one `device` of it, does or did.

    `leaving` are the members that are none any more, `devices` those that get no connection any more. They store at
    most `stored` bytes for others, and those copies are made again elsewhere. This computer keeps `kept_for` bytes for
    those who leave, and they about `kept_by` for it. `staying` members were invited by the owner and stay. An owner
    remains a member through its other `inviters`, until they revoke it, too. `final`: no invite brings this owner back.

    `changed` is false if all this was done before. `told` is how many other nodes know it already, None before it is
    carried out. `secret` is the network's new one, if it was changed because the device was stolen.
    """

    subject: str
    name: str
    owner: str
    device: bool
    leaving: tuple[Member, ...]
    devices: tuple[MemberDevice, ...]
    staying: int
    stored: int
    kept_for: int
    kept_by: int
    inviters: tuple[str, ...]
    final: bool
    changed: bool
    told: int | None = None
    secret: Rotation | None = None


async def ask_members(connection: HomeConnection, *, revoked: bool = False) -> list[Member]:
    """Return the members, each behind its inviter; with `revoked`, past members and devices as well."""
    roster = await read_roster(connection.link, connection.home.network)
    peers = {peer.node: peer for peer in await ask_peers(connection.link)}
    now = connection.clock.now()
    return [_member_of(entry, peers, now, roster) for entry in list_members(roster, revoked=revoked)]


async def revoke(
    connection: HomeConnection,
    name: str,
    *,
    with_invitees: bool = False,
    preview: bool = False,
    shown: Collection[str] | None = None,
) -> Revocation:
    """End the membership of an owner or a device, given by name or id; with `preview`, only find out what that does.

    Members whom a revoked owner invited stay, unless `with_invitees` is set. A repeat changes nothing. Raises
    `NotFoundError` for a name that nobody has, `UsageError` for one with several meanings, `RefusedError` if this owner
    may not, or if other devices would leave than those that an earlier preview has `shown`.
    """
    roster = await read_roster(connection.link, connection.home.network)
    lines = await ask_peers(connection.link)
    peers, entries = {peer.node: peer for peer in lines}, list_members(roster, revoked=True)
    me, here = connection.home.owner, connection.home.node

    def may(subject: bytes) -> bool:
        try:
            check_revoker(roster, subject, me, here)
        except RefusedError:
            return False
        return True

    meant = await _find_chains(connection, roster, name) or find_subjects(name, entries, peers)
    allowed = [subject for subject in meant if may(subject)] or meant[:1]
    if len(allowed) > 1:
        raise _ambiguous(name, allowed, entries, peers)
    plan = plan_revocation(
        roster,
        allowed[0],
        key=connection.keys.signing,
        device=connection.home.device(),
        now=int(connection.clock.now()),
        with_invitees=with_invitees,
    )
    found = await _foresee(connection, roster, plan, entries, peers)
    if shown is not None and {one.node for one in found.devices}.difference(shown):
        raise RefusedError(
            "The network changed meanwhile, and more members would leave.", "Look again at what this does."
        )
    if preview:
        return found
    told = 0
    for start in range(0, len(plan.statements), PUBLISHED_MAX):
        told = await publish(connection.link, plan.statements[start : start + PUBLISHED_MAX])
    return replace(found, told=told)


async def _find_chains(connection: HomeConnection, roster: Roster, word: str) -> list[bytes]:
    """Return the ids that a word names under which other copied homes of this owner write.

    They run no node and are in no list, but a message names one whose catalog cannot be read.
    """
    wanted = word.strip().casefold()
    found = [
        node
        for node, certificates in roster.ledger.certificates.items()
        if len(wanted) >= ID_SHOWN and format_id(node).startswith(wanted)
        if any((one.signer, one.body.name) == (connection.home.owner, CHAIN_NAME) for one in certificates)
    ]
    own = (await connection.link.ask(TellChain(), ChainReply)).device if found else None
    return [node for node in found if node != own]


def find_subjects(word: str, entries: Sequence[MemberEntry], peers: Mapping[bytes, PeerLine]) -> list[bytes]:
    """Return the owners and devices that a word names, in upper or lower case; past ones only if no present one is.

    Raises `NotFoundError` if there is none.
    """
    wanted = word.strip().casefold()
    for subject in (one for entry in entries for one in (entry.owner, *(device.node for device in entry.devices))):
        if format_id(subject) == wanted:  # whatever others call themselves
            return [subject]
    present, past = list[bytes](), list[bytes]()
    for entry in entries if wanted else ():
        if _is_called(wanted, entry.owner, entry.name):
            (past if entry.revoked else present).append(entry.owner)
        for device in entry.devices:
            name = device.name or (peers[device.node].name if device.node in peers else "")
            if _is_called(wanted, device.node, name):
                (past if device.revoked else present).append(device.node)
    if not present and not past:
        called = [name for each in entries for name in (each.name, *(device.name for device in each.devices))]
        names = {name.casefold(): name for name in called if name}
        near = [name for name in names if wanted and wanted in name.split()] or get_close_matches(wanted, names)
        hint = " or ".join(f"'{names[name]}'" for name in near[:_NEAR_MAX])
        raise NotFoundError(
            f"No member or device is called {word!r}.",
            f"Did you mean {hint}?" if hint else "'capsa members' lists them.",
        )
    return present or past


def _is_called(wanted: str, identifier: bytes, name: str) -> bool:
    by_id = len(wanted) >= ID_SHOWN and format_id(identifier).startswith(wanted)
    return by_id or name.casefold() == wanted


def _ambiguous(
    word: str, subjects: Sequence[bytes], entries: Sequence[MemberEntry], peers: Mapping[bytes, PeerLine]
) -> UsageError:
    meanings = []
    for entry in entries:
        if entry.owner in subjects:
            meanings.append(f"{format_id(entry.owner)[:ID_SHOWN]} (the member {entry.name})")
        for device in entry.devices:
            if device.node in subjects:
                name = _device_of(device, peers, 0.0).name
                meanings.append(f"{format_id(device.node)[:ID_SHOWN]} ({entry.name}'s device {name})")
    return UsageError(
        f"{word!r} has several meanings.",
        f"Give the id of the one that you mean, as 'capsa members' shows it: {', '.join(meanings)}.",
    )


async def _foresee(
    connection: HomeConnection,
    roster: Roster,
    plan: RevocationPlan,
    entries: Sequence[MemberEntry],
    peers: Mapping[bytes, PeerLine],
) -> Revocation:
    """Say what a plan does, with the bytes that are affected."""
    now = connection.clock.now()
    members = [_member_of(entry, peers, now, roster) for entry in entries]
    leaving = tuple(one for one, entry in zip(members, entries, strict=True) if entry.owner in plan.leaving)
    gone = {format_id(node) for node in plan.nodes}
    devices = tuple(device for one in members for device in one.devices if device.node in gone)
    names = {one.owner: one.name for one in members}
    names |= {device.node: device.name for one in members for device in one.devices}
    balance = await ask_balance(connection) if leaving else None
    shares = [one for one in balance.owners if one.owner in {each.owner for each in leaving}] if balance else []
    subject, owner = format_id(plan.subject), format_id(plan.owner)
    return Revocation(
        subject=subject,
        name=names.get(subject, CHAIN_NAME),
        owner=owner,
        device=plan.is_device,
        leaving=leaving,
        devices=devices,
        staying=0
        if plan.is_device
        else sum(one.inviter == owner and not one.revoked for one in members)
        - sum(one.inviter == owner for one in leaving),
        stored=sum(peer.capacity - peer.free for peer in peers.values() if peer.node in plan.nodes),
        kept_for=sum(one.kept_for for one in shares),
        kept_by=sum(one.kept_by for one in shares),
        inviters=tuple(names.get(format_id(one), "") or format_id(one)[:ID_SHOWN] for one in sorted(plan.inviters)),
        final=plan.is_device or connection.home.owner == roster.leader,
        changed=bool(plan.statements),
    )


def _member_of(entry: MemberEntry, peers: Mapping[bytes, PeerLine], now: float, roster: Roster) -> Member:
    return Member(
        format_id(entry.owner),
        entry.name,
        None if entry.inviter is None else format_id(entry.inviter),
        moment(entry.since),
        entry.revoked,
        tuple(_device_of(device, peers, now) for device in entry.devices),
        entry.owner == roster.leader,
    )


def _device_of(device: DeviceEntry, peers: Mapping[bytes, PeerLine], now: float) -> MemberDevice:
    """Return a device as programs see it, by its own name, else its owner's."""
    peer = peers.get(device.node)
    seen = moment(now - peer.seen_seconds_ago) if peer is not None and peer.seen_seconds_ago >= 0 else None
    state = "revoked" if device.revoked else peer.state if peer is not None else "unknown"
    return MemberDevice(
        format_id(device.node), device.name or (peer.name if peer else ""), moment(device.since), seen, state
    )
