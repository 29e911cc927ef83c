"""Proof that the swarm proves something: each planted bug is caught by an invariant, in the seed that is recorded."""

from __future__ import annotations

import shutil
from collections import Counter
from pathlib import Path

import pytest

import capsa
from tests.mutants.bugs import BUGS
from tests.mutants.mutant import Mutant, mutant
from tests.mutants.recorded import read_seeds
from tests.mutants.swarm import first_seen, results
from tests.variants import few

_LIVES = [life for life, _ in Counter((bug.workload, read_seeds()[bug.name]) for bug in BUGS).most_common()]
"""Workloads and seeds; those that catch most come first."""
_BY_WORKLOAD = {
    workload: {bug.name: bug for bug in BUGS if bug.workload == workload}
    for workload in sorted({bug.workload for bug in BUGS})
}


@pytest.mark.parametrize("bug", BUGS, ids=lambda bug: bug.name)
def test_the_bug_can_be_planted(bug: Mutant, tmp_path) -> None:
    for file in {edit.file for edit in bug.edits}:
        (tmp_path / file).parent.mkdir(parents=True, exist_ok=True)
        shutil.copy(Path(capsa.__file__).parent / file, tmp_path / file)
    for edit in bug.edits:
        edit.apply(tmp_path)
        assert edit.new in (tmp_path / edit.file).read_text()


@pytest.mark.gate
@pytest.mark.parametrize("bug", [bug for bugs in _BY_WORKLOAD.values() for bug in few(bugs)])
def test_the_bug_is_caught(bug: Mutant) -> None:
    seed = read_seeds()[bug.name]
    assert first_seen(bug, [seed]), f"seed {seed} does not catch it any more: run 'make mutants'"


@pytest.mark.gate
@pytest.mark.parametrize("life", few({f"{workload}-{seed}": (workload, seed) for workload, seed in _LIVES}))
def test_without_a_bug_nothing_is_seen(life: tuple[str, int]) -> None:
    workload, seed = life
    assert not [life for life in results(mutant("none", set(), workload=workload), [seed]) if life.invariant]
