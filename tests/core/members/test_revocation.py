"""Who may revoke whom, and who stays: derived from the statements that a revocation consists of."""

from __future__ import annotations

import pytest

from capsa.core.members.revocation import RevocationPlan, inviters_of, plan_revocation
from capsa.core.members.secrets import (
    OWNER_CHANGES_MAX,
    SecretChange,
    change_secret,
    commit,
    order_secrets,
    read_change,
)
from capsa.core.members.statements import KEEPS_MAX, Revocation, certify, digest, read_statement
from capsa.errors import NotFoundError, RefusedError
from tests.core.cast import NOW, Cast, seed


def plan(cast: Cast, by: str, subject: bytes, *, with_invitees: bool = False, now: int = NOW) -> RevocationPlan:
    key, device = cast.key(by), cast.device(by)
    return plan_revocation(cast.roster(), subject, key=key, device=device, now=now, with_invitees=with_invitees)


def carry_out(cast: Cast, by: str, subject: bytes, *, with_invitees: bool = False) -> RevocationPlan:
    planned = plan(cast, by, subject, with_invitees=with_invitees)
    cast.statements += planned.statements
    return planned


def family() -> Cast:
    """The founder invited Ann, she Ben, he Cleo, whose device admitted Dan for Ann, and Eve for the founder."""
    cast = Cast()
    for inviter, joiner, admitter in (
        ("founder", "ann", "founder"),
        ("ann", "ben", "ann"),
        ("ben", "cleo", "ben"),
        ("ann", "dan", "cleo"),
        ("founder", "eve", "cleo"),
    ):
        cast.bring(inviter, joiner, admitter=admitter)
    return cast


@pytest.mark.parametrize(
    ("by", "subject", "refusal"),
    [
        ("founder", "cleo", ""),
        ("ben", "cleo", ""),
        ("ann", "cleo", "Only founder (the founder) or ben can revoke cleo."),
        ("cleo", "ben", "Only founder (the founder) or ann can revoke ben."),
        ("ann", "founder", "founder founded this network, and cannot be revoked."),
        ("ann", "ann", "You cannot revoke yourself."),
    ],
)
def test_who_may_revoke_an_owner(by: str, subject: str, refusal: str) -> None:
    cast = family()
    if not refusal:
        assert plan(cast, by, cast.owner(subject)).leaving == {cast.owner(subject)}
        return
    with pytest.raises(RefusedError) as refused:
        plan(cast, by, cast.owner(subject))
    assert refused.value.message == refusal


def test_devices_are_revoked_by_their_owner_alone() -> None:
    cast = family()
    laptop = cast.device("laptop")
    cast.statements.append(certify(cast.key("cleo"), laptop, cast.network, created=NOW))
    with pytest.raises(RefusedError, match="Only cleo can revoke a device of cleo"):
        plan(cast, "founder", laptop.node)
    with pytest.raises(RefusedError, match="computer that you are using"):
        plan(cast, "cleo", cast.node("cleo"))
    planned = carry_out(cast, "cleo", laptop.node)
    assert planned.is_device and planned.nodes == {laptop.node} and not planned.leaving
    assert cast.roster().owner_of(laptop.node) is None
    with pytest.raises(NotFoundError):
        plan(cast, "cleo", bytes(32))


@pytest.mark.parametrize(
    ("by", "subject", "with_invitees", "left"),
    [
        ("founder", "ann", False, "ben cleo dan eve founder"),
        ("founder", "ann", True, "eve founder"),
        ("founder", "ben", True, "ann dan eve founder"),
        ("ann", "ben", True, "ann dan eve founder"),
        ("ann", "ben", False, "ann cleo dan eve founder"),
        ("founder", "cleo", True, "ann ben dan eve founder"),
    ],
)
def test_invitees_stay_unless_they_are_to_go(by: str, subject: str, with_invitees: bool, left: str) -> None:
    cast = family()
    before = cast.roster().members
    planned = carry_out(cast, by, cast.owner(subject), with_invitees=with_invitees)
    assert cast.members() == left
    assert planned.leaving == before - cast.roster().members
    assert not plan(cast, by, cast.owner(subject), with_invitees=with_invitees).statements, "a repeat does nothing"


def test_revocations_one_after_another_leave_the_rest_in() -> None:
    cast = family()
    carry_out(cast, "ann", cast.owner("ben"))
    assert plan(cast, "founder", cast.owner("ben")).statements, "the founder's says more than the inviter's"
    carry_out(cast, "founder", cast.owner("ben"))
    carry_out(cast, "founder", cast.owner("ann"))
    carry_out(cast, "founder", cast.owner("cleo"))
    assert cast.members() == "dan eve founder"


