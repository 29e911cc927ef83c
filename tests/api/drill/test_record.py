"""The files in which a home remembers its drills stay as they are."""

from __future__ import annotations

import pytest

from capsa.api.drill.record import change_drills, read_drills, read_proven, write_proven
from capsa.core.drill import Drill, DrillHistory, Outcome, mark_of
from tests.core.sample_versions import version
from tests.fuzz.targets.notes import vectors_of

VECTORS = vectors_of("drills")
ROOT, SEED, BLOCK = (bytes([number]) * 32 for number in (1, 2, 3))
HISTORY = DrillHistory(
    1797000000.0, 1799000000.5, "1 file did not come back", {ROOT.hex(): 2**21}, 1799100000.0, SEED, 3, 1799200000.0
)


def test_the_files_are_frozen(tmp_path):
    change_drills(tmp_path, lambda _: HISTORY)
    write_proven(tmp_path, SEED, {BLOCK, ROOT})
    assert (tmp_path / "drill.json").read_text() == VECTORS["history"]
    assert (tmp_path / "drill.proven").read_bytes().hex() == VECTORS["proven"]
    assert (read_drills(tmp_path), read_proven(tmp_path, SEED)) == (HISTORY, {BLOCK, ROOT})


def test_a_mark_is_frozen():
    marked, vector = version(0, 5), VECTORS["mark"]
    assert (marked.root.hex(), mark_of(marked, *vector["places"]).hex()) == (vector["root"], vector["mark"])


@pytest.mark.parametrize("vector", VECTORS["histories_must_fail"], ids=lambda vector: vector["why"])
def test_a_damaged_history_is_none(tmp_path, vector):
    (tmp_path / "drill.json").write_text(vector["history"])
    assert read_drills(tmp_path) == DrillHistory()


@pytest.mark.parametrize("vector", VECTORS["proven_must_fail"], ids=lambda vector: vector["why"])
def test_what_proves_nothing(tmp_path, vector):
    (tmp_path / "drill.proven").write_bytes(bytes.fromhex(vector["proven"]))
    assert not read_proven(tmp_path, bytes.fromhex(vector["seed"]))


def test_a_drill_that_passes_ends_that_of_the_node(tmp_path):
    change_drills(tmp_path, lambda _: HISTORY)
    write_proven(tmp_path, SEED, {BLOCK})
    change_drills(tmp_path, lambda old: old.after(Drill(Outcome.PASSED), {}, 1800000000))
    assert {file.name for file in tmp_path.iterdir()} == {"checksums", "drill.json"}
