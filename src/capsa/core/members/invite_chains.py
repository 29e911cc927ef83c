"""Determine who is a member of the network, by following chains of signed invites from its founder or leader.

The result is the least fixpoint of the rules that `capsa.core.members.roster` explains.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator, Mapping
from typing import Final, TypeAlias

from msgspec import Struct

from capsa.core.ids import NodeId, OwnerId
from capsa.core.members.ledger import Ledger, Scope
from capsa.core.members.statements import Admission, Certificate, Grant, SignedBody

CHAIN_DEPTH_MAX: Final = 8


class InviteChain(Struct, frozen=True, eq=False):
    """One chain of invites from the founder or leader to an owner, with the statements that prove it."""

    owner: OwnerId
    depth: int
    invites: bool
    """Whether this chain gives the owner the right to invite others."""
    scope: Scope
    """The digests of a revoked owner's signed statements, such as invites, that stay valid; None if not revoked."""
    statements: tuple[bytes, ...]
    parents: tuple[InviteChain, ...] = ()

    def covers(self, statement: bytes) -> bool:
        return self.scope is None or statement in self.scope


class _Join(Struct, frozen=True):
    """A valid join of a new member: its invite and admission, and the invite chains of their signers."""

    invite: SignedBody[Grant]
    join: SignedBody[Grant]
    admission: SignedBody[Admission]
    certificate: SignedBody[Certificate]
    inviter: InviteChain
    admitter: InviteChain

    @property
    def rank(self) -> tuple[int, bool, int, bytes, bytes]:
        """Return a sort key for choosing the shortest of several proofs that a member has validly joined.

        It prefers short chains of invites, and then an admission by the inviter, who is part of the proof anyway.
        """
        elsewhere = self.admitter.owner != self.inviter.owner
        return (self.inviter.depth, elsewhere, self.admitter.depth, self.admission.digest, self.invite.digest)


InviteChains: TypeAlias = dict[OwnerId, dict[tuple[Scope, bool], InviteChain]]
"""For each owner, the shortest chains of invites that prove its membership, one for each set of rights.

The inner key is a pair: which of the owner's signed statements are valid (None for all), and whether it may invite.
"""


def derive(ledger: Ledger) -> InviteChains:
    """Find out how each owner became a member; the leader is one even if its inviter was revoked."""
    chains = _extend_chains(
        ledger, InviteChain(ledger.founder, 0, True, ledger.founder_scope(), (ledger.founding.digest,))
    )
    leaders = chains.get(ledger.leader, {})
    if any(each.scope is None and each.invites and each.depth < CHAIN_DEPTH_MAX for each in leaders.values()):
        return chains
    return _extend_chains(
        ledger, *chains[ledger.founder].values(), InviteChain(ledger.leader, 0, True, None, _leadership_proof(ledger))
    )


def _leadership_proof(ledger: Ledger) -> tuple[bytes, ...]:
    """Return the digests of the statements that prove who leads the network."""
    return (ledger.founding.digest, *ledger.succession.evidence)


def _extend_chains(ledger: Ledger, *roots: InviteChain) -> InviteChains:
    """Find all owners that valid invites connect to the given roots, in rounds until nothing changes.

    A round reads only what earlier rounds found, so its outcome does not depend on the order within it.
    """
    chains: InviteChains = {root.owner: {(root.scope, True): root} for root in roots}
    dependents = _dependents(ledger)
    changed = set(chains)
    while changed:
        touched = sorted({index for owner in changed for index in dependents.get(owner, ())})
        best: dict[tuple[OwnerId, Scope, bool], _Join] = {}
        for index in touched:
            for entry in valid_joins(ledger, ledger.joins[index], chains):
                joiner = OwnerId(entry.join.body.subject)
                scope = ledger.owner_scope(entry.invite.signer, joiner)
                key = (joiner, scope, entry.invite.body.may_invite and entry.join.body.may_invite)
                if key not in best or entry.rank < best[key].rank:
                    best[key] = entry
        changed = set()
        for (joiner, scope, invites), entry in best.items():
            known = chains.setdefault(joiner, {})
            if (scope, invites) not in known or entry.inviter.depth + 1 < known[scope, invites].depth:
                known[scope, invites] = _chain_of(ledger, entry, scope, invites)
                changed.add(joiner)
    return chains


