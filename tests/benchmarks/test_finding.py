"""The benchmark of `find` and `du` with a small catalog: the index finds what is there, and reads what is new."""

from __future__ import annotations

from pathlib import Path

import pytest

from benchmarks.finding.filling import fill
from benchmarks.finding.searching import STEPS, run_step


@pytest.mark.gate
def test_a_small_catalog_is_searched_in_each_way(tmp_path: Path) -> None:
    fill(tmp_path, 3_000)
    figures = {step: run_step(tmp_path, step) for step in STEPS}
    found = {step: told["found"] for step, told in figures.items()}
    assert found["scan without an index"] == found["first find"] == found["find a word"] == 1
    assert (found["find after 100 changes"], found["add up"]) == (100, 3_100)
    assert figures["find a word"]["pages"] == 1 < figures["find after 100 changes"]["pages"]
    assert figures["first find"]["pages"] == figures["scan without an index"]["pages"] > 10