def test_of_two_inviters_each_takes_back_its_own_invite() -> None:
    cast = family()
    cast.bring("ben", "dan")
    planned = carry_out(cast, "ann", cast.owner("dan"))
    assert not planned.leaving and planned.inviters == {cast.owner("ben")}
    assert carry_out(cast, "ben", cast.owner("dan")).leaving == {cast.owner("dan")}


def test_a_new_invite_undoes_what_an_inviter_revoked_but_not_what_the_founder_did() -> None:
    cast = family()
    carry_out(cast, "ann", cast.owner("ben"))
    cast.bring("ann", "ben", admitter="eve")
    assert not cast.roster().is_member(cast.owner("ben")), "its inviter has taken back all its invites"
    cast.bring("eve", "ben")
    assert cast.roster().is_member(cast.owner("ben"))
    carry_out(cast, "founder", cast.owner("ben"))
    cast.bring("dan", "ben")
    assert not cast.roster().is_member(cast.owner("ben"))


def test_created_is_later_than_the_revokers_other_revocations() -> None:
    cast = family()
    cast.revoke("founder", cast.owner("eve"), created=NOW + 1000)
    cast.revoke("dan", cast.owner("eve"), created=2**53 - 1)  # a liar's clock has no say
    body = read_statement(plan(cast, "founder", cast.owner("ben")).statements[-1])
    assert isinstance(body, Revocation)
    assert body.created == NOW + 1001


@pytest.mark.full
@pytest.mark.parametrize("by", ["founder", "ann"])
def test_more_than_a_revocation_can_keep_stay_members(by: str) -> None:
    """Of 1,100 invites and as many admissions one revocation names 1,024; the revoker signs the rest again."""
    cast = Cast()
    cast.bring("founder", "ann")
    cast.bring("ann", "ben")
    cast.revoke("ben", cast.owner("eve"))
    for number in range(1_100):
        cast.bring("ben", f"guest {number}")
    planned = carry_out(cast, by, cast.owner("ben"))
    assert planned.leaving == {cast.owner("ben")}
    assert len(planned.statements) == 2 * 1_100 + 1 - KEEPS_MAX + 1
    assert len(cast.roster().members) == 2 + 1_100


def test_inviters_are_members() -> None:
    cast = family()
    assert inviters_of(cast.roster(), cast.owner("cleo")) == {cast.owner("ben")}
    carry_out(cast, "ann", cast.owner("ben"))
    assert inviters_of(cast.roster(), cast.owner("cleo")) == set()


def test_the_newest_secret_stays_the_newest_when_who_made_it_is_revoked() -> None:
    cast = family()
    laptop = cast.device("laptop")
    cast.statements.append(certify(cast.key("ben"), laptop, cast.network, created=NOW))
    stolen = carry_out(cast, "ben", laptop.node).statements[-1]
    first, second, third = (commit(cast.network, seed(each)) for each in ("first", "second", "third"))
    changes = (
        ("ann", SecretChange(1, second, first, NOW)),
        ("ben", SecretChange(2**53 - 1, third, second, NOW, (digest(stolen),))),
    )
    for by, said in changes:
        cast.statements.append(change_secret(cast.key(by), cast.network, said))

    carry_out(cast, "ann", cast.owner("ben"), with_invitees=True)
    known = {digest(each): each for each in cast.statements}
    order = order_secrets(known.values(), cast.roster(), known.__contains__)
    assert order.newest == (2, third)  # and there are numbers left
    del known[digest(stolen)]
    assert order_secrets(known.values(), cast.roster(), known.__contains__).newest == (1, second)
    again = [read_change(each) for each in plan(cast, "founder", cast.owner("eve")).statements]
    assert again == [None]


def test_who_led_the_network_keeps_all_its_changes_of_the_secret() -> None:
    cast = Cast("a")
    for joiner in "bc":
        cast.bring("a", joiner)
    for number in range(1, 2 * OWNER_CHANGES_MAX):
        said = SecretChange(number, seed(f"{number}"), seed(f"{number - 1}"), NOW)
        cast.statements.append(change_secret(cast.key("a"), cast.network, said))
    cast.take_over("b", cast.name_follower("a", "b", "c"), "c")
    roster = cast.roster()
    assert roster.leader == cast.owner("b")
    assert order_secrets(cast.statements, roster, lambda _: True).newest[0] == 2 * OWNER_CHANGES_MAX - 1
