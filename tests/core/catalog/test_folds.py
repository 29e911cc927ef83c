"""Whose catalog is taken over, what is known of it, and whom a head names."""

from __future__ import annotations

from collections.abc import Collection
from dataclasses import replace

import pytest

from capsa.core.catalog.folds import (
    MERGES_MAX,
    NOT_MERGEABLE,
    READ_MAX,
    SILENT_SECONDS,
    MergedCatalogs,
    MergeProgress,
    choose,
    seen_by,
)
from capsa.core.catalog.heads import SEEN_MAX, Head, make_head
from capsa.core.ids import NetworkId, NodeId
from capsa.core.keys import OwnerKeys

KEYS = OwnerKeys.from_entropy(bytes(32))
NOW = 1_800_000_000
OWN = NodeId(bytes(32))


SIGNED = make_head(
    KEYS,
    NetworkId(bytes(32)),
    device=OWN,
    sequence=1,
    lamport=1,
    previous=None,
    root=None,
    entries=0,
    complete=None,
    seen={},
    created=NOW,
)


def head(number: int, age: float = 0, sequence: int = 1) -> Head:
    """The head of a device that signed it so many seconds ago."""
    digest = f"{number} {sequence}".encode()
    node = NodeId(number.to_bytes(32, "big"))
    return replace(SIGNED, device=node, sequence=sequence, created=NOW - int(age), digest=digest)


def chosen(heads: list[Head], folds: Collection[MergeProgress] = (), revoked: Collection[bytes] = ()) -> list[int]:
    return [int.from_bytes(one.device, "big") for one in choose(heads, folds, own=OWN, revoked=revoked, now=NOW)]


LONG = SILENT_SECONDS + 1
LIVELY, SILENT, OLDER = head(1), head(2, LONG), head(3, LONG + 9)


def test_silent_and_revoked_devices_are_taken_over_the_oldest_first() -> None:
    assert chosen([head(0, LONG), LIVELY, SILENT, OLDER]) == [3, 2]
    assert chosen([LIVELY], revoked=[LIVELY.device]) == [1]
    assert chosen([head(4, SILENT_SECONDS)]) == []


def test_what_was_begun_is_ended_first_and_what_is_kept_apart_stays_so() -> None:
    assert chosen([SILENT, OLDER], [MergeProgress(SILENT.digest, 7)]) == [2, 3]
    assert chosen([SILENT, OLDER], [MergeProgress(OLDER.digest, NOT_MERGEABLE)]) == [2]


def test_only_so_many_are_read_beside_each_other_for_good() -> None:
    lively = [head(number, age=number) for number in range(1, READ_MAX + 4)]
    assert chosen(lively) == [READ_MAX + 3, READ_MAX + 2, READ_MAX + 1]
    assert len(chosen([head(number, LONG) for number in range(1, 100)])) == MERGES_MAX


def test_a_head_names_the_newest_devices_and_no_more_than_fit() -> None:
    heads = [head(number, age=number, sequence=number + 1) for number in range(SEEN_MAX + 2)]
    seen = seen_by(heads, OWN)
    assert sorted(seen.values()) == list(range(2, SEEN_MAX + 2))
    assert seen_by(reversed(heads), OWN) == seen


@pytest.mark.parametrize("entries", [0, NOT_MERGEABLE, 5])
def test_a_catalog_is_left_out_only_once_all_of_it_is_here(entries: int) -> None:
    folds = MergedCatalogs(b"own", {SILENT.digest: entries})
    assert folds.whole(b"own", SILENT) == (entries == SILENT.entries)
    assert not folds.whole(b"another", SILENT)
    assert not folds.whole(b"own", head(2, sequence=2)), "the device has spoken again"
    assert folds.of([LIVELY, SILENT]) == (MergeProgress(SILENT.digest, entries),)


def test_what_was_taken_over_is_forgotten_where_another_took_the_place_of_our_head() -> None:
    first = MergedCatalogs().after(MergedCatalogs().own, b"1", [MergeProgress(SILENT.digest, 3)])
    then = first.after(b"1", b"2", [MergeProgress(OLDER.digest, 0)])
    assert (then.own, then.taken) == (b"2", {SILENT.digest: 3, OLDER.digest: 0})
    assert then.after(b"from elsewhere", b"3", [MergeProgress(OLDER.digest, 1)]) == MergedCatalogs(
        b"3", {OLDER.digest: 1}
    )
    assert then.only({OLDER.digest}).taken == {OLDER.digest: 0}
