"""Derive from a set of statements who is a member, and which devices belong to them.

`Roster.evaluate` is a pure function of the *set*: order and duplicates do not matter, nor does any clock. It is the
least fixpoint of monotone rules. Whether a revocation applies depends only on the statements
(`capsa.core.members.ledger`), and never on who is a member. So a cycle of revocations cannot make the result ambiguous.

- The leader can revoke any owner, and the leader's newest revocation decides which of that owner's statements stay
  valid. The founder leads until a named member takes over (`capsa.core.members.succession`).
- An inviter can withdraw its own invites. An owner with two inviters is out when both have done so.
- An owner can revoke a device that it has certified.

A revoked owner's invites and admissions count only if the revocation keeps them, and so do its revocations if the
leader revoked it. Otherwise an owner could readmit itself with an old invite.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Container, Iterable, Iterator, Mapping, Sequence
from typing import Final

from msgspec import Struct

from capsa.core.ids import NetworkId, NodeId, OwnerId, format_id
from capsa.core.members.choices import CopyRule, in_order
from capsa.core.members.former import former_computers
from capsa.core.members.invite_chains import InviteChain, closure, derive, inviter_of, valid_joins
from capsa.core.members.ledger import Ledger
from capsa.core.members.statements import (
    CHAIN_NAME,
    KIND_NAMING,
    KIND_TAKEOVER,
    Certificate,
    FormerNetwork,
    Founding,
    Grant,
    Naming,
    SignedBody,
    digest,
    read_statement,
)
from capsa.core.members.succession import Succession
from capsa.core.signatures import Signed
from capsa.errors import NotMemberError

_ID_SHOWN: Final = 6

PROOF_STATEMENTS_MAX: Final = 64
BRANCH_MAX: Final = 2048
"""The number of direct and indirect invitees above which a member is reported for flooding the network.

