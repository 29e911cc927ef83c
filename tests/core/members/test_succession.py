"""Who leads the network: by one rule on all nodes, whatever came first, and whoever has a former leader's key."""

from __future__ import annotations

from collections.abc import Sequence
from random import Random

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from capsa.core.gossip.sync import Gossip
from capsa.core.members.ledger import Ledger
from capsa.core.members.roster import Roster
from capsa.core.members.statements import digest
from capsa.core.members.succession import objection
from capsa.core.messages import Sync
from capsa.core.signatures import Signed, encode_signed
from tests.core.cast import NOW, Cast
from tests.core.gossip.cast import contents, exchange
from tests.variants import some


def family(*, members_invite: bool = True) -> Cast:
    cast = Cast("a", members_invite=members_invite)
    for name in "bcde":
        cast.bring("a", name)
    return cast


def leader(cast: Cast) -> str:
    roster = cast.roster()
    return roster.name_of(roster.leader)


def test_a_follower_leads_once_more_than_half_of_the_witnesses_confirmed() -> None:
    cast = family()
    assert leader(cast) == "a"
    named = cast.name_follower("a", "b", "cde")
    (taken, _) = cast.take_over("b", named, "c")
    assert leader(cast) == "a"
    assert [each.digest for each in cast.roster().succession.pending] == [digest(taken)]
    cast.statements.append(cast.confirmation("c", taken))  # again
    assert leader(cast) == "a"
    cast.statements.append(cast.confirmation("d", taken))
    assert leader(cast) == "b"
    assert cast.roster().founder == cast.owner("a")


@pytest.mark.parametrize("missing", range(6))
def test_everything_is_needed_to_take_over(missing: int) -> None:
    cast = family()
    named = cast.name_follower("a", "b", "cd")
    needed = [named, *cast.take_over("b", named, "cd"), cast.certificate("c"), cast.certificate("d")]
    cast.statements.remove(needed[missing])
    assert leader(cast) == "a"


@pytest.mark.parametrize(
    ("by", "follower", "taker", "confirming"),
    [("c", "b", "b", "de"), ("a", "b", "c", "de"), ("a", "b", "b", "ab"), ("a", "", "b", "cde")],
    ids=["named by another", "taken by another", "confirmed by those whom it is about", "taken back"],
)
def test_nobody_takes_over_who_may_not(by: str, follower: str, taker: str, confirming: str) -> None:
    cast = family()
    cast.take_over(taker, cast.name_follower(by, follower, "abcde"), confirming)
    assert leader(cast) == "a"


def test_who_took_over_revokes_the_founder_and_nobody_revokes_it() -> None:
    cast = family()
    cast.take_over("b", cast.name_follower("a", "b", "cde"), "cd")
    cast.revoke("a", cast.owner("b"))
    assert cast.members() == "a b c d e"
    works = cast.roster().statements_to_keep(cast.owner("a"))
    cast.revoke("b", cast.owner("a"), keeps=works)
    assert cast.members() == "b c d e"
    # Whoever stole the founder's words invites, revokes and dates back in vain.
    cast.bring("a", "x")
    cast.revoke("a", cast.owner("c"), created=1)
    assert cast.members() == "b c d e"
    for name in "bcde":  # and those who know only the network's id believe them
        proof = cast.roster().proof(cast.node(name))
        assert Roster.evaluate(cast.network, proof).owner_of(cast.node(name)) == cast.owner(name)


def test_who_leads_is_a_member_even_if_all_who_let_it_in_are_out() -> None:
    cast = family()
    cast.take_over("b", cast.name_follower("a", "b", "cde"), "cd")
    cast.revoke("b", cast.owner("a"))
    assert cast.members() == "b"
    cast.bring("b", "new")
    assert cast.members() == "b new"
    proof = cast.roster().proof(cast.node("new"))
    assert Roster.evaluate(cast.network, proof).owner_of(cast.node("new")) == cast.owner("new")


def test_revocations_by_the_founder_go_on_as_far_as_its_follower_says() -> None:
    cast = family()
    cast.bring("c", "x")
    cast.bring("c", "y")
    cast.revoke("a", cast.owner("x"))
    stays = cast.roster().leaders_revocations
    cast.revoke("a", cast.owner("y"))
    cast.take_over("b", cast.name_follower("a", "b", "cde"), "cd", keeps=stays)
    assert cast.members() == "a b c d e y"


def test_where_inviting_is_reserved_who_took_over_invites() -> None:
    cast = family(members_invite=False)
    cast.bring("b", "x")
    assert cast.members() == "a b c d e"
    cast.take_over("b", cast.name_follower("a", "b", "cde"), "cd")
    assert cast.members() == "a b c d e x"
    proof = cast.roster().proof(cast.node("x"))
    assert Roster.evaluate(cast.network, proof).owner_of(cast.node("x")) == cast.owner("x")


