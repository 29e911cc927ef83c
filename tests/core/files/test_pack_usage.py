"""Which packs are worth rewriting."""

from __future__ import annotations

import pytest

from capsa.core.files.pack_usage import PackUsage, Rewrite
from capsa.core.files.pages import DEFAULT_SHAPE

SIZE = 2_000_000
MUCH = 10**9


def usage_of(size=SIZE, **alive):
    """Return packs by name, of which so many bytes are needed by versions that may move."""
    usage = PackUsage()
    for name, stored in alive.items():
        usage.add(name.encode(), size, 13, stored).add_user(None, movable=True)
    return usage


def chosen(usage, moved_max=MUCH):
    return "".join(sorted(pack.decode() for pack in usage.choose(moved_max, DEFAULT_SHAPE).packs))


def test_a_piece_counts_once_however_many_versions_need_it():
    usage = PackUsage()
    for pack, offset in ((b"a", 500), (b"a", 13), (b"b", 13), (b"a", 500), (b"a", 200), (b"a", 13)):
        usage.add(pack, SIZE, offset, 100)
    assert {pack: use.alive for pack, use in usage.packs.items()} == {b"a": 300, b"b": 100}
    assert usage.pieces == 4


def test_no_more_is_alive_than_the_pack_has():
    """Files that share a chunk each count it with their root page."""
    usage = usage_of(a=SIZE)
    assert usage.add(b"a", SIZE, 500, SIZE).alive == SIZE


def test_only_packs_that_are_less_than_half_alive_are_rewritten():
    assert chosen(usage_of(a=SIZE // 2 - 1, b=SIZE // 2, c=SIZE, d=1)) == "ad"


@pytest.mark.parametrize(
    ("moved_max", "packs"), [(0, ""), (999, ""), (1000, "b"), (3000, "bc"), (5999, "bc"), (6000, "abc")]
)
def test_the_emptiest_come_first_within_the_budget(moved_max, packs):
    assert chosen(usage_of(a=3000, b=1000, c=2000), moved_max) == packs


def test_one_version_that_cannot_move_pins_its_pack():
    usage = usage_of(a=1000, b=1000)
    for movable in (False, True):
        usage.packs[b"a"].add_user("photos", movable=movable)
    assert chosen(usage) == "b"


def test_filler_and_the_new_short_packs_are_not_counted_as_freed():
    rewrite = usage_of(a=100_000, b=400_000).choose(MUCH, DEFAULT_SHAPE)
    assert (rewrite.moved, rewrite.freed) == (500_000, 2 * SIZE - 520_000 - 2 * 16 * 1024)


@pytest.mark.parametrize(("packs", "rewritten"), [("", ""), ("ab", ""), ("abc", "abc")])
def test_short_packs_are_not_rewritten_into_as_many(packs, rewritten):
    usage = usage_of(16 * 1024, **dict.fromkeys(packs, 100))
    assert chosen(usage) == rewritten
    assert rewritten or usage.choose(MUCH, DEFAULT_SHAPE) == Rewrite()


def test_only_the_snapshots_that_need_rewritten_packs_follow():
    usage = usage_of(a=1000, b=SIZE)
    for pack, series in ((b"a", "photos"), (b"a", "photos"), (b"a", "letters"), (b"b", "films")):
        usage.packs[pack].add_user(series, movable=True)
    assert usage.choose(MUCH, DEFAULT_SHAPE).series == {"photos", "letters"}


def test_a_round_takes_a_limited_number_of_pieces_and_says_that_more_is_left():
    usage = usage_of(a=100, b=200, c=300)
    some, every = (usage.choose(MUCH, DEFAULT_SHAPE, pieces) for pieces in (2, 3))
    assert (some.packs, some.is_all, every.is_all) == ({b"a", b"b"}, False, True)
