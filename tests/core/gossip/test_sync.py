"""Gossip: what is believed, what is passed over, whom a lie is laid to, and that any two nodes become equal."""

from __future__ import annotations

import msgspec
import pytest
from hypothesis import given
from hypothesis import strategies as st

from capsa.core.gossip import statement_set
from capsa.core.gossip.sync import Gossip
from capsa.core.gossip.values import digest_of
from capsa.core.keys import DeviceKey
from capsa.core.members.roster import Roster
from capsa.core.members.statements import (
    certify,
    found,
    network_id,
)
from capsa.core.messages import BODY_SIZE_MAX, LIST_MAX, Sync
from capsa.core.signatures import encode_signed, sign
from capsa.errors import FormatError, IntegrityError, ProtocolError
from tests.core.gossip.cast import (
    DEVICE_OUT,
    FOUNDER,
    FOUNDER_DEVICE,
    GUEST,
    GUEST_DEVICE,
    GUEST_OUT,
    INVITE,
    MEMBERSHIP,
    NETWORK,
    STRANGER,
    STRANGER_DEVICE,
    THINGS,
    bytes_of,
    chain_of,
    contents,
    exchange,
    full_node,
    node,
    over_the_wire,
    record_of,
    seed,
    signed_heads,
    unknown,
)


def test_a_node_that_knows_the_founding_learns_all_in_one_exchange() -> None:
    knows = full_node()
    heads = chain_of(GUEST, GUEST_DEVICE.node, 3)
    knows.learn(records=[record_of(GUEST, GUEST_DEVICE)], heads=signed_heads(heads))
    new = node()
    exchange(new, knows)
    assert contents(new) == contents(knows)
    assert new.roster.is_member(GUEST.owner)
    assert [each.node for each in new.records()] == [GUEST_DEVICE.node]
    assert {head.digest for head in new.heads()} == {head.digest for head in heads}


def test_what_is_learnt_is_told_once() -> None:
    gossip = full_node()
    record_blob, head = record_of(GUEST, GUEST_DEVICE), chain_of(GUEST, GUEST_DEVICE.node, 1)[0]
    learned = gossip.learn(records=[record_blob], heads=[head.signed], statements=bytes_of([DEVICE_OUT]))
    assert (len(learned.statements), len(learned.records), len(learned.heads)) == (1, 0, 1)
    assert not gossip.learn(records=[record_blob], heads=[head.signed], statements=bytes_of([DEVICE_OUT]))


def test_the_highest_incarnation_stays() -> None:
    gossip = full_node()
    for incarnation, news in ((2, 1), (1, 0), (2, 0), (3, 1)):
        assert len(gossip.learn(records=[record_of(GUEST, GUEST_DEVICE, incarnation)]).records) == news
    assert [each.values.incarnation for each in gossip.records()] == [3]


def test_heads_before_the_complete_one_go() -> None:
    gossip = full_node()
    heads = chain_of(GUEST, GUEST_DEVICE.node, 6, complete=2)
    for head in heads:
        gossip.learn(heads=[head.signed])
    assert {head.sequence for head in gossip.heads()} == {4, 5, 6}
    assert not gossip.learn(heads=[heads[0].signed])


@pytest.mark.parametrize(
    "sync",
    [
        Sync(records=(record_of(STRANGER, STRANGER_DEVICE),)),
        Sync(records=(record_of(FOUNDER, GUEST_DEVICE),)),
        Sync(heads=(chain_of(STRANGER, STRANGER_DEVICE.node, 1)[0].signed,)),
        Sync(heads=(chain_of(GUEST, FOUNDER_DEVICE.node, 1)[0].signed,)),
        Sync(statements=(unknown(STRANGER_DEVICE),)),
    ],
    ids=[
        "a stranger's record",
        "another owner's device",
        "a stranger's head",
        "a head for another's device",
        "unknown",
    ],
)
def test_what_no_member_says_is_passed_over(sync: Sync) -> None:
    gossip = full_node()
    before = contents(gossip)
    assert not gossip.absorb(sync)
    assert contents(gossip) == before


def damaged(blob: bytes) -> bytes:
    return blob[:-1] + bytes((blob[-1] ^ 1,))


