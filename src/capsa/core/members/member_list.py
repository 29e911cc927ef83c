"""List the members of a network as a tree: who invited whom, and their devices."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable

from msgspec import Struct

from capsa.core.ids import NodeId, OwnerId
from capsa.core.members.roster import Roster
from capsa.core.members.statements import KIND_REVOCATION, Admission, read_statement


class DeviceEntry(Struct, frozen=True):
    """A device in the list of members: its name (or its owner's), and the Unix time at which it was added."""

    node: NodeId
    name: str
    since: int
    revoked: bool
    successor: NodeId | None = None


class MemberEntry(Struct, frozen=True):
    """An owner, who invited it (None for the founder), and when it was admitted, in Unix seconds."""

    owner: OwnerId
    name: str
    inviter: OwnerId | None
    since: int
    devices: tuple[DeviceEntry, ...]
    revoked: bool
    left: int | None = None
    """The Unix time at which the member's last computer left the network; None while the member has a computer."""


def list_members(roster: Roster, *, revoked: bool = False) -> list[MemberEntry]:
    """List the members in tree order: each after its inviter, and otherwise in the order of admission.

    If `revoked` is true, all revocations are ignored, so that former members and devices are included. Statements that
    were signed after a revocation then count too, so the list may have owners who were never members.
    """
    ever = roster
    if revoked:
        statements = (each for each in roster.statements if each.kind != KIND_REVOCATION)
        ever = Roster.evaluate(roster.network, statements)
    devices: defaultdict[OwnerId, list[DeviceEntry]] = defaultdict(list)
    for node, owner in {**ever.nodes, **roster.nodes}.items():
        certificate = next(each.body for each in roster.ledger.certificates[node] if each.signer == owner)
        name = roster.new_name(owner, node) or certificate.name or roster.device_name(node) or ever.device_name(node)
        last = roster.successor_of(node)
        entry = DeviceEntry(
            node, name, certificate.created, roster.owner_of(node) is None, None if last == node else last
        )
        devices[owner].append(entry)
    entries: dict[OwnerId, MemberEntry] = {}
    without_computer = roster.members.difference(roster.nodes.values())
    for owner in ever.members | roster.members:
        inviter, since = _way_of(roster if roster.is_member(owner) else ever, owner)
        some = tuple(sorted(devices[owner], key=lambda each: (each.since, each.node)))
        name = roster.name_of(owner) or ever.name_of(owner)
        left = _last_device_revoked(roster, owner) if owner in without_computer else None
        entries[owner] = MemberEntry(owner, name, inviter, since, some, not roster.is_member(owner), left)
    return _as_tree(entries)


def _last_device_revoked(roster: Roster, owner: OwnerId) -> int | None:
    """Return the Unix time at which an owner last revoked one of its own computers; None if it never did."""
    revocations = (roster.ledger.revocations.get((owner, node)) for node in roster.revoked_devices(owner))
    return max((each.body.created for each in revocations if each is not None), default=None)


def _way_of(roster: Roster, owner: OwnerId) -> tuple[OwnerId | None, int]:
    """Return who invited a member, and when it was admitted."""
    way = roster.admission_of(owner)
    if way is None:
        return None, roster.founding.created
    admission = read_statement(roster.ledger.signed[way[1]])
    assert isinstance(admission, Admission)
    return way[0], admission.admitted


def _as_tree(entries: dict[OwnerId, MemberEntry]) -> list[MemberEntry]:
    """Order owners so that each comes behind its inviter, if that is listed.

    A past member may have been invited by one whom it invited again later: of such a ring, the oldest comes first.
    """
    invited: defaultdict[OwnerId | None, list[MemberEntry]] = defaultdict(list)
    for entry in entries.values():
        invited[entry.inviter if entry.inviter in entries else None].append(entry)
    ordered: dict[OwnerId, MemberEntry] = {}
    left = [*_latest_first(entries.values()), *_latest_first(invited[None])]
    while left:
        if (entry := left.pop()).owner not in ordered:
            ordered[entry.owner] = entry
            left += _latest_first(invited[entry.owner])
    return list(ordered.values())


def _latest_first(entries: Iterable[MemberEntry]) -> list[MemberEntry]:
    return sorted(entries, key=lambda each: (each.inviter is not None, each.since, each.owner), reverse=True)
