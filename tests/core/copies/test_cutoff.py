"""When a node assumes that it is cut off itself."""

from __future__ import annotations

import pytest

from capsa.core.copies.cutoff import VANISHED_MIN, Vanished, count_vanished


@pytest.mark.parametrize(
    ("there", "silent", "vanished"),
    [
        (0, [], 0),
        (0, [10.0, 20.0], 0),  # two are too few to judge by
        (1, [10.0, 20.0], 0),
        (0, [10.0, 20.0, 30.0], 3),
        (2, [10.0, 20.0, 30.0, 40.0, 50.0, 60.0], 6),
        (7, [10.0, 20.0, 30.0], 0),  # thirty percent, and not more
        (6, [10.0, 20.0, 30.0], 3),
        (6, [3000.0, 3300.0, 3600.0], 3),
        (6, [10.0, 20.0, 621.0], 0),  # one after the other, as homes are switched off
        (6, [3500.0, 3550.0, 3601.0], 0),  # long ago
        (6, [1e6] * 50, 0),
        (1, [10.0, 1e6, 1e6], 0),
    ],
)
def test_many_that_vanish_at_once_make_repair_wait(there: int, silent: list[float], vanished: int) -> None:
    assert count_vanished(there, silent, least=VANISHED_MIN).nodes == vanished
    assert count_vanished(there, reversed(silent), least=VANISHED_MIN).nodes == vanished


@pytest.mark.parametrize(
    ("there", "silent", "cut_off"),
    [
        (0, [], False),
        (0, [10.0, 20.0], False),  # two are too few to judge by
        (0, [10.0, 20.0, 30.0], True),
        (2, [10.0], True),
        (7, [10.0, 20.0, 30.0], False),  # thirty percent, and not more
        (6, [10.0, 20.0, 30.0], True),
        (6, [3000.0, 3300.0, 3600.0], True),
        (6, [10.0, 20.0, 621.0], False),  # one after the other, as homes are switched off
        (6, [3500.0, 3550.0, 3601.0], False),  # long ago
        (6, [1e6] * 50, False),
        (1, [10.0, 1e6, 1e6], False),
    ],
)
def test_nothing_is_deleted_while_we_may_be_cut_off(there: int, silent: list[float], cut_off: bool) -> None:
    assert bool(count_vanished(there, silent)) is cut_off
    assert bool(count_vanished(there, reversed(silent))) is cut_off


def test_a_node_that_repairs_sooner_assumes_so_for_less_time() -> None:
    assert count_vanished(2, [4.0, 4.5, 5.0], least=VANISHED_MIN, assumed_s=5.0) == Vanished(3, 5)
    assert not count_vanished(2, [4.0, 4.5, 5.1], least=VANISHED_MIN, assumed_s=5.0)
