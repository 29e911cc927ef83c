"""How copies are told of: how many, which are offline, and whose."""

from __future__ import annotations

import pytest

from capsa.api.results import Copies
from capsa.core.members.named_nodes import AwayLine
from capsa.frontends.cli.versions import show_copies

HOUR = 3600.0


def away(name: str, seconds: float) -> AwayLine:
    return AwayLine(name.encode() * 8, name, seconds)


@pytest.mark.parametrize(
    ("copies", "silent", "expected"),
    [
        ((4, 4, 0), [], "3 remote copies"),
        ((1, 1, 0), [], "no remote copies"),
        ((2, 2, 0), [], "1 remote copy"),
        ((2, 4, 0), [], "1 of 3 remote copies"),
        ((4, 4, 2), [("Ben", 3 * HOUR), ("Cleo", 3 * HOUR)], "3 remote copies, 2 offline for 3 h (Ben, Cleo)"),
        ((4, 4, 1), [("Ben", HOUR), ("Cleo", 60.0)], "3 remote copies, 1 offline (Ben or Cleo)"),
        ((2, 4, 1), [("Ben", 90.0)], "1 of 3 remote copies, 1 offline for 1 min (Ben)"),
        (
            (4, 4, 2),
            [("Ben", 3 * HOUR), ("Cleo", 60.0)],
            "3 remote copies, 2 offline: Ben for 3 h, Cleo for 1 min",
        ),
        (
            (5, 5, 4),
            [(name, HOUR) for name in ("Ben", "Cleo", "Dan", "Eve")],
            "4 remote copies, 4 offline for 1 h (Ben, Cleo, Dan and 1 more)",
        ),
    ],
)
def test_copies_say_how_many_are_offline_and_whose(
    copies: tuple[int, int, int], silent: list[tuple[str, float]], expected: str
) -> None:
    assert show_copies(Copies(*copies), [away(*each) for each in silent]) == expected