Their statements take an eighth of the total quota.
"""


class InviteConflict(Struct, frozen=True):
    """An invite that was used by several owners. All of them are members until one is revoked."""

    inviters: tuple[OwnerId, ...]
    owners: tuple[OwnerId, ...]


class Roster:
    """An immutable view of a network's members and devices, derived from signed invites, admissions and revocations."""

    def __init__(self, ledger: Ledger) -> None:
        self.ledger = ledger
        """The signed membership statements, such as invites, admissions and revocations, indexed by kind."""
        self._chains = derive(ledger)
        self._full: dict[OwnerId, InviteChain] = {}
        self._devices: dict[NodeId, SignedBody[Certificate]] = {}
        self._names: dict[OwnerId, tuple[int, str]] = {self.founder: (self.founding.created, self.founding.name)}
        self._works: defaultdict[bytes, set[bytes]] = defaultdict(set)
        self._users: defaultdict[bytes, set[OwnerId]] = defaultdict(set)
        self._lasting: set[bytes] = set()
        self._needed: set[bytes] = set()
        """The digests of the signed membership statements that are exempt from their signers' quotas.

        They prove a membership, or a revocation by the leader keeps them valid.
        """
        self._index()
        self._successors = find_successors(ledger, self._full)
        self.alarms: tuple[InviteConflict, ...] = tuple(self._find_alarms())

    @classmethod
    def evaluate(cls, network: NetworkId, statements: Iterable[Signed]) -> Roster:
        """Derive the members from statements that have passed `verify_statement`.

        Raises `NotMemberError` if the network's founding is not among them.
        """
        return cls(Ledger.read(network, statements))

    def supposing(self, statements: Iterable[Signed]) -> Roster:
        """Return the membership as it would be with additional signed statements, without changing this roster.

        Statements that would rewrite a past change of the network's leader are ignored.
        """
        new = [each for each in statements if digest(each) not in self.ledger.signed and not self.comes_too_late(each)]
        return Roster.evaluate(self.network, (*self.statements, *new)) if new else self

    def is_banned(self, owner: OwnerId, statements: Iterable[Signed]) -> bool:
        """Whether the network's leader has revoked an owner, who then cannot rejoin with these signed statements.

        This is false if they may change the leader, which only a full evaluation can tell.
        """
        revoked = (self.leader, owner) in self.ledger.revocations
        return revoked and not any(each.kind in (KIND_NAMING, KIND_TAKEOVER) for each in statements)

    def comes_too_late(self, signed: Signed) -> bool:
        """Whether a new statement would retroactively change who took over from a former leader."""
        body = read_statement(signed) if signed.kind == KIND_NAMING else None
        return isinstance(body, Naming) and self.succession.comes_too_late(signed.signer, body, digest(signed))

    @property
    def network(self) -> NetworkId:
        return self.ledger.network

    @property
    def founding(self) -> Founding:
        return self.ledger.founding.body

    @property
    def founder(self) -> OwnerId:
        return self.ledger.founder

    @property
    def leader(self) -> OwnerId:
        """Return the owner who can revoke any other, and always invite: the founder, until a takeover."""
        return self.ledger.leader

    @property
    def leaders(self) -> tuple[OwnerId, ...]:
        """Return who led the network, first the founder, and last who leads it now."""
        return self.succession.leaders

    @property
    def succession(self) -> Succession:
        """Return who led the network, and who may follow."""
        return self.ledger.succession

    @property
    def leaders_revocations(self) -> tuple[bytes, ...]:
        """Return the digests of the revocations made with the authority of the network's leader (administrator).

        A new leader must carry them over.
        """
        revocations = self.ledger.revocations.items()
        return tuple(sorted(each.digest for (signer, _), each in revocations if signer == self.leader))

    @property
    def statements(self) -> tuple[Signed, ...]:
        """Return all signed membership records, sorted by digest, even those without effect or of unknown kinds."""
        return tuple(self.ledger.signed.values())

    @property
    def members(self) -> frozenset[OwnerId]:
        """Return the owners that are members now."""
        return frozenset(self._full)

    @property
    def nodes(self) -> Mapping[NodeId, OwnerId]:
        """Return the devices of members that may run nodes, each with its owner."""
        return {node: OwnerId(each.signer) for node, each in self._devices.items() if each.body.name != CHAIN_NAME}

    def is_member(self, owner: OwnerId) -> bool:
        return owner in self._full

    def owner_of(self, node: NodeId) -> OwnerId | None:
        """Return the member who owns this device; None if it was never certified, or it or its owner is revoked."""
        certificate = self._devices.get(node)
        return None if certificate is None else OwnerId(certificate.signer)

    def owners_without(self, nodes: Container[NodeId]) -> set[OwnerId]:
        """Return the members who have, or had, a device that is not one of these nodes."""
        certificates = self.ledger.certificates.items()
        others = (each for node, some in certificates if node not in nodes for each in some)
        signers = {OwnerId(each.signer) for each in others if each.body.name != CHAIN_NAME}
        return signers & self._full.keys()

    def revoked_devices(self, owner: OwnerId) -> frozenset[NodeId]:
        """Return the computers that an owner has revoked, here or in a former network. Their files stay the owner's."""
        revoked_here = frozenset(
            node
            for node, certificates in self.ledger.certificates.items()
            if self.ledger.device_scope(owner, node) is not None
            and any(each.signer == owner and each.body.name != CHAIN_NAME for each in certificates)
        )
        return revoked_here | (former_computers(self.ledger, owner).keys() - self.ledger.certificates.keys())

    def former_networks(self, owner: OwnerId) -> Sequence[FormerNetwork]:
        """Return the networks from which an owner has brought its data into this one."""
        return self.ledger.former_networks.get(owner, ())

    def has_rejoined(self, node: NodeId) -> bool:
        """Whether a member's device is older than its owner's last join, so that it may hold data from before."""
        if (certificate := self._devices.get(node)) is None or certificate.signer == self.founder:
            return False
        joined, _ = self._names.get(OwnerId(certificate.signer), (0, ""))
        return certificate.body.created < joined

    def successor_of(self, node: NodeId) -> NodeId:
        """Return the latest replacement of a computer, even if revoked; the computer itself if it has none."""
        return last_successor(self._successors, node)

    def direct_successor_of(self, node: NodeId) -> NodeId | None:
        """Return the computer that took the place of a computer, even if it was replaced in turn."""
        return self._successors.get(node)

    def predecessors(self, node: NodeId) -> frozenset[NodeId]:
        """Return the computers that this one replaced, and those that they replaced."""
        found = [node]
        for new in found:
            found += [old for old, successor in self._successors.items() if successor == new]
        return frozenset(found[1:])

    def failed_replacements(self, node: NodeId) -> frozenset[NodeId]:
        """Return the computers that a node tried to replace, but that another node replaced instead."""
        own = (each.body for each in self.ledger.replacements if each.signer == self.owner_of(node))
        wanted = {NodeId(each.old) for each in own if each.new == node}
        return frozenset(wanted & self._successors.keys()) - self.predecessors(node)

    def device_name(self, node: NodeId) -> str:
        """Return the latest name of a current or revoked device, or else the name of its owner.

        If neither has a name, one is made from the device's id.
        """
        certificates = (each for each in self.ledger.certificates.get(node, ()) if each.signer in self._full)
        if (first := next(certificates, None)) is None:
            return self._former_name(node)
        name = self.new_name(first.signer, node) or first.body.name or self.given_name(OwnerId(first.signer))
        return name or f"computer-{format_id(node)[:_ID_SHOWN]}"

    def _former_name(self, node: NodeId) -> str:
        owners = sorted(self._full.keys() & self.ledger.former_networks.keys())
        computers = (former_computers(self.ledger, owner).get(node) for owner in owners)
        return next((computer.name for computer in computers if computer), "")

    def devices_added(self, owner: OwnerId) -> dict[NodeId, int]:
        """Return the Unix time at which an owner has added each of its devices, revoked ones too."""
        certificates = (each for some in self.ledger.certificates.values() for each in some if each.signer == owner)
        added = {NodeId(each.body.device): each.body.created for each in certificates}
        return added | {node: computer.added for node, computer in former_computers(self.ledger, owner).items()}

    def new_name(self, owner: bytes, node: NodeId) -> str:
        """Return the name to which an owner renamed a device; nothing if it never did."""
        renamings = in_order(self.ledger.renamings.get((owner, node), ()))
        return renamings[-1].body.name if renamings else ""

    def copy_rule(self, owner: bytes) -> CopyRule:
        """Return how many copies an owner's files are to have."""
        return CopyRule.of(self.founding.copies, self.ledger.copy_choices.get(owner, ()))

    def was_admitted(self, node: NodeId) -> bool:
        """Whether a node is, or ever was, a device of a member."""
        return any(OwnerId(statement.signer) in self._chains for statement in self.ledger.certificates.get(node, ()))

    def vouches_for(self, signer: bytes) -> bool:
        """Whether a signing key belongs to a member or a member's device, so that its statements are kept."""
        return OwnerId(signer) in self._full or NodeId(signer) in self._devices

    def matters(self, digest: bytes, signer: bytes) -> bool:
        """Whether a statement, given by digest and signer, may affect who is a member.

        This is so for members' statements, those of joiners with an invite, and those that a revocation keeps. Anyone
        who knows the network's id could make any number of others.
        """
        invites = self.ledger.invites.get(signer, ())
        return (
            self.vouches_for(signer)
            or digest in self._lasting
            or any(self.vouches_for(invite.signer) or invite.digest in self._lasting for invite in invites)
        )

    def quota_account_of(self, digest: bytes, signer: bytes) -> bytes | None:
        """Return the member or invite key whose quota a statement is charged to; None if it is exempt.

        The leader's statements, and those that prove a membership, are exempt. An invite's key has its own quota,
        because both the inviter and the invitee know it.
        """
        if signer == self.leader or digest in self._needed:
            return None
        owner = OwnerId(signer) if OwnerId(signer) in self._full else self.owner_of(NodeId(signer))
        return signer if owner is None and signer in self.ledger.invites else owner

    def name_of(self, owner: OwnerId) -> str:
        """Return an owner's `given_name`, or else one that is made from its id; empty for a stranger."""
        return self.given_name(owner) or (f"member-{format_id(owner)[:_ID_SHOWN]}" if owner in self._names else "")

    def given_name(self, owner: OwnerId) -> str:
        """Return the last name that an owner, a revoked one too, gave itself; empty if there is none."""
        return self._names.get(owner, (0, ""))[1]

    def admission_of(self, owner: OwnerId) -> tuple[OwnerId, bytes] | None:
        """Return who invited a member, and the digest of its admission; None for the founder and for others."""
        chain = self._full.get(owner)
        return (chain.parents[0].owner, chain.statements[-1]) if chain is not None and chain.parents else None

    def crowding(self) -> frozenset[OwnerId]:
        """Return the members with more than `BRANCH_MAX` direct and indirect invitees, who may be fake.

        Of several such members in one chain, the furthest from the leader is returned. The leader never is.
        """
        found, came = set[OwnerId](), Counter[OwnerId]()
        for owner in sorted(self._full, key=lambda each: -self._full[each].depth):
            if came[owner] > BRANCH_MAX and owner != self.leader:
                found.add(owner)
            elif way := self.admission_of(owner):
                came[way[0]] += came[owner] + 1
        return frozenset(found)

    def is_valid_invite(self, invite: Signed) -> bool:
        """Whether an invite, which need not be known yet, was signed by a member who may invite."""
        body = read_statement(invite)
        statement = (
            SignedBody(digest(invite), invite.signer, body) if isinstance(body, Grant) and body.one_time else None
        )
        return statement is not None and inviter_of(self.ledger, statement, self._chains) is not None

    def may_know(self, owner: OwnerId, join_digest: bytes) -> bool:
        """Whether somebody who asks to join may have been admitted already, and lack only a device certificate.

        This cheap check precedes a full evaluation. `join_digest` identifies the signed request to join.
        """
        return owner in self._full or join_digest in self.ledger.admissions

    def users_of(self, one_time: bytes) -> frozenset[OwnerId]:
        """Return the owners, including revoked owners, who were admitted with an invite's one-time key."""
        return frozenset(self._users.get(one_time, ()))

    def statements_to_keep(self, subject: bytes) -> tuple[bytes, ...]:
        """Return the digests of the signed statements that must stay valid when this owner or device is revoked.

        They are its currently valid invites and admissions, and an owner's revocations. Keeping them ensures that no
        other member is affected.
        """
        return tuple(sorted(self._works.get(subject, ())))

    def proof(self, node: NodeId) -> tuple[Signed, ...]:
        """Return statements that prove, to those who know only the network's id, that this device is a member's.

        At most `PROOF_STATEMENTS_MAX`, always in the same order, each after those it rests on. Raises `NotMemberError`
        if the device is not a member's, or if its chain of admissions is too long to show.
        """
        certificate = self._devices.get(node)
        if certificate is None:
            raise NotMemberError("This device does not belong to a member.")
        digests = closure(self._full[OwnerId(certificate.signer)]) | {certificate.digest: None}
        if len(digests) > PROOF_STATEMENTS_MAX:
            raise NotMemberError(
                "The chain of admissions behind this device is too long.",
                "Have it admitted by the leader's node.",
            )
        return tuple(self.ledger.signed[digest] for digest in digests)

    def _index(self) -> None:
        for owner, chains in self._chains.items():
            full = [chain for chain in chains.values() if chain.scope is None]
            if full:
                self._full[owner] = min(full, key=lambda each: (each.depth, not each.invites))
        for node, certificates in self.ledger.certificates.items():
            for statement in certificates:
                if OwnerId(statement.signer) in self._full and self.ledger.device_scope(statement.signer, node) is None:
                    self._devices.setdefault(node, statement)
        for join in self.ledger.joins:
            joiner = OwnerId(join.body.subject)
            if any(self.was_admitted(NodeId(each.signer)) for each in self.ledger.admissions.get(join.digest, ())):
                self._users[join.signer].add(joiner)
            entries = list(valid_joins(self.ledger, join, self._chains))
            # The leader stays a member, and keeps its name, even if all who invited or admitted it were revoked.
            if entries or joiner == self.leader != self.founder:
                self._names[joiner] = max(self._names.get(joiner, (0, "")), (join.body.created, join.body.name))
            for entry in entries:
                self._works[entry.invite.signer].add(entry.invite.digest)
                self._works[entry.admission.signer].add(entry.admission.digest)
                self._works[entry.certificate.signer].add(entry.admission.digest)
                self._lasting.add(entry.certificate.digest)
        for revocation in self.ledger.revocations.values():
            self._works[revocation.signer].add(revocation.digest)
            if revocation.signer == self.leader:
                self._needed.update(revocation.body.keeps)
            self._lasting.update((revocation.digest, *revocation.body.keeps))
        self._lasting.update(self.succession.evidence)
        self._needed.update(self.succession.evidence)
        self._needed.update(d for some in self._chains.values() for chain in some.values() for d in chain.statements)

    def _find_alarms(self) -> Iterator[InviteConflict]:
        for one_time, invites in sorted(self.ledger.invites.items()):
            inviters = {OwnerId(statement.signer) for statement in invites} & self._chains.keys()
            owners = self.users_of(one_time)
            if inviters and len(owners) > 1:
                yield InviteConflict(tuple(sorted(inviters)), tuple(sorted(owners)))


