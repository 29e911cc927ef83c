"""Which backups of replaced computers are late, and in which order the backups of a folder are."""

from __future__ import annotations

from typing import NamedTuple

import pytest

from capsa.core.snapshots.lineage import continued_by, find_late, find_vector, marks_of, merge, run_order, vector_of
from capsa.core.snapshots.runs import CONTINUED_MAX, RunRecord

A, B, C, OTHER = (bytes([number]) * 32 for number in range(1, 5))


class Backup(NamedTuple):
    maker: bytes
    run: RunRecord | None


def backup(maker, lamport, continues=None):
    return Backup(maker, RunRecord(b"docs", lamport, continues=marks_of(continues or {})))


def predecessors(computer):
    """B replaces A, and C replaces B."""
    return {B: {A}, C: {A, B}}.get(computer, set())


@pytest.mark.parametrize(
    ("computer", "backups", "noted", "late"),
    [
        pytest.param(B, [backup(A, 5), backup(A, 9)], {}, [], id="nothing was restored"),
        pytest.param(B, [backup(A, 5), backup(A, 9)], {A: 5}, [9], id="restored, and not backed up"),
        pytest.param(B, [backup(A, 7), backup(A, 9), backup(B, 8, {A: 5})], {}, [9, 7], id="the note is lost"),
        pytest.param(B, [backup(A, 9), backup(B, 8, {A: 5})], {A: 9}, [], id="acknowledged"),
        pytest.param(B, [backup(A, 3), backup(B, 8, {A: 0})], {}, [3], id="the folder was unknown"),
        pytest.param(C, [backup(A, 9), backup(B, 30, {A: 5})], {}, [9], id="late for the first replacement"),
        pytest.param(C, [backup(A, 9), backup(B, 30, {A: 9})], {}, [], id="acknowledged by the first replacement"),
        pytest.param(C, [backup(A, 9), backup(B, 40), backup(C, 35, {A: 5, B: 30})], {}, [40, 9], id="one of each"),
        pytest.param(C, [backup(A, 9), backup(B, 30)], {}, [], id="no vectors, in order"),
        pytest.param(C, [backup(A, 20), backup(B, 10)], {}, [10], id="no vectors, out of order"),
        pytest.param(B, [backup(B, 3), backup(A, 9)], {}, [], id="the lost computer had adopted the folder"),
    ],
)
def test_a_backup_is_late_if_the_folder_does_not_continue_it(computer, backups, noted, late):
    found = find_late(backups, find_vector(computer, backups, predecessors, noted))
    assert [one.run.lamport for one in found] == late


def test_a_replacement_comes_after_late_backups_with_higher_lamport_times():
    backups = [
        Backup(C, None),
        backup(A, 5),
        backup(A, 50),
        backup(B, 8, {A: 5}),
        backup(B, 40, {A: 5}),
        backup(C, 10, {A: 5, B: 8}),
        backup(C, 12, {A: 5, B: 8}),
        backup(OTHER, 51),
    ]
    newest_first = backups[::-1]
    assert sorted(newest_first, key=run_order(backups)) == backups


def test_a_restored_folder_inherits_the_vector_of_its_backup():
    known = [backup(A, 5), backup(A, 9), restored := backup(B, 30, {A: 5}), backup(B, 35, {A: 5})]
    assert continued_by(restored, known, predecessors) == {A: 5, B: 30}
    assert merge({A: 5, B: 30}, {A: 9}) == {A: 9, B: 30}


def test_a_long_vector_keeps_the_newest_runs():
    vector = {bytes([number]) * 32: number for number in range(CONTINUED_MAX + 2)}
    assert sorted(vector_of(marks_of(vector)).values()) == list(range(2, CONTINUED_MAX + 2))
