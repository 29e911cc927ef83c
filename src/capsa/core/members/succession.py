"""Decide who leads the network: first its founder, and then each nominated member who has taken over.

The leader can revoke any owner, and may always invite. It nominates a *follower* and some witnesses, in a statement
called a *naming*. The follower's takeover counts once the devices of more than half of the witnesses have confirmed it.
A witness's node confirms automatically if that nomination is the newest that it knows (`objection`). So a follower
whose nomination was withdrawn finds no majority, and only one side of a network partition can have a majority.

`follow` is a pure function of the set of statements, and depends neither on clocks nor on who is a member. If two
takeovers are confirmed, the older nomination wins, because each node that confirmed the newer one knew the older one.
Anyone with a former leader's key can still sign a backdated nomination with witnesses of their own. The statements
alone cannot reveal that forgery, so nodes that have seen a takeover refuse such a nomination
(`Succession.comes_too_late`).
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection, Iterable, Mapping
from typing import Final, TypeAlias

from msgspec import Struct

from capsa.core.ids import NodeId, OwnerId
from capsa.core.members.statements import (
    WITNESSES_MAX,
    Certificate,
    Confirmation,
    Naming,
    Revocation,
    SignedBody,
    Takeover,
)

_Age: TypeAlias = tuple[int, bytes]
_Proof: TypeAlias = Mapping[OwnerId, tuple[bytes, bytes]]
"""The evidence of which members have confirmed a change of the network's leader.

Each member maps to the digests of a device's certificate and of that device's signed confirmation.
"""

NAMINGS_BEFORE_FIRST: Final[_Age] = (-1, b"")


class Succession(Struct, frozen=True):
    """The network's leaders so far, beginning with the founder, and the state of the next handover."""

    leaders: tuple[OwnerId, ...]
    evidence: tuple[bytes, ...] = ()
    """The digests of the statements that prove each change of leader, starting from the founding statement."""
    upheld: frozenset[bytes] = frozenset()
    ended: Mapping[bytes, _Age] = {}
    """For each former leader, the time and digest of the nomination by which another member last took over."""
    naming: SignedBody[Naming] | None = None
    """The current leader's newest nomination of a member who may take over."""
    pending: tuple[SignedBody[Takeover], ...] = ()
    """The nominee's signed bids to become the network's leader that too few witnesses have confirmed so far."""
    confirmed: frozenset[bytes] = frozenset()
    """The members who, as witnesses, have confirmed an unfinished takeover of the network's leadership."""

    @property
    def leader(self) -> OwnerId:
        return self.leaders[-1]

    @property
    def follower(self) -> OwnerId | None:
        """Return the member who is nominated as the network's next leader; None if there is none."""
        return OwnerId(self.naming.body.follower) if self.naming is not None and self.naming.body.follower else None

    def upholds(self, revocation: SignedBody[Revocation]) -> bool:
        """Whether a former leader's revocation stays in force under the current leader."""
        return revocation.digest in self.upheld and revocation.signer in self.leaders

    def comes_too_late(self, signer: bytes, naming: Naming, digest: bytes) -> bool:
        """Whether a nomination of the network's next leader predates the one by which its signer was replaced.

        Such a nomination is refused, because it would retroactively change who leads the network.
        """
        return (naming.created, digest) < self.ended.get(signer, NAMINGS_BEFORE_FIRST)


def choose_witnesses(
    members: Collection[OwnerId], present: Collection[OwnerId], *, leader: bytes, follower: bytes
) -> tuple[OwnerId, ...]:
    """Choose the members who are to confirm it when the nominee (`follower`) takes over as the network's leader.

    Members whose nodes are online (`present`) are preferred.
    """
    others = sorted(set(members) - {leader, follower}, key=lambda owner: (owner not in present, owner))
    return tuple(others[:WITNESSES_MAX])


def witnesses_of(naming: Naming, leader: bytes) -> set[bytes]:
    """Return the members whom a nomination allows to confirm a change of leader, except the leader and the nominee."""
    return set(naming.witnesses) - {naming.follower, leader}


def witnesses_needed(naming: Naming, leader: bytes) -> int:
    """Return how many witnesses must confirm a change of the network's leader: more than half, and at least one."""
    return len(witnesses_of(naming, leader)) // 2 + 1


