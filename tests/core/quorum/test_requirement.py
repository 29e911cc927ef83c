"""Which requests need a quorum."""

from __future__ import annotations

import pytest

from capsa.core.quorum.requirement import Caller, Consistency, needs_quorum

EVERYTHING = {(caller, is_write) for caller in Caller for is_write in (False, True)}
OF_A_PAIR = {(Caller.PROGRAM, True), (Caller.SHARED_KEY, False), (Caller.SHARED_KEY, True)}


@pytest.mark.parametrize(
    ("consistency", "servers", "expected"),
    [
        (Consistency.AUTO, 0, set()),
        (Consistency.AUTO, 1, set()),
        (Consistency.AUTO, 2, OF_A_PAIR),
        (Consistency.AUTO, 3, EVERYTHING),
        (Consistency.QUORUM, 0, EVERYTHING),
        (Consistency.QUORUM, 2, EVERYTHING),
        (Consistency.EVENTUAL, 3, set()),
    ],
)
def test_the_setting_and_the_number_of_servers_decide(consistency, servers, expected):
    found = {
        (who, is_write) for who, is_write in EVERYTHING if needs_quorum(consistency, servers, who, is_write=is_write)
    }
    assert found == expected
