"""Features: which of a device's statements counts, and for whom a newer form waits."""

from __future__ import annotations

from itertools import permutations

import pytest

from capsa.core.gossip.sync import Gossip
from capsa.core.members.features import ABILITIES, FEATURES, is_supported, latest_features
from capsa.core.members.roster import Roster
from capsa.core.members.statements import FEATURES_MAX, revoke, sign_features
from capsa.core.messages import Sync
from capsa.core.signatures import Signed, encode_signed, sign
from tests.core.cast import Cast

CAST = Cast("ann")
CAST.bring("ann", "ben")
ANN, BEN = CAST.node("ann"), CAST.node("ben")


def says(name: str, created: int, *features: str) -> Signed:
    return sign_features(CAST.device(name), CAST.network, names=features, created=created)


def test_the_newest_statement_of_each_device_counts_in_any_order() -> None:
    said = [says("ann", 1, "a"), says("ann", 3, "b", "a"), says("ann", 2), says("ben", 1, "c")]
    for order in permutations([*CAST.statements, *said][-5:]):
        assert {node: body.names for node, body in latest_features(order).items()} == {ANN: ("a", "b"), BEN: ("c",)}


def test_two_statements_of_one_second_count_alike_everywhere() -> None:
    said = [says("ann", 1, "a"), says("ann", 1, "b")]
    assert latest_features(said) == latest_features(said[::-1])


def test_a_later_statement_of_features_is_read_and_one_that_cannot_be_is_passed_on_among_the_statements() -> None:
    """Nodes of capsa 0.1.0 know no such kind, and pass on all of it there."""
    gossip = Gossip(encode_signed(CAST.founding), Roster.evaluate)
    gossip.absorb(Sync(statements=tuple(map(encode_signed, CAST.statements))))
    further = sign(CAST.device("ann"), "features", CAST.network, b"\x94\x91\xa3new\x05\xc4\x00\xa4more")
    unread = sign(CAST.device("ben"), "features", CAST.network, b"\x93\x05\x05\x05")
    learned = gossip.absorb(Sync(others=(encode_signed(further), encode_signed(unread))))
    assert set(learned.news().statements) == {encode_signed(further), encode_signed(unread)}
    assert {node: body.names for node, body in latest_features(gossip.statements()).items()} == {ANN: ("new",)}


def test_what_a_device_said_it_can_goes_with_it() -> None:
    """Nodes of capsa 0.1.0 keep unknown kinds of present members alone: they would be told again and again."""
    gossip = Gossip(encode_signed(CAST.founding), Roster.evaluate)
    gossip.absorb(Sync(statements=tuple(map(encode_signed, [*CAST.statements, says("ben", 1, "new")]))))
    assert set(latest_features(gossip.statements())) == {BEN}
    out = revoke(CAST.key("ben"), CAST.network, subject=BEN, created=1)
    gossip.absorb(Sync(statements=(encode_signed(out),)))
    assert not latest_features(gossip.statements())


def test_what_this_version_can_fits_a_statement() -> None:
    assert 0 < len(FEATURES) <= FEATURES_MAX
    assert len(set(FEATURES)) == len(FEATURES)


FLAGS_OF_0_6_0 = [
    "growth",
    "succession",
    "secrets",
    "packs",
    "repair",
    "sums",
    "retention",
    "relayed",
    "dial-back",
    "probes",
    "publications",
    "large-records",
    "disk-checks",
    "quorum",
    "claim-blocks",
]


def test_this_release_announces_every_flag_that_the_previous_release_asks_for() -> None:
    assert set(ABILITIES) >= set(FLAGS_OF_0_6_0)


def test_the_previous_release_and_later_ones_are_supported() -> None:
    assert is_supported(FLAGS_OF_0_6_0)
    assert is_supported([*FLAGS_OF_0_6_0, "a later flag"])


@pytest.mark.parametrize("missing", FLAGS_OF_0_6_0)
def test_a_node_that_lacks_a_flag_of_the_previous_release_is_not_supported(missing: str) -> None:
    assert not is_supported(set(FLAGS_OF_0_6_0) - {missing})
