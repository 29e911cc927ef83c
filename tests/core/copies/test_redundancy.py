"""How many copies are wanted, and when one may be dropped."""

from __future__ import annotations

import pytest

from capsa.core.copies.redundancy import CopyStatus, Redundancy


@pytest.mark.parametrize(
    ("copies", "at_home", "wanted", "elsewhere", "before_drop"),
    [(2, True, 3, 2, 2), (2, False, 3, 3, 3), (0, True, 1, 0, 1), (0, False, 1, 1, 1)],
)
def test_another_node_holds_the_copy_that_is_not_at_home(copies, at_home, wanted, elsewhere, before_drop):
    redundancy = Redundancy(copies, at_home)
    assert (redundancy.wanted, redundancy.elsewhere, redundancy.before_drop) == (wanted, elsewhere, before_drop)
    assert redundancy.may_drop(before_drop)
    assert not redundancy.may_drop(before_drop - 1)


@pytest.mark.parametrize(
    ("at_home", "holders", "online", "expected"),
    [
        (True, 0, 0, CopyStatus(1, 3)),
        (False, 0, 0, CopyStatus(0, 3, at_home=False)),
        (True, 2, 1, CopyStatus(3, 3, offline=1)),
        (False, 2, 2, CopyStatus(2, 3, at_home=False)),
        (True, 5, 4, CopyStatus(3, 3)),
        (False, 5, 1, CopyStatus(3, 3, offline=2, at_home=False)),
    ],
)
def test_surplus_copies_are_not_counted(at_home, holders, online, expected):
    assert Redundancy(2, at_home).status(holders, online) == expected
