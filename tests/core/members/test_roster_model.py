"""Members by the rules, one by one: whatever a few owners state, in whatever order, the roster comes to the same.

Chains, rings and second ways of invites, admissions by anybody, invites that others use, revocations that keep some.
"""

from __future__ import annotations

from dataclasses import dataclass
from functools import cache
from itertools import product

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from capsa.core.members.roster import Roster
from capsa.core.members.statements import digest, revoke
from capsa.core.signatures import Signed
from tests.core.cast import NOW, Cast
from tests.core.naive_trust import NaiveTrust
from tests.variants import some

OWNERS = "abcd"
JOINERS = "bcd"
CASTS = {members_invite: Cast("a", members_invite=members_invite) for members_invite in (True, False)}

owners, joiners = st.sampled_from(OWNERS), st.sampled_from(JOINERS)


@dataclass(frozen=True)
class WayIn:
    """An invite, its use by whom it was meant for or somebody else, and an admission, which may come too late."""

    inviter: str
    joiner: str
    admitter: str
    invited: str
    may_invite: bool = True
    late: bool = False

    @cache  # noqa: B019 - there are some hundred, and signing takes longer than all else
    def said(self, cast: Cast) -> list[Signed]:
        joined = cast.join(self.inviter, self.joiner, invited_as=self.invited)
        return [
            cast.invite(self.inviter, self.invited, expires=NOW + 5, may_invite=self.may_invite),
            joined,
            cast.admission(self.admitter, joined, self.joiner, admitted=NOW + 5 + self.late),
        ]


@dataclass(frozen=True)
class Out:
    """A revocation, and which of its subject's works it keeps."""

    signer: str
    subject: str
    keeps: str
    created: int = NOW
    device: bool = False

    @cache  # noqa: B019 - as above
    def said(self, cast: Cast) -> list[Signed]:
        named = cast.node(self.subject) if self.device else cast.owner(self.subject)
        kept: tuple[bytes, ...] = ()
        if self.keeps != "nothing":
            kept = works(cast, self.subject, revocations=self.keeps != "all but revocations")
        if self.keeps == "half":
            kept = kept[::2]
        return [revoke(cast.key(self.signer), cast.network, subject=named, created=self.created, keeps=kept)]


@cache
def works(cast: Cast, owner: str, *, revocations: bool) -> tuple[bytes, ...]:
    """Digests of all that an owner and its device may state here; of revocations those that keep nothing."""
    acts: list[WayIn | Out] = [
        WayIn(*way) for way in product(OWNERS, JOINERS, OWNERS, JOINERS, (True, False), (True, False))
    ]
    if revocations:
        acts += [Out(owner, subject, "nothing", created) for subject in JOINERS for created in (NOW, NOW + 1)]
    signers = (cast.key(owner).public, cast.device(owner).public)
    return tuple(sorted({digest(each) for act in acts for each in act.said(cast) if each.signer in signers}))


def family(*pairs: str) -> tuple[WayIn, ...]:
    """Each pair is an inviter and a joiner; the founder admits all."""
    return tuple(WayIn(pair[0], pair[1], "a", pair[1]) for pair in pairs)


families = st.sampled_from([family("ab", "bc", "cd"), family("ab", "bc", "bd"), family("ab", "ac"), family("ab")])
ways = st.builds(WayIn, owners, joiners, owners, joiners, st.booleans(), st.booleans())
keeping = st.sampled_from(["nothing", "half", "all", "all but revocations"])
revocations = st.builds(Out, owners, joiners, keeping, st.sampled_from([NOW, NOW + 1]), st.booleans())
second_thoughts = st.builds(
    lambda subject, signer, first, then: (Out("a", subject, first), Out(signer, subject, then, NOW + 1)),
    *(joiners, st.sampled_from("abb"), keeping, keeping),
)
acts_of_owners = st.builds(
    lambda *groups: [act for group in groups for act in group],
    *(families, st.lists(ways, max_size=4), st.lists(revocations, max_size=3), st.just(()) | second_thoughts),
)


def check(members_invite: bool, acts: list[WayIn | Out], backwards: bool) -> None:
    cast = CASTS[members_invite]
    said = [cast.founding, *map(cast.certificate, OWNERS), *(each for act in acts for each in act.said(cast))]
    roster, expected = Roster.evaluate(cast.network, said[::-1] if backwards else said), NaiveTrust(said)
    assert roster.members == expected.members
    assert roster.nodes == expected.nodes


@pytest.mark.gate
@settings(max_examples=some(1_000))
@given(st.sampled_from([True, True, True, False]), acts_of_owners, st.booleans())
def test_the_roster_and_the_rules_agree(members_invite: bool, acts: list[WayIn | Out], backwards: bool) -> None:
    check(members_invite, acts, backwards)


@pytest.mark.long
@settings(max_examples=10_000)
@given(st.sampled_from([True, True, True, False]), acts_of_owners, st.booleans())
def test_the_roster_and_the_rules_agree_for_long(
    members_invite: bool, acts: list[WayIn | Out], backwards: bool
) -> None:
    check(members_invite, acts, backwards)