def _chain_of(ledger: Ledger, entry: _Join, scope: Scope, invites: bool) -> InviteChain:
    by_leader = entry.invite.signer != ledger.founder and not ledger.founding.body.members_invite
    shown = ledger.succession.evidence if by_leader else ()
    statements = (*shown, entry.invite.digest, entry.join.digest, entry.certificate.digest, entry.admission.digest)
    parents = (entry.inviter, entry.admitter)
    owner = OwnerId(entry.join.body.subject)
    return InviteChain(owner, entry.inviter.depth + 1, invites, scope, statements, parents)


def _dependents(ledger: Ledger) -> Mapping[OwnerId, set[int]]:
    """Map each owner to the joins whose validity may depend on its membership, as indexes into `ledger.joins`.

    These are the joins of the people whom the owner invited, or whom one of its devices admitted.
    """
    dependents: defaultdict[OwnerId, set[int]] = defaultdict(set)
    for index, join in enumerate(ledger.joins):
        for invite in ledger.invites.get(join.signer, ()):
            dependents[OwnerId(invite.signer)].add(index)
        for admission in ledger.admissions.get(join.digest, ()):
            for certificate in ledger.certificates.get(NodeId(admission.signer), ()):
                dependents[OwnerId(certificate.signer)].add(index)
    return dependents


def valid_joins(ledger: Ledger, join: SignedBody[Grant], chains: InviteChains) -> Iterator[_Join]:
    """Yield each valid combination of an invite and an admission for a join, given the members found so far."""
    if join.body.subject == ledger.founder:
        return
    for invite in ledger.invites.get(join.signer, ()):
        inviter = inviter_of(ledger, invite, chains)
        for admission in ledger.admissions.get(join.digest, ()) if inviter else ():
            expires = (each for each in (invite.body.expires, join.body.expires) if each)
            if admission.body.owner != join.body.subject or any(admission.body.admitted > each for each in expires):
                continue
            for certificate, admitter in _admitters(ledger, admission, chains):
                assert inviter is not None
                yield _Join(invite, join, admission, certificate, inviter, admitter)


def inviter_of(ledger: Ledger, invite: SignedBody[Grant], chains: InviteChains) -> InviteChain | None:
    """Return the inviter's shortest invite chain that authorizes an invite; None if the invite is not valid."""
    if not (ledger.founding.body.members_invite or ledger.may_always_invite(invite.signer)):
        return None
    able = (
        chain
        for chain in chains.get(OwnerId(invite.signer), {}).values()
        if chain.invites and chain.depth < CHAIN_DEPTH_MAX and chain.covers(invite.digest)
    )
    return min(able, key=lambda chain: chain.depth, default=None)


def _admitters(
    ledger: Ledger, admission: SignedBody[Admission], chains: InviteChains
) -> Iterator[tuple[SignedBody[Certificate], InviteChain]]:
    """Yield the certificate and invite chain of each member who vouches for the device that signed an admission."""
    for certificate in ledger.certificates.get(NodeId(admission.signer), ()):
        kept = ledger.device_scope(certificate.signer, admission.signer)
        if kept is not None and admission.digest not in kept:
            continue
        able = (
            chain for chain in chains.get(OwnerId(certificate.signer), {}).values() if chain.covers(admission.digest)
        )
        admitter = min(able, key=lambda chain: chain.depth, default=None)
        if admitter is not None:
            yield certificate, admitter


def closure(chain: InviteChain) -> dict[bytes, None]:
    """Return the digests of all statements that prove an invite chain, without duplicates, in dependency order."""
    digests: dict[bytes, None] = {}
    done: set[int] = set()
    stack = [(chain, False)]
    while stack:
        current, expanded = stack.pop()
        if expanded:
            digests |= dict.fromkeys(current.statements)
        elif id(current) not in done:
            done.add(id(current))
            stack.append((current, True))
            stack.extend((parent, False) for parent in reversed(current.parents))
    return digests
