"""Which segment is compacted next."""

from __future__ import annotations

from dataclasses import dataclass

import pytest

from capsa.core.store.compaction import choose

FULL = 6400


@dataclass(frozen=True)
class Load:
    number: int
    size: int
    live: int
    sealed: bool = True


@pytest.mark.parametrize(
    ("loads", "chosen"),
    [
        pytest.param([], None, id="nothing"),
        pytest.param([Load(1, 1000, 501)], None, id="mostly alive"),
        pytest.param([Load(1, 1000, 500)], 1, id="half dead"),
        pytest.param([Load(1, 1000, 400), Load(2, 1000, 300), Load(3, 1000, 600)], 2, id="the emptiest"),
        pytest.param([Load(1, 100, 10), Load(2, 10_000, 999)], 2, id="the emptiest by its share"),
        pytest.param([Load(1, 1000, 1), Load(2, 64, 0)], 2, id="a wholly dead one before all others"),
        pytest.param([Load(2, 1000, 10), Load(1, 1000, 10)], 1, id="the eldest of equals"),
        pytest.param([Load(1, 0, 0)], 1, id="an empty file"),
        pytest.param([Load(1, 1000, 500), Load(2, 1000, 0, False)], 1, id="a sealed one before the current one"),
        pytest.param([Load(1, 1000, 600), Load(2, 1000, 0, False)], 2, id="the current one, if no other is worth it"),
        pytest.param([Load(1, 1000, 501, False)], None, id="a current one that is mostly alive"),
        pytest.param([Load(1, 164, 64, False)], 1, id="a current one with enough that is dead"),
        pytest.param([Load(1, 64, 0, False)], None, id="a current one with next to nothing in it"),
    ],
)
def test_choice(loads: list[Load], chosen: int | None) -> None:
    load = choose(loads, segment_size=FULL, room=1000)
    assert (load.number if load else None) == chosen


def test_what_was_passed_over_is_out_of_the_question() -> None:
    loads = [Load(1, 1000, 0), Load(2, 1000, 400), Load(3, 1000, 0, False)]
    for passed_over, chosen in (({1}, loads[1]), ({1, 2}, loads[2]), ({1, 2, 3}, None)):
        assert choose(loads, segment_size=FULL, room=1000, passed_over=passed_over) == chosen


def test_what_counts_must_find_room_before_its_segment_goes() -> None:
    loads = [Load(1, 1000, 300), Load(2, 10_000, 301)]
    assert choose(loads, segment_size=FULL, room=301) == loads[1]
    assert choose(loads, segment_size=FULL, room=300) == loads[0]
    assert choose(loads, segment_size=FULL, room=299) is None
    assert choose([*loads, Load(3, 1000, 0)], segment_size=FULL, room=0) == Load(3, 1000, 0)
