"""A home's chain of heads: what it remembers of other copies of the home, and how a chain ends."""

from __future__ import annotations

import pytest

from capsa.core.catalog.chains import CLOSED, OwnChain, StoredChain, closing_heads, leaves, new_chain
from capsa.core.catalog.heads import Head, forked, keep, make_head, newest
from capsa.core.encoding import decode, encode
from capsa.core.gossip.sync import Gossip
from capsa.core.ids import NetworkId, NodeId
from capsa.core.keys import OwnerKeys
from capsa.core.members.features import latest_features
from capsa.core.members.roster import Roster
from capsa.core.members.statements import found, network_id
from capsa.core.signatures import decode_signed, encode_signed

KEYS = OwnerKeys.from_entropy(bytes(32))
NETWORK = NetworkId(b"n" * 32)
HOME, FRESH = NodeId(b"h" * 32), NodeId(b"f" * 32)


def head(sequence: int, previous: Head | None = None, *, device: NodeId = HOME, created: int = 1) -> Head:
    return make_head(
        KEYS,
        NETWORK,
        device=device,
        sequence=sequence,
        lamport=0,
        previous=previous.ref if previous else None,
        root=None,
        entries=0,
        complete=None,
        seen={},
        created=created,
    )


FIRST = head(1)
OURS, THEIRS = head(2, FIRST), head(2, FIRST, created=2)
LATER = head(3, THEIRS)


@pytest.mark.parametrize(
    ("heard", "others"),
    [((), ()), ((FIRST,), ()), ((THEIRS,), (THEIRS,)), ((LATER, THEIRS, FIRST), (LATER,)), ((OURS,), ())],
)
def test_only_what_this_home_does_not_build_on_is_remembered(heard: tuple[Head, ...], others: tuple[Head, ...]) -> None:
    own = OwnChain(HOME, tip=OURS)
    assert own.hear(heard).others == others
    assert own.hear(heard).hear(heard) == own.hear(heard)
    assert OwnChain(HOME, tip=OURS, since=3).hear(heard).others == ()


def test_both_sides_are_remembered_until_a_new_chain_has_them() -> None:
    own = OwnChain(HOME, tip=OURS).hear([LATER]).move(FRESH, (b"said",))
    assert (own.device, own.ended, set(own.left), own.tip) == (FRESH, (HOME,), {OURS, LATER}, None)
    after = own.publish(head(4, device=FRESH), lambda one: one == OURS)
    assert after.left == (LATER,) and after.unsettled
    assert decode(StoredChain, encode(StoredChain.of(after)), size_max=10_000).open(NETWORK) == after
    closed = after.publish(head(5, device=FRESH), lambda _: True).close([HOME], 7)
    assert (closed.left, closed.ended, closed.joined, closed.unsettled) == ((), (), 7, False)


def test_a_head_on_another_side_leaves_this_homes_last_one_to_be_taken_over() -> None:
    assert OwnChain(HOME, tip=OURS).publish(head(4, LATER), lambda _: False).others == (OURS,)
    assert leaves([OURS, LATER, THEIRS, FIRST]) == [LATER, OURS]


def test_the_end_of_a_chain_is_the_same_whoever_signs_it_and_members_forget_all_before() -> None:
    ends = closing_heads(KEYS, NETWORK, HOME)
    assert ends == closing_heads(KEYS, NETWORK, HOME)
    assert [one.sequence for one in ends] == [CLOSED, CLOSED + 1]
    kept = keep([OURS, THEIRS, LATER, *ends])
    assert set(kept) == set(ends) and not forked(kept)
    assert newest(kept)[KEYS.owner, HOME].entries == 0


def test_a_new_chain_is_the_owners_and_no_node() -> None:
    founding = found(KEYS.signing, nonce=bytes(16), created=1)
    network = network_id(founding)
    device, statements = new_chain(KEYS, network, b"h" * 32, b"s" * 32, 1)
    gossip = Gossip(encode_signed(founding), Roster.evaluate)
    gossip.learn(statements=statements)
    assert gossip.roster.owner_of(device) == KEYS.owner
    assert not gossip.roster.nodes and not gossip.roster.owners_without(())
    assert decode_signed(statements[1]).signer == device
    assert latest_features(gossip.statements())[device].home == b"h" * 32
