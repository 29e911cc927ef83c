"""Which computer replaces which: one successor for each, on all nodes."""

from __future__ import annotations

import pytest

from capsa.core.ids import NetworkId
from capsa.core.members.roster import Roster
from capsa.core.members.statements import (
    FormerDevice,
    FormerNetwork,
    certify,
    digest,
    name_former_network,
    replace_device,
)
from capsa.core.signatures import encode_signed
from tests.core.cast import NOW, Cast


def household(revoked, *replacements):
    """Ann has the computers a to d; each replacement is as `ab5`: b took the place of a, at the time 5."""
    cast = Cast("ann")
    cast.bring("ann", "ben")
    cast.statements += [certify(cast.key("ann"), cast.device(name), cast.network, created=NOW) for name in "abcd"]
    for name in revoked:
        cast.revoke("ann", cast.node(name))
    for old, new, time in replacements:
        signed = replace_device(cast.key("ann"), cast.network, cast.node(old), cast.node(new), created=int(time))
        cast.statements.append(signed)
    return cast


@pytest.mark.parametrize(
    ("revoked", "replacements", "successors"),
    [
        ("a", "", "abcd"),
        ("", "ab1", "abcd"),
        ("a", "ab1", "bbcd"),
        ("a", "ab1 ab2", "bbcd"),
        ("a", "ab2 ac1", "cbcd"),
        ("ab", "ab1 bc2", "cccd"),
        ("ab", "ab9 bc0", "cccd"),
        ("ab", "ab1 ac2", "bbcd"),
        ("ab", "ab1 ba2", "bbcd"),
        ("abc", "ab1 bc2 ca3 cd4", "dddd"),
        ("a", "aa1 ab2", "bbcd"),
    ],
    ids=[
        *("only revoked", "not revoked", "replaced", "repeated", "two at once", "twice", "twice, clock behind"),
        *("the winner is revoked", "each other", "a circle", "itself"),
    ],
)
def test_each_computer_has_one_successor(revoked, replacements, successors):
    cast = household(revoked, *replacements.split())
    roster = cast.roster()
    assert [roster.successor_of(cast.node(name)) for name in "abcd"] == [cast.node(name) for name in successors]
    for last in set(successors):
        before = {cast.node(name) for name, end in zip("abcd", successors, strict=True) if end == last != name}
        assert roster.predecessors(cast.node(last)) == before


def test_of_one_second_the_lowest_digest_wins_in_any_order():
    cast = household("a", "ab1", "ac1", "ad1")
    winner = min(zip(map(digest, cast.statements[-3:]), "bcd", strict=True))[1]
    assert cast.roster().successor_of(cast.node("a")) == cast.node(winner)
    cast.statements.reverse()
    assert cast.roster().successor_of(cast.node("a")) == cast.node(winner)


@pytest.mark.parametrize(("signer", "new"), [("ben", "ben"), ("ben", "b"), ("ann", "ben")])
def test_only_the_owner_of_both_computers_has_a_say(signer, new):
    cast = household("a")
    cast.revoke("ben", cast.node("a"))
    cast.statements.append(replace_device(cast.key(signer), cast.network, cast.node("a"), cast.node(new), created=1))
    assert cast.roster().successor_of(cast.node("a")) == cast.node("a")


def test_a_revoked_computer_keeps_its_name_or_has_that_of_its_owner():
    cast = household("ae")
    cast.statements.append(certify(cast.key("ann"), cast.device("e"), cast.network, created=NOW, name="laptop"))
    assert [cast.roster().device_name(cast.node(name)) for name in "aex"] == ["ann", "laptop", ""]


@pytest.mark.parametrize("thief", ["a stranger", "ben"])
def test_who_has_the_key_of_a_stolen_computer_and_is_no_member_neither_replaces_nor_renames_it(thief):
    cast = household("a", "ab5")
    key, network = cast.key(thief), cast.network
    cast.statements += [certify(key, cast.device(name), network, created=NOW, name="mine") for name in "ax"]
    cast.statements.append(replace_device(key, network, cast.node("a"), cast.node("x"), created=1))
    cast.revoke(thief, cast.node("a"))
    cast.revoke("ann", cast.owner("ben"))
    for created in range(8):  # some have a lower digest than Ann's
        cast.statements.append(certify(key, cast.device("a"), network, created=created, name="mine"))
    roster = cast.roster()
    assert (roster.successor_of(cast.node("a")), roster.device_name(cast.node("a"))) == (cast.node("b"), "ann")


@pytest.mark.parametrize(
    ("old", "new", "successor"),
    [("lost", "b", "b"), ("lost", "ben", "lost"), ("a", "b", "a")],
    ids=["a former computer", "by another member's computer", "a computer that is in use"],
)
def test_replacement_in_a_former_network_counts_only_among_the_owners_former_computers(old, new, successor):
    cast, network = household(""), NetworkId(bytes(32))
    certificates = {name: certify(cast.key("ann"), cast.device(name), network, created=NOW) for name in (old, "b")}
    devices = tuple(
        FormerDevice(encode_signed(certificate), name, 1, cast.node(new) if name == old else b"")
        for name, certificate in certificates.items()
    )
    former = name_former_network(cast.key("ann"), cast.network, FormerNetwork(network, NOW, devices))

    roster = Roster.evaluate(cast.network, [*cast.statements, former])

    assert (roster.direct_successor_of(cast.node(old)) or cast.node(old)) == cast.node(successor)
