"""What a node keeps of strangers, and of values that it does not understand: bounded, and the same on all nodes."""

from __future__ import annotations

from collections.abc import Sequence

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st
from msgspec.structs import replace

from capsa.core.gossip import statement_set
from capsa.core.gossip.statement_set import Item, select_within_quotas
from capsa.core.gossip.sync import Gossip
from capsa.core.keys import DeviceKey
from capsa.core.members.roster import Roster
from capsa.core.members.statements import certify, digest, invite
from capsa.core.messages import Sync
from capsa.core.signatures import encode_signed
from tests.core.cast import Cast
from tests.core.gossip.cast import (
    FOUNDER_DEVICE,
    GUEST,
    GUEST_DEVICE,
    GUEST_OUT,
    MEMBERSHIP,
    NETWORK,
    STRANGER,
    bytes_of,
    contents,
    exchange,
    full_node,
    node,
    seed,
    unknown,
)

MORE_DEVICES = [DeviceKey(seed(f"device {number}")) for number in range(4)]
CERTIFICATES = bytes_of(certify(GUEST.signing, device, NETWORK, created=1) for device in MORE_DEVICES)


def of_strangers(number: int) -> bytes:
    return encode_signed(invite(STRANGER.signing, NETWORK, one_time=seed(f"{number}"), created=number))


def size_of(gossip: Gossip[Roster]) -> int:
    return sum(len(encode_signed(signed)) for signed in gossip.statements()) + sum(map(len, gossip.others()))


