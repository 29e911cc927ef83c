"""Plan the revocation of a member or device: who may sign it, which statements it needs, and who else leaves.

`plan_revocation` signs the statements to publish, and previews their effect by deriving the members from them.

A revocation lists up to `KEEPS_MAX` statements of the revoked party that stay valid. A second revocation cannot extend
that list, because only a signer's newest one counts. So the revoker signs the remaining statements again: an invite to
the same one-time key, or an admission of the same join. Either the original or its copy is enough for membership.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Mapping

from msgspec import Struct

from capsa.advice import at_terminal
from capsa.core.ids import NodeId, OwnerId, format_id
from capsa.core.keys import DeviceKey, SigningKey
from capsa.core.members.names import ID_SHOWN
from capsa.core.members.roster import Roster
from capsa.core.members.secrets import change_secret, order_secrets, read_change, repeat_change
from capsa.core.members.statements import KEEPS_MAX, Admission, Grant, admit, invite, read_statement, revoke
from capsa.core.signatures import Signed
from capsa.errors import NotFoundError, RefusedError, UsageError


class RevocationPlan(Struct, frozen=True):
    """The signed statements that revoke a member or a device, and a preview of their effect."""

    subject: bytes
    owner: OwnerId
    statements: tuple[Signed, ...]
    """The statements to publish, in order; empty if the revocation is already in effect."""
    leaving: frozenset[OwnerId]
    """The owners who will no longer be members."""
    nodes: frozenset[NodeId]
    """The devices that will no longer belong to the network."""
    inviters: frozenset[OwnerId] = frozenset()
    """The other inviters through whom the revoked owner remains a member, until they revoke it too."""

    @property
    def is_device(self) -> bool:
        """Whether a single device is revoked, and not its owner."""
        return self.subject != self.owner


def plan_revocation(
    roster: Roster, subject: bytes, *, key: SigningKey, device: DeviceKey, now: int, with_invitees: bool = False
) -> RevocationPlan:
    """Sign the statements that revoke an owner or a device, and work out their effect without publishing them.

    The revoked owner's invitees stay, unless `with_invitees` is set: then those go whom no other member invited,
    directly or through others. Raises `NotFoundError` for a stranger, and `RefusedError`, which names who may, if this
    owner may not revoke it.
    """
    me, owner = OwnerId(key.public), owner_of(roster, subject)
    if owner is None:
        raise NotFoundError(
            f"No member or device has the id {format_id(subject)[:ID_SHOWN]}.", at_terminal("See `capsa members`.")
        )
    if with_invitees and owner != subject:
        raise UsageError("A device has no invitees.", at_terminal("Leave out --with-invitees, or name an owner."))
    check_revoker(roster, subject, me, device.node)

    works = set(roster.statements_to_keep(subject))
    if with_invitees:
        works -= {each.digest for some in roster.ledger.invites.values() for each in some if each.signer == subject}
    kept, renewed = _split(roster, works)
    created = time_after(roster, me, now)
    drafts = [_renew(roster, each, key, device) for each in renewed]
    drafts.append(revoke(key, roster.network, subject=subject, created=created, keeps=tuple(kept)))
    outcome = _with(roster, drafts)

    staying = roster.members - {subject}
    if with_invitees:
        staying &= _invited_without(roster, OwnerId(subject))
    # These members were admitted by a device of a member who leaves, so they are admitted again.
    if lost := staying - outcome.members:
        drafts = [*_admit_again(roster, lost, device), *drafts]
        outcome = _with(roster, drafts)
    drafts = [*_keep_secret(roster, outcome, key, created), *drafts]
    leaving, nodes = roster.members - outcome.members, roster.nodes.keys() - outcome.nodes.keys()
    repeated = (me, subject) in roster.ledger.revocations and not leaving and not nodes
    remains = inviters_of(roster, owner) - {me} if subject in outcome.members else frozenset[OwnerId]()
    return RevocationPlan(subject, owner, () if repeated else tuple(drafts), leaving, frozenset(nodes), remains)


def time_after(roster: Roster, signer: OwnerId, now: int) -> int:
    """Return a time for a revocation that is later than all others by this owner: the newest one counts."""
    previous = (each.body.created for (by, _), each in roster.ledger.revocations.items() if by == signer)
    return max([now, *(each + 1 for each in previous)])


def owner_of(roster: Roster, subject: bytes) -> OwnerId | None:
    """Return the owner for an id of a current or former owner or device; None if the id is unknown."""
    if subject == roster.founder or any(join.body.subject == subject for join in roster.ledger.joins):
        return OwnerId(subject)
    signers = [OwnerId(each.signer) for each in roster.ledger.certificates.get(NodeId(subject), ())]
    return roster.owner_of(NodeId(subject)) or next(iter(signers), None)


def inviters_of(roster: Roster, owner: OwnerId) -> frozenset[OwnerId]:
    """Return the members who invited an owner."""
    return roster.members & _inviters(roster).get(owner, set())


def may_revoke(roster: Roster, me: OwnerId, owner: bytes) -> bool:
    """Whether `me` may revoke another member, or, if `owner` is `me`, one of the own computers."""
    if not roster.is_member(me):
        return False
    return owner == me or (owner != roster.leader and me in {roster.leader, *inviters_of(roster, OwnerId(owner))})


def check_revoker(roster: Roster, subject: bytes, me: OwnerId, here: NodeId) -> None:
    """Raise `RefusedError` unless `me`, whose device is `here`, may revoke this owner or device."""
    owner = owner_of(roster, subject)
    if not roster.is_member(me):
        raise RefusedError("You are not a member of this network, so you cannot revoke anything in it.")
    if subject == here:
        raise RefusedError(
            "This is the computer that you are using.", at_terminal("`capsa leave` removes it from the network.")
        )
    if subject == me:
        raise RefusedError("You cannot revoke yourself.", "Revoke single devices of yours, or ask the leader.")
    if owner == me or owner is None:
        return
    called = _called(roster, owner)
    if subject != owner:
        raise RefusedError(f"Only {called} can revoke a device of {called}.", "You may be able to revoke its owner.")
    if subject == roster.leader:
        did = "founded" if subject == roster.founder else "leads"
        raise RefusedError(f"{called} {did} this network, and cannot be revoked.")
    if not may_revoke(roster, me, owner):
        inviters = inviters_of(roster, owner) - {roster.leader}
        names = [
            f"{_called(roster, roster.leader)} ({'the founder' if roster.leader == roster.founder else 'the leader'})",
            *sorted(_called(roster, each) for each in inviters),
        ]
        raise RefusedError(f"Only {' or '.join(names)} can revoke {called}.", "Ask them.")


def _keep_secret(roster: Roster, outcome: Roster, key: SigningKey, created: int) -> list[Signed]:
    """Sign the latest change of the network's secret again if its signer is being revoked.

    Otherwise the network would return to the previous secret, which outsiders may know.
    """
    before, after = (
        order_secrets(each.statements, each, each.ledger.signed.__contains__) for each in (roster, outcome)
    )
    commitment = before.newest[1]
    changes = (read_change(signed) for signed in roster.statements)
    named = {name for change in changes if change and change.commitment == commitment for name in change.after}
    lasting = {each.digest for each in outcome.ledger.revocations.values()}
    change = repeat_change(before, after, needs=sorted(named & lasting), created=created)
    return [] if change is None else [change_secret(key, roster.network, change)]


def _called(roster: Roster, owner: OwnerId) -> str:
    return roster.name_of(owner) or format_id(owner)[:ID_SHOWN]


def _with(roster: Roster, drafts: Iterable[Signed]) -> Roster:
    return Roster.evaluate(roster.network, (*roster.statements, *drafts))


def _split(roster: Roster, works: Iterable[bytes]) -> tuple[list[bytes], list[bytes]]:
    """Split the membership records that a revoked member has signed, and that must stay valid, into two lists.

    `works` are their digests. The first list has the `KEEPS_MAX` that fit into the revocation itself, and the second
    the rest, which the revoker must sign again. Revocations come first, since no other member can repeat them, then
    invites: a new one changes who invited whom.
    """
    bodies = {each: read_statement(roster.ledger.signed[each]) for each in works}

    def rank(each: bytes) -> tuple[int, bytes]:
        return (2 if isinstance(bodies[each], Admission) else 1 if isinstance(bodies[each], Grant) else 0), each

    ordered = sorted(bodies, key=rank)
    if len(ordered) > KEEPS_MAX and rank(ordered[KEEPS_MAX])[0] == 0:
        raise RefusedError(f"This owner revoked more than {KEEPS_MAX} others, who would become members again.")
    return ordered[:KEEPS_MAX], ordered[KEEPS_MAX:]


def _renew(roster: Roster, statement: bytes, key: SigningKey, device: DeviceKey) -> Signed:
    """Sign another member's invite or admission again with our own key, leaving its content unchanged."""
    body = read_statement(roster.ledger.signed[statement])
    if isinstance(body, Admission):
        return _repeat(roster, body, device)
    assert isinstance(body, Grant)
    return invite(
        key,
        roster.network,
        one_time=body.subject,
        created=body.created,
        expires=body.expires,
        may_invite=body.may_invite,
        name=body.name,
    )