def find_successors(ledger: Ledger, members: Container[bytes]) -> dict[NodeId, NodeId]:
    """Return, for each computer that was replaced, the one that took its place directly.

    Only `members` have a say: the thief of a computer can certify it with any key.

    A replacement counts once the owner has revoked the old computer. Of several replacements of one computer, the
    oldest counts, and the lowest digest breaks a tie. So all nodes find the same replacement, whatever the signers'
    clocks did. Replacements in an owner's former networks come first.
    """
    successors: dict[NodeId, NodeId] = {}
    for member in sorted(owner for owner in ledger.former_networks if owner in members):
        computers = former_computers(ledger, member)
        for old, computer in computers.items():
            is_valid = computer.successor in computers and old not in ledger.certificates
            if computer.successor and is_valid and last_successor(successors, computer.successor) != old:
                successors.setdefault(old, computer.successor)
    for statement in sorted(ledger.replacements, key=lambda each: each.body.created):
        owner, old, new = statement.signer, NodeId(statement.body.old), NodeId(statement.body.new)
        is_valid = owner in members and _is_own_and_revoked(ledger, owner, old) and _is_certified(ledger, owner, new)
        if is_valid and last_successor(successors, new) != old:
            successors.setdefault(old, new)
    return successors


def _is_certified(ledger: Ledger, owner: bytes, node: NodeId) -> bool:
    return any(certificate.signer == owner for certificate in ledger.certificates.get(node, ()))


def _is_own_and_revoked(ledger: Ledger, owner: bytes, node: NodeId) -> bool:
    if node not in ledger.certificates:
        return node in former_computers(ledger, owner)
    return _is_certified(ledger, owner, node) and ledger.device_scope(owner, node) is not None


def last_successor(successors: Mapping[NodeId, NodeId], node: NodeId) -> NodeId:
    """Follow a chain of replacements to the current computer, which is the given node if none has replaced it."""
    while node in successors:
        node = successors[node]
    return node
