"""Each of the five invariants has a planted bug in the module that enforces it, and a scenario that catches it."""

from __future__ import annotations

import os
import subprocess
import sys
from pathlib import Path

import pytest

from tests.mutants.mutant import Edit, mutant
from tests.mutants.swarm import planted

ROOT = Path(__file__).parents[2]
BUGS = {
    "needed data leaves out what only snapshots show": (
        Edit(
            "client/needs/walk.py", "async for need in self.in_snapshots():", "async for need in self.in_snapshots([]):"
        ),
        "test_needed_data.py::test_the_loss_of_a_file_that_only_a_snapshot_shows_is_found_and_named[ann]",
    ),
    "any live claim replaces one with more copies": (
        Edit("client/copies/replication.py", "found[new].can_replace(found[old])", "found[new].claimed"),
        "test_needed_data.py::test_a_deleted_file_stays_while_its_snapshot_has_fewer_copies",
    ),
    "a damaged local copy counts": (
        Edit("node/copies/damage.py", "claims, statuses, damaged, ", "claims, statuses, {}, "),
        "test_needed_data.py::test_the_next_backup_stores_a_lost_pack_again_and_repairs_earlier_snapshots[yes-none-True]",
    ),
    "an unexplained claim goes in the first pass": (
        Edit("api/copies/reconciliation.py", ".run(at_once=at_once)", ".run(at_once=True)"),
        "test_needed_data.py::test_a_weekly_pass_that_met_no_member_is_repeated_at_another_time",
    ),
    "a compacted version is another version": (
        Edit("core/catalog/lineage.py", "(new.id == old.id or has_more_copies)", "has_more_copies"),
        "test_offline_changes.py::test_removed_file_stays_removed_and_its_space_returns[compact]",
    ),
}


@pytest.mark.full
@pytest.mark.parametrize("name", BUGS)
def test_the_bug_is_caught(name, tmp_path):
    edit, scenario = BUGS[name]
    command = [sys.executable, "-m", "pytest", "-q", "-m", "", f"--basetemp={tmp_path}", f"tests/scenarios/{scenario}"]
    with planted(mutant(name, set(), edit)) as folder:
        environment = {**os.environ, "PYTHONPATH": str(folder)}
        run = subprocess.run(command, cwd=ROOT, env=environment, capture_output=True, text=True, check=False)
    assert "1 failed" in run.stdout and "AssertionError" in run.stdout, run.stdout
