"""`--journal FILE`: record each test that has passed, and leave out the tests that the file lists already.

pytest's own `--last-failed` forgets the tests that an interrupted run never reached, and `--stepwise` ends at the first
failure. Each line of the file has the run's fresh seed, the test's CPU seconds and its name, separated by tabs.
"""

from __future__ import annotations

import os
from collections.abc import Generator
from pathlib import Path
from typing import Any, NamedTuple

import pytest


class Entry(NamedTuple):
    """A test that has passed."""

    fresh_seed: int
    cpu_seconds: float
    """Including its fixtures, and the processes that have ended during the test."""
    test: str


def read_journal(path: Path) -> list[Entry]:
    """Return the entries of a journal; none if it does not exist."""
    lines = path.read_text("utf-8", errors="replace").split("\n")[:-1] if path.exists() else []
    rows = (line.split("\t") for line in lines)  # a full disk may have cut a line short
    return [Entry(int(row[0]), float(row[1]), row[2]) for row in rows if len(row) == len(Entry._fields)]


class Journal:
    """The plug-in. With xdist, the workers select and measure the tests, and their parent writes the file."""

    def __init__(self, config: pytest.Config, path: Path) -> None:
        self._config = config
        self._path = path
        self._is_worker = hasattr(config, "workerinput")
        self._passed = config.workerinput["passed"] if self._is_worker else {one.test for one in read_journal(path)}
        self._not_passed = set[str]()
        self._has_left_out = False
        self._began = 0.0

    @pytest.hookimpl(optionalhook=True)
    def pytest_configure_node(self, node: Any) -> None:
        """Give all workers the same list: one that replaces a crashed worker must select the same tests."""
        node.workerinput["passed"] = self._passed

    def pytest_report_header(self) -> list[str]:
        return [f"leaving out {len(self._passed)} tests that have passed, by {self._path}"] if self._passed else []

    @pytest.hookimpl(optionalhook=True)
    def pytest_testnodedown(self, node: Any) -> None:
        self._has_left_out |= getattr(node, "workeroutput", {}).get("has_left_out", False)

    @pytest.hookimpl(trylast=True)  # after -m and -k
    def pytest_collection_modifyitems(self, items: list[pytest.Item]) -> None:
        left_out = [item for item in items if item.nodeid in self._passed]
        self._config.hook.pytest_deselected(items=left_out)
        self._has_left_out = bool(left_out)
        if self._is_worker:
            self._config.workeroutput["has_left_out"] = self._has_left_out
        items[:] = [item for item in items if item.nodeid not in self._passed]

    def pytest_runtest_logstart(self) -> None:
        self._began = _cpu_seconds()

    @pytest.hookimpl(wrapper=True)
    def pytest_runtest_makereport(self) -> Generator[None, pytest.TestReport, pytest.TestReport]:
        report = yield
        report.cpu_seconds = _cpu_seconds() - self._began
        return report

    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        if not report.passed:
            self._not_passed.add(report.nodeid)
        if report.when == "teardown" and report.nodeid not in self._not_passed and not self._is_worker:
            with self._path.open("a", encoding="utf-8") as file:
                file.write(f"{self._config.option.fresh}\t{report.cpu_seconds:.2f}\t{report.nodeid}\n")

    def pytest_sessionfinish(self, session: pytest.Session) -> None:
        """Count it as a success if no test was left to run, so that `make big` continues with its next part."""
        if self._has_left_out and session.exitstatus == pytest.ExitCode.NO_TESTS_COLLECTED:
            session.exitstatus = pytest.ExitCode.OK


def _cpu_seconds() -> float:
    times = os.times()
    return times.user + times.system + times.children_user + times.children_system
