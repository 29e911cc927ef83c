"""The order of a network's secrets: the same for all, whatever came first and however many a member signs."""

from __future__ import annotations

import json
from collections.abc import Sequence
from pathlib import Path
from random import Random

import pytest
from hypothesis import given
from hypothesis import strategies as st

from capsa.core.encoding import encode
from capsa.core.gossip.values import UnknownValue, read_value
from capsa.core.ids import NetworkId, OwnerId
from capsa.core.keys import Ed25519Key
from capsa.core.members.secrets import (
    KIND_SECRET,
    OTHERS_CHANGES_MAX,
    OWNER_CHANGES_MAX,
    SecretChange,
    SecretOrder,
    change_secret,
    commit,
    order_secrets,
    read_change,
)
from capsa.core.members.statements import digest
from capsa.core.signatures import Signed, encode_signed, sign
from tests.core.cast import Cast, seed

CAST = Cast("ann")


class _Members:
    """Everybody is a member but who is out; ann leads."""

    leaders = (CAST.owner("ann"),)

    def __init__(self, out: Sequence[str] = ()) -> None:
        self._out = {CAST.owner(name) for name in out}

    def is_member(self, owner: OwnerId) -> bool:
        return owner not in self._out


def commitment(secret: str) -> bytes:
    return commit(CAST.network, seed(secret))


def change(name: str, number: int, secret: str, replaces: str = "first", **more: object) -> Signed:
    said = SecretChange(number, commitment(secret), commitment(replaces), 1, **more)  # type: ignore[arg-type]
    return change_secret(CAST.key(name), CAST.network, said)


def order(statements: Sequence[Signed], out: Sequence[str] = ()) -> SecretOrder:
    known = {digest(one) for one in statements}
    return order_secrets(statements, _Members(out), known.__contains__)


def _once(statements: Sequence[Signed]) -> list[Signed]:
    """Without repeats, as they are kept."""
    return list({digest(one): one for one in statements}.values())


def newest(statements: Sequence[Signed], out: Sequence[str] = ()) -> tuple[int, bytes]:
    return order(statements, out).newest


def test_the_highest_number_is_the_newest_and_what_it_replaced_comes_before() -> None:
    first, second = change("ben", 1, "second"), change("cleo", 2, "third", "second")
    assert newest([]) == (0, b"")
    assert newest([first, second]) == (2, commitment("third"))
    assert newest([first, second], out=["cleo"]) == (1, commitment("second"))
    ranks = order([second, first]).ranks
    assert sorted(ranks, key=ranks.__getitem__) == [commitment(each) for each in ("first", "second", "third")]


def test_of_two_changes_at_once_all_choose_the_same() -> None:
    changes = [change("ben", 1, "of ben"), change("cleo", 1, "of cleo")]
    chosen = read_change(max(changes, key=digest))
    assert chosen is not None
    assert newest(changes) == newest(changes[::-1]) == (1, chosen.commitment)


def test_a_change_waits_for_the_statements_that_it_names() -> None:
    revocation = change("dan", 1, "stands for any statement")
    later = change("ben", 2, "second", after=(digest(revocation),))
    assert newest([later]) == (0, b"")
    assert newest([later, revocation]) == (2, commitment("second"))


def test_a_final_change_ends_the_time_of_older_secrets_only() -> None:
    changes = [change("ben", 1, "second"), change("ben", 1, "second", "second", final=True)]
    found = order(changes)
    assert found.final
    assert found.rank(commitment("first")) < found.ended <= found.rank(commitment("second"))
    later = order([*changes, change("ann", 2, "third", "second")])
    assert not later.final
    assert later.rank(commitment("second")) >= later.ended  # until that one is finished, too


def test_a_flood_of_changes_reaches_a_bound_and_pushes_out_nobody_elses() -> None:
    flood = [change("eve", 10 + number, f"flood {number}") for number in range(3 * OWNER_CHANGES_MAX)]
    honest = [change("ben", 1, "second"), change("ann", 1000, "third", "second")]
    found = order([*flood, *honest])
    assert found.changes[CAST.owner("eve")] == OWNER_CHANGES_MAX
    assert found.newest == (1000, commitment("third"))
    assert commitment("second") in found.ranks
    assert newest([*flood, *honest[:1]], out=["eve"]) == (1, commitment("second"))


def test_many_who_flood_cannot_keep_out_who_leads() -> None:
    flood = [
        change(f"eve {who}", 1, f"flood {who} {number}") for who in range(8) for number in range(OWNER_CHANGES_MAX)
    ]
    found = order([*flood, change("ann", 2, "second")])
    assert found.newest == (2, commitment("second"))
    assert sum(found.changes.values()) == OTHERS_CHANGES_MAX + 1


@pytest.mark.gate
@given(st.randoms(use_true_random=False), st.data())
def test_the_order_of_arrival_does_not_matter(rng: Random, data: st.DataObject) -> None:
    numbers = st.tuples(st.sampled_from(["ann", "ben", "eve"]), st.integers(1, 5), st.sampled_from("abcd"))
    changes = [change(*each) for each in data.draw(st.lists(numbers, max_size=12))]
    shuffled = [*changes, *changes[:3]]
    rng.shuffle(shuffled)
    assert order(_once(shuffled)) == order(_once(changes))


@pytest.mark.parametrize("body", [b"", b"\x90", b"\x96\x00"])
def test_a_change_that_cannot_be_read_counts_for_nothing(body: bytes) -> None:
    signed = sign(CAST.key("ben"), KIND_SECRET, CAST.network, body)
    assert read_change(signed) is None
    assert newest([signed]) == (0, b"")


def test_a_change_is_signed_as_frozen() -> None:
    vector = json.loads((Path(__file__).parents[2] / "vectors" / "secrets.json").read_text())
    network = NetworkId(bytes.fromhex(vector["network"]))
    new, old = (commit(network, bytes.fromhex(vector[each])) for each in ("secret", "before"))
    assert new.hex() == vector["commitment"]
    said = SecretChange(vector["number"], new, old, vector["created"], tuple(map(bytes.fromhex, vector["after"])))
    signed = change_secret(Ed25519Key(bytes.fromhex(vector["owner_seed"])), network, said)
    assert encode_signed(signed).hex() == vector["signed"]
    value = read_value(bytes.fromhex(vector["signed"]), network)
    assert isinstance(value, UnknownValue)
    assert read_change(value.signed) == said


def test_a_later_version_may_say_more() -> None:
    signed = change("ben", 1, "second")
    grown = bytes([signed.body[0] + 1]) + signed.body[1:] + b"\xc3"
    assert read_change(sign(CAST.key("ben"), KIND_SECRET, CAST.network, grown)) == read_change(signed)
    assert encode(SecretChange(1, commitment("second"), commitment("first"), 1)) == signed.body
