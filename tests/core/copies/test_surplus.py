"""Which copies of a block stay when it has too many."""

from __future__ import annotations

from itertools import permutations

import pytest

from capsa.core.copies.surplus import Holder, choose_keepers


def holder(text):
    """Parse a name and its traits, such as `a west friend full`. By default, it is the owner's server in the east."""
    name, *traits = text.split()
    zone = next((one for one in traits if one in ("west", "north")), "east")
    owner = name if "friend" in traits else "me"
    is_server = not {"friend", "laptop"} & {*traits}
    return Holder(name, owner, zone, is_server, "full" in traits)


@pytest.mark.safety
@pytest.mark.parametrize(
    ("home", "ranked", "wanted", "keepers"),
    [
        pytest.param("h", "a, b", 3, "h a b", id="no surplus"),
        pytest.param("h", "a", 3, "h a", id="too few"),
        pytest.param("h", "a, b, c, d", 3, "h a b", id="the last in placement order go"),
        pytest.param("", "a, b, c, d", 3, "a b c", id="one more stays without a copy at home"),
        pytest.param("h", "a full, b, c", 3, "h b c", id="a full host goes first"),
        pytest.param("h", "a, b, c west", 3, "h a c", id="the only copy in a zone stays"),
        pytest.param("h", "a, b west, c west, d north", 3, "h b d", id="each zone keeps its best"),
        pytest.param("h", "a west, b north", 2, "h a", id="more zones than copies"),
        pytest.param("", "a west, b west, c west, d", 3, "a b d", id="the zone of a missing home"),
        pytest.param("h", "a, b, f friend", 3, "h a f", id="the only copy of another owner stays"),
        pytest.param("h", "f friend, g friend, a west", 3, "h f g a", id="owners and zones need more copies"),
        pytest.param("h laptop", "f friend, g friend, a", 3, "h f g a", id="the last copy on a server stays"),
        pytest.param("h", "f friend, g friend, a", 3, "h f g", id="a server stood in for a friend"),
    ],
)
def test_the_wanted_copies_stay_with_their_spread(home, ranked, wanted, keepers):
    holders = [holder(text) for text in ranked.split(", ")]
    assert choose_keepers(holders, wanted=wanted, home=holder(home) if home else None) == set(keepers.split())


def test_the_keepers_do_not_change_as_the_surplus_copies_go_one_by_one():
    for ranked in permutations(map(holder, ["a", "b", "c west", "d west", "e north full"])):
        keepers = choose_keepers(ranked, wanted=3, home=holder("h"))
        for gone in (one for one in ranked if one.node not in keepers):
            assert choose_keepers([one for one in ranked if one is not gone], wanted=3, home=holder("h")) == keepers
