"""What one member can state: within its share, so that nobody else is refused, and all nodes keep the same."""

from __future__ import annotations

from collections.abc import Sequence
from random import Random

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from capsa.core.gossip import statement_set
from capsa.core.gossip.sync import Gossip
from capsa.core.keys import DeviceKey
from capsa.core.members.roster import Roster
from capsa.core.members.statements import certify, invite, revoke
from capsa.core.messages import Sync
from capsa.core.signatures import Signed, encode_signed
from tests.core.cast import NOW, Cast, seed
from tests.core.gossip.cast import contents, exchange
from tests.variants import some

HONEST = Cast("a")
for _inviter, _joiner in ("ab", "ac", "be", "bd", "cf"):
    HONEST.bring(_inviter, _joiner)
PHONE = DeviceKey(seed("phone of b"))
FLOOD = [
    certify(HONEST.key("b"), PHONE, HONEST.network, created=1),
    *(
        invite(HONEST.key("b"), HONEST.network, one_time=seed(f"{number}"), created=NOW - 20 + number)
        for number in range(40)
    ),
    *(revoke(PHONE, HONEST.network, subject=seed(f"{number}"), created=NOW - 20 + number) for number in range(40)),
]
"""By b, with all its devices, some of it dated back."""


def told(statements: Sequence[Signed]) -> Gossip[Roster]:
    gossip = Gossip(encode_signed(HONEST.founding), Roster.evaluate)
    tell(gossip, statements)
    return gossip


def tell(gossip: Gossip[Roster], statements: Sequence[Signed]) -> None:
    gossip.absorb(Sync(statements=tuple(map(encode_signed, statements))))


def test_at_the_cap_nobody_else_is_refused_and_who_floods_is_named_and_revoked(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(statement_set, "SHARE_SIZE_MAX", 2_000)
    gossip = told(HONEST.statements)
    size = len(gossip.statements())
    for one in FLOOD:
        tell(gossip, [one])
    assert gossip.flooding() == {HONEST.owner("b")}
    assert set(HONEST.statements) <= set(gossip.statements())
    assert len(gossip.statements()) < size + 15
    before = gossip.roster
    tell(gossip, FLOOD[-1:])
    assert gossip.roster is before  # nothing was evaluated for it

    later = Cast("a")
    for inviter, joiner in (("c", "new"), ("b", "guest")):  # even who floods still lets others in
        tell(gossip, later.bring(inviter, joiner))
    assert gossip.roster.members == {HONEST.owner(name) for name in ("new", "guest", *"abcdef")}
    works = gossip.roster.statements_to_keep(HONEST.owner("b"))
    tell(gossip, [revoke(HONEST.key("a"), HONEST.network, subject=HONEST.owner("b"), created=NOW, keeps=works)])
    assert gossip.roster.members == {HONEST.owner(name) for name in ("new", "guest", *"acdef")}
    assert not gossip.flooding()


@pytest.mark.gate
@settings(max_examples=some(60))
@given(st.integers(0, 2**32), st.integers(0, len(FLOOD)), st.integers(1, 30))
def test_nodes_come_to_keep_the_same_whatever_came_first(number: int, count: int, portion: int) -> None:
    random = Random(number)
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(statement_set, "SHARE_SIZE_MAX", 2_000)
        nodes = []
        for _ in range(2):
            heard = random.sample(FLOOD, count)
            nodes.append(told(HONEST.statements))
            for start in range(0, len(heard), portion):
                tell(nodes[-1], heard[start : start + portion])
        one, other = nodes
        request = one.offer()
        for _ in range(8):
            request = exchange(one, other, request)
        assert contents(one) == contents(other)
        assert set(HONEST.statements) <= set(one.statements())
        new = told(())
        for each in random.sample(one.statements(), len(one.statements())):
            tell(new, [each])
        request = new.offer()
        for _ in range(4):  # what it declined before it knew the rest comes again, together
            request = exchange(new, one, request)
        assert contents(new) == contents(one)
