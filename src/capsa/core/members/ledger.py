"""Index the statements of one network by kind, and find the revocations that apply to each.

`capsa.core.members.roster` derives the members from this.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Mapping
from typing import TypeAlias

from msgspec import Struct

from capsa.core.ids import NetworkId, NodeId, OwnerId
from capsa.core.members.statements import (
    Admission,
    Certificate,
    Confirmation,
    CopyChoice,
    FormerNetwork,
    Founding,
    Grant,
    Naming,
    Renaming,
    Replacement,
    Revocation,
    SignedBody,
    Takeover,
    digest,
    read_statement,
)
from capsa.core.members.succession import Succession, follow
from capsa.core.signatures import Signed
from capsa.errors import NotMemberError

Scope: TypeAlias = frozenset[bytes] | None
"""The digests of a revoked owner's or device's statements that still count; None if it is not revoked."""


class Ledger(Struct, frozen=True):
    """A network's membership statements, indexed by kind.

    Every list is sorted by digest, so that nothing depends on the order of arrival.
    """

    network: NetworkId
    signed: Mapping[bytes, Signed]
    founding: SignedBody[Founding]
    invites: Mapping[bytes, list[SignedBody[Grant]]]
    """The invites, keyed by their one-time public key."""
    joins: list[SignedBody[Grant]]
    admissions: Mapping[bytes, list[SignedBody[Admission]]]
    """The signed approvals of new members, keyed by the digest of the request to join that each countersigns."""
    certificates: Mapping[NodeId, list[SignedBody[Certificate]]]
    """The device certificates, keyed by the device's id."""
    revocations: Mapping[tuple[bytes, bytes], SignedBody[Revocation]]
    """The newest valid revocation for each (signer, subject). Former leaders' are filed under the leader."""
    succession: Succession
    replacements: list[SignedBody[Replacement]]
    copy_choices: Mapping[bytes, list[SignedBody[CopyChoice]]]
    """Each owner's signed choices of the default number of copies."""
    renamings: Mapping[tuple[bytes, bytes], list[SignedBody[Renaming]]]
    """The statements that rename devices, keyed by (owner, device)."""
    former_networks: Mapping[bytes, list[FormerNetwork]]
    """The networks from which each owner has brought its data."""

    @classmethod
    def read(cls, network: NetworkId, statements: Iterable[Signed]) -> Ledger:
        """Index verified statements. Raises `NotMemberError` if the network's founding statement is missing."""
        signed = {digest(statement): statement for statement in statements}
        founding: SignedBody[Founding] | None = None
        invites: defaultdict[bytes, list[SignedBody[Grant]]] = defaultdict(list)
        joins: list[SignedBody[Grant]] = []
        admissions: defaultdict[bytes, list[SignedBody[Admission]]] = defaultdict(list)
        certificates: defaultdict[NodeId, list[SignedBody[Certificate]]] = defaultdict(list)
        revocations: list[SignedBody[Revocation]] = []
        namings: list[SignedBody[Naming]] = []
        takeovers: list[SignedBody[Takeover]] = []
        confirmations: list[SignedBody[Confirmation]] = []
        replacements: list[SignedBody[Replacement]] = []
        choices: defaultdict[bytes, list[SignedBody[CopyChoice]]] = defaultdict(list)
        renamings: defaultdict[tuple[bytes, bytes], list[SignedBody[Renaming]]] = defaultdict(list)
        former_networks: defaultdict[bytes, list[FormerNetwork]] = defaultdict(list)
        for name in sorted(signed):
            signer = signed[name].signer
            match read_statement(signed[name]):
                case Founding() as body if name == network:
                    founding = SignedBody(name, signer, body)
                case Grant(one_time=True) as body:
                    invites[body.subject].append(SignedBody(name, signer, body))
                case Grant() as body:
                    joins.append(SignedBody(name, signer, body))
                case Admission() as body:
                    admissions[body.grant].append(SignedBody(name, signer, body))
                case Certificate() as body:
                    certificates[NodeId(body.device)].append(SignedBody(name, signer, body))
                case Revocation() as body:
                    revocations.append(SignedBody(name, signer, body))
                case Naming() as body:
                    namings.append(SignedBody(name, signer, body))
                case Takeover() as body:
                    takeovers.append(SignedBody(name, signer, body))
                case Confirmation() as body:
                    confirmations.append(SignedBody(name, signer, body))
                case Replacement() as body:
                    replacements.append(SignedBody(name, signer, body))
                case CopyChoice() as body:
                    choices[signer].append(SignedBody(name, signer, body))
                case Renaming() as body:
                    renamings[signer, body.device].append(SignedBody(name, signer, body))
                case FormerNetwork() as body:
                    former_networks[signer].append(body)
                case _:
                    # Other kinds of statements do not affect who is a member.
                    pass
        if founding is None:
            raise NotMemberError("The founding statement of the network is missing.", "Ask for a new contact card.")
        succession = follow(OwnerId(founding.signer), namings, takeovers, confirmations, certificates)
        bearing = _newest(revocations, succession)
        return cls(
            network,
            signed,
            founding,
            invites,
            joins,
            admissions,
            certificates,
            bearing,
            succession,
            replacements,
            choices,
            renamings,
            former_networks,
        )

    @property
    def founder(self) -> OwnerId:
        return OwnerId(self.founding.signer)

    @property
    def leader(self) -> OwnerId:
        return self.succession.leader

    def may_always_invite(self, owner: bytes) -> bool:
        """Whether an owner leads the network, or once did: others may invite only if the founding says so."""
        return owner in self.succession.leaders

    def owner_scope(self, inviter: bytes, owner: bytes) -> Scope:
        """Return the digests of a revoked member's signed records, such as invites, that stay valid.

        Returns None if neither the network's leader nor `inviter` has revoked that member.
        """
        bearing = self.revocations.get((self.leader, owner)) or self.revocations.get((inviter, owner))
        return None if bearing is None else frozenset(bearing.body.keeps)

    def founder_scope(self) -> Scope:
        """Return the digests of the founder's membership records that stay valid after the founder's revocation.

        Returns None unless a later leader of the network has revoked the founder.
        """
        bearing = self.revocations.get((self.leader, self.founder))
        return None if bearing is None else frozenset(bearing.body.keeps)

    def device_scope(self, owner: bytes, device: bytes) -> Scope:
        """Return the digests of a device's approvals of new members that stay valid although its owner revoked it.

        Returns None if the device is not revoked.
        """
        bearing = self.revocations.get((owner, device))
        return None if bearing is None else frozenset(bearing.body.keeps)


def _newest(
    revocations: list[SignedBody[Revocation]], succession: Succession
) -> dict[tuple[bytes, bytes], SignedBody[Revocation]]:
    """Return the revocations in force: the newest valid one for each pair of signer and revoked member or device.

    If the leader has revoked a signer, that signer's revocations only count if the leader has kept them. Otherwise, a
    revoked owner could revoke the members that it had invited. The leader's own revocations take precedence over those
    that it took over from earlier leaders.
    """
    leader = succession.leader
    revocations = sorted(revocations, key=lambda each: (each.body.created, each.digest))
    revocations = [each for each in revocations if each.body.subject != leader]
    taken_over = (each for each in revocations if each.signer != leader and succession.upholds(each))
    rulings = {each.body.subject: each for each in taken_over}
    rulings |= {each.body.subject: each for each in revocations if each.signer == leader}
    newest: dict[tuple[bytes, bytes], SignedBody[Revocation]] = {}
    for statement in revocations:
        ruling = rulings.get(statement.signer)
        if ruling is None or statement.digest in ruling.body.keeps:
            newest[statement.signer, statement.body.subject] = statement
    return newest | {(leader, subject): ruling for subject, ruling in rulings.items()}
