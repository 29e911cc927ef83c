from __future__ import annotations

import pytest

from capsa.core.members.choices import CopyRule, is_recovering, time_after
from capsa.core.members.member_list import list_members
from capsa.core.members.statements import choose_copies, rename_device
from tests.core.cast import NOW, Cast


@pytest.mark.parametrize(
    ("chosen", "wanted"),
    [((), "012345"), ((4,), "012445"), ((1,), "012345"), ((1, 4), "044445"), ((5, 3), "012345")],
)
def test_what_claims_for_0_to_5_copies_get_in_a_network_of_3(chosen, wanted):
    cast = Cast("ann")
    cast.bring("ann", "ben")
    for ahead, copies in zip((10**8, 0), chosen, strict=False):  # the first clock is wrong
        created = time_after(cast.roster().ledger.copy_choices.get(cast.owner("ann"), ()), NOW + ahead)
        cast.statements.append(choose_copies(cast.key("ann"), cast.network, copies, created=created))
    rule = cast.roster().copy_rule(cast.owner("ann"))
    assert "".join(str(rule.wanted(claimed)) for claimed in range(6)) == wanted
    assert cast.roster().copy_rule(cast.owner("ben")).usual == 3


def test_only_its_owner_renames_a_computer():
    cast = Cast("ann")
    cast.bring("ann", "ben")
    for created, (signer, name) in enumerate((("ann", "attic"), ("ann", "cellar"), ("ben", "mine"))):
        cast.statements.append(rename_device(cast.key(signer), cast.network, cast.node("ann"), name, created=created))
    assert cast.roster().device_name(cast.node("ann")) == "cellar"
    assert list_members(cast.roster())[0].devices[0].name == "cellar"


@pytest.mark.parametrize(
    ("chosen", "stored", "wanted", "goal"),
    [
        (1, {3}, "012345", "012145"),
        (1, {0, 2, 3, 5}, "012345", "011141"),
        (2, {1, 3}, "022345", "022245"),
        (3, {1, 5}, "033345", "033343"),
        (3, {3}, "012345", "012345"),
        (4, {0, 1, 5}, "044445", "044445"),
    ],
)
def test_a_choice_becomes_the_goal_of_all_stored_files_and_takes_no_copy_from_a_claim(chosen, stored, wanted, goal):
    cast = Cast("ann")
    for created, copies in enumerate(CopyRule(3, 3).steps_to(chosen, stored)):
        cast.statements.append(choose_copies(cast.key("ann"), cast.network, copies, created=created))
    rule = cast.roster().copy_rule(cast.owner("ann"))
    assert ["".join(str(of(claimed)) for claimed in range(6)) for of in (rule.wanted, rule.goal)] == [wanted, goal]
    assert chosen > 3 or not rule.steps_to(chosen, stored), "a repeat signs nothing"


@pytest.mark.parametrize(
    ("days_ago", "reachable", "expected"),
    [
        ({"old": 90, "new": 0}, {"new"}, True),
        ({"old": 90, "new": 0}, set(), True),
        ({"old": 90, "new": 0}, {"old", "new"}, False),
        ({"old": 90, "new": 0}, {"old"}, False),
        ({"old": 90, "new": 8}, {"new"}, False),
        ({"new": 0}, set(), False),
    ],
)
def test_an_owner_is_recovering_while_a_new_computer_stands_beside_a_silent_one(days_ago, reachable, expected):
    assert is_recovering({node: NOW - days * 86400 for node, days in days_ago.items()}, reachable, NOW) is expected