def test_it_can_be_handed_on_and_back() -> None:
    cast = family()
    cast.take_over("b", cast.name_follower("a", "b", "cde"), "cd")
    cast.take_over("c", cast.name_follower("b", "c", "ade"), "ad")
    cast.take_over("a", cast.name_follower("c", "a", "bde"), "be")
    assert leader(cast) == "a"
    assert cast.roster().succession.follower is None
    cast.take_over("d", cast.name_follower("a", "d", "bce", created=NOW + 1), "be")
    assert leader(cast) == "d"


def test_what_a_witness_objects_to() -> None:
    cast = family()
    old = cast.name_follower("a", "c", "bde")
    named = cast.name_follower("a", "b", "cd", created=NOW + 1)
    cast.take_over("b", named, "")
    (late, *_) = cast.take_over("c", old, "")
    roster = cast.roster()
    members = roster.members
    (taken,) = roster.succession.pending
    succession = roster.succession

    def says(witness: str, **changes: object) -> str:
        asked = {"witness": cast.owner(witness), "members": members, **changes}
        return objection(succession, taken, **asked)  # type: ignore[arg-type]

    assert says("c") == says("d") == ""
    assert "no witness" in says("e")
    assert "not a member" in says("c", members=members - {cast.owner("b")})
    assert taken.digest != digest(late)
    displaced = type(taken)(digest(late), late.signer, type(taken.body)(digest(old), (), NOW))
    assert "another" in objection(succession, displaced, witness=cast.owner("d"), members=members)


# --- whatever came first -------------------------------------------------------------------------

NAMES = "abcde"
ONE = st.sampled_from(NAMES)
SOME = st.sampled_from(["cde", "bcd", "abc", "ade", "c", ""])
NAMINGS = st.lists(st.tuples(ONE, ONE, SOME, st.integers(NOW, NOW + 2)), min_size=1, max_size=5)


@pytest.mark.gate
@settings(max_examples=some(300))
@given(NAMINGS, st.data(), st.randoms(use_true_random=False))
def test_the_order_does_not_matter_and_a_proof_suffices(
    namings: list[tuple[str, str, str, int]], data: st.DataObject, random: Random
) -> None:
    cast = family(members_invite=data.draw(st.booleans()))
    for by, follower, witnesses, created in namings:
        named = cast.name_follower(by, follower, witnesses, created=created)
        cast.take_over(data.draw(st.sampled_from([follower, "c"])), named, data.draw(st.sampled_from(["cde", "ab"])))
    roster = cast.roster()
    shuffled = [*cast.statements, *cast.statements[:3]]
    random.shuffle(shuffled)
    other = Roster.evaluate(cast.network, shuffled)
    assert (other.succession, other.members) == (roster.succession, roster.members)
    assert roster.is_member(roster.leader)
    shown = [each for each in cast.statements if digest(each) in {cast.network, *roster.succession.evidence}]
    assert Ledger.read(cast.network, shown).leader == roster.leader


def node(cast: Cast, statements: Sequence[Signed]) -> Gossip[Roster]:
    gossip = Gossip(encode_signed(cast.founding), Roster.evaluate)
    gossip.absorb(Sync(statements=tuple(map(encode_signed, statements))))
    return gossip


def test_halves_in_which_two_took_over_come_to_one() -> None:
    """Only if witnesses say yes to both, or the founder named other witnesses: else there is one majority."""
    cast = family()
    first = cast.name_follower("a", "b", "cde")
    common = list(cast.statements)
    one = node(cast, [*common, *cast.take_over("b", first, "cd")])
    second = cast.name_follower("a", "c", "bde", created=NOW + 1)
    other = node(cast, [*common, second, *cast.take_over("c", second, "de")])
    assert one.roster.leader != other.roster.leader
    request = one.offer()
    for _ in range(4):
        request = exchange(one, other, request)
    assert contents(one) == contents(other)
    assert one.roster.leader == other.roster.leader == cast.owner("b")


def test_a_thief_of_the_founders_key_turns_nobody_who_saw_another_take_over() -> None:
    cast = family()
    named = cast.name_follower("a", "b", "cde")
    cast.take_over("b", named, "cd")
    cast.revoke("b", cast.owner("a"), keeps=cast.roster().statements_to_keep(cast.owner("a")))
    honest = node(cast, cast.statements)
    for name in "xyz":
        cast.bring("a", name)
    cast.take_over("x", cast.name_follower("a", "x", "yz", created=1), "yz")
    cast.take_over("x", cast.name_follower("a", "x", "yz", created=NOW + 9), "yz")
    for one in cast.statements:
        honest.absorb(Sync(statements=(encode_signed(one),)))
    assert honest.roster.leader == honest.roster.supposing(cast.statements).leader == cast.owner("b")
    new = node(cast, honest.statements())
    assert new.roster.leader == cast.owner("b")
    assert new.roster.members == {cast.owner(name) for name in "bcde"}