def follow(
    founder: OwnerId,
    namings: Iterable[SignedBody[Naming]],
    takeovers: Iterable[SignedBody[Takeover]],
    confirmations: Iterable[SignedBody[Confirmation]],
    certificates: Mapping[NodeId, list[SignedBody[Certificate]]],
) -> Succession:
    """Derive the network's sequence of leaders from nominations, takeovers and confirmations in any order."""
    by_leader: defaultdict[bytes, list[SignedBody[Naming]]] = defaultdict(list)
    for each in sorted(namings, key=_age):
        by_leader[each.signer].append(each)
    by_naming: defaultdict[bytes, list[SignedBody[Takeover]]] = defaultdict(list)
    for one in sorted(takeovers, key=_age):
        by_naming[one.body.naming].append(one)
    confirmed = _confirmed(confirmations, certificates)

    leaders, evidence, upheld, ended = [founder], list[bytes](), frozenset[bytes](), dict[bytes, _Age]()
    while True:
        leader = leaders[-1]
        left = [each for each in by_leader[leader] if _age(each) > ended.get(leader, NAMINGS_BEFORE_FIRST)]
        made = ((naming, takeover) for naming in left for takeover in by_naming[naming.digest])
        valid = [(naming, takeover) for naming, takeover in made if takeover.signer == naming.body.follower != leader]
        proofs = (_proof(naming.body, leader, confirmed.get(takeover.digest, {})) for naming, takeover in valid)
        counts = next(((*pair, proof) for pair, proof in zip(valid, proofs, strict=True) if proof), None)
        if counts is None:
            newest = left[-1] if left else None
            pending = tuple(takeover for naming, takeover in valid if naming is newest)
            said = {owner for takeover in pending for owner in confirmed.get(takeover.digest, ())}
            witnesses = witnesses_of(newest.body, leader) if newest else set[bytes]()
            return Succession(
                tuple(leaders), tuple(evidence), upheld, ended, newest, pending, frozenset(said & witnesses)
            )
        naming, takeover, proof = counts
        ended[leader] = _age(naming)
        leaders.append(OwnerId(takeover.signer))
        evidence += (naming.digest, takeover.digest, *proof)
        upheld = frozenset(takeover.body.keeps)


def objection(
    succession: Succession,
    takeover: SignedBody[Takeover],
    *,
    witness: OwnerId,
    members: Collection[OwnerId],
) -> str:
    """Return why a witness's node refuses to confirm a change of the network's leader; empty if it confirms it."""
    naming = succession.naming
    if naming is None or takeover.body.naming != naming.digest or takeover.signer != naming.body.follower:
        return "the leader's newest choice is another"
    if takeover.signer not in members:
        return "the follower is not a member"
    if witness not in witnesses_of(naming.body, succession.leader):
        return "this node's owner is no witness"
    return ""


def _age(statement: SignedBody[Naming] | SignedBody[Takeover]) -> _Age:
    return (statement.body.created, statement.digest)


def _confirmed(
    confirmations: Iterable[SignedBody[Confirmation]], certificates: Mapping[NodeId, list[SignedBody[Certificate]]]
) -> Mapping[bytes, _Proof]:
    """Map each takeover of the network's leadership, by its digest, to the members who have confirmed it.

    The confirmations of revoked devices count too, so that a takeover is final.
    """
    confirmed: defaultdict[bytes, dict[OwnerId, tuple[bytes, bytes]]] = defaultdict(dict)
    for statement in sorted(confirmations, key=lambda each: each.digest):
        for certificate in certificates.get(NodeId(statement.signer), ()):
            owner = OwnerId(certificate.signer)
            confirmed[statement.body.takeover].setdefault(owner, (certificate.digest, statement.digest))
    return confirmed


def _proof(naming: Naming, leader: bytes, confirmed: _Proof) -> list[bytes]:
    """Return the proof that a majority of witnesses confirmed a change of the network's leader; empty if too few did.

    The proof consists of the digests of their device certificates and signed confirmations.
    """
    needed = witnesses_needed(naming, leader)
    owners = sorted(witnesses_of(naming, leader) & confirmed.keys())[:needed]
    return [digest for owner in owners for digest in confirmed[OwnerId(owner)]] if len(owners) == needed else []