OTHER_FOUNDING = found(STRANGER.signing, nonce=bytes(16), created=1)
GOOD = Sync(
    statements=tuple(bytes_of(MEMBERSHIP)),
    records=(record_of(GUEST, GUEST_DEVICE),),
    heads=tuple(signed_heads(chain_of(GUEST, GUEST_DEVICE.node, 1))),
)


@pytest.mark.parametrize("group", ["statements", "records", "heads"])
@pytest.mark.parametrize(
    "lie",
    [
        damaged(record_of(GUEST, GUEST_DEVICE)),
        damaged(encode_signed(DEVICE_OUT)),
        damaged(GOOD.heads[0]),
        encode_signed(OTHER_FOUNDING),
        encode_signed(certify(GUEST.signing, GUEST_DEVICE, network_id(OTHER_FOUNDING), created=1)),
        damaged(encode_signed(sign(GUEST.signing, "claim", NETWORK, b""))),
    ],
)
def test_whoever_passes_on_a_lie_is_named_and_nothing_is_learnt(group: str, lie: bytes) -> None:
    gossip = node()
    before = contents(gossip)
    with pytest.raises(ProtocolError, match="other side"):
        gossip.absorb(msgspec.structs.replace(GOOD, **{group: (*getattr(GOOD, group), lie)}))
    assert contents(gossip) == before
    assert gossip.absorb(GOOD)


@pytest.mark.parametrize("group", ["statements", "records", "heads", "others"])
@pytest.mark.parametrize("nonsense", [b"", b"garbage", encode_signed(sign(GUEST.signing, "claim", NETWORK, b""))])
def test_what_has_no_place_in_gossip_is_passed_over_and_the_rest_is_taken(group: str, nonsense: bytes) -> None:
    gossip, other = node(), node()
    gossip.absorb(msgspec.structs.replace(GOOD, **{group: (nonsense, *(getattr(GOOD, group) or ()))}))
    other.absorb(GOOD)
    assert contents(gossip) == contents(other)
    assert gossip.others() == []


def test_our_own_mistakes_are_not_laid_to_a_peer() -> None:
    with pytest.raises(FormatError):
        node().learn(statements=[b"garbage"])
    with pytest.raises(IntegrityError):
        Gossip(encode_signed(INVITE), Roster.evaluate)


def test_a_revoked_owner_is_heard_no_more_but_a_revoked_devices_heads_stay() -> None:
    record_blob, heads = record_of(GUEST, GUEST_DEVICE), signed_heads(chain_of(GUEST, GUEST_DEVICE.node, 2))
    for out, heads_left in ((DEVICE_OUT, 2), (GUEST_OUT, 0)):
        gossip = full_node()
        gossip.learn(records=[record_blob], heads=heads)
        gossip.learn(statements=bytes_of([out]))
        assert gossip.records() == []
        assert len(gossip.heads()) == heads_left
        behind = full_node()
        behind.learn(records=[record_blob], heads=heads)
        exchange(behind, gossip)
        assert contents(behind) == contents(gossip)


