from __future__ import annotations

import pytest

from capsa.core.members.choices import time_after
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