def test_strangers_share_a_little_room_and_members_lose_none(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(statement_set, "STATEMENTS_SIZE_MAX", 12_000)
    monkeypatch.setattr(statement_set, "STRANGERS_SIZE_MAX", 3_000)
    gossip, members = full_node(), sum(map(len, bytes_of(MEMBERSHIP)))
    for number in range(100):
        gossip.absorb(Sync(statements=(of_strangers(number),)))
        assert size_of(gossip) <= members + 3_000
    assert set(bytes_of(MEMBERSHIP)) <= set(bytes_of(gossip.statements()))
    assert gossip.absorb(Sync(statements=tuple(CERTIFICATES))).statements


def test_what_comes_with_the_statements_that_make_its_signer_a_member_stays(monkeypatch: pytest.MonkeyPatch) -> None:
    """Though it alone would have no room, and comes first."""
    monkeypatch.setattr(statement_set, "STRANGERS_SIZE_MAX", 0)
    gossip = node()
    later = [unknown(MORE_DEVICES[0]), *CERTIFICATES, *bytes_of(reversed(MEMBERSHIP))]
    gossip.absorb(Sync(statements=tuple(later)))
    assert set(bytes_of(gossip.statements())) == set(later)


def test_a_member_that_took_all_its_room_leaves_others_theirs(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """Whom it invited stays, as far as the founder says so: with nodes that heard all, and with those that begin."""
    monkeypatch.setattr(statement_set, "SHARE_SIZE_MAX", 3_000)
    monkeypatch.setattr(statement_set, "STRANGERS_SIZE_MAX", 0)
    cast = Cast()
    cast.bring("founder", "guest")
    cast.bring("founder", "other")
    good = cast.bring("guest", "friend")
    gossip = Gossip(encode_signed(cast.founding), Roster.evaluate)
    gossip.absorb(Sync(statements=tuple(bytes_of(cast.statements))))
    for number in range(100):
        flood = invite(cast.key("guest"), cast.network, one_time=seed(f"{number}"), created=number)
        gossip.absorb(Sync(statements=(encode_signed(flood),)))
    assert gossip.flooding() == {cast.owner("guest")}
    late = encode_signed(certify(cast.key("other"), MORE_DEVICES[0], cast.network, created=1))
    assert gossip.absorb(Sync(statements=(late,)))

    out = cast.revoke("founder", cast.owner("guest"), keeps=(digest(good[0]), digest(good[3])))
    learned = gossip.absorb(Sync(statements=(encode_signed(out),)))
    assert len(learned.gone) > 10
    assert not gossip.flooding()
    assert gossip.roster.members == {cast.owner(name) for name in ("founder", "other", "friend")}

    new = Gossip(encode_signed(cast.founding), Roster.evaluate)
    for _ in range(6):
        for blob in bytes_of(gossip.statements()):
            new.absorb(Sync(statements=(blob,)))
    assert contents(new) == contents(gossip)


def test_one_invite_brings_in_no_more_joins_than_have_room(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(statement_set, "SHARE_SIZE_MAX", 3_000)
    cast = Cast()
    cast.bring("founder", "guest")
    cast.bring("founder", "other")
    gossip = Gossip(encode_signed(cast.founding), Roster.evaluate)
    gossip.absorb(Sync(statements=tuple(bytes_of(cast.statements))))
    before = size_of(gossip)
    for number in range(60):
        joined = cast.join("founder", f"made up {number}", invited_as="guest")
        gossip.absorb(Sync(statements=(encode_signed(joined),)))
    assert before < size_of(gossip) <= before + statement_set.JOINS_SIZE_MAX
    assert not gossip.flooding()
    gossip.absorb(Sync(statements=tuple(bytes_of(cast.bring("guest", "friend")))))
    assert gossip.roster.is_member(cast.owner("friend"))


@pytest.mark.gate
def test_the_leader_can_revoke_who_filled_all_room_with_made_up_members(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(statement_set, "STATEMENTS_SIZE_MAX", 20_000)
    monkeypatch.setattr(statement_set, "STRANGERS_SIZE_MAX", 1_000)
    cast = Cast()
    cast.bring("founder", "guest")
    cast.bring("founder", "other")
    gossip = Gossip(encode_signed(cast.founding), Roster.evaluate)
    gossip.absorb(Sync(statements=tuple(bytes_of(cast.statements))))
    for number in range(40):
        gossip.absorb(Sync(statements=tuple(bytes_of(cast.bring("guest", f"made up {number}")))))
    friend = tuple(bytes_of(cast.bring("other", "friend")))
    assert not gossip.absorb(Sync(statements=friend))
    gossip.absorb(Sync(statements=(encode_signed(cast.revoke("founder", cast.owner("guest"))),)))
    gossip.absorb(Sync(statements=friend))
    assert gossip.roster.members == {cast.owner(name) for name in ("founder", "other", "friend")}


def test_members_cannot_push_out_what_the_leader_said(monkeypatch: pytest.MonkeyPatch) -> None:
    """A change of the network's secret, say."""
    monkeypatch.setattr(statement_set, "UNREAD_TOGETHER_MAX", 3 * len(unknown(GUEST_DEVICE)))
    gossip = full_node()
    said = [unknown(FOUNDER_DEVICE, number) for number in range(10)]
    gossip.absorb(Sync(statements=tuple(said)))
    gossip.absorb(Sync(statements=tuple(unknown(GUEST_DEVICE, number) for number in range(20))))
    assert set(said) <= set(bytes_of(gossip.statements()))


def test_what_members_said_that_are_put_out_and_is_not_understood_goes() -> None:
    gossip = full_node()
    gossip.absorb(Sync(statements=tuple(unknown(GUEST_DEVICE, number) for number in range(10))))
    learned = gossip.absorb(Sync(statements=tuple(bytes_of([GUEST_OUT]))))
    assert len(learned.gone) == 10
    assert len(gossip.statements()) == len(MEMBERSHIP) + 1


def test_many_devices_are_no_way_round_an_owners_bound(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(statement_set, "UNREAD_SIZE_MAX", 5 * len(unknown(GUEST_DEVICE)))
    gossip = full_node()
    gossip.absorb(Sync(statements=tuple(CERTIFICATES)))
    before = len(gossip.statements())
    for number in range(5):
        gossip.absorb(Sync(statements=tuple(unknown(device, number) for device in MORE_DEVICES)))
        gossip.absorb(Sync(statements=(unknown(FOUNDER_DEVICE, number),)))
    assert len(gossip.statements()) == before + 5 + 5
    assert sum(signed.signer == FOUNDER_DEVICE.public for signed in gossip.statements()) == 5 + 1


def test_what_was_declined_is_not_asked_for_again_until_something_changes(monkeypatch: pytest.MonkeyPatch) -> None:
    """A node that keeps more than we do would else send it with each exchange."""
    monkeypatch.setattr(statement_set, "UNREAD_SIZE_MAX", 0)
    strict, generous = full_node(), full_node()
    monkeypatch.undo()
    generous.absorb(Sync(statements=(unknown(GUEST_DEVICE),)))
    monkeypatch.setattr(statement_set, "UNREAD_SIZE_MAX", 0)
    exchange(strict, generous)
    assert len(strict.statements()) == len(MEMBERSHIP)
    assert generous.answer(strict.offer()).statements == ()
    strict.absorb(Sync(statements=tuple(CERTIFICATES)))
    assert generous.answer(strict.offer()).statements == (unknown(GUEST_DEVICE),)


FLOOD = [
    *(unknown(device, number, 10 + 60 * number) for device in (GUEST_DEVICE, *MORE_DEVICES) for number in range(4)),
    *(unknown(FOUNDER_DEVICE, number, 300) for number in range(4)),
    *(of_strangers(number) for number in range(12)),
    *bytes_of(certify(STRANGER.signing, device, NETWORK, created=1, name="x" * 60) for device in MORE_DEVICES),
]
floods = st.lists(st.lists(st.sampled_from(FLOOD), max_size=6), max_size=6)


@pytest.mark.full
@settings(max_examples=60)
@given(floods, floods)
def test_nodes_that_had_too_much_of_different_things_come_to_keep_the_same(
    first: Sequence[Sequence[bytes]], second: Sequence[Sequence[bytes]]
) -> None:
    """And then are silent."""
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(statement_set, "STRANGERS_SIZE_MAX", 1_000)
        patch.setattr(statement_set, "UNREAD_SIZE_MAX", 700)
        patch.setattr(statement_set, "UNREAD_TOGETHER_MAX", 1_100)
        one, other = full_node(), full_node()
        for gossip, portions in ((one, first), (other, second)):
            gossip.absorb(Sync(statements=tuple(CERTIFICATES)))
            for portion in portions:
                gossip.absorb(Sync(statements=tuple(portion)))
        request = one.offer()
        for _ in range(6):
            request = exchange(one, other, request)
        assert contents(one) == contents(other)
        assert request == replace(request, statements=(), records=(), heads=(), others=())


def test_the_lowest_digests_stay_and_what_is_too_large_makes_room_for_the_next() -> None:
    items = [Item(bytes([number]), b"a", size) for number, size in ((4, 4), (3, 2), (1, 5), (2, 9))]
    assert select_within_quotas(items, account_size_max=8, size_max=100) == {b"\x01", b"\x03"}
    others = [Item(bytes([number]), b"b", 3) for number in (0, 5)]
    assert select_within_quotas([*items, *others], account_size_max=8, size_max=10) == {b"\x00", b"\x01", b"\x03"}