def test_unknown_kinds_of_members_are_kept_within_bounds(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(statement_set, "UNREAD_SIZE_MAX", 3 * len(unknown(GUEST_DEVICE)))
    gossip = full_node()
    learned = gossip.learn(statements=[unknown(GUEST_DEVICE, number) for number in range(5)])
    assert len(learned.statements) == 3
    assert len(gossip.learn(statements=[unknown(FOUNDER_DEVICE)]).statements) == 1
    new = node()
    exchange(new, gossip)
    assert contents(new) == contents(gossip)


def test_statements_are_bounded_together(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(statement_set, "STATEMENTS_SIZE_MAX", sum(map(len, bytes_of(MEMBERSHIP))))
    gossip = full_node()
    assert not gossip.learn(statements=bytes_of([DEVICE_OUT]))
    assert len(gossip.statements()) == len(MEMBERSHIP)


@pytest.mark.full
def test_sets_larger_than_a_message_converge_shard_by_shard() -> None:
    one, other = full_node(), full_node()
    blobs = [unknown(GUEST_DEVICE, number) for number in range(LIST_MAX + 200)]
    one.learn(statements=blobs[: LIST_MAX + 100])
    other.learn(statements=blobs[LIST_MAX:])
    request = one.offer()
    for _ in range(6):
        request = exchange(one, other, request)
    assert contents(one) == contents(other)
    assert len(one.statements()) == len(blobs) + len(MEMBERSHIP)
    offers = [one.offer() for _ in range(2)]
    assert {(offer.shard, offer.shards) for offer in offers} == {(0, 2), (1, 2)}
    assert [other.answer(offer).statements for offer in offers] == [(), ()]


def test_blobs_larger_than_a_message_come_in_several(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(statement_set, "UNREAD_SIZE_MAX", 2 * 1024 * 1024)
    one, other = full_node(), full_node()
    signers = [DeviceKey(seed(f"device {n}")) for n in range(8)]
    certificates = bytes_of(certify(GUEST.signing, key, NETWORK, created=1) for key in signers)
    one.learn(statements=[*certificates, *(unknown(key, n, 40_000) for key in signers for n in range(5))])
    first = one.answer(other.offer())
    assert 700_000 < len(msgspec.msgpack.encode(first)) <= BODY_SIZE_MAX
    request = other.offer()
    for _ in range(4):
        request = exchange(other, one, request)
    assert contents(one) == contents(other) and len(one.statements()) == len(MEMBERSHIP) + 48


subsets = st.builds(
    lambda things, knows_members: [*(("statements", b) for b in bytes_of(MEMBERSHIP) if knows_members), *things],
    st.lists(st.sampled_from(THINGS), unique=True),
    st.booleans(),
)


@pytest.mark.gate
@given(subsets, subsets)
def test_two_rounds_make_any_two_nodes_equal(first: list[tuple[str, bytes]], second: list[tuple[str, bytes]]) -> None:
    one, other = node(), node()
    for gossip, things in ((one, first), (other, second)):
        for group, blob in things:
            gossip.learn(**{group: [blob]})
    request = exchange(one, other)
    exchange(one, other, request)
    assert contents(one) == contents(other)
    last = one.answer(other.offer())
    assert (last.statements, last.records, last.heads) == ((), (), ())


def compared(one: Gossip[Roster], other: Gossip[Roster]) -> list[int]:
    """Compare as nodes do; returns the number of names in each message that followed the sums."""
    request = over_the_wire(one.compare())
    other.absorb(request)
    reply = over_the_wire(other.answer(request))
    one.absorb(reply)
    names = []
    for offer in one.offers(reply):
        names.append(len(offer.statement_marks) + len(offer.record_marks) + len(offer.head_marks))
        exchange(one, other, exchange(one, other, offer))
    return names


@pytest.mark.gate
@given(subsets, subsets)
def test_sums_tell_whether_two_nodes_keep_the_same(
    first: list[tuple[str, bytes]], second: list[tuple[str, bytes]]
) -> None:
    one, other = node(), node()
    for gossip, things in ((one, first), (other, second)):
        for group, blob in things:
            gossip.learn(**{group: [blob]})
    differ = contents(one) != contents(other)
    assert bool(compared(one, other)) is differ
    assert contents(one) == contents(other)
    assert compared(one, other) == []


@pytest.mark.full
def test_of_large_sets_only_the_shards_that_differ_are_compared() -> None:
    one, other = full_node(), full_node()
    blobs = [unknown(GUEST_DEVICE, number) for number in range(LIST_MAX + 200)]
    one.learn(statements=blobs[1:])
    other.learn(statements=blobs[:-1])
    names = compared(one, other)
    assert 1 <= len(names) <= 2 and sum(names) < LIST_MAX // 4
    assert contents(one) == contents(other)


def test_a_node_that_knows_no_sums_is_told_names() -> None:
    knows, first_release = full_node(), node()
    request = msgspec.structs.replace(knows.compare(), sums=b"")
    reply = first_release.answer(request)
    assert len(reply.statement_marks) == 1
    (offer,) = knows.offers(reply)
    exchange(knows, first_release, exchange(knows, first_release, offer))
    assert contents(first_release) == contents(knows)


def test_statements_are_listed_from_any_digest_on() -> None:
    gossip = full_node()
    gossip.absorb(Sync(statements=(unknown(GUEST_DEVICE),)))
    listed = bytes_of(gossip.statements())
    assert gossip.statements_after(b"", 100) == listed
    for index, blob in enumerate(listed):
        assert gossip.statements_after(digest_of(blob), 2) == listed[index + 1 : index + 3]
