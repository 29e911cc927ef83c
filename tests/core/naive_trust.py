"""Who is a member, worked out the slow way: every rule is tried on everything that was said until nothing is new."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass
from typing import TypeAlias

from capsa.core.members.statements import (
    Admission,
    Body,
    Certificate,
    Founding,
    Grant,
    Revocation,
    digest,
    read_statement,
)
from capsa.core.signatures import Signed

Kept: TypeAlias = frozenset[bytes] | None
PathStatus: TypeAlias = tuple[bytes, Kept, bool]
"""An owner, which of its statements count on the strength of one way in (None: all), whether invites are among them."""


@dataclass(frozen=True)
class Fact[B: Body]:
    """What was said, by whom, in which statement."""

    name: bytes
    signer: bytes
    body: B


class NaiveTrust:
    """The rules of `capsa.core.members.roster`, without chains that are too long, which need nine owners."""

    def __init__(self, statements: Iterable[Signed]) -> None:
        facts = [Fact(digest(each), each.signer, body) for each in statements if (body := read_statement(each))]
        (self.founding,) = _of(Founding, facts)
        self.founder = self.founding.signer
        grants = _of(Grant, facts)
        self.invites = [fact for fact in grants if fact.body.one_time]
        self.joins = [fact for fact in grants if not fact.body.one_time]
        self.admissions = _of(Admission, facts)
        self.certificates = _of(Certificate, facts)
        self.revocations = _of(Revocation, facts)
        self.standings: set[PathStatus] = {(self.founder, None, True)}
        while new := self._let_in() - self.standings:
            self.standings |= new

    @property
    def members(self) -> set[bytes]:
        return {owner for owner, kept, _ in self.standings if kept is None}

    @property
    def nodes(self) -> dict[bytes, bytes]:
        """Devices, each certified by one owner alone, and whose they are."""
        return {
            fact.body.device: fact.signer
            for fact in self.certificates
            if fact.signer in self.members and self._ruling(fact.signer, fact.body.device) is None
        }

    def _let_in(self) -> set[PathStatus]:
        return {
            (join.body.subject, self._kept(invite.signer, join.body.subject), both_may_invite)
            for join in self.joins
            for invite in self.invites
            if invite.body.subject == join.signer and join.body.subject != self.founder
            if invite.signer == self.founder or self.founding.body.members_invite
            if self._may_say(invite.signer, invite.name, inviting=True)
            if any(self._admits(admission, join, invite) for admission in self.admissions)
            for both_may_invite in (invite.body.may_invite and join.body.may_invite,)
        }

    def _admits(self, admission: Fact[Admission], join: Fact[Grant], invite: Fact[Grant]) -> bool:
        said, expires = admission.body, invite.body.expires
        return (
            (said.grant, said.owner) == (join.name, join.body.subject)
            and (not expires or said.admitted <= expires)
            and any(
                certificate.body.device == admission.signer
                and self._stays(admission.name, self._ruling(certificate.signer, admission.signer))
                and self._may_say(certificate.signer, admission.name, inviting=False)
                for certificate in self.certificates
            )
        )

    def _may_say(self, owner: bytes, statement: bytes, *, inviting: bool) -> bool:
        return any(
            who == owner and (kept is None or statement in kept) and (invites or not inviting)
            for who, kept, invites in self.standings
        )

    def _kept(self, inviter: bytes, owner: bytes) -> Kept:
        ruling = self._ruling(self.founder, owner) or self._ruling(inviter, owner)
        return frozenset(ruling.body.keeps) if ruling else None

    def _ruling(self, signer: bytes, subject: bytes) -> Fact[Revocation] | None:
        """The newest revocation of a subject by a signer, unless the founder has put that out, and not kept it."""
        said = [fact for fact in self.revocations if (fact.signer, fact.body.subject) == (signer, subject)]
        if signer != self.founder:
            said = [fact for fact in said if self._stays(fact.name, self._ruling(self.founder, signer))]
        newest = max(said, key=lambda fact: (fact.body.created, fact.name), default=None)
        return None if subject == self.founder else newest

    def _stays(self, statement: bytes, ruling: Fact[Revocation] | None) -> bool:
        return ruling is None or statement in ruling.body.keeps


def _of[B: Body](kind: type[B], facts: Iterable[Fact[Body]]) -> list[Fact[B]]:
    return [Fact(fact.name, fact.signer, fact.body) for fact in facts if isinstance(fact.body, kind)]
