"""A failed or interrupted run continues with the tests that have not passed."""

from __future__ import annotations

import os
import subprocess
import sys
from pathlib import Path

import pytest

from tests.running.costs import describe_costs
from tests.running.journal import Entry, read_journal

SUITE = """
import os, pytest

IS_BROKEN = os.path.exists("broken")

@pytest.fixture
def bad_teardown():
    yield
    assert not IS_BROKEN

def test_good(): ...
def test_failing(): assert not IS_BROKEN
def test_failing_late(bad_teardown): ...
def test_skipped(): IS_BROKEN and pytest.skip()
def test_killed(): IS_BROKEN and os._exit(1)
def test_never_reached(): ...
"""


@pytest.mark.full
@pytest.mark.parametrize("workers", ["0", "1"])
def test_only_what_has_not_passed_runs_again_with_the_same_seed(tmp_path, workers):
    def run(*more):
        options = ["-p", "tests.conftest", "--journal=journal", "-n", workers, "--max-worker-restart=0"]
        environment = {
            **os.environ,
            "PYTHONPATH": str(Path(__file__).parents[2]),
            "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1",
        }
        command = [sys.executable, "-m", "pytest", "-p", "xdist.plugin", *options, *more]
        code = subprocess.call(command, cwd=tmp_path, env=environment)
        return code, [entry.test.rpartition("::test_")[2] for entry in read_journal(tmp_path / "journal")]

    (tmp_path / "test_suite.py").write_text(SUITE)
    (tmp_path / "broken").touch()
    assert run() == (1, ["good"])
    assert run("-k", "typo") == (pytest.ExitCode.NO_TESTS_COLLECTED, ["good"])
    (tmp_path / "broken").unlink()
    for _ in range(2):
        assert run() == (0, ["good", "failing", "failing_late", "skipped", "killed", "never_reached"])
    assert len({entry.fresh_seed for entry in read_journal(tmp_path / "journal")}) == 1


def test_a_line_that_was_cut_short_counts_for_no_test(tmp_path):
    (tmp_path / "journal").write_text("7\t0.5\ttest_one\n7\t0.5\ttest_o")
    assert read_journal(tmp_path / "journal") == [Entry(7, 0.5, "test_one")]


def test_the_variants_of_a_test_are_added_up():
    lines = describe_costs([Entry(7, 1.5, "a/b.py::c[x/y]"), Entry(7, 2.0, "a/b.py::c[z]")])
    assert [line.split() for line in lines if " s " in line] == [
        ["3.5", "s", name] for name in ("a", "a/b.py", "a/b.py::c")
    ]