def _repeat(roster: Roster, body: Admission, device: DeviceKey) -> Signed:
    return admit(device, roster.network, join_digest=body.grant, owner=OwnerId(body.owner), admitted=body.admitted)


def _admit_again(roster: Roster, owners: Iterable[OwnerId], device: DeviceKey) -> list[Signed]:
    """Sign the owners' admissions to the network again with this device, so that a revocation does not expel them."""
    ways = (roster.admission_of(owner) for owner in sorted(owners))
    bodies = (read_statement(roster.ledger.signed[way[1]]) for way in ways if way is not None)
    return [_repeat(roster, body, device) for body in bodies if isinstance(body, Admission)]


def _inviters(roster: Roster) -> Mapping[OwnerId, set[OwnerId]]:
    """Map each owner to the owners who invited it."""
    found: defaultdict[OwnerId, set[OwnerId]] = defaultdict(set)
    for join in roster.ledger.joins:
        found[OwnerId(join.body.subject)] |= {
            OwnerId(each.signer) for each in roster.ledger.invites.get(join.signer, ())
        }
    return found


def _invited_without(roster: Roster, owner: OwnerId) -> set[OwnerId]:
    """Return all owners whose chain of invites from the founder or the leader can do without this owner."""
    invitees: defaultdict[OwnerId, set[OwnerId]] = defaultdict(set)
    for invited, inviters in _inviters(roster).items():
        for inviter in inviters - {owner}:
            invitees[inviter].add(invited)
    reached = {roster.founder, roster.leader} - {owner}
    left = list(reached)
    while left:
        new = invitees[left.pop()] - reached - {owner}
        reached |= new
        left += new
    return reached
